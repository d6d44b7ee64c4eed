/**
 * Durable jobs. Each is a keyed actor whose key is the job's id, so it is stored, can be found from any process, and
 * resumes in another process if its own dies.
 */

import { isDeepStrictEqual } from 'node:util';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { backoffMs } from '../../timing/backoff.ts';
import type { Clock } from '../../timing/clock.ts';
import { DeadlineError, deadline } from '../../timing/waiting.ts';
import { anyDefinition, defineActor } from '../core/definition/define.ts';
import { type RunOptions, submitEvent } from '../core/definition/job.ts';
import { action, task } from '../core/definition/placeholder.ts';
import { errorStack } from '../core/errorStack.ts';
import type { View } from '../core/machine/view.ts';
import { assign, setup } from '../core/machine/xstate.ts';
import type { ActorRef } from '../core/messaging/actorRef.ts';
import type { KeyedActors } from '../core/messaging/keyedActors.ts';
import { restartableTag } from '../durable/activation/deadLetters.ts';
import { lateEventsMeta } from '../durable/activation/failedEvents.ts';
import { syntheticSenderId } from '../durable/activation/outcomes.ts';
import { keyed } from '../durable/keyed/keyed.ts';
import { encodeWithSizeLimit, recordBytesMax, tokenOf } from '../durable/record.ts';
import type { ChildDefinition } from '../supervisor/tree.ts';
import { type AttemptCounts, type AttemptEvent, JobAttempts, type RunningJobs } from './attempts.ts';
import { deserializeFailure, type SerializedFailure, serializeFailure } from './defineJob.ts';
import type { JobCallOptions } from './jobCall.ts';

interface JobContext {
  readonly input?: unknown;
  readonly progress?: unknown;
  readonly result?: unknown;
  readonly error?: SerializedFailure;
}

type JobEvent =
  // `atMs` makes each submission a distinct event, so that crashes recorded for an earlier submission do not count
  // against it.
  | { readonly type: 'submit'; readonly input: unknown; readonly atMs: number; readonly isFromOutbox?: true }
  | { readonly type: 'progress'; readonly progress: unknown }
  | AttemptEvent
  | { readonly type: 'cancel' };

/**
 * One job, which is `unknown` until it is submitted. The actions `isFirst`, `begin` and `release` count its attempts,
 * in order to detect a job that kills its process (attempts.ts).
 */
const jobMachine = setup({
  types: { context: {} as JobContext, events: {} as JobEvent },
  actors: { work: task<unknown, unknown>() },
  actions: {
    isFirst: action(),
    noteSource: action<boolean>(),
    begin: action<AttemptCounts>(),
    release: action<string | undefined>(),
  },
}).createMachine({
  context: {},
  meta: lateEventsMeta,
  initial: 'unknown',
  states: {
    unknown: {
      on: {
        submit: {
          target: 'working',
          actions: [
            assign({ input: ({ event }) => event.input }),
            'isFirst',
            { type: 'noteSource', params: ({ event }) => event.isFromOutbox === true },
          ],
        },
      },
    },
    working: {
      invoke: {
        src: 'work',
        input: ({ context }: { readonly context: JobContext }) => context.input,
        // The input is dropped, to leave room for the result.
        onDone: { target: 'done', actions: assign({ input: undefined, result: ({ event }) => event.output }) },
        onError: { target: 'failed', actions: assign({ error: ({ event }) => serializeFailure(event.error) }) },
      },
      on: {
        // A second submission of the same job waits for this run.
        submit: {},
        progress: { actions: assign({ progress: ({ event }) => event.progress }) },
        begin: { actions: { type: 'begin', params: ({ event }) => event } },
        release: { actions: { type: 'release', params: ({ event }) => event.by } },
        cancel: 'cancelled',
      },
    },
    done: { type: 'final' },
    failed: { type: 'final', tags: restartableTag },
    cancelled: { type: 'final' },
  },
});
export type DurableJobMachine = typeof jobMachine;

/** The store key that marks a job from an outbox. No caller may learn of its failure, so its dead letter is never evicted. */
const fromOutboxKey = 'isFromOutbox';

/** Progress is throttled, because each report is committed so that other processes can see it. */
const progressIntervalMs = 500;
/** How long a job's actor stays in memory while it is idle. */
const idleMs = 1_000;

/** Maximum size of a progress report, which shares one stored record with the job's input or result. */
const progressBytesMax = 50_000;
const valueBytesMax = recordBytesMax - 2 * progressBytesMax;

