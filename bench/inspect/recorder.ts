/**
 * Measures the CPU cost of the flight recorder, which retains an actor's recent transitions. The baseline is the same
 * actor with recording disabled.
 */
import { assign, createMachine } from 'xstate';
import { defineActor } from '../../runtime/actor.ts';
import { StepCopier } from '../../runtime/inspect/flightRecorder.ts';
import { Child } from '../../runtime/supervisor/child.ts';
import { defineSupervisor } from '../../runtime/supervisor/defineSupervisor.ts';
import { actor } from '../../runtime/supervisor/tree.ts';
import { createSystem } from '../../runtime/system/createSystem.ts';
import { ratios, rotate } from '../actors/rounds.ts';
import type { ComparisonOptions } from '../actors/throughput.ts';
import { BenchError, checkThreshold, figure, median, type PartResult } from '../report.ts';

const eventsPerSample = 20_000;
const copiesPerSample = 2_000;
const samplesPerRound = 4;
/** The recorder copies at most this many steps per second for one actor. */
const copiesPerSecond = 10;

/** A context of about the same size as that of a node's built-in actors. */
const context = {
  flips: 0,
  leader: { name: 'validator-2', term: 514 },
  timing: { electionTimeoutMs: 1_200, answerTimeoutMs: 300, coordinatorTimeoutMs: 450, holdDownMs: 3_600 },
  peers: ['validator-1', 'validator-2', 'validator-3', 'validator-4'],
};
const flipEvent = { type: 'flip', from: 'validator-2', term: 514 };

/** The worst case for the recorder: every event changes the state, and the actor does nothing else. */
const machine = createMachine({
  context,
  initial: 'off',
  states: {
    off: { on: { flip: 'on' } },
    on: { on: { flip: { target: 'off', actions: assign({ flips: ({ context: { flips } }) => flips + 1 }) } } },
  },
});
const toggle = defineActor({ name: 'toggle', machine });

const measureCpuMicros = async (run: () => Promise<void> | void): Promise<number> => {
  const cpuBefore = process.cpuUsage();
  await run();
  const { user, system } = process.cpuUsage(cpuBefore);
  return user + system;
};

/** Returns the CPU time per event, in µs, with and without the recorder. */
const measureEvents = async (samples: number): Promise<Record<'on' | 'off', number[]>> => {
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [actor(toggle)] });
  const system = await createSystem({ tree });
  const ref = system.actor(toggle);
  const { record } = Child.prototype;
  const micros: Record<'on' | 'off', number[]> = { on: [], off: [] };
  const sendAll = async (): Promise<void> => {
    for (let i = 0; i < eventsPerSample; i++) await ref.send(flipEvent);
  };
  try {
    await sendAll();
    for (let sample = 0; sample < samples; sample++) {
      for (const mode of rotate(['on', 'off'] as const, sample)) {
        Child.prototype.record = mode === 'on' ? record : () => {};
        micros[mode].push((await measureCpuMicros(sendAll)) / eventsPerSample);
      }
    }
    const { context: finalContext } = await ref.snapshot();
    if (finalContext.flips !== (eventsPerSample * (2 * samples + 1)) / 2)
      throw new BenchError('the actor missed events');
  } finally {
    Child.prototype.record = record;
    await system.stop();
  }
  return micros;
};

/** Returns the CPU time of copying one event and context, in µs. */
const measureCopy = async (): Promise<number> => {
  const copier = new StepCopier();
  const view = { status: 'active', value: 'on', context, tags: new Set<string>(), error: undefined } as const;
  const micros = await measureCpuMicros(() => {
    for (let second = 1; second <= copiesPerSample; second++) copier.copy(second * 1_000, 'on', flipEvent, view);
  });
  return micros / copiesPerSample;
};

export const measureRecorderOverhead = async ({ generations, rounds }: ComparisonOptions): Promise<PartResult> => {
  const { on: withRecorder, off: withoutRecorder } = await measureEvents(generations * rounds * samplesPerRound);
  const copyMicros: number[] = [];
  for (let round = 0; round < generations * rounds; round++) copyMicros.push(await measureCopy());
  const overhead = ratios(withRecorder, withoutRecorder);
  const copyCpuPercent = (100 * copiesPerSecond * median(copyMicros)) / 1_000_000;
  return {
    figures: {
      'state change with the flight recorder': figure('µs', withRecorder),
      'state change without it': figure('µs', withoutRecorder),
      'CPU time with / without the flight recorder': figure('×', overhead),
      'copy of one event and context': figure('µs', copyMicros),
    },
    bars: [
      checkThreshold('flight recorder, CPU time per state change', median(overhead), '×', '<=', 1.1),
      checkThreshold('flight recorder, copying at the rate limit', copyCpuPercent, '% of a core', '<=', 0.1),
    ],
  };
};
