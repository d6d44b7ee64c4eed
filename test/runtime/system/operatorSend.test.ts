/** Every kind of actor reports what an event did, and XState itself is the oracle. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { createActor, createMachine, fromPromise } from 'xstate';
import { askVerb } from '../../../bus/askVerb.ts';
import { actor, defineActor, defineJob, jobs, keyed, singleton } from '../../../index.ts';
import type { Verb, VerbRequest } from '../../../protocol/verbs.ts';
import { createDeployment, type StorageKind, storageKinds, takeoverMs } from '../../support/durable/deployment.ts';
import { connectOperator } from '../../support/runtime/operator.ts';

const createShop = () => {
  const shop = { isBroken: false, isOpen: true, charges: 0 };
  const charge = (): void => {
    if (shop.isBroken) throw new Error('card reader offline');
    shop.charges++;
  };
  const machine = createMachine({
    initial: 'placed',
    states: {
      placed: {
        on: {
          pay: { guard: ({ event }) => shop.isOpen && event.card !== false, target: 'paid', actions: charge },
          touch: {},
          invoice: 'invoicing',
          wait: 'waiting',
        },
      },
      invoicing: { invoke: { src: fromPromise(async () => charge()), onDone: 'paid' } },
      waiting: { after: { 10: { guard: () => shop.isOpen, target: 'paid', actions: charge } } },
      paid: { on: { refund: 'placed', ship: 'shipped' } },
      shipped: { type: 'final' },
    },
  });
  const operable = ['pay', 'touch', 'refund', 'invoice', 'wait', 'ship'];
  return {
    shop,
    charge,
    order: defineActor({
      name: 'order',
      machine,
      operable,
      defers: ['ship'],
      durable: { version: 1 },
      restore: { idempotent: [] },
    }),
  };
};

const setUp = async (kind: 'actor' | 'keyed' | 'singleton', storage: StorageKind) => {
  const { shop, order } = createShop();
  const deployment = createDeployment(storage);
  const { start, settle, clock } = deployment;
  const children = [kind === 'keyed' ? keyed(order) : { actor, singleton }[kind](order)];
  // On a broker, the operator talks to a process that does not run the actor.
  const owner = await start(children, { name: storage === 'a broker' ? 'owner' : 'one' });
  await clock.advance(1_000);
  const process =
    storage === 'a broker' ? await start(kind === 'keyed' ? [keyed(order, { runsHere: false })] : children) : owner;
  const bus = connectOperator(process.hub, clock);
  const address = { id: 'one/order', ...(kind === 'keyed' && { key: 'A 1' }) };
  const ask = <V extends Verb>(verb: V, request: Omit<VerbRequest<V>, 'id'>) =>
    settle(askVerb(bus, 'one', verb, { ...address, ...request } as VerbRequest<V>, { timeoutMs: 55_000 }));
  const send = (type: string, data = {}) => ask('actor.send', { event: { type, ...data } });
  const letters = async () => (await ask('actor.letters', {})).letters;
  /** Leaves a dead letter. Whether the reply is an error depends on the kind of actor. */
  const fail = async (type: string) => {
    shop.isBroken = true;
    await Promise.allSettled([send(type)]);
    for (let round = 0; round < 200 && (await letters()).length === 0; round++) await clock.advance(5_000);
    shop.isBroken = false;
    return (await letters())[0]!;
  };
  await send('touch');
  return { ...deployment, shop, order, children, owner, process, bus, address, ask, send, letters, fail };
};

const durableKinds = (['keyed', 'singleton'] as const).flatMap((kind) =>
  storageKinds.map((storage) => [kind, storage] as const),
);

