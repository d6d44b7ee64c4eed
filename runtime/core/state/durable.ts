/**
 * Stores the state of a durable actor after each dispatch that changes it, so that it resumes from there after a
 * restart (docs/durable.md). If a state cannot be restored, the actor refuses to start, unless `unreadable: 'restart'`
 * lets it start from scratch. The old state is then *set aside*: it is archived under the key `actor.<id>.rejected`, from which a rollback can
 * recover it. A set-aside state is an *original* if the actor had to abandon it and start from scratch.
 *
 * Format: the entry `actor.<id>` holds `{version, state}`. `version` is that of the definition, and `state` is a
 * `PersistedState` (restore.ts), encoded as values.ts describes. Releases up to 0.4 wrote only its fields `value`,
 * `context`, `history`, `delayed` and `invoked`. An actor that runs under another child name adds the name of its
 * `definition` to the entry, which releases up to 0.6 drop. `actor.<id>.v<version>` holds the state of a later version after a
 * rollback, and setAside.ts describes the states that were set aside. `actor.<id>.deferred` lists the deferred
 * events, each as `{event, attempts}` and encoded like a state.
 */
import { isDeepStrictEqual } from 'node:util';
import { errorText, IsochronError } from '../../../protocol/errors.ts';
import { StoreError } from '../../../storage/errors.ts';
import type { Store, StoreValue } from '../../../storage/store.ts';
import { DefinitionError } from '../../options/definitionError.ts';
import type { World } from '../../world/world.ts';
import type { AnyDefinition } from '../definition/define.ts';
import { errorCode, StateTooLargeError } from '../errors.ts';
import { type Finding, findBlockingFinding } from '../evolution/findings.ts';
import { matchForRestore, type StateEntry, type StateMatch } from '../evolution/matchStored.ts';
import { currentIdempotencyKeys, findEndedTasks, type TaskKeys, taskKeysSuffix } from '../evolution/taskKeys.ts';
import { copyChanges } from '../machine/copyChanges.ts';
import { deepCopy } from '../machine/deepCopy.ts';
import type { PersistedState } from '../machine/persistedState.ts';
import type { VisibleState } from '../machine/view.ts';
import { finishedKey, versionOf } from './finished.ts';
import { type DurableOptions, findInvalidStateField } from './restore.ts';
import { isRecoverable, readSetAside, type SetAsideState, setAsideEntries } from './setAside.ts';
import { machineSnapshotOf } from './storedTree.ts';
import { copyStateReusingTimers, type Measure } from './timerCopies.ts';
import { copyState, OversizedError, type StateCopy, UnstorableError, undefinedField } from './values.ts';

/** An actor's stored state is unusable, and its definition does not allow starting from scratch. */
export class StateUnreadableError extends IsochronError {
  /** Why the state is unusable. */
  readonly reason: string;

  constructor(id: string, reason: string) {
    super('STATE_UNREADABLE', 500, `'${id}' does not start without its state: ${reason}`, { details: { id } });
    this.reason = reason;
  }
}

const keyPrefix = 'actor.';
export const deferredEventsSuffix = '.deferred';
/** The bytes that an entry needs besides its state. */
const envelopeBytesMax = 192;

/** A store that buffers its entries until a commit, and therefore needs to serialise only the last state. */
export interface StagingStore extends Store {
  /**
   * Like `put`, for a validated value that the caller will never change.
   * @param bytesMax an upper bound of the value's size in CBOR
   */
  stage(key: string, value: StoreValue, bytesMax: number): void;
  /**
   * Validates and serialises the machine's state in one pass. If it returns false, it has stored nothing, and the caller
   * must copy and `stage` the state.
   * @param taskKeys changed idempotency keys, which are stored together with the state
   */
  putPlainState(entry: StateEntry, taskKeys?: TaskKeys): boolean;
  /** The store supplies this, so that an actor in a thread or process need not load the encoder. */
  readonly measure: Measure;
}

const isStaging = (store: Store): store is StagingStore => 'stage' in store;

/** A set-aside state that this definition can resume from, together with its migrated form. */
interface UsableState {
  readonly entry: SetAsideState;
  readonly state: PersistedState;
}

