/**
 * The states of a durable job, for queries, the CLI and the web UI. This statechart never runs: jobRun.ts implements it,
 * and stores the record that an XState actor would store, which is the stored format of every release.
 */
import { anyDefinition } from '../core/definition/define.ts';
import { task } from '../core/definition/placeholder.ts';
import type { MachineView } from '../core/machine/view.ts';
import { setup } from '../core/machine/xstate.ts';
import { restartableTag } from '../durable/activation/deadLetters.ts';
import { lateEventsMeta } from '../durable/activation/failedEvents.ts';
import { recordBytesMax } from '../durable/record.ts';
import type { StoredFailure } from './failures.ts';

export interface JobContext {
  readonly input?: unknown;
  /** Identifies the input even after it has been dropped. A job that release 0.10 or earlier stored has no hash. */
  readonly inputHash?: number | undefined;
  readonly progress?: unknown;
  readonly result?: unknown;
  /** Why the job has failed or, if it is done, why its result could not be stored. */
  readonly error?: StoredFailure;
  readonly failedAttempts?: number;
  /** The error of the last attempt that was retried. */
  readonly lastError?: StoredFailure | undefined;
  /** When the job's delay or backoff ends. It is stored as a timer, so only the job's owner reports it here. */
  readonly dueMs?: number;
}

/** Maximum size of a progress report, which shares one stored record with the job's input or result. */
export const progressBytesMax = 50_000;
export const valueBytesMax = recordBytesMax - 2 * progressBytesMax;

/** The tag of a `working` job that has a worker. It is not stored, so only the job's owner reports it. */
export const runningTag = 'running';

export const noTags: ReadonlySet<string> = new Set();

export const finalViewOf = (value: MachineView['value'], context: unknown): MachineView => ({
  status: 'done',
  value,
  context,
  tags: noTags,
  error: undefined,
});

export const jobChart = setup({
  types: { context: {} as JobContext, events: {} as { readonly type: 'submit' | 'cancel' } },
  actors: { work: task<unknown, unknown>() },
}).createMachine({
  context: {},
  meta: lateEventsMeta,
  initial: 'unknown',
  states: {
    unknown: { on: { submit: 'working' } },
    working: {
      invoke: { src: 'work', input: undefined, onDone: 'done', onError: 'failed' },
      // A second submission of the same job waits for this run.
      on: { submit: {}, cancel: 'cancelled' },
    },
    done: { type: 'final' },
    failed: { type: 'final', tags: restartableTag },
    cancelled: { type: 'final', tags: restartableTag },
  },
});

/** The task of a `working` job, as it is stored. It has no snapshot, which would hold a second copy of the input. */
export const storedTasks = jobChart.states.working?.invoke.map(({ id }) => ({ id, source: 'work' }));

export const jobStateVersion = 1;

/** Returns the definition under which the jobs of a pool are stored as keyed actors. */
export const describeJobs = (name: string) =>
  anyDefinition({
    name,
    machine: jobChart,
    operable: ['cancel'],
    durable: { version: jobStateVersion },
    // A job that was interrupted runs again from the beginning.
    restore: { idempotent: ['work'] },
  });
