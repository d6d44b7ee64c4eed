/**
 * One durable job while its actor is in memory. It implements the statechart in jobChart.ts without XState, which would
 * take half of a short job's CPU time. The activation loop of keyed actors loads and commits its record.
 */
import type { AnyEventObject } from 'xstate';
import { errorText } from '../../protocol/errors.ts';
import type { ExitReason } from '../core/child/exitReason.ts';
import { submitEvent } from '../core/definition/job.ts';
import { errorStack } from '../core/errorStack.ts';
import type { StateEntry } from '../core/evolution/matchStored.ts';
import { type DispatchResult, toDispatchResult } from '../core/instance/dispatch.ts';
import type { MachineView } from '../core/machine/view.ts';
import { StateUnreadableError } from '../core/state/durable.ts';
import { storeWithFallbacks } from '../core/state/finished.ts';
import { copyState, decodeState } from '../core/state/values.ts';
import { crashesMax } from '../durable/activation/quarantine.ts';
import { type Backlog, queuePositionAt } from '../durable/keyed/backlog.ts';
import type { MachineRun, RunOwner } from '../durable/keyed/machineRun.ts';
import { encodeWithSizeLimit } from '../durable/record.ts';
import { currentCarrier } from '../observability/traceCarrier.ts';
import type { Tracing } from '../world/world.ts';
import { JobAttempts } from './attempts.ts';
import { serializeFailure } from './defineJob.ts';
import { type JobCall, type JobCallHooks, ProgramDiedError } from './jobCall.ts';
import {
  type JobContext,
  jobStateVersion,
  progressBytesMax,
  runningTag,
  storedTasks,
  valueBytesMax,
} from './jobChart.ts';

/** Progress is throttled, because each report is committed so that other processes can see it. */
const progressIntervalMs = 500;
/** An upper bound of the size of a state entry's other fields. */
const envelopeBytesMax = 800;

const noTags: ReadonlySet<string> = new Set();
const runningTags: ReadonlySet<string> = new Set([runningTag]);
/** The abort reason is shared, because capturing a stack trace for each job is slow. */
const abortReason = new DOMException('the job was cancelled, or has moved to another process', 'AbortError');

/** What is stored beside the state of a `working` job. Releases up to 0.7 drop it. */
type Submission = {
  readonly position: number;
  readonly atMs: number;
  /** No caller may learn of the failure of a job from an outbox, so its dead letter is never evicted. */
  readonly isFromOutbox?: true;
  /** The trace in which the job was submitted. */
  readonly trace?: string;
};

/** The services of the pool. */
export interface JobHost {
  readonly backlog: Backlog;
  readonly tracing: Tracing | undefined;
  /** Queues a call for one of this process's workers. Returns undefined if the pool is stopping. */
  call(input: unknown, hooks: JobCallHooks, waitedMs: number): JobCall | undefined;
  cancel(call: JobCall, reason: unknown): void;
  /** Calls `start` at once, or when no other job that is suspected of killing its process is running. */
  onStarted(token: string, run: JobRun, isSuspect: boolean, start: () => void): void;
  onFailed(id: string, failure: { readonly error: string; readonly stack: string }): void;
  onEnded(token: string, run: JobRun): void;
}

export class JobRun implements MachineRun {
  readonly #host: JobHost;
  readonly #owner: RunOwner;
  readonly #attempts: JobAttempts;
  /** A job is `admitted` from its turn in the backlog until it has a worker. */
  #phase: 'unknown' | 'queued' | 'admitted' | 'running' | 'exited' = 'unknown';
  #context: JobContext = {};
  #submission: Submission = { position: 0, atMs: 0 };
  #call: JobCall | undefined;
  #nextProgressMs = 0;

  constructor(host: JobHost, owner: RunOwner) {
    this.#host = host;
    this.#owner = owner;
    this.#attempts = new JobAttempts(owner.record.store, owner.partition);
  }

  get isQueued(): boolean {
    return this.#phase === 'queued';
  }