interface SetAsideOptions {
  /** Whether another version of the definition may later resume from the state that is set aside. */
  readonly mayRecover: boolean;
  /** The state to resume from instead of the rejected state. By default, the actor starts from scratch. */
  readonly replacement?: UsableState | undefined;
}

/**
 * A state that was set aside is restored automatically only within this time. After that, the actor's newer state is
 * probably more valuable.
 */
const rollbackWindowMs = 7 * 24 * 3_600_000;

const storedVersionOf = (stored: StoreValue): number => (stored as Partial<StateEntry> | null)?.version ?? 0;

/** The parts of an encoded state that hold contexts. Timers are left out, because their remaining times keep changing. */
const contextsOf = (encoded: StoreValue): readonly unknown[] => {
  const state = encoded as unknown as PersistedState & { readonly [undefinedField]?: unknown };
  return [state.context, state[undefinedField], state.invoked?.map(machineSnapshotOf)];
};

const deferredEventBytes = new WeakMap<object, number>();

const measureDeferred = (events: readonly StoreValue[], measure: Measure): number =>
  events.reduce<number>((sum, event) => {
    const bytes = deferredEventBytes.get(event as object) ?? measure(event);
    deferredEventBytes.set(event as object, bytes);
    return sum + bytes;
  }, envelopeBytesMax);

const reportedFindings = new WeakMap<object, Set<string>>();

/** One finding may apply to thousands of actors, so it is logged only once for each machine. */
const isFirstReport = ({ machine }: AnyDefinition, reason: string): boolean => {
  const reportedReasons = reportedFindings.get(machine) ?? new Set();
  const isFirst = !reportedReasons.has(reason);
  reportedFindings.set(machine, reportedReasons.add(reason));
  return isFirst;
};

export type DurableWorld = Pick<World, 'store' | 'log' | 'metrics' | 'clock'>;

/** The stored state of one actor. */
export class DurableState {
  /** Whether the store has failed to write the last state. */
  isStateUnwritten = false;
  readonly #definition: AnyDefinition;
  readonly #key: string;
  readonly #options: DurableOptions;
  readonly #world: DurableWorld;
  /** Lets `isochron check` find the definition of an actor that runs under another child name. */
  readonly #nameField: { readonly definition: string } | undefined;
  #isStoreFailing = false;
  /** The entries to write together with the state of the current dispatch, such as schedules. */
  #stagedEntries: Readonly<Record<string, StoreValue>> | undefined;
  /** The idempotency keys by task path. Most actors have none, and need no map. */
  #taskKeys: Map<string, string> | undefined;
  #hasStagedKeys = false;
  /** The deferred events to write together with the next state. */
  #stagedDeferredEvents: readonly StoreValue[] | undefined;

  constructor(definition: AnyDefinition, id: string, options: DurableOptions, world: DurableWorld) {
    this.#definition = definition;
    this.#key = `${keyPrefix}${id}`;
    this.#options = options;
    // An id is `<process>/<child name>`, and has a third part for a keyed actor, whose child name is its definition's.
    const [, childName, keyPart] = id.split('/');
    this.#nameField =
      childName === definition.name || keyPart !== undefined ? undefined : { definition: definition.name };
    this.#world = world;
  }