describe.each([['actor', 'a local store'] as const, ...durableKinds])(
  'an event for %s on %s',
  { tags: 'slow' },
  (kind, storage) => {
    test('is reported as XState handles it', async () => {
      const events = fc.array(fc.record({ type: fc.constantFrom('pay', 'touch', 'refund'), card: fc.boolean() }), {
        minLength: 8,
      });
      const property = fc.asyncProperty(events, async (sequence) => {
        const { send, order } = await setUp(kind, storage);
        const oracle = createActor(order.machine).start();
        for (const { type, card } of sequence) {
          const before = oracle.getSnapshot();
          const isTaken = order.machine.getTransitionData(before, { type, card }).length > 0;
          const isListed = order.machine.states[String(before.value)]?.transitions.has(type);
          oracle.send({ type, card });
          const effect = isListed ? 'rejected' : 'unhandled';
          const report = {
            effect: isTaken ? 'transition' : effect,
            from: before.value,
            to: oracle.getSnapshot().value,
          };
          if (kind === 'keyed' && !isTaken)
            await expect(send(type, { card })).rejects.toThrow(
              `${isListed ? 'rejected' : 'does not handle'} it in the state '${before.value}'`,
            );
          else expect(await send(type, { card })).toEqual({ done: true, report, ...(!isTaken && { ignored: true }) });
        }
      });
      await fc.assert(property, { numRuns: 8 });
    });

    test('is reported as deferred, and its replay is not attributed to the next event', async () => {
      const { send } = await setUp(kind, storage);
      expect((await send('ship')).report?.effect).toBe('deferred');
      expect((await send('pay')).report).toEqual({ effect: 'transition', from: 'placed', to: 'paid' });
    });

    test('is reported if it ends the actor', async () => {
      const { send } = await setUp(kind, storage);
      await send('pay');
      expect((await send('ship')).report).toEqual({ effect: 'transition', from: 'paid', to: 'shipped' });
    });

    test('is reported with its error if it crashes the actor, and its recent dead letter has the stack', async () => {
      const { send, shop, owner } = await setUp(kind, storage);
      shop.isBroken = true;
      expect(await send('pay').then(({ report }) => report?.error, String)).toContain('card reader offline');
      const { letters } = owner.system.deadLetters();
      expect(letters).toMatchObject([{ reason: 'crashed', stack: expect.stringContaining('operatorSend.test.ts') }]);
      expect(letters[0]?.key).toBe(kind === 'keyed' ? 'A 1' : undefined);
    });
  },
);

describe.each(durableKinds)('a resent dead letter of %s on %s', (kind, storage) => {
  const expectKeptUntilHandled = async (type: string): Promise<void> => {
    const { shop, ask, letters, fail } = await setUp(kind, storage);
    const letter = await fail(type);
    const resend = () => ask('actor.resend', { letter: letter.number });
    shop.isOpen = false;
    expect(await resend()).toMatchObject({ outcome: 'refused', report: { effect: 'rejected' } });
    expect(await letters()).toEqual([letter]);
    shop.isOpen = true;
    expect(await resend()).toMatchObject({ outcome: 'handled', report: { to: 'paid' } });
    expect([await letters(), shop.charges]).toEqual([[], 1]);
  };

  test('stays stored while every guard rejects it', () => expectKeptUntilHandled('pay'));
  test('stays stored while every guard rejects its timer', { tags: 'slow' }, () => expectKeptUntilHandled('wait'));

  test('takes effect exactly once, however its resends fail, overlap and meet restarts', { tags: 'slow' }, async () => {
    const steps = fc.array(fc.record({ isOpen: fc.boolean(), isBroken: fc.boolean(), restarts: fc.boolean() }), {
      maxLength: 4,
    });
    const property = fc.asyncProperty(steps, async (sequence) => {
      const { shop, order, owner, process, settle, letters, fail, clock } = await setUp(kind, storage);
      const letter = await fail('pay');
      const queue = process.system.deadLettersOf(order);
      for (const { restarts, ...faults } of [...sequence, { isOpen: true, isBroken: false, restarts: false }]) {
        if (restarts) await settle(owner.system.terminateChild('order').then(() => owner.system.restartChild('order')));
        await clock.advance(1_000);
        Object.assign(shop, faults);
        const outcomes = await settle(Promise.all([queue.resend(letter.number), queue.resend(letter.number)]));
        const outcomeIfOpen = faults.isBroken ? 'failed' : 'handled';
        const outcome = faults.isOpen ? outcomeIfOpen : 'refused';
        expect(outcomes).toMatchObject([{ outcome }, { outcome }]);
        expect([await letters(), shop.charges]).toEqual(outcome === 'handled' ? [[], 1] : [[letter], 0]);
        if (outcome === 'handled') return;
      }
    });
    await fc.assert(property, { numRuns: 15 });
  });

  test('reports whether its task fails again or finishes', { tags: 'slow' }, async () => {
    const { shop, ask, fail } = await setUp(kind, storage);
    const { number } = await fail('invoice');
    shop.isBroken = true;
    const { rerun } = await ask('actor.resend', { letter: number, waitMs: 2_000 });
    expect(rerun).toMatchObject({ status: 'failed', error: 'card reader offline' });
    shop.isBroken = false;
    expect((await ask('actor.resend', { letter: rerun!.letter!, waitMs: 2_000 })).rerun).toEqual({
      status: 'finished',
      value: 'paid',
    });
  });
});