  get hasTask(): boolean {
    return this.#phase === 'admitted' || this.#phase === 'running';
  }

  canPassivate(): boolean {
    return !this.hasTask;
  }

  look(): MachineView {
    const value = this.#phase === 'unknown' ? 'unknown' : 'working';
    const tags = this.#phase === 'running' ? runningTags : noTags;
    return { status: 'active', value, context: this.#context, tags, error: undefined };
  }

  start(): void {
    const { id, record } = this.#owner;
    if (!record.store.has(record.stateKey)) return;
    const entry = record.store.get(record.stateKey) as Partial<StateEntry & { submission: Submission }> | undefined;
    const { value, context } = decodeState(entry?.state ?? { value: null, context: {} });
    if (value === 'unknown') return;
    if (value !== 'working') throw new StateUnreadableError(id, 'the stored state of the job is damaged');
    const atMs = Math.max(0, ...Array.from(record.batches.senders.values(), (batch) => batch.atMs));
    this.#submission = entry?.submission ?? { position: queuePositionAt(atMs), atMs };
    this.#context = context as JobContext;
    this.#attempts.load();
    this.#enqueue();
    // A job of release 0.7 or earlier has no stored position, without which every start would load it.
    if (entry?.submission === undefined && this.isQueued) this.#save(this.#context);
  }

  dispatch(event: AnyEventObject): DispatchResult {
    const isUnknown = this.#phase === 'unknown';
    if (event.type === 'submit' && isUnknown) return this.#submit(event.input, event.isFromOutbox === true);
    if (event.type !== 'cancel' || isUnknown) return toDispatchResult(event.type === 'submit');
    this.#finish('cancelled', this.#context);
    return toDispatchResult(true);
  }

  #submit(input: unknown, isFromOutbox: boolean): DispatchResult {
    const atMs = Math.round(this.#owner.partition.clock.now());
    const trace = currentCarrier(this.#host.tracing);
    const position = this.#host.backlog.nextPosition(atMs);
    this.#submission = { position, atMs, ...(isFromOutbox && { isFromOutbox }), ...(trace && { trace }) };
    try {
      this.#save({ input });
    } catch (error) {
      return { outcome: 'crashed', error: errorText(error) };
    }
    this.#attempts.recordSubmission();
    this.#enqueue();
    return toDispatchResult(true);
  }

  /** @throws RecordTooLargeError */
  #save(context: JobContext): void {
    const { record, stored } = this.#owner;
    const { value, bytesMax } = copyState({
      value: 'working',
      context,
      history: {},
      delayed: [],
      invoked: storedTasks,
    });
    const entry = { version: jobStateVersion, state: value, submission: this.#submission };
    stored.store.stage(record.stateKey, entry, bytesMax + envelopeBytesMax);
    this.#context = context;
  }

  #enqueue(): void {
    this.#owner.stored.queuePosition = this.#submission.position;
    this.#phase = 'queued';
    this.fireOverdue();
  }

  /** Starts a queued job if its turn has come. */
  fireOverdue(): void {
    const { partition, token, key } = this.#owner;
    if (!this.isQueued || !this.#host.backlog.enter(partition, token, this.#submission.position)) return;
    const { crashCount } = this.#attempts;
    this.#phase = 'admitted';
    this.#host.onStarted(token, this, crashCount > 1, () => {
      // The failure is deferred, because the caller expects the run to outlive its start.
      if (crashCount >= crashesMax) partition.clock.soon(() => this.#fail(new ProgramDiedError(key, crashesMax)));
      else this.#callWorker();
    });
  }

  #callWorker(): void {
    const { tracing } = this.#host;
    const { atMs, trace } = this.#submission;
    const hooks: JobCallHooks = {
      beforeStart: () => this.#commitAttempt(),
      onProgress: (progress) => this.#reportProgress(progress),
      resolve: (result) => this.#succeed(result),
      reject: (error) => this.#fail(error),
    };
    const waitedMs = atMs && Math.max(0, this.#owner.partition.clock.now() - atMs);
    const call = () => this.#host.call(this.#context.input, hooks, waitedMs);
    this.#call = tracing === undefined ? call() : tracing.within(trace, call);
  }

  /** Resolves once the submission and this attempt are committed, or the call has been cancelled. */
  #commitAttempt(): Promise<unknown> {
    this.#phase = 'running';
    this.#attempts.begin();
    // The failure has been reported, and has ended the activation. The job must not start without its commit.
    return this.#owner.whenCommitted().catch(() => this.kill());
  }

