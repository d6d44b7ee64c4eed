/** Work that a restart interrupts, or that fails, never costs an actor its state and is never repeated endlessly. */
import { describe, expect, test } from 'vitest';
import {
  type AnyActorLogic,
  type AnyStateMachine,
  assign,
  createMachine,
  fromCallback,
  fromObservable,
  fromPromise,
  setup,
  spawnChild,
} from 'xstate';
import { activity, InterruptedError } from '../../../../index.ts';
import { kinds, restartable } from '../../../support/durable/restarts.ts';

/** A promise actor whose calls the test settles. */
const payments = () => {
  const calls: { input: unknown; resolve(output: unknown): void; reject(error: unknown): void }[] = [];
  const pay = fromPromise(({ input }) => new Promise((resolve, reject) => void calls.push({ input, resolve, reject })));
  return { calls, pay };
};

const deposit = {
  actions: assign({ balance: ({ context }: { context: { balance: number } }) => context.balance + 100 }),
};

/** An account that invokes `src` after the event `pay`. */
const account = (src: AnyActorLogic, invoke: object = {}, paying: object = {}) =>
  setup({ actors: { src } }).createMachine({
    context: { balance: 0 },
    initial: 'open',
    on: { deposit, cancel: '.open' },
    states: {
      open: { on: { pay: 'paying' } },
      paying: {
        invoke: { id: 'pay', src: 'src', input: ({ event }: { event: object }) => event, onDone: 'paid', ...invoke },
        ...paying,
      },
      paid: {},
      failed: {},
      closed: { type: 'final' },
    },
  } as never) as unknown as AnyStateMachine;

const keepError = { target: 'failed', actions: assign({ error: ({ event }) => event.error }) };
const keepOutput = { target: 'paid', actions: assign({ receipt: ({ event }) => event.output }) };
class Socket {}

