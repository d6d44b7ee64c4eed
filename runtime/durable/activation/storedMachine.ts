/**
 * Interprets the machine state in a keyed actor's record without running the machine: whether this version can read it,
 * when it is due, and which tasks were running. It also corrects the stored timers when the clock has jumped.
 */
import type { AnyActorLogic, AnyEventObject } from 'xstate';
import { decodeCborKeepingBigints, encodeCbor } from '../../../bus/codec.ts';
import { CborItem } from '../../../storage/cborItem.ts';
import { checksumBytes } from '../../../storage/entries.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { findBlockingFinding } from '../../core/evolution/findings.ts';
import { type Fields, fieldsSignatureOf } from '../../core/evolution/initialContext.ts';
import {
  contextOptionsOf,
  matchFinalState,
  matchForRestore,
  type StateEntry,
  type StoredFinalState,
} from '../../core/evolution/matchStored.ts';
import { attachIdempotencyKeys, type TaskKeys, taskKeysSuffix } from '../../core/evolution/taskKeys.ts';
import { findReleasedEvent } from '../../core/instance/deferredEvents.ts';
import type { DelayedEvent, PersistedChild, PersistedState } from '../../core/machine/persistedState.ts';
import { findJobLogic, type JobEvent } from '../../core/machine/taskLogic.ts';
import { type MachineView, storedStateToView } from '../../core/machine/view.ts';
import { type Envelope, internalEnvelope } from '../../core/messaging/envelope.ts';
import type { EventSchedules } from '../../core/schedules/declared.ts';
import { findDueScheduledEvent, nextScheduledMs } from '../../core/schedules/pending.ts';
import { listAbandonments } from '../../core/state/abandonedJobs.ts';
import { type ActorPath, pathKey } from '../../core/state/actorRefs.ts';
import { taskNamesOf } from '../../core/state/actorSources.ts';
import { deferredEventsSuffix, type StagingStore } from '../../core/state/durable.ts';
import { restoredDelayMs } from '../../core/state/restore.ts';
import {
  collectChildren,
  collectTimers,
  mapTimers,
  runningTasksOf,
  taskEventPrefix,
  withoutTimers,
  withTasksMarkedFailed,
} from '../../core/state/storedTree.ts';
import { decodeState, decodeValue, encodeState, encodeValue } from '../../core/state/values.ts';
import { retentionOf } from '../keyed/retention.ts';
import { attemptingProcessesKey } from '../record.ts';
import type { ActorRecord } from './actorRecord.ts';

const inputSuffix = '.input';
/** Clocks that differ by less than this count as equal. */
const skewMinMs = 1_000;

/** Work that would run if the machine started now. */
export interface DueWork {
  /** A deferred event, the event of a schedule or timer, or the pseudo-event for the machine's tasks. */
  readonly event: AnyEventObject;
  /** The envelope for its dead letter. The default is an internal event for the root machine. */
  readonly envelope?: Envelope;
  /** How long after the start the work runs. A singleton's timer may begin its full delay again. */
  readonly delayMs: number;
  /** Removes the work from the stored state. For tasks, the machine receives an `InterruptedError` instead. */
  readonly skip: () => void;
}

export class StoredMachine {
  /** The store for the machine and its effects. */
  readonly store: StagingStore;
  /** Set while the machine saves the state that it was restored from, which is not a change. */
  isRestoring = false;
  readonly #record: ActorRecord;
  readonly #definition: AnyDefinition;
  readonly #id: string;
  readonly #clock: Clock;
  readonly #isJob: boolean;
  /**
   * The wall clock minus the monotonic clock when the stored times were computed. A change in it reveals a clock jump.
   */
  #wallClockOffsetMs: number;
  /** The due time of the earliest timer, or 0 if a task is running. */
  #stateDueMs: number | undefined;
  #queuePosition: number | undefined;
  /** The machine's own context object, if the stored state was serialised directly from it. */
  #serializedContext: unknown;
  /** Whether another definition stored the state, so that starting the machine would store its migration. */
  #isOutdated = false;