  /** Withdraws the attempt of a running job, because it will resume in another process or later. */
  async withdrawAttempt(): Promise<void> {
    if (this.#phase !== 'running') return;
    this.#attempts.withdraw();
    // The failure has been reported. The attempt then counts, as it would after a crash.
    await this.#owner.whenCommitted().catch(() => undefined);
  }

  /** A report that cannot be stored fails the job. */
  #reportProgress(progress: unknown): void {
    const elapsedMs = this.#owner.partition.clock.elapsed();
    if (!this.hasTask || elapsedMs < this.#nextProgressMs) return;
    this.#nextProgressMs = elapsedMs + progressIntervalMs;
    try {
      encodeWithSizeLimit(progress, 'progress', progressBytesMax);
      this.#save({ ...this.#context, progress });
    } catch (error) {
      this.#fail(error);
    }
  }

  #succeed(result: unknown): void {
    if (!this.hasTask) return;
    try {
      encodeWithSizeLimit(result, 'result', valueBytesMax);
      // The input is dropped, to leave room for the result.
      this.#owner.storeResult(finalViewOf('done', { ...this.#context, input: undefined, result }));
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.#onFinished();
  }

  /** The failure is not committed without its dead letter, so the job can be resent even after a crash. */
  #fail(error: unknown): void {
    if (!this.hasTask) return;
    const { isFromOutbox } = this.#submission;
    const failure = { error: errorText(error), stack: errorStack(error) };
    this.#host.onFailed(this.#owner.key, failure);
    this.#owner.addDeadLetter({
      event: submitEvent(this.#context.input, this.#owner.partition.clock.now(), isFromOutbox),
      eviction: isFromOutbox ? undefined : 'allowed',
      reason: 'failed',
      ...failure,
    });
    const shortError = serializeFailure(new Error(failure.error.slice(0, shortErrorLengthMax)));
    const context = { ...this.#context, error: serializeFailure(error) };
    this.#finish('failed', context, { input: context.input, error: shortError }, { error: shortError });
  }

  /** Stores the first of these contexts that fits into the record. */
  #finish(value: 'failed' | 'cancelled', ...contexts: readonly JobContext[]): void {
    const states = [...contexts, {}].map((context) => ({ value, context }));
    storeWithFallbacks(states, ({ context }) => this.#owner.storeResult(finalViewOf(value, context)));
    this.#onFinished();
  }

  #onFinished(): void {
    const { record, partition, token } = this.#owner;
    record.store.delete(record.stateKey);
    this.#host.backlog.remove(partition, token);
    this.#exit({ type: 'normal' });
  }

  stop(): void {
    this.#exit({ type: 'shutdown' });
  }

  kill(): void {
    this.#exit({ type: 'killed', signal: 'SIGKILL' });
  }

  #exit(reason: ExitReason): void {
    if (this.#phase === 'exited') return;
    const { hasTask } = this;
    this.#phase = 'exited';
    if (this.#call !== undefined && this.#call.state !== 'settled') this.#host.cancel(this.#call, abortReason);
    this.#owner.exited(reason);
    if (hasTask) this.#host.onEnded(this.#owner.token, this);
  }
}

const shortErrorLengthMax = 1_000;

const finalViewOf = (value: string, context: unknown): MachineView => ({
  status: 'done',
  value,
  context,
  tags: noTags,
  error: undefined,
});
