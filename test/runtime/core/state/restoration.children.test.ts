/** Child actors, timers and results across a restart. xstateOracle.test.ts checks the general case. */
import { describe, expect, test } from 'vitest';
import {
  type AnyStateMachine,
  assign,
  createActor,
  createMachine,
  fromPromise,
  sendTo,
  setup,
  spawnChild,
} from 'xstate';
import { kinds, restartable } from '../../../support/durable/restarts.ts';
import { testWorld } from '../../../support/runtime/runtime.ts';

const never = () => new Promise<never>(() => {});

/** A parent that invokes a child machine, which charges, waits for 10 s and then ships. */
const checkout = () => {
  const steps: string[] = [];
  const charge = fromPromise(async () => void steps.push('charge'));
  const ship = fromPromise(() => {
    steps.push('ship');
    return never();
  });
  const child = setup({ actors: { charge, ship } }).createMachine({
    initial: 'charging',
    states: {
      charging: { invoke: { src: 'charge', onDone: 'waiting' } },
      waiting: { after: { 10000: 'shipping' } },
      shipping: { invoke: { src: 'ship' } },
    },
  });
  const machine: AnyStateMachine = setup({ actors: { child } }).createMachine({
    initial: 'open',
    states: {
      open: { on: { buy: 'busy' } },
      busy: { invoke: { src: 'child', onError: 'failed' } },
      failed: {},
    },
  });
  return { steps, machine };
};

const payout = (output: unknown = { paid: new Date(9) }) => {
  const runs = { count: 0 };
  const machine = createMachine({
    initial: 'open',
    output: () => output,
    states: { open: { entry: () => void runs.count++, on: { pay: 'paid' } }, paid: { type: 'final', tags: 'settled' } },
  });
  return { runs, machine };
};

describe.each(kinds)('a %s actor', (kind) => {
  test('resumes a waiting child machine, and reports its interrupted work to the `onError` around it', async () => {
    const { steps, machine } = checkout();
    const it = await restartable(kind, machine);
    await it.send('buy');
    await it.restart();
    await it.run.clock.advance(10_000);
    expect([steps, (await it.view()).value]).toEqual([['charge', 'ship'], 'busy']);
    await it.restart();
    expect([steps, (await it.view()).value]).toEqual([['charge', 'ship'], 'failed']);
  });

  test.each([['ship'], ['child']])(
    'restarts only the unfinished step of a child if `idempotent` names %s',
    async (name) => {
      const { steps, machine } = checkout();
      const it = await restartable(kind, machine, { restore: { idempotent: [name] } });
      await it.send('buy');
      await it.run.clock.advance(10_000);
      await it.restart();
      expect([steps, (await it.view()).value]).toEqual([['charge', 'ship', 'ship'], 'busy']);
    },
  );

  test('fires overdue timers in the order of their deadlines, which `idempotent: true` keeps', async () => {
    const machine = createMachine({
      initial: 'idle',
      states: {
        idle: { on: { go: 'waiting' } },
        waiting: { after: { 5000: 'late' }, initial: 'inner', states: { inner: { after: { 1000: '#early' } } } },
        early: { id: 'early' },
        late: {},
      },
    });
    const it = await restartable(kind, machine, { restore: { idempotent: true } });
    await it.send('go');
    await it.restart({ downMs: 10_000 });
    expect((await it.view()).value).toBe('early');
  });

  test('refuses a ref to logic that no later process can find, and says what to do', async () => {
    const spawnInline = assign({ ref: ({ spawn }) => spawn(createMachine({})) });
    const it = await restartable(kind, createMachine({ on: { go: { actions: spawnInline }, ping: {} } }));
    await it.send('go');
    const [crash] = it.run.logged('actor_crashed');
    expect(crash?.fields.error).toMatch(/context\.ref is an actor that cannot be restored; register its logic/);
    expect([await it.deadLetters(), await it.send('ping')]).toEqual([[{ type: 'go' }], true]);
  });

  test('stays finished across restarts and new versions, and shows its output', async () => {
    const { runs, machine } = payout();
    const it = await restartable(kind, machine);
    await it.send('pay');
    await it.restart({ changes: { durable: { version: 2 } } });
    const view = await it.settled(it.ref().waitFor(({ status }) => status === 'done'));
    expect([runs.count, view.output, view.matches('paid'), [...view.tags]]).toEqual([
      1,
      { paid: new Date(9) },
      true,
      ['settled'],
    ]);
    expect(await it.send('pay')).toBe(false);
  });

  test('stays finished even if its output cannot be stored', async () => {
    const { runs, machine } = payout({ close: () => {} });
    const it = await restartable(kind, machine);
    await it.send('pay');
    expect(await it.deadLetters()).toMatchObject([{ type: 'isochron.output' }]);
    expect(it.run.logged('output_not_stored')[0]?.fields.why).toMatch(/output\.close is a function$/);
    await it.restart();
    expect([runs.count, (await it.view()).status]).toEqual([1, 'done']);
  });
});