describe.each(kinds)('a %s actor', (kind) => {
  test.each([
    ['no `onError`', {}, {}],
    ['an `onError` whose guard rejects it', { onError: { guard: () => false, target: 'failed' } }, {}],
    ['only a catch-all transition', {}, { on: { '*': {} } }],
  ])('repeats an unlisted promise with %s only when its dead letter is resent', async (_, invoke, paying) => {
    const { calls, pay } = payments();
    const it = await restartable(kind, account(pay, invoke, paying));
    await it.send('deposit');
    await it.send({ type: 'pay', at: new Date(5) });
    await it.restart();
    const letters = await it.deadLetters();
    expect([calls.length, letters]).toMatchObject([1, [{ type: 'xstate.error.actor.pay' }]]);
    expect(String(letters[0]?.error)).toContain('its outcome is unknown');
    await it.restart();
    expect(calls).toHaveLength(1);
    if (kind === 'durable') await it.send('xstate.error.actor.pay');
    else await it.settled(it.system().deadLettersOf(it.definition()).resendAll());
    expect(calls.map(({ input }) => input)).toEqual(Array(2).fill({ type: 'pay', at: new Date(5) }));
    await it.settled(calls[1]?.resolve(undefined));
    expect(await it.view()).toMatchObject({ value: 'paid', context: { balance: 100 } });
  });

  test('reports interrupted work to its `onError`, unless all work is idempotent', async () => {
    const { calls, pay } = payments();
    const it = await restartable(kind, account(pay, { src: pay, onError: keepError }), {
      restore: { idempotent: true },
    });
    await it.send('pay');
    await it.restart();
    expect([calls.length, (await it.view()).value]).toEqual([2, 'paying']);
    await it.restart({ changes: {} });
    await it.restart({ changes: {} });
    expect([calls.length, (await it.view()).context.error]).toEqual([2, expect.any(InterruptedError)]);
  });

  test('does not start the other work of a state that an interruption leaves', async () => {
    const { calls, pay } = payments();
    const invoke = [{ src: pay }, { src: pay, onError: 'failed' }, { src: pay, onError: 'failed' }];
    const it = await restartable(kind, account(pay, {}, { invoke }));
    await it.send('pay');
    await it.restart();
    expect([calls.length, (await it.view()).value, await it.deadLetters()]).toEqual([3, 'failed', []]);
  });

  test('keeps one subscription for each callback and observable, through crashes and restarts', async () => {
    let running = 0;
    const subscribe = () => {
      running++;
      return () => void running--;
    };
    const crash = (): never => {
      throw new Error('a bug');
    };
    const machine = createMachine({
      context: { balance: 0 },
      invoke: { src: fromCallback(subscribe) },
      entry: spawnChild(fromObservable(() => ({ subscribe: () => ({ unsubscribe: subscribe() }) }))),
      on: { deposit, crash: { actions: crash } },
    } as never);
    const it = await restartable(kind, machine);
    await it.send('deposit');
    await it.send('crash');
    await it.restart();
    expect([running, (await it.view()).context]).toEqual([2, { balance: 100 }]);
  });

  test.each([
    [{}, 1],
    [{ idempotent: ['src'] }, 3],
  ])('survives an unhandled rejection with one dead letter (%o: %i attempts)', async (restore, attempts) => {
    let calls = 0;
    const pay = fromPromise(async () => {
      calls++;
      throw new Error('card declined');
    });
    const it = await restartable(kind, account(pay), { restore });
    await it.send('deposit');
    await it.send('pay');
    await it.run.clock.advance(60_000);
    const letters = await it.deadLetters();
    expect(letters.map(({ type, error }) => [type, String(error)])).toEqual([
      ['xstate.error.actor.pay', 'Error: card declined'],
    ]);
    await it.restart();
    expect(await it.send('deposit')).toBe(true);
    expect([calls, await it.view()]).toMatchObject([attempts, { value: 'paying', context: { balance: 200 } }]);
  });

  test.each([
    ['the `onDone` of idempotent work', (fail: () => void) => [{ onDone: { actions: fail } }, {}], 3],
    ['a timer', (fail: () => void) => [{}, { invoke: [], after: { 10: { actions: fail } } }], 8],
  ])('retries %s that throws, and then leaves a dead letter', async (_, partsWith, attempts) => {
    let calls = 0;
    const [invoke, paying] = partsWith(() => {
      calls++;
      throw new Error('a bug');
    });
    const it = await restartable(
      kind,
      account(
        fromPromise(async () => {}),
        invoke,
        paying,
      ),
      { restore: { idempotent: true } },
    );
    await it.send('pay');
    await it.run.clock.advance(600_000);
    expect([calls, (await it.deadLetters()).length, await it.send('deposit')]).toEqual([attempts, 1, true]);
  });

  test.each([
    ['stays in its state', { onDone: keepOutput }, 'paying'],
    [
      'stays in its state instead of finishing',
      { onDone: { ...keepOutput, target: 'closed' } },
      kind === 'keyed' ? 'paying' : 'closed',
    ],
    ['takes its `onError`', { onDone: keepOutput, onError: 'failed' }, 'failed'],
  ])('does not repeat work whose result cannot be stored, and %s', async (_, invoke, value) => {
    const { calls, pay } = payments();
    const it = await restartable(kind, account(pay, invoke), { restore: { idempotent: true } });
    await it.send('pay');
    calls[0]?.resolve({ socket: new Socket() });
    await it.run.clock.advance(60_000);
    const errors = (await it.deadLetters()).map(({ error }) => String(error));
    expect(errors).toEqual([expect.stringContaining('context.receipt.socket is an instance of Socket')]);
    await it.restart();
    expect([calls.length, (await it.view()).value]).toEqual([1, value]);
  });

  test('does not repeat work whose result is too large', async () => {
    for (const bytes of [1_010_000, 2_000_000].slice(kind === 'keyed' ? 0 : 1)) {
      const { calls, pay } = payments();
      const it = await restartable(kind, account(pay, { onDone: keepOutput }));
      await it.send('pay');
      calls[0]?.resolve('x'.repeat(bytes));
      await it.run.clock.advance(60_000);
      expect([calls.length, (await it.deadLetters()).length, await it.send('cancel')]).toEqual([1, 1, true]);
    }
  });

  test('does not repeat a timer whose new state cannot be stored', async () => {
    let fired = 0;
    const actions = [() => fired++, assign({ socket: () => new Socket() })];
    const it = await restartable(kind, account(payments().pay, {}, { invoke: [], after: { 500: { actions } } }));
    await it.send('pay');
    await it.run.clock.advance(60_000);
    expect([fired, (await it.deadLetters()).length, await it.send('deposit')]).toEqual([1, 1, true]);
  });

  test('keeps its state when restarting a callback throws, or when its `onError` does', async () => {
    let [isBroken, successes] = [false, 0];
    const check = (): void => {
      if (isBroken) throw new Error('no such port');
      successes++;
    };
    const invoke = [{ src: fromCallback(check) }, { src: payments().pay, onError: { actions: check } }];
    const it = await restartable(kind, account(payments().pay, {}, { invoke }));
    await it.send('deposit');
    await it.send('pay');
    isBroken = true;
    await it.restart();
    expect(await it.send('deposit')).toBe(true);
    expect(await it.view()).toMatchObject({ value: 'paying', context: { balance: 200 } });
    expect([(await it.deadLetters()).length, it.run.logged('restore_failed')]).toEqual([2, []]);
    isBroken = false;
    await it.run.clock.advance(60_000);
    expect(successes).toBe(2);
  });

  test('restarts a failing activity with backoff until it works, and handles events meanwhile', async () => {
    let starts = 0;
    const effects = () => ({ src: () => (++starts < 10 ? Promise.reject(new Error('connection lost')) : undefined) });
    const it = await restartable(kind, account(activity()), { effects });
    await it.send('pay');
    await it.run.clock.advance(10_000);
    expect([starts, await it.send('deposit')]).toEqual([5, true]);
    await it.run.clock.advance(600_000);
    expect([starts, (await it.deadLetters()).length]).toEqual([10, 1]);
  });

  test('computes an input that cannot be stored again from the context', async () => {
    const { calls, pay } = payments();
    const input = ({ context }: { context: object }) => ({ ...context, socket: new Socket() });
    const it = await restartable(kind, account(pay, { input }), { restore: { idempotent: true } });
    await it.send('deposit');
    await it.send('pay');
    await it.restart();
    expect(calls[1]?.input).toEqual({ balance: 100, socket: expect.any(Socket) });
    expect(it.run.logged('child_not_stored')[0]?.fields).toMatchObject({
      child: 'pay',
      why: expect.stringContaining('Socket'),
    });
  });

  test('leaves a dead letter instead of guessing an input that needs the original event', async () => {
    const { calls, pay } = payments();
    const input = ({ event }: { event: object }) => ({ ...event, socket: new Socket() });
    const it = await restartable(kind, account(pay, { input }));
    await it.send('pay');
    await it.restart();
    expect([calls.length, await it.deadLetters()]).toMatchObject([1, [{ type: 'xstate.error.actor.pay' }]]);
    expect(await it.send('cancel')).toBe(true);
  });
});

test('a keyed workflow continues from the dead letter of a result once its bug is fixed, without repeating the work', async () => {
  const { calls, pay } = payments();
  const bug = (): never => {
    throw new Error('a bug');
  };
  const it = await restartable('keyed', account(pay, { onDone: { actions: bug } }));
  await it.send('pay');
  await it.settled(calls[0]?.resolve(new Date(7)));
  await it.restart({ machine: account(pay, { onDone: keepOutput }) });
  expect(await it.settled(it.system().deadLettersOf(it.definition()).resendAll())).toEqual({ handled: 1, left: 0 });
  expect([calls.length, await it.view()]).toMatchObject([1, { value: 'paid', context: { receipt: new Date(7) } }]);
});