interface JobStorageOptions {
  readonly keepMs: number;
  readonly shards: number | undefined;
}

interface OwningPool {
  /** Runs a job in one of this process's workers. */
  readonly run: (input: unknown, options: JobCallOptions) => Promise<unknown>;
  readonly runningJobs: RunningJobs;
  /** Returns the keyed actors of the pool's jobs, once they are available. */
  readonly actors: () => KeyedActors | undefined;
  readonly onFailed: (id: string, failure: { readonly error: string; readonly stack: string }) => void;
}

/** Returns the supervised child that runs the actors of a pool's durable jobs. */
export const defineDurableJobs = (
  name: string,
  { keepMs, shards }: JobStorageOptions,
  { run, ...pool }: OwningPool,
): ChildDefinition =>
  keyed(
    anyDefinition(
      defineActor({
        name,
        machine: jobMachine,
        durable: { version: 1 },
        // A job that was interrupted runs again from the beginning.
        restore: { idempotent: ['work'] },
        effects: ({ clock, self, store }, key = '') => {
          const attempts = new JobAttempts({ clock, store, key, ...pool });
          /** The failure is not committed without its dead letter, so the job can be resent even after a crash. */
          const addDeadLetter = (input: unknown, error: unknown): void => {
            const isFromOutbox = store.get(fromOutboxKey) === true;
            const deadLetter = {
              event: submitEvent(input, clock.now(), isFromOutbox),
              eviction: isFromOutbox ? undefined : 'allowed',
              reason: 'failed',
              error: errorText(error),
              stack: errorStack(error),
            } as const;
            pool.onFailed(key, deadLetter);
            pool.actors()?.addDeadLetter?.(tokenOf(name, key), deadLetter);
          };
          const work = async (input: unknown, signal: AbortSignal): Promise<unknown> => {
            let nextProgressMs = 0;
            const onProgress = (progress: unknown): void => {
              if (clock.elapsed() < nextProgressMs) return;
              nextProgressMs = clock.elapsed() + progressIntervalMs;
              encodeWithSizeLimit(progress, 'progress', progressBytesMax);
              void self.send({ type: 'progress', progress });
            };
            try {
              const result = await attempts.run(signal, (beforeStart) =>
                run(input, { signal, onProgress, beforeStart }),
              );
              encodeWithSizeLimit(result, 'result', valueBytesMax);
              return result;
            } catch (error) {
              if (!signal.aborted) addDeadLetter(input, error);
              throw error;
            }
          };
          const noteSource = (isFromOutbox: boolean): void => {
            if (isFromOutbox) store.put(fromOutboxKey, true);
          };
          return { ...attempts.effects, noteSource, work };
        },
      }),
    ),
    // Do not wait for jobs at shutdown: another process resumes them, and some may not even have left the queue.
    { idleMs, keepMs, shutdown: 'kill', project: withoutStack, ...(shards !== undefined && { shards }) },
  );

/** A failed job's state holds its stack for `run`, but callers over HTTP and NATS must not see it. */
const withoutStack = ({ context }: { readonly context: JobContext }): { readonly context: JobContext } => {
  const { error } = context;
  if (error?.more === undefined) return { context };
  const more = { ...error.more, stack: undefined, cause: undefined };
  return { context: { ...context, error: { ...error, more } } };
};

/** Timers need a finite delay, so about 30 years stand for no timeout. */
const infiniteTimeoutMs = 1e12;

/** The codes of errors that a retry cannot fix. */
const permanentErrorCodes: ReadonlySet<string> = new Set(['NOT_FOUND', 'STATE_UNREADABLE']);
const submitRetryMs = 500;
/** How often a waiting caller checks that its job still exists, because watchers are not told about a lost record. */
const existenceCheckBackoff = { minMs: 60_000, maxMs: 900_000 };

/** A caller's view of one durable job. */
export interface DurableJob {
  readonly ref: ActorRef<DurableJobMachine>;
  readonly clock: Clock;
  /** Returns a promise for the end of the job's current attempt, if this process is running it. */
  readonly findLocalAttemptEnd: () => Promise<void> | undefined;
}

/**
 * Submits a durable job unless it exists, and waits for its result.
 * @throws like `Pool.run`
 */
