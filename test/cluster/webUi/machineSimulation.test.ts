/** Simulating a machine from a file: transitions are real, but side effects are not executed. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { simulateMachine } from '../../../cluster/webUi/machineSimulation.ts';
import type { PreviewReply, ProgramEnvelope, ProgramMessage, Report } from '../../../protocol/programs/reports.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const play = async (machine: string, input?: unknown) => {
  const file = join(temporaryDirectory(), 'machine.mjs');
  writeFileSync(
    file,
    `import { assign, createMachine, fromPromise, sendTo, setup } from '${import.meta.resolve('xstate')}';
    const fail = () => { throw new Error('a real effect'); };
    export default ${machine}`,
  );
  const clock = createVirtualClock();
  const reports: Pick<Report, 'envelopes'>[] = [];
  const answers: PreviewReply[] = [];
  let hear: (message: ProgramMessage) => void = () => {};
  const join_ = (_program: unknown, heard: typeof hear) => {
    hear = heard;
    return {
      report: (part: Pick<Report, 'envelopes'>) => void reports.push(part),
      resolvePreview: (answer: PreviewReply) => void answers.push(answer),
      disconnect: () => {},
    };
  };
  const { actor, end } = await simulateMachine(
    { join: join_ },
    { clock, random: createSeededRandom(1) },
    { file, input },
  );
  await clock.advance(20);
  const envelopes = (): readonly ProgramEnvelope[] => reports.flatMap((one) => one.envelopes);
  expect(actor).toBe(envelopes()[0]?.actor);
  /** Returns the root actor of the current run. */
  const root = (): string => (envelopes().at(-1)?.actor ?? '').replace(/\d+$/, '1');
  const send = async (type: string, more: object = {}) => {
    hear({ actor: root(), event: { type, ...more } });
    await clock.advance(20);
    return envelopes().findLast(({ actor, snapshot }) => actor === root() && snapshot !== undefined);
  };
  const preview = (type: string) => {
    hear({ actor: root(), event: { type }, preview: 1 });
    return answers.at(-1)?.found;
  };
  return { clock, envelopes, send, preview, end };
};

test('guards, context and delays run, actions are only reported, and invoked actors wait for their result', async () => {
  const { clock, send, preview, envelopes, end } = await play(
    `setup({
      actors: { pay: fromPromise(fail) },
      actions: { add: assign({ coins: ({ context }) => context.coins + 1 }), ring: fail },
      guards: { isEnough: ({ context }) => context.coins > 1 },
    }).createMachine({
      context: ({ input }) => ({ coins: input.coins }),
      initial: 'idle',
      entry: fail,
      states: {
        idle: { on: { coin: { actions: ['add', 'ring', 'notWritten'] }, buy: { guard: 'isEnough', target: 'paying' } } },
        paying: { invoke: { id: 'pay', src: 'pay', onDone: 'open' } },
        open: { invoke: { src: fromPromise(fail) }, on: { lock: { guard: 'notWritten', target: 'locked' } } },
        locked: { after: { notWritten: 'idle' } },
      },
    })`,
    { coins: 0 },
  );
  expect(await send('buy')).toMatchObject({ snapshot: { value: 'idle' }, taken: [] });
  await send('coin');
  expect(await send('coin')).toMatchObject({
    snapshot: { context: { coins: 2 } },
    actions: ['ring', 'notWritten'],
  });
  expect(preview('buy')).toMatchObject({ value: 'paying', changed: true });
  expect(await send('buy')).toMatchObject({ snapshot: { value: 'paying' } });
  expect(envelopes().find(({ name }) => name === 'pay')).toMatchObject({ snapshot: { status: 'active' } });
  expect(await send('xstate.done.actor.pay', { output: 1 })).toMatchObject({ snapshot: { value: 'open' } });
  expect(await send('lock')).toMatchObject({ snapshot: { value: 'locked' } });
  await clock.advance(1_000);
  expect(await send('coin')).toMatchObject({ snapshot: { value: 'idle', context: { coins: 3 } } });
  end();
});