  constructor(record: ActorRecord, definition: AnyDefinition, id: string, clock: Clock, isJob = false) {
    this.#isJob = isJob;
    this.#record = record;
    this.#definition = definition;
    this.#id = id;
    this.#clock = clock;
    this.#wallClockOffsetMs = wallClockOffsetOf(clock);
    const { store } = record;
    this.store = {
      get: (key) => store.get(key),
      put: (key, value) => this.#put(key, value, undefined),
      stage: (key, value, bytesMax) => this.#put(key, value, bytesMax),
      putPlainState: (entry, taskKeys) => this.#putPlainState(entry, taskKeys),
      measure: store.measure,
      putAll: (entries) => this.#putAll(entries),
      delete: (key) => store.delete(key),
      keys: (prefix) => store.keys(prefix),
      close: () => store.close(),
    };
  }

  /**
   * Reads the stored state, and returns the version of the definition that wrote it.
   * @param aheadMs how far the writer's clock was ahead
   */
  open(aheadMs: number): number {
    const entry = this.#stateEntry;
    const { state, version = 0 } = entry;
    this.#queuePosition = queuePositionOf(entry);
    this.#stateDueMs = state && this.#dueMsOf(state);
    const { machine, durable } = this.#definition;
    // Only a running machine has the input, from which it may compute new fields.
    const hasOtherFields = () =>
      !contextOptionsOf(this.#definition).hasInput && state?.fields !== fieldsSignatureOf(machine);
    this.#isOutdated = !this.#isJob && state !== undefined && (version !== durable?.version || hasOtherFields());
    // Correct the timers for the writer's clock skew, unless a later version wrote the state, which must then stay
    // untouched.
    if (version <= (this.#definition.durable?.version ?? 0)) this.#wallClockOffsetMs += aheadMs;
    this.#adjustForClockJump();
    return version;
  }

  /** A job with a timer is delayed. Its state also lists its task. */
  #dueMsOf(state: PersistedState): number | undefined {
    return (this.#isJob ? state.delayed[0]?.dueMs : undefined) ?? earliestDueMs(state);
  }

  /** Stores a new final state. Its times are current, so an earlier jump of the clock must not shift them. */
  finish(done: ActorRecord['finalState']): void {
    this.#adjustForClockJump();
    this.#record.finalState = done;
    this.#record.hasProgressed = true;
  }

  /** Makes a final state expire according to the current `keepMs`. */
  applyRetention(keepMs: number | undefined): void {
    const { finalState, batches } = this.#record;
    if (finalState === undefined) return;
    const lastEventMs = Math.max(0, ...Array.from(batches.senders.values(), ({ atMs }) => atMs));
    const retention = retentionOf(finalState, keepMs, this.#clock.now(), lastEventMs);
    if (retention.untilMs !== finalState.untilMs) this.#record.finalState = { ...finalState, ...retention };
  }

  /** How long an outdated machine should wait for an event or its next timer, so that a read does not migrate it. */
  get restMs(): number {
    return this.#isOutdated ? Math.max(0, (this.dueMs ?? Number.POSITIVE_INFINITY) - this.#clock.now()) : 0;
  }

  /**
   * Returns the migrated state of an actor that has finished, or that is outdated and has nothing due. It stores the
   * computed values of added fields, but keeps the stored version, so that the previous definition can still run the actor.
   */
  readIfOutdated(): MachineView | undefined {
    const record = this.#record;
    const { finalState, stateKey, version } = record;
    const { machine } = this.#definition;
    const merge = (stored: unknown, added: Fields) => ({
      ...(stored as Fields),
      ...(encodeValue(added, 'context') as Fields),
    });
    if (finalState !== undefined) {
      const { state, computed } = matchFinalState(this.#definition, decodeValue(finalState) as StoredFinalState);
      if (computed !== undefined) record.finalState = { ...finalState, computed: merge(finalState.computed, computed) };
      record.version = version;
      return storedStateToView(machine, state, 'done');
    }
    if (this.restMs === 0 || record.unreadableReason !== undefined) return undefined;
    const { state, computed } = matchForRestore(this.#definition, this.#stateEntry, this.#idempotencyKeys);
    if (computed !== undefined) {
      const entry = this.#stateEntry;
      record.store.put(stateKey, { ...entry, computed: merge(entry.computed, computed) } as unknown as StoreValue);
    }
    return state && storedStateToView(machine, state, 'active');
  }

  /** Why the machine could not start from the stored state. */
  get mismatchReason(): string | undefined {
    const entry = this.#stateEntry;
    if (entry.state === undefined || this.#record.finalState !== undefined) return undefined;
    return findBlockingFinding(matchForRestore(this.#definition, entry, this.#idempotencyKeys).findings)?.why;
  }

  /** The events that end the machine's waits for jobs. A state that does not match the machine is read as it is. */
  get jobEventsOnDeletion(): readonly JobEvent[] {
    try {
      const keys = this.#idempotencyKeys;
      const { exists, finalState } = this.#record;
      if (!exists || finalState !== undefined || Object.keys(keys).length === 0) return [];
      const state =
        matchForRestore(this.#definition, this.#stateEntry, keys).state ??
        attachIdempotencyKeys(decodeState(this.#stateEntry.state as PersistedState), keys);
      const children = [...state.invoked, ...(state.finished ?? [])];
      return listAbandonments(this.#definition.machine, children, this.#clock.now());
    } catch {
      // A damaged state names no jobs, and must not prevent its own deletion.
      return [];
    }
  }

  /** Writes an entry, and tracks the due time if it is the state. With `bytesMax`, its encoding may be deferred. */
  #put(key: string, value: StoreValue, bytesMax: number | undefined): void {
    const isState = key === this.#record.stateKey;
    const dueMs = isState ? this.#dueMsOf((value as unknown as StateEntry).state) : undefined;
    if (dueMs !== undefined) this.#adjustForClockJump();
    if (bytesMax === undefined) this.#record.store.put(key, value);
    else this.#record.store.stage(key, value, bytesMax);
    if (!isState) return;
    this.#queuePosition = queuePositionOf(value as JobEntry);
    this.#onStateSaved(dueMs, undefined);
  }

  #putAll(entries: Readonly<Record<string, StoreValue>>): void {
    const { state } = (entries[this.#record.stateKey] ?? {}) as Partial<StateEntry>;
    const dueMs = state && this.#dueMsOf(state);
    if (dueMs !== undefined) this.#adjustForClockJump();
    this.#record.store.putAll(entries);
    if (state !== undefined) this.#onStateSaved(dueMs, undefined);
  }

  #putPlainState(entry: StateEntry, taskKeys: TaskKeys | undefined): boolean {
    const dueMs = this.#dueMsOf(entry.state);
    if (dueMs !== undefined) this.#adjustForClockJump();
    const isStored = this.#record.store.putPlainState(entry, taskKeys);
    if (isStored) this.#onStateSaved(dueMs, entry.state.context);
    return isStored;
  }

  /** Returns the serialised form of a context, if it is the very object that the last saved state held. */
  findEncodedContext(context: unknown): CborItem | undefined {
    const entry = context === this.#serializedContext ? this.#record.store.encodedState : undefined;
    return entry && new CborItem(entry, checksumBytes).field('state')?.field('context');
  }

  #onStateSaved(dueMs: number | undefined, serializedContext: unknown): void {
    this.#serializedContext = serializedContext;
    this.#isOutdated = false;
    this.#record.version++;
    if (!this.isRestoring) this.#record.hasProgressed = true;
    this.#stateDueMs = dueMs;
  }

  /** Shifts the stored times by any jump of the wall clock, so that each timer keeps its remaining duration. */
  #adjustForClockJump(): void {
    const aheadMs = this.#wallClockOffsetMs - wallClockOffsetOf(this.#clock);
    if (Math.abs(aheadMs) < skewMinMs) return;
    const record = this.#record;
    this.#wallClockOffsetMs -= aheadMs;
    const { finalState } = record;
    if (finalState !== undefined && (finalState.atMs ?? finalState.untilMs) !== undefined)
      record.finalState = {
        ...finalState,
        atMs: finalState.atMs && finalState.atMs - aheadMs,
        untilMs: finalState.untilMs && finalState.untilMs - aheadMs,
      };
    if (this.#stateDueMs) this.#stateDueMs -= aheadMs;
    const { state, ...rest } = this.#stateEntry;
    const shiftedState = state && mapTimers(state, (timer) => ({ ...timer, dueMs: timer.dueMs - aheadMs }));
    if (shiftedState !== undefined)
      record.store.put(record.stateKey, { ...rest, state: shiftedState } as unknown as StoreValue);
  }

  /** When the machine must run, or when its final state expires. */
  get dueMs(): number | undefined {
    if (this.#record.unreadableReason !== undefined) return undefined;
    this.#adjustForClockJump();
    const { finalState } = this.#record;
    if (finalState !== undefined) return finalState.untilMs;
    const { every } = this.#definition;
    const scheduledMs = every && nextScheduledMs(every as EventSchedules, this.store, this.#id, this.#clock.now());
    return scheduledMs ? Math.min(scheduledMs, this.#stateDueMs ?? scheduledMs) : this.#stateDueMs;
  }

  /** The place of a durable job in the backlog. It is stored instead of the job's due time. */
  get queuePosition(): number | undefined {
    const { finalState, unreadableReason } = this.#record;
    return finalState === undefined && unreadableReason === undefined ? this.#queuePosition : undefined;
  }

  get hasTasks(): boolean {
    return this.#record.finalState === undefined && this.#stateDueMs === 0;
  }

  /** Whether a task was running that must not run twice. */
  get hasNonIdempotentTasks(): boolean {
    return this.#tasks.some((task) => !this.#isIdempotent(task));
  }

  /** The work that would run first if the machine started now: a deferred event, a due schedule or timer, or its tasks. */
  get dueWork(): DueWork | undefined {
    if (this.#record.finalState !== undefined || this.#record.unreadableReason !== undefined) return undefined;
    // A job's timer runs none of the application's code, so it cannot have caused a crash.
    if (this.#isJob) return this.#findTasks();
    const deferredWork = this.#findReleasedEvent();
    if (deferredWork !== undefined) return deferredWork;
    this.#adjustForClockJump();
    const { every } = this.#definition;
    const nowMs = this.#clock.now();
    const scheduled = every && findDueScheduledEvent(every as EventSchedules, this.store, this.#id, nowMs);
    if (scheduled === undefined) return this.#findDueTimer(nowMs) ?? this.#findTasks();
    // Work runs in the order of its deadlines. A frequent schedule would otherwise take the blame for a timer forever.
    return this.#findDueTimer(nowMs, scheduled.event.atMs) ?? { ...scheduled, delayMs: 0 };
  }

  /** Returns the oldest deferred event that the stored state handles. It remains if the process died during its replay. */
  #findReleasedEvent(): DueWork | undefined {
    if (!this.#record.hasDeferredEvents) return undefined;
    const { state } = matchForRestore(this.#definition, this.#stateEntry, this.#idempotencyKeys);
    if (state === undefined) return undefined;
    const key = this.#record.stateKey + deferredEventsSuffix;
    const entries = this.store.get(key) as readonly StoreValue[];
    const released = findReleasedEvent(this.#definition.machine, state, entries);
    const remaining = entries.filter((entry) => entry !== released?.stored);
    const skip = (): void => this.store.put(key, remaining);
    return released && { event: released.event, envelope: released.envelope, delayMs: 0, skip };
  }

  #findDueTimer(nowMs: number, beforeMs = Number.POSITIVE_INFINITY): DueWork | undefined {
    const { state } = this.#stateEntry;
    const [timer] = (state ? collectTimers(state) : []).toSorted((a, b) => a.dueMs - b.dueMs);
    if (timer === undefined || timer.dueMs > nowMs || timer.dueMs >= beforeMs) return undefined;
    const isThisTimer = ({ id, dueMs }: DelayedEvent, from: ActorPath): boolean =>
      id === timer.id && dueMs === timer.dueMs && pathKey(from) === pathKey(timer.from);
    const event = decodeValue(timer.event) as AnyEventObject;
    return {
      event,
      envelope: internalEnvelope(event, timer.to),
      delayMs: Math.max(0, restoredDelayMs(timer, this.#definition.restore?.delays ?? {}, nowMs)),
      skip: () => this.#changeState((current) => withoutTimers(current, isThisTimer)),
    };
  }

  #findTasks(): DueWork | undefined {
    const event = this.taskEvent;
    return event && this.#toTaskWork(event, this.#runsCodeAtStart);
  }

  #toTaskWork(event: AnyEventObject, includes: (task: PersistedChild, path: string) => boolean): DueWork {
    const skip = (): void => this.#changeState((state) => withTasksMarkedFailed(state, includes, event.type));
    return { event, envelope: internalEnvelope({ type: event.type }), delayMs: 0, skip };
  }

  /** The waits of `fromJob`. Only the transition for a job's result runs the application's code. */
  get jobWaits(): readonly DueWork[] {
    const { state } = this.#stateEntry;
    if (state === undefined || (this.#record.finalState ?? this.#record.unreadableReason) !== undefined) return [];
    return [...collectChildren(state)]
      .filter(([, child]) => child.hasFailed !== true && this.#awaitsJob(child))
      .map(([path, { source }]) => this.#toTaskWork({ type: taskEventPrefix + source, path }, (_, at) => at === path));
  }

  /**
   * A pseudo-event under which the poison-message detection tracks all restartable tasks. Undefined for a durable job,
   * which counts its own attempts.
   */
  get taskEvent(): AnyEventObject | undefined {
    if (this.store.get(attemptingProcessesKey) !== undefined) return undefined;
    const names = this.#tasks.filter(this.#runsCodeAtStart).map(({ source }) => source);
    return names.length === 0 ? undefined : { type: `${taskEventPrefix}${names.join('+')}` };
  }

  #changeState(change: (state: PersistedState) => PersistedState): void {
    const { state, version = 0, ...rest } = this.#stateEntry;
    if (state === undefined) return;
    this.store.put(this.#record.stateKey, { ...rest, version, state: encodeState(change(decodeState(state))) });
  }

  get #idempotencyKeys(): TaskKeys {
    return (this.store.get(this.#record.stateKey + taskKeysSuffix) ?? {}) as TaskKeys;
  }

  /** The encoded input of the request that created the actor. */
  get input(): unknown {
    const data = this.store.get(this.#record.stateKey + inputSuffix);
    return data && decodeCborKeepingBigints(data as Uint8Array);
  }

  /** The input is stored only if the definition needs it again when the actor is restored. */
  set input(encoded: unknown) {
    const { durable, restore } = this.#definition;
    if (encoded !== undefined && (durable?.except ?? restore?.renew) !== undefined)
      this.store.put(this.#record.stateKey + inputSuffix, encodeCbor(encoded));
  }

  get #stateEntry(): Partial<StateEntry> {
    return (this.#record.store.get(this.#record.stateKey) ?? {}) as Partial<StateEntry>;
  }

  get #tasks(): readonly PersistedChild[] {
    const { state } = this.#stateEntry;
    return state === undefined ? [] : runningTasksOf(state);
  }

  #isIdempotent({ source }: PersistedChild): boolean {
    const { idempotent = [] } = this.#definition.restore ?? {};
    return idempotent === true || idempotent.includes(source);
  }

  #awaitsJob({ source, resumption }: PersistedChild): boolean {
    const isJobLogic = (logic: AnyActorLogic): boolean => findJobLogic(logic) !== undefined;
    return resumption !== undefined && taskNamesOf(this.#definition.machine, isJobLogic).includes(source);
  }

  /** Only tasks that may run again are stored with a snapshot. */
  readonly #runsCodeAtStart = (task: PersistedChild): boolean =>
    task.hasFailed !== true && !this.#awaitsJob(task) && (task.snapshot !== undefined || this.#isIdempotent(task));
}

/** What runtime/jobs/jobRun.ts stores. */
type JobEntry = Partial<StateEntry> & {
  readonly submission?: { readonly position: number; readonly holdsLane?: true };
};

/** A delayed job has no position, unless it holds its ordered lane during a backoff. */
const queuePositionOf = ({ state, submission }: JobEntry): number | undefined =>
  submission !== undefined && (submission.holdsLane || state?.delayed.length === 0) ? submission.position : undefined;

export const wallClockOffsetOf = (clock: Clock): number => clock.now() - clock.elapsed();

/** Returns the due time of a state's earliest timer, or 0 if a task is running. */
export const earliestDueMs = (state: PersistedState): number | undefined => {
  if (state.invoked.length + state.delayed.length === 0 && state.timers === undefined) return undefined;
  if (runningTasksOf(state).length > 0) return 0;
  // `collectTimers` copies each timer, which is needed only for those of children.
  const timers = state.invoked.length === 0 && state.timers === undefined ? state.delayed : collectTimers(state);
  return timers.length === 0
    ? undefined
    : timers.reduce((min, { dueMs }) => Math.min(min, dueMs), Number.POSITIVE_INFINITY);
};
