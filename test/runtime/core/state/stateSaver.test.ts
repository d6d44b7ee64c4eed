/** A state that cannot be stored fails its event. Only the input of a task or an activity may be left out. */
import { describe, expect, test } from 'vitest';
import {
  type AnyActorLogic,
  type AnyStateMachine,
  assign,
  createMachine,
  fromTransition,
  setup,
  spawnChild,
} from 'xstate';
import { task } from '../../../../index.ts';
import { kinds, restartable } from '../../../support/durable/restarts.ts';

class Client {}
const large = 'x'.repeat(600_000);

/** Each turn gets the transcript as its input, so a stored turn doubles the size of the state. */
const chat = (turn: AnyActorLogic, transcript = '', input = (text: string): unknown => text) =>
  setup({ actors: { turn } }).createMachine({
    context: { transcript, errors: [] as string[] },
    initial: 'idle',
    states: {
      idle: { on: { say: 'busy' } },
      busy: {
        invoke: {
          id: 'turn',
          src: 'turn',
          input: ({ context }: { context: { transcript: string } }) => input(context.transcript),
          onDone: {
            target: 'idle',
            actions: assign({ transcript: ({ context, event }) => context.transcript + event.output }),
          },
          onError: {
            target: 'idle',
            actions: assign({
              errors: ({ context, event }) => [...context.errors, (event.error as { code: string }).code],
            }),
          },
        },
      },
    },
  });

const turnMachine = createMachine({ context: ({ input }) => ({ input }) });
const reducer = fromTransition(
  (state) => state,
  ({ input }) => input,
);
const toolCall = setup({ actors: { tool: task() } }).createMachine({ invoke: { src: 'tool' } });
const unfinished = () => new Promise(() => {});

describe.each(kinds)('a %s actor', (kind) => {
  test.each([
    ['a machine that is too large', chat(turnMachine, large)],
    ['a machine with an unstorable context', chat(turnMachine, '', () => new Client())],
    ['a reducer that is too large', chat(reducer, large)],
  ])('fails an event that invokes %s', async (_, machine) => {
    const it = await restartable(kind, machine);
    await it.send('say');
    await it.run.clock.advance(1_000);
    expect([(await it.view()).value, await it.deadLetters()]).toMatchObject(['idle', [{ type: 'say' }]]);
  });

  test('computes a task input that is too large again', async () => {
    const inputs: unknown[] = [];
    const effects = () => ({ turn: (input: unknown) => new Promise(() => inputs.push(input)) });
    const it = await restartable(kind, chat(task(), large), { effects, restore: { idempotent: true } });
    expect(await it.send('say')).toBe(true);
    await it.restart();
    expect(inputs.map((input) => input === large)).toEqual([true, true]);
  });

  test.each([[[]], [['turn']]])('tells `onError` that a result is too large (idempotent: %j)', async (idempotent) => {
    const effects = () => ({ turn: async () => large });
    const it = await restartable(
      kind,
      chat(task(), large, () => 0),
      { effects, restore: { idempotent } },
    );
    for (const _ of ['first', 'second']) {
      await it.send('say');
      await it.run.clock.advance(5_000);
    }
    const { context } = await it.view();
    expect([context.transcript.length, context.errors]).toEqual([large.length, ['STATE_TOO_LARGE', 'STATE_TOO_LARGE']]);
  });

  // An omitted task is stored exactly as release 0.11 stored an omitted machine: with only its id and its source.
  describe.each([
    ['too large', large, (text: string) => text, 'STATE_TOO_LARGE'],
    ['unstorable', '', () => new Client(), 'INTERRUPTED'],
  ])('whose invoked machine release 0.11 has omitted as %s', (_, transcript, input, code) => {
    const upgrade = async (create: (turn: AnyActorLogic) => AnyStateMachine) => {
      const restore = { idempotent: true } as const;
      const it = await restartable(kind, create(task()), { restore, effects: () => ({ turn: unfinished }) });
      await it.send('say');
      await it.restart({ machine: create(turnMachine), changes: { restore } });
      await it.run.clock.advance(5_000);
      return it;
    };

    test('takes `onError`', async () => {
      const { value, context } = await (await upgrade((turn) => chat(turn, transcript, input))).view();
      expect([value, context.errors]).toEqual(['idle', [code]]);
    });

    test('gets one dead letter without `onError`, and handles further events', async () => {
      const it = await upgrade((turn) =>
        setup({ actors: { turn } }).createMachine({
          context: { transcript },
          initial: 'idle',
          states: {
            idle: { on: { say: 'busy' } },
            busy: { invoke: { id: 'turn', src: 'turn', input: () => input(transcript) }, on: { cancel: 'idle' } },
          },
        }),
      );
      expect(await it.deadLetters()).toMatchObject([{ type: 'xstate.error.actor.turn' }]);
      expect([await it.send('cancel'), (await it.view()).value]).toEqual([true, 'idle']);
    });
  });

  test('retries and restarts the tasks of a spawned machine that is listed as idempotent', async () => {
    let attempts = 0;
    const effects = () => ({ tool: () => (++attempts === 1 ? Promise.reject(new Error('down')) : unfinished()) });
    const machine = setup({ actors: { toolCall } }).createMachine({
      on: { say: { actions: spawnChild('toolCall', { id: 'call' }) } },
    });
    const it = await restartable(kind, machine, { effects, restore: { idempotent: ['toolCall'], attempts: 3 } });
    await it.send('say');
    await it.run.clock.advance(5_000);
    expect(attempts).toBe(2);
    await it.restart();
    await it.run.clock.advance(5_000);
    expect([attempts, await it.deadLetters()]).toEqual([3, []]);
  });
});
