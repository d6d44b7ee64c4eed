/** A dead letter is the same event, and a full queue loses nothing that was acknowledged. */

import { describe, expect, onTestFinished, test } from 'vitest';
import { assign, setup } from 'xstate';
import { type AnyDefinition, action, defineActor, keyed, singleton } from '../../../../index.ts';
import { deadLetterLimits } from '../../../../storage/actorStorage.ts';
import { lettersOf } from '../../../../storage/distributed/layout.ts';
import { createDeployment, type StorageKind, storageKinds, takeoverMs } from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

const limitLettersPerActor = (count: number): void => {
  const { countPerActor } = deadLetterLimits;
  Object.assign(deadLetterLimits, { countPerActor: count });
  onTestFinished(() => void Object.assign(deadLetterLimits, { countPerActor }));
};

const deploy = (storage: StorageKind, kind: 'keyed' | 'singleton' = 'keyed') => {
  const deployment = createDeployment(storage);
  deployment.server.shardCount = 1;
  const code = { hasBug: true, runs: [] as string[] };
  const key = kind === 'keyed' ? 'a' : undefined;
  const book = assign(({ context, event }) => {
    code.runs.push(event.id);
    if (code.hasBug && event.isBad) throw new Error('a bug');
    return { ids: [...context.ids, event.id], ballast: event.ballast ?? context.ballast };
  });
  const account: AnyDefinition = defineActor({
    name: 'account',
    durable: { version: 1 },
    machine: setup({}).createMachine({
      context: ({ input }: { input?: { owner?: string } }) => ({ ids: [], ballast: '', owner: input?.owner ?? '' }),
      initial: 'new',
      on: { book: { target: '.open', actions: book } },
      states: { new: {}, open: {}, closed: { on: { reopen: 'open' } } },
    } as never),
    replies: { book: ({ context }: { context: { ids: string[] } }) => context.ids.length },
  } as never);
  const sender = defineActor({
    name: 'sender',
    durable: { version: 1 },
    machine: setup({ actions: { pass: action<{ type: string }[]>() } }).createMachine({
      on: { pass: { actions: { type: 'pass', params: ({ event }) => event.events } } },
    }),
    effects: (world) => ({
      pass: (events) => {
        for (const event of events) void world.actor(account, key).send(event);
      },
    }),
  });
  const start = async () => {
    const process = await deployment.start([kind === 'keyed' ? keyed(account) : singleton(account), keyed(sender)]);
    const { system } = process;
    const queue = system.deadLettersOf(account);
    const ref = system.actor(account, key);
    const pass = async (events: readonly object[]): Promise<void> => {
      await deployment.settle(system.actor(sender, 's').send({ type: 'pass', events }));
      await deployment.clock.advance(takeoverMs);
    };
    const letterIds = async () => (await deployment.settle(queue.list())).letters.map(({ event }) => event.id);
    const context = async () => (await deployment.settle(ref.snapshot())).context;
    return { ...process, queue, ref, pass, letterIds, context };
  };
  return { ...deployment, start, code, account };
};

const bad = (id: string, padding = 0) => ({ type: 'book', id, isBad: true, padding: 'p'.repeat(padding) });