  /** Returns the state to resume from, or undefined if there is none or it is incompatible. */
  load(): PersistedState | undefined {
    const { log, store } = this.#world;
    const keys = store.get(this.#key + taskKeysSuffix) as TaskKeys | undefined;
    this.#taskKeys = keys && new Map(Object.entries(keys));
    const { state, findings } = this.#read(keys);
    const blocker = findBlockingFinding(findings);
    if (blocker !== undefined) return this.#replaceIncompatibleState(blocker);
    for (const { why: reason } of findings)
      if (isFirstReport(this.#definition, reason)) log.warn('state_mismatch', { why: reason });
    const currentKeys = state && keys && currentIdempotencyKeys(state, keys);
    this.#hasStagedKeys = currentKeys !== undefined && !isDeepStrictEqual(currentKeys, { ...keys });
    if (currentKeys !== undefined) this.#taskKeys = new Map(Object.entries(currentKeys));
    return this.#recoverSetAsideState(state) ?? state;
  }

  /**
   * Sets an incompatible state aside. Returns an earlier set-aside state if this definition can use one, as after a
   * rollback.
   * @throws StateUnreadableError unless the actor may start from scratch, or recovers such a state
   */
  #replaceIncompatibleState({ why: reason }: Finding): PersistedState | undefined {
    const usableState = this.#findUsableState();
    if (this.#options.unreadable === 'restart') {
      this.reject(reason, { mayRecover: true, replacement: usableState });
      return usableState?.state;
    }
    if (usableState === undefined) throw this.#unreadableError(reason);
    const recoveredState = this.#recoverSetAsideState(undefined);
    if (recoveredState !== undefined) return recoveredState;
    throw this.#unreadableError(
      `${reason}. To resume from an earlier state that was set aside, add \`durable.recover\``,
    );
  }

  /**
   * Finds a set-aside state that matches this definition. A rollback prefers the state from before the faulty
   * deployment. Otherwise, the newest state wins.
   */
  #findUsableState(): UsableState | undefined {
    const usableStates = readSetAside(this.#world.store, this.#key)
      .filter(isRecoverable)
      .flatMap((entry) => {
        // Match a copy, because a migration may mutate its argument, and the entry may be written back to the store.
        const { state } = matchForRestore(this.#definition, deepCopy(entry.stored) as Partial<StateEntry>);
        return state === undefined ? [] : { entry, state };
      });
    return usableStates.find(({ entry }) => this.#isRollbackTo(entry)) ?? usableStates.at(-1);
  }

  /** Whether this deployment is a recent rollback to the version that wrote this original state. */
  #isRollbackTo({ isOriginal = false, stored, atMs }: SetAsideState): boolean {
    const isRecent = this.#world.clock.now() - atMs < rollbackWindowMs;
    return isOriginal && isRecent && storedVersionOf(stored) === this.#options.version;
  }

  /**
   * Returns a set-aside state to use instead of `current`, if any. The application's `recover` function chooses between
   * them. Without that function, the set-aside state is used only in a rollback.
   * @throws what `recover` throws, in which case nothing is changed
   */
  #recoverSetAsideState(current: PersistedState | undefined): PersistedState | undefined {
    const usableState = this.#findUsableState();
    if (usableState === undefined) return undefined;
    const { recover, unreadable } = this.#options;
    if (recover !== undefined) {
      const state = copyChanges(recover(usableState.state, current));
      const fault = findInvalidStateField(state);
      if (fault !== undefined)
        throw new DefinitionError(this.#definition.name, 'durable.recover', `returned a value that ${fault}`);
      // `recover` has not seen a current state that is incompatible, so another version may still need it.
      const mayRecover = current === undefined && this.#world.store.get(this.#key) !== undefined;
      this.#setAside('replaced by `recover`', { mayRecover, replacement: { ...usableState, state } });
      return state;
    }
    if (unreadable !== 'restart' && this.#isRollbackTo(usableState.entry)) {
      this.#setAside('replaced in a rollback', { mayRecover: true, replacement: usableState });
      return usableState.state;
    }
    this.#world.log.warn('state_recoverable', { key: `${this.#key}.rejected` });
    return undefined;
  }

  /**
   * Archives the current state under another key. If a later version wrote the state, a copy is also kept for when that
   * version is deployed again.
   */
  #setAside(reason: string, { mayRecover, replacement }: SetAsideOptions): void {
    const { clock, log, store } = this.#world;
    const { version } = this.#options;
    const stored = store.get(this.#key) ?? null;
    const isLaterVersion = storedVersionOf(stored) > version;
    const wasStartedFromScratch = replacement?.entry.isOriginal === true;
    const isRecoverable = mayRecover && !isLaterVersion;
    const newestState = {
      why: reason,
      atMs: clock.now(),
      stored,
      isRecoverable,
      isOriginal: isRecoverable && !wasStartedFromScratch,
    };
    // Clear `isOriginal` on the states that are newer than the recovered one, or the next start would roll back to
    // them.
    const earlierStates = readSetAside(store, this.#key)
      .filter((entry) => !isDeepStrictEqual(entry, replacement?.entry))
      .map((entry) => (replacement && entry.atMs >= replacement.entry.atMs ? { ...entry, isOriginal: false } : entry));
    store.putAll({
      ...setAsideEntries(this.#key, earlierStates, newestState),
      ...(isLaterVersion && {
        [this.#versionedKey(storedVersionOf(stored))]: {
          ...(stored as object),
          ...(wasStartedFromScratch && { isFromScratch: wasStartedFromScratch }),
        },
      }),
      ...(replacement && { [this.#key]: { version, state: this.#copyState(replacement.state).value } }),
    });
    if (replacement === undefined) store.delete(this.#key);
    else log.info('state_recovered');
  }

  /** @throws DefinitionError if part of the state cannot be stored; StateTooLargeError */
  save(state: PersistedState): void {
    const { version } = this.#options;
    const retainedState = this.#withoutUnstoredFields(state);
    const { store } = this.#world;
    if (this.#taskKeys?.size)
      for (const path of findEndedTasks(state, [...this.#taskKeys.keys()])) this.setIdempotencyKey(path, undefined);
    const isStored =
      (this.#stagedDeferredEvents ?? this.#stagedEntries) === undefined &&
      isStaging(store) &&
      store.putPlainState({ version, state: retainedState, ...this.#nameField }, this.#stagedKeys);
    this.isStateUnwritten = false;
    this.#hasStagedKeys &&= !isStored;
    if (isStored) return;
    const measure = isStaging(store) ? store.measure : undefined;
    const { value, bytesMax } = this.#copyState(retainedState, (copied) => copyStateReusingTimers(copied, measure));
    this.#put(this.#key, { version, state: value, ...this.#nameField }, bytesMax + envelopeBytesMax);
    this.isStateUnwritten = this.#isStoreFailing;
  }

  /**
   * Whether the store already holds the contexts of this state and of its child machines. The store serves as the
   * baseline, because a private copy would cost time and memory in every ordinary save.
   * @throws DefinitionError like `save`
   */
  hasStoredContextsOf(state: PersistedState): boolean {
    const { value } = this.#copyState(this.#withoutUnstoredFields(state));
    try {
      const stored = (this.#world.store.get(this.#key) as { readonly state?: StoreValue } | undefined)?.state;
      return stored !== undefined && isDeepStrictEqual(contextsOf(stored), contextsOf(value));
    } catch (error) {
      this.#reportStoreFailure(error);
      return false;
    }
  }

  #withoutUnstoredFields(state: PersistedState): PersistedState {
    const { except = [] } = this.#options;
    return except.length === 0 ? state : { ...state, context: omitFields(state.context, except) };
  }

  /** Makes the next write of the state include these entries, so that both are stored or neither is. */
  stage(entries: Readonly<Record<string, StoreValue>>): void {
    this.#stagedEntries = { ...this.#stagedEntries, ...entries };
  }

  /** Writes the staged entries of a dispatch that has left the state unchanged. */
  flushStaged(): void {
    const stagedEntries = this.#allStagedEntries;
    const [firstEntry] = stagedEntries === undefined ? [] : Object.entries(stagedEntries);
    if (firstEntry !== undefined) this.#put(...firstEntry);
  }

  /** Drops the staged entries of a dispatch that has failed. */
  discardStaged(): void {
    this.#stagedEntries = undefined;
    if (this.#hasStagedKeys) this.#taskKeys = this.#readTaskKeys();
    this.#hasStagedKeys = false;
  }

  get #stagedKeys(): TaskKeys | undefined {
    return this.#hasStagedKeys ? Object.fromEntries(this.idempotencyKeys) : undefined;
  }

  get #allStagedEntries(): Readonly<Record<string, StoreValue>> | undefined {
    const keys = this.#stagedKeys;
    return keys === undefined ? this.#stagedEntries : { ...this.#stagedEntries, [this.#key + taskKeysSuffix]: keys };
  }

  #readTaskKeys(): Map<string, string> {
    return new Map(Object.entries((this.#world.store.get(this.#key + taskKeysSuffix) ?? {}) as TaskKeys));
  }

  /** The idempotency keys of tasks, by task path. */
  get idempotencyKeys(): Map<string, string> {
    this.#taskKeys ??= this.#readTaskKeys();
    return this.#taskKeys;
  }

  /** Sets or removes a task's key, which is stored with the next state. */
  setIdempotencyKey(path: string, key: string | undefined): void {
    if (key === undefined && this.#taskKeys?.delete(path) !== true) return;
    if (key !== undefined) this.idempotencyKeys.set(path, key);
    this.#hasStagedKeys = true;
  }

  /**
   * Stores the final state.
   * @throws DefinitionError like `save`
   */
  saveFinal(state: VisibleState): void {
    this.#put(
      finishedKey(this.#key.slice(keyPrefix.length)),
      this.#copyState({ ...state, ...versionOf(this.#definition), ...this.#nameField }).value,
    );
  }

  get #deferredKey(): string {
    return this.#key + deferredEventsSuffix;
  }

  loadDeferred(): readonly StoreValue[] {
    return (this.#world.store.get(this.#deferredKey) ?? []) as readonly StoreValue[];
  }

  /** Returns false, and stores nothing, if the events are too large. */
  saveDeferred(events: readonly StoreValue[]): boolean {
    const previousEvents = this.#stagedDeferredEvents;
    try {
      this.stageDeferred(events);
      this.flushDeferred();
      return true;
    } catch (error) {
      if (!(error instanceof DefinitionError) && errorCode(error) !== 'STATE_TOO_LARGE') throw error;
      this.#stagedDeferredEvents = previousEvents;
      return false;
    }
  }

  /** Whether the store commits all that one synchronous run has written together. */
  get isStaging(): boolean {
    return isStaging(this.#world.store);
  }

  /** Makes the next write include these events, so that an event's removal and its effect are stored atomically. */
  stageDeferred(events: readonly StoreValue[]): void {
    this.#stagedDeferredEvents = events;
  }

  /** Writes the staged deferred events. Their size lets a staging store encode them only once for each commit. */
  flushDeferred(): void {
    const { store } = this.#world;
    const events = this.#stagedDeferredEvents;
    if (events === undefined) return;
    this.#put(this.#deferredKey, events, isStaging(store) ? measureDeferred(events, store.measure) : undefined);
  }

  forgetDeferred(): void {
    this.#stagedDeferredEvents = undefined;
    this.#tryWrite(() => this.#world.store.delete(this.#deferredKey));
  }

  /**
   * Writes an entry. A disk failure is only logged: the actor keeps running, and its next change writes the whole state
   * again.
   */
  #put(key: string, entry: StoreValue, bytesMax = Number.POSITIVE_INFINITY): void {
    const { store } = this.#world;
    const deferredEvents = key === this.#deferredKey ? undefined : this.#stagedDeferredEvents;
    // An event is deferred in the middle of a dispatch, whose other entries must wait for its state.
    const stagedEntries = key === this.#deferredKey ? undefined : this.#allStagedEntries;
    try {
      if ((deferredEvents ?? stagedEntries) !== undefined)
        store.putAll({
          ...stagedEntries,
          ...(deferredEvents && { [this.#deferredKey]: deferredEvents }),
          [key]: entry,
        });
      else if (isStaging(store)) store.stage(key, entry, bytesMax);
      else store.put(key, entry);
      this.#stagedDeferredEvents = undefined;
      if (stagedEntries !== undefined) [this.#stagedEntries, this.#hasStagedKeys] = [undefined, false];
    } catch (error) {
      if (error instanceof StoreError && error.code === 'STORE_INVALID') throw this.#invalidEntryError(error);
      this.#reportStoreFailure(error);
      return;
    }
    if (this.#isStoreFailing) this.#world.log.info('store_recovered');
    this.#isStoreFailing = false;
  }

  /** Deletes the state, so that the next actor with this id starts from scratch. */
  forget(): void {
    this.#tryWrite(() => this.#world.store.delete(this.#key));
    // The empty entry stays, because it reveals that a run has finished (`markFinishedRun`).
    if (this.#taskKeys?.size || this.#hasStagedKeys)
      this.#tryWrite(() => this.#world.store.put(this.#key + taskKeysSuffix, {}));
  }

  /**
   * Logs why a state is not used, and sets it aside.
   * @throws StateUnreadableError unless the definition allows starting from scratch
   */
  reject(reason: unknown, options: SetAsideOptions = { mayRecover: false }): void {
    const { log, metrics } = this.#world;
    const text = errorText(reason);
    if (this.#options.unreadable !== 'restart') throw this.#unreadableError(text);
    log.warn('restore_failed', { why: text, key: `${this.#key}.rejected` });
    metrics.count('restore_failures_total', { actor: this.#definition.name });
    this.#tryWrite(() => this.#setAside(text, options));
  }

  #unreadableError(reason: string): StateUnreadableError {
    return new StateUnreadableError(this.#key.slice(keyPrefix.length), reason);
  }

  /** Reads the stored state, and migrates it. `findings` lists what does not fit the current machine. */
  #read(keys: TaskKeys | undefined): StateMatch {
    const { store } = this.#world;
    try {
      const stored = this.#recoverRolledBackState() ?? (store.get(this.#key) as Partial<StateEntry> | undefined);
      if (stored !== undefined) return matchForRestore(this.#definition, stored, keys);
      // The store reads a damaged entry as undefined, so a key that exists without a value indicates damage.
      if (store.keys(this.#key).includes(this.#key)) throw new Error('the stored state is damaged');
      return { state: undefined, findings: [] };
    } catch (error) {
      return { state: undefined, findings: [{ severity: 'unreadable', why: errorText(error) }] };
    }
  }

  #versionedKey(version: number): string {
    return `${this.#key}.v${version}`;
  }

  /**
   * Handles an upgrade that follows a rollback. Returns the state that this version had stored before the rollback, and
   * sets aside what the older version has stored since. The older version's state wins only if this version had started
   * from scratch and can now migrate that state.
   */
  #recoverRolledBackState(): Partial<StateEntry> | undefined {
    const { clock, log, store } = this.#world;
    const key = this.#versionedKey(this.#options.version);
    const entry = store.get(key) as Readonly<Record<string, StoreValue>> | undefined;
    if (entry === undefined) return undefined;
    const { isFromScratch, ...retainedState } = entry;
    const stateWrittenAfterRollback = store.get(this.#key) ?? null;
    const isMigrated =
      isFromScratch === true &&
      matchForRestore(this.#definition, deepCopy(stateWrittenAfterRollback) as Partial<StateEntry>).state !== undefined;
    const resumedState = isMigrated ? stateWrittenAfterRollback : retainedState;
    const unusedState = isMigrated ? retainedState : stateWrittenAfterRollback;
    const isOriginal = isFromScratch === true && !isMigrated;
    const newestState = {
      why: 'an earlier version ran',
      atMs: clock.now(),
      stored: unusedState,
      isRecoverable: isOriginal,
      isOriginal,
    };
    if (!isMigrated) log.warn('state_resumed', { version: this.#options.version, key: `${this.#key}.rejected` });
    store.putAll({
      [this.#key]: resumedState,
      ...(unusedState !== null && setAsideEntries(this.#key, readSetAside(store, this.#key), newestState)),
    });
    store.delete(key);
    return resumedState as Partial<StateEntry>;
  }

  #copyState<State extends object>(state: State, copy: (state: State) => StateCopy = copyState): StateCopy {
    try {
      return copy(state);
    } catch (error) {
      if (error instanceof OversizedError) throw new StateTooLargeError(this.#definition.name);
      throw error instanceof UnstorableError ? this.#unstorableError(error.message) : error;
    }
  }

  #invalidEntryError({ details: { problem, bytes, limit }, message }: StoreError): IsochronError {
    return typeof bytes === 'number' && typeof limit === 'number'
      ? new StateTooLargeError(this.#definition.name, { bytes, limit })
      : this.#unstorableError(String(problem ?? message));
  }

  #unstorableError(reason: string): DefinitionError {
    return new DefinitionError(this.#definition.name, 'durable', `state cannot be stored: ${reason}`);
  }

  #reportStoreFailure(error: unknown): void {
    if (!(error instanceof StoreError)) throw error;
    const { log, metrics } = this.#world;
    metrics.count('store_failures_total', { code: error.code });
    if (!this.#isStoreFailing) log.error('store_failed', { code: error.code, error: error.message });
    this.#isStoreFailing = true;
  }

  #tryWrite(write: () => void): void {
    try {
      write();
    } catch (error) {
      this.#reportStoreFailure(error);
    }
  }
}

const omitFields = (context: unknown, fields: readonly string[]): object =>
  Object.fromEntries(Object.entries(context as object).filter(([field]) => !fields.includes(field)));