test('an invoked machine is simulated too', async () => {
  const { envelopes } = await play(`createMachine({
      invoke: { id: 'inner', src: createMachine({ initial: 'a', states: { a: { entry: fail, after: { 5: 'b' } }, b: {} } }) },
    })`);
  expect(envelopes().findLast(({ actor }) => actor.endsWith('/2'))).toMatchObject({ snapshot: { value: 'b' } });
});

test('a machine that fails to start reports the cause and the input it needs', async () => {
  await expect(play('createMachine({ context: ({ input }) => ({ coins: input.coins.length }) })')).rejects.toThrow(
    `machine.mjs: the machine failed to start: it needs input, such as --input '{"coins": …}'`,
  );
  await expect(play('createMachine({ context: ({ input }) => ({ n: input.a.b }) })', {})).rejects.toThrow(
    /reading 'b'/,
  );
});

test('a machine restarts with the input sent from the web UI', async () => {
  const { send, envelopes } = await play(
    `createMachine({ context: ({ input }) => ({ coins: input.coins }), initial: 'idle', states: { idle: {} } })`,
    { coins: 1 },
  );
  await send('xstate.init', { input: { coins: 7 } });
  expect(envelopes().at(-1)).toMatchObject({ snapshot: { context: { coins: 7 } } });
  await expect(send('xstate.init', {})).rejects.toThrow('it needs input');
});

test('continuing from an earlier step replays the inputs up to it and restarts the pending timer', async () => {
  const { clock, send, envelopes } = await play(
    `createMachine({
      context: { coins: 0 },
      initial: 'idle',
      on: { coin: { actions: assign({ coins: ({ context }) => context.coins + 1 }) } },
      states: { idle: { after: { 1000: 'waiting' } }, waiting: { after: { 1000: 'closed' } }, closed: {} },
    })`,
  );
  await send('coin');
  await clock.advance(1_000);
  const chosen = await send('coin');
  expect(chosen).toMatchObject({ snapshot: { value: 'waiting', context: { coins: 2 } } });
  await clock.advance(1_000);
  expect(await send('coin')).toMatchObject({ snapshot: { value: 'closed', context: { coins: 3 } } });
  const before = envelopes().length;
  await send('xstate.init', { until: chosen?.atMs });
  const again = envelopes().slice(before);
  expect(again.flatMap(({ event, type }) => (type === '@xstate.snapshot' ? event?.type : []))).toEqual([
    'xstate.stop',
    'xstate.init',
    'coin',
    'xstate.after.1000.(machine).idle',
    'coin',
  ]);
  expect(again.at(-1)).toMatchObject({ atMs: chosen?.atMs, snapshot: chosen?.snapshot });
  await clock.advance(900);
  expect(await send('coin')).toMatchObject({ snapshot: { value: 'waiting', context: { coins: 3 } } });
  await clock.advance(100);
  expect(await send('coin')).toMatchObject({ snapshot: { value: 'closed', context: { coins: 4 } } });
});

test('an event is rejected if it would crash the machine or its actor does not exist', async () => {
  const { send } = await play(
    `createMachine({
      context: { name: '' },
      on: {
        name: { actions: assign({ name: ({ event }) => event.user.name }) },
        tell: { actions: [sendTo({}, { type: 'told' }), assign({ name: 'told' })] },
      },
    })`,
  );
  await expect(send('name')).rejects.toThrow("'name' would crash 'machine.mjs': Cannot read properties of undefined");
  expect(await send('tell')).toMatchObject({ snapshot: { status: 'active', context: { name: 'told' } } });
});

test('a replay beyond the history limit is refused, and the simulation continues', { tags: 'slow' }, async () => {
  const { clock, send } = await play(
    `createMachine({ initial: 'a', states: { a: { after: { 1: 'b' } }, b: { after: { 1: 'a' } } } })`,
  );
  await clock.advance(10_100);
  const last = await send('look');
  await expect(send('xstate.init', { until: last?.atMs })).rejects.toThrow('choose an earlier step');
  expect(await send('look')).toMatchObject({ snapshot: { status: 'active' } });
});