test('a singleton handles a dead letter once if its sender dies before removing it', { tags: 'slow' }, async () => {
  const { shop, order, owner, process, children, start, settle, clock, fail } = await setUp('singleton', 'a broker');
  const { number } = await fail('pay');
  owner.kill();
  void process.system.deadLettersOf(order).resend(number);
  await clock.advance(100);
  process.kill();
  const second = await start(children);
  await clock.advance(takeoverMs);
  expect(shop.charges).toBe(1);
  await settle(second.system.actor(order).send({ type: 'refund' }));
  await second.stop();
  const { system } = await start(children);
  expect(await settle(system.deadLettersOf(order).resend(number))).toEqual({ outcome: 'handled' });
  expect(shop.charges).toBe(1);
});

test('a resent job reports whether it fails again or finishes', { tags: 'slow' }, async () => {
  const { shop, charge } = createShop();
  const job = defineJob({ name: 'charge', run: charge });
  const { start, settle, clock } = createDeployment('a local store');
  const { system, hub } = await start([jobs(job, { keepMs: 60_000, isolation: 'inline' })]);
  const bus = connectOperator(hub, clock);
  const resend = async (letter: number) =>
    (await settle(askVerb(bus, 'one', 'actor.resend', { id: 'one/charge', letter, waitMs: 2_000 }))).rerun;
  shop.isBroken = true;
  await expect(settle(system.pool(job).run(undefined, { id: 'a' }))).rejects.toThrow('offline');
  expect(await resend(1)).toMatchObject({ status: 'failed', letter: 2 });
  shop.isBroken = false;
  expect(await resend(2)).toMatchObject({ status: 'finished' });
});

test.each(storageKinds)(
  'a request that takes no transition is refused, even when retried after a restart on %s',
  { tags: 'slow' },
  async (storage) => {
    const { order, owner, process, children, start, settle } = await setUp('keyed', storage);
    const expectOutcomes = async ({ system }: typeof process): Promise<void> => {
      const request = (id: string, card: boolean) =>
        settle(system.actor(order, 'A 1').request({ type: 'pay', card }, { id }));
      expect(await request('first', false)).toEqual({ outcome: 'refused' });
      expect(await request('second', true)).toEqual({ outcome: 'handled' });
    };
    await expectOutcomes(process);
    await owner.stop();
    await expectOutcomes(await start(children, { name: 'next' }));
  },
);

test('live.watch accepts the name or the id of an actor', async () => {
  const { ask } = await setUp('actor', 'a local store');
  for (const name of ['order', 'one/order'])
    expect(await ask('live.watch', { actor: name, ttlMs: 100 })).toMatchObject({ subject: 'live.one.order' });
  await expect(ask('live.watch', { actor: 'two/order', ttlMs: 100 })).rejects.toThrow('two');
});

describe.each(['actor', 'keyed', 'singleton'] as const)('a request ID (%s)', (kind) => {
  test('delivers one event, whether it is repeated at once or later', async () => {
    const { shop, bus, address, settle, send } = await setUp(kind, 'a broker');
    const pay = (requestId: string) =>
      askVerb(bus, 'one', 'actor.send', { ...address, event: { type: 'pay' }, requestId });
    const [first, second] = await settle(Promise.all([pay('a'), pay('a')]));
    expect(second).toEqual(first);
    await send('refund');
    expect(await settle(pay('a'))).toEqual(first);
    expect(shop.charges).toBe(1);
    await settle(pay('b'));
    expect(shop.charges).toBe(2);
  });
});

test('a keyed actor recognises a request ID that its process has forgotten', { tags: 'slow' }, async () => {
  const { shop, ask } = await setUp('keyed', 'a broker');
  await ask('actor.send', { event: { type: 'pay' }, requestId: 'a' });
  await ask('actor.send', { event: { type: 'refund' } });
  for (let count = 0; count < 100; count++)
    await ask('actor.send', { event: { type: 'touch' }, requestId: `${count}` });
  await ask('actor.send', { event: { type: 'pay' }, requestId: 'a' });
  expect(shop.charges).toBe(1);
});

test('an event that must not create an actor is refused for an unknown key', async () => {
  const { shop, ask } = await setUp('keyed', 'a broker');
  const request = { event: { type: 'pay' }, creates: false };
  await expect(ask('actor.send', { ...request, key: 'A 2' })).rejects.toMatchObject({ status: 404 });
  expect(shop.charges).toBe(0);
  await ask('actor.send', request);
  expect(shop.charges).toBe(1);
});