describe.each(['durable', 'singleton'] as const)('a finished %s actor', (kind) => {
  test('runs again when a command starts it, and then stays finished again', async () => {
    const { runs, machine } = payout();
    const it = await restartable(kind, machine);
    await it.send('pay');
    await expect(it.ref().waitFor(({ value }) => value === 'open')).rejects.toMatchObject({ code: 'ACTOR_ENDED' });
    await it.system().restartChild('it');
    await it.send('pay');
    await it.restart();
    expect([runs.count, (await it.view()).status]).toEqual([2, 'done']);
  });

  test('starts over under the permanent policy', async () => {
    const { runs, machine } = payout();
    const it = await restartable(kind, machine, {}, { restart: 'permanent' });
    await it.send('pay');
    expect(runs.count).toBe(2);
  });
});

test('a keyed actor is passivated while its child machines only wait, and their timers wake it', async () => {
  const child = createMachine({ after: { 600000: { actions: sendTo(({ self }) => self._parent!, { type: 'due' }) } } });
  const machine = createMachine({
    initial: 'waiting',
    invoke: { src: child },
    states: { waiting: { on: { due: 'woken', ping: {} } }, woken: {} },
  });
  const it = await restartable('keyed', machine);
  await it.send('ping');
  await it.run.clock.advance(60_000);
  expect(it.system().tree().children[0]?.state).toBe('0 awake');
  await it.run.clock.advance(600_000);
  expect((await it.system().peek(it.definition(), 'key'))?.matches('woken')).toBe(true);
});

test('concurrent callers of `ask` on a keyed actor each get the state that their own event produced', async () => {
  // A field that cannot be sent must not make `ask` fall back to a later state.
  const machine = createMachine({
    context: { ticket: 0, client: new WeakSet() },
    on: { next: { actions: assign({ ticket: ({ context }) => context.ticket + 1 }) } },
  });
  const it = await restartable('keyed', machine, { durable: { version: 1, except: ['client'] } });
  const tickets = Array.from({ length: 10 }, () => {
    const ticket = it.ref().ask({ type: 'next' }, ({ context }) => context.ticket);
    void it.ref().send({ type: 'next' });
    return ticket;
  });
  expect(await it.settled(Promise.all(tickets))).toEqual([1, 3, 5, 7, 9, 11, 13, 15, 17, 19]);
});

describe('a state that an earlier release stored', () => {
  const key = 'actor.node-1/it';
  const stored = (state: object) => ({ version: 1, state: { history: {}, delayed: [], invoked: [], ...state } });

  test('restarts work whose input it does not have, and keeps anonymous children apart from new ones', async () => {
    const inputs: unknown[] = [];
    const pay = fromPromise(({ input }) => {
      inputs.push(input);
      return never();
    });
    const child = createMachine({ context: { n: 0 } });
    const machine = setup({ actors: { pay, child } }).createMachine({
      context: { amount: 0 },
      invoke: { id: 'pay', src: 'pay', input: ({ context }) => context.amount },
      on: { more: { actions: spawnChild('child') } },
    });
    const run = testWorld();
    // The ids that this process is about to give out.
    const first = Number(createActor(child).id.slice('x:'.length));
    const ids = Array.from({ length: 20 }, (_, index) => `x:${first + 15 + index}`);
    const snapshot = { status: 'active', value: {}, context: { n: 7 }, historyValue: {}, children: {} };
    const invoked = [
      { id: 'pay', source: 'pay' },
      ...ids.map((id) => ({ id, source: 'child', snapshot, delayed: [] })),
    ];
    run.world.store.put(key, stored({ value: {}, context: { amount: 30 }, invoked }));
    const it = await restartable('durable', machine, { restore: { idempotent: ['pay'] } }, {}, run);
    for (let count = 0; count < 20; count++) await it.send('more');
    expect(inputs).toEqual([30]);
    const { state } = run.world.store.get(key) as { state: { invoked: { snapshot: { context?: { n: number } } }[] } };
    const counts = state.invoked.flatMap((one) => one.snapshot.context?.n ?? []);
    expect(counts).toEqual([...Array(20).fill(7), ...Array(20).fill(0)]);
  });

  test('is recovered once by `recover` after that release has set it aside', async () => {
    const run = testWorld();
    const why = "'ticker' was interrupted when its actor ended, so its outcome is unknown";
    run.world.store.put(`${key}.rejected`, { why, atMs: 0, stored: stored({ value: {}, context: { balance: 100 } }) });
    run.world.store.put(key, stored({ value: {}, context: { balance: 5 } }));
    const it = await restartable('durable', createMachine({ context: { balance: 0 } }), {}, {}, run);
    expect([(await it.view()).context, run.logged('state_recoverable').length]).toEqual([{ balance: 5 }, 1]);
    const balanceIn = (state?: { context: unknown }) =>
      (state?.context as { balance: number } | undefined)?.balance ?? 0;
    for (const _ of [1, 2])
      await it.restart({
        changes: {
          durable: {
            version: 1,
            recover: (setAside, current) => ({
              ...setAside,
              context: { balance: balanceIn(setAside) + balanceIn(current) },
            }),
          },
        },
      });
    expect((await it.view()).context).toEqual({ balance: 105 });
  });
});