describe.each(storageKinds)('on %s', { tags: 'slow' }, (storage) => {
  test('a first request that fails has one effect, with its input, and its retry then gets the reply', async () => {
    const { start, settle, clock, code } = deploy(storage);
    const options = { id: 'webhook', input: { owner: 'Ann' } };
    const first = await start();
    expect(await settle(first.ref.request(bad('1'), options))).toMatchObject({ outcome: 'failed' });
    expect(await first.letterIds()).toEqual(['1']);
    await clock.advance(200_000);
    await first.stop();
    code.hasBug = false;
    const { ref, queue, context } = await start();
    expect(await settle(ref.request(bad('1'), options))).toMatchObject({ outcome: 'failed' });
    expect(await settle(queue.resendAll())).toEqual({ handled: 1, left: 0 });
    expect(await settle(ref.request(bad('1'), options))).toMatchObject({ outcome: 'handled', reply: 1 });
    expect(await context()).toMatchObject({ ids: ['1'], owner: 'Ann' });
  });

  test('a full queue evicts ignored events, then those of callers, and logs that', async () => {
    limitLettersPerActor(3);
    const { start, settle } = deploy(storage);
    const { ref, pass, letterIds, logged } = await start();
    await settle(ref.send({ type: 'book', id: 'first' }));
    await settle(wasHandled(ref.send(bad('told'))));
    await pass([bad('outbox 1'), { type: 'reopen', id: 'ignored 1' }]);
    expect(logged('dead_letters_evicted')).toEqual([]);
    await pass([{ type: 'reopen', id: 'ignored 2' }]);
    expect(await letterIds()).toEqual(['told', 'outbox 1', 'ignored 2']);
    await pass([bad('outbox 2'), { type: 'reopen', id: 'ignored 3' }]);
    expect(await letterIds()).toEqual(['told', 'outbox 1', 'outbox 2']);
    await pass([bad('outbox 3')]);
    await settle(wasHandled(ref.send(bad('told 2'))));
    expect(await letterIds()).toEqual(['outbox 1', 'outbox 2', 'outbox 3']);
    expect(logged('dead_letters_evicted')).not.toEqual([]);
  });

  describe.each(['keyed', 'singleton'] as const)('a %s receiver', (kind) => {
    test('keeps failed outbox events waiting at the limit, and runs each handler once', async () => {
      limitLettersPerActor(1);
      const { start, settle, clock, code } = deploy(storage, kind);
      const { queue, pass, context, logged } = await start();
      const ids = ['1', '2', '3', '4', '5', '6'];
      for (const id of ids) await pass([bad(id, 60_000)]);
      expect(code.runs).toEqual(['1', '2', '3', '4']);
      expect(logged('events_waiting')).not.toEqual([]);
      code.hasBug = false;
      for (const _ of ids) await settle(queue.resendAll()).then(() => clock.advance(15_000));
      expect((await context()).ids.toSorted()).toEqual(ids);
    });

    test.each([1, 2, 3])('gets each letter once from a queue that had space for %i of a batch', async (limit) => {
      limitLettersPerActor(limit);
      const { start, settle, clock, code } = deploy(storage, kind);
      const { queue, pass, letterIds } = await start();
      const ids = ['1', '2', '3', '4', '5'];
      await pass(ids.map((id) => bad(id)));
      // The server recognises a repeated letter for only two minutes.
      await clock.advance(130_000);
      code.hasBug = false;
      const resentIds = [];
      for (const _ of ids) {
        resentIds.push(...(await letterIds()));
        await settle(queue.resendAll());
        await clock.advance(15_000);
      }
      expect(resentIds).toEqual(ids);
    });

    test('is never blocked by events that it ignores after its initial state', async () => {
      limitLettersPerActor(1);
      const { start, clock } = deploy(storage, kind);
      const { pass, context, logged } = await start();
      await pass([{ type: 'book', id: '0' }, bad('1')]);
      const ignored = Array.from({ length: 8 }, () => ({ type: 'reopen', padding: 'p'.repeat(60_000) }));
      await pass([...ignored, { type: 'book', id: '2' }]);
      await clock.advance(20_000);
      expect([(await context()).ids, logged('events_waiting')]).toEqual([['0', '2'], []]);
    });

    test('stores a dead letter that does not fit into its record', async () => {
      const { start, settle, clock, code } = deploy(storage, kind);
      const { queue, pass, context, letterIds } = await start();
      await pass([{ type: 'book', id: 'large', ballast: 'b'.repeat(600_000) }]);
      await pass([bad('1', 600_000), { type: 'book', id: '2' }]);
      expect(await letterIds()).toEqual(['1']);
      code.hasBug = false;
      await settle(queue.resendAll());
      await clock.advance(1_000);
      expect((await context()).ids).toEqual(['large', '2', '1']);
    });
  });
});

test.each(['keyed', 'singleton'] as const)(
  'an event whose large dead letter reached the queue just before a kill is not run again by a %s receiver',
  { tags: 'slow' },
  async (kind) => {
    const { start, settle, clock, server, code } = deploy('a broker', kind);
    const first = await start();
    await first.pass([{ type: 'book', id: 'large', ballast: 'b'.repeat(600_000) }]);
    for (const filter of [
      'iso.v1.local.store.letters.>',
      `${lettersOf({ cluster: 'local', name: 'account' }).prefix}>`,
    ])
      server.subscribe({ filter, connection: { link: 'majority' }, deliver: first.kill });
    await first.pass([bad('1', 600_000)]);
    expect(first.isDead()).toBe(true);
    code.hasBug = false;
    const { queue, context } = await start();
    await clock.advance(3 * takeoverMs);
    await settle(queue.resendAll());
    await clock.advance(1_000);
    expect((await context()).ids).toEqual(['large', '1']);
  },
);

test('the record of a failed first request is deleted once its dead letter is gone', { tags: 'slow' }, async () => {
  const { start, settle, clock } = deploy('a local store');
  const { ref, queue, store } = await start();
  const records = () => store.keys('keyed.').filter((key) => key.includes('account'));
  await settle(ref.request(bad('1'), { id: 'webhook' }));
  await clock.advance(2 * 3_600_000);
  expect(records()).toHaveLength(1);
  await settle(queue.remove(1));
  await clock.advance(2 * 3_600_000);
  expect(records()).toEqual([]);
});

test('the gauge of stored dead letters leaves out ignored events', { tags: 'slow' }, async () => {
  const { start, settle, clock } = deploy('a local store');
  const { pass, queue, metrics } = await start();
  const readGauge = async () => {
    metrics.read();
    await clock.advance(1);
    return metrics.read().find(({ name, labels }) => name === 'dead_letters_kept' && labels.actor === 'account')?.value;
  };
  await pass([{ type: 'reopen' }, bad('1')]);
  expect(await readGauge()).toBe(1);
  await settle(queue.remove(2));
  expect(await readGauge()).toBe(0);
});