export const runDurableJob = async (job: DurableJob, input: unknown, options: RunOptions): Promise<unknown> => {
  const { ref, clock } = job;
  const { signal, withinMs, onProgress } = options;
  encodeWithSizeLimit(input, 'input', valueBytesMax);
  let lastProgress: unknown;
  const unsubscribe =
    onProgress &&
    ref.subscribe(({ context: { progress } }) => {
      if (!isDeepStrictEqual(progress, lastProgress)) onProgress(progress);
      lastProgress = progress;
    });
  // Progress reports arrive through the storage. If the caller wants them, wait for the result through the storage too,
  // so that the result cannot overtake them.
  const awaitedJob = onProgress === undefined ? job : { ...job, findLocalAttemptEnd: () => undefined };
  try {
    if (signal === undefined && withinMs === undefined)
      return unwrapJobResult(await submitUntilFinished(awaitedJob, input, undefined));
    const wait = (deadlineSignal: AbortSignal) => submitUntilFinished(awaitedJob, input, deadlineSignal);
    return unwrapJobResult(
      await deadline(clock, withinMs ?? infiniteTimeoutMs, wait, { what: `'${ref.id}'`, ...(signal && { signal }) }),
    );
  } finally {
    unsubscribe?.();
  }
};

/**
 * Submits the job and waits for it to finish. The submission is retried, because the server or the process that owns
 * the job may be down. The final state is read from that process, because observers may see uncommitted states.
 */
const submitUntilFinished = async (
  { ref, clock, findLocalAttemptEnd }: DurableJob,
  input: unknown,
  signal: AbortSignal | undefined,
): Promise<View<DurableJobMachine>> => {
  let existenceChecks = 0;
  for (let isAccepted = false; ; ) {
    const retryAtMs = clock.elapsed() + submitRetryMs;
    const view = await ref.snapshot().catch((error: unknown) => {
      // Any other failed read is retried in the next iteration.
      if (!isAccepted && error instanceof IsochronError && permanentErrorCodes.has(error.code)) throw error;
    });
    if (view?.status === 'done') return view;
    signal?.throwIfAborted();
    if (isAccepted && view?.value === 'unknown')
      throw new IsochronError('JOB_LOST', 410, `the job '${ref.id}' was deleted or lost before its result was read`);
    if (view !== undefined)
      isAccepted ||= view.value !== 'unknown' || (await ref.send(submitEvent(input, clock.now())));
    // A slow failure needs no further delay. Waiting would add a read and a watcher per job during an outage.
    if (!isAccepted && clock.elapsed() >= retryAtMs) continue;
    // If this process is running the job, wait for it directly. Watching its stored state would cost more than a short
    // job itself.
    const localAttemptEnd = isAccepted ? findLocalAttemptEnd() : undefined;
    const waitMs = isAccepted ? backoffMs(existenceChecks++, existenceCheckBackoff) : submitRetryMs;
    await (localAttemptEnd ?? waitForEnd(ref, waitMs, signal));
  }
};

/** Resolves when the job has ended or the time is up. @throws if the pool has stopped, or the signal aborts */
const waitForEnd = (ref: DurableJob['ref'], withinMs: number, signal: AbortSignal | undefined): Promise<unknown> =>
  ref
    .waitFor(({ status }) => status === 'done', { withinMs, ...(signal && { signal }) })
    .catch((error: unknown) => {
      if (!(error instanceof DeadlineError) || signal?.aborted) throw error;
    });

/** Starts a job again with its stored input if it has failed, and removes the dead letters of that failure. */
export const restartFailedJob = async (actors: KeyedActors, id: string, clock: Clock): Promise<void> => {
  const token = tokenOf(actors.definition.name, id);
  const { value, context } = await actors.lookAt(token, id);
  if (value !== 'failed') return;
  // The list is read first, because the new run may add a dead letter of its own.
  const { letters } = await actors.letters.list(token);
  const atMs = clock.now();
  // Only a resent dead letter can restart a finished actor.
  const sender = syntheticSenderId('letter', `${id}/${atMs}`);
  const outcome = await actors.request(token, id, submitEvent((context as JobContext).input, atMs), sender);
  if (outcome === true) for (const { number } of letters) await actors.letters.remove(number);
};

/** Cancels a job. Returns false if it is not running. */
export const cancelDurableJob = async (ref: ActorRef<DurableJobMachine>): Promise<boolean> =>
  (await ref.snapshot()).value === 'working' && (await ref.send({ type: 'cancel' }));

const unwrapJobResult = ({ value, context }: View<DurableJobMachine>): unknown => {
  if (value === 'done') return context.result;
  throw context.error === undefined
    ? new DOMException('the job was cancelled', 'AbortError')
    : deserializeFailure(context.error);
};
