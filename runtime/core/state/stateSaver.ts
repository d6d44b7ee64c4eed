/**
 * Saves an actor's state so that it survives a restart. A durable actor saves it to the store, and an actor with the
 * supervision directive `resume` passes it to its supervisor. An actor may do both.
 */
import { errorText } from '../../../protocol/errors.ts';
import { DefinitionError } from '../../options/definitionError.ts';
import type { AnyDefinition } from '../definition/define.ts';
import { errorCode } from '../errors.ts';
import type { Engine } from '../machine/engine.ts';
import type { PersistedState } from '../machine/persistedState.ts';
import { type Envelope, internalEnvelope } from '../messaging/envelope.ts';
import { type ActorPath, pathOf } from './actorRefs.ts';
import { type CapturedDelay, type CapturedState, differOnlyIn } from './capturedState.ts';
import { type Crash, type CrashRecoveryPlan, planCrashRecovery } from './crashRecovery.ts';
import { DurableState, type DurableWorld } from './durable.ts';
import type { StateToRestore } from './restoration.ts';
import { type IdempotentTasks, usesRemainingPolicy } from './restore.ts';
import type { PersistOptions } from './stateWriter.ts';
import { isStorable } from './values.ts';

/** How much object nesting each generation of child actors adds to a stored state. */
const nestingDepthPerChild = 3;
const noFields: readonly string[] = [];
const noEvents: readonly Envelope[] = [];

export class StateSaver {
  readonly durable: DurableState | undefined;
  readonly #definition: AnyDefinition;
  readonly #unstoredFields: PersistOptions['except'];
  readonly #world: DurableWorld;
  readonly #notifySupervisor: ((state: PersistedState) => void) | undefined;
  #lastGoodState: CapturedState | undefined;
  /** The error of the last state that could not be stored. */
  #unstorableError: unknown;
  /** The children whose omitted snapshots have already been logged. */
  #loggedOmissions: Set<string> | undefined;

  constructor(
    definition: AnyDefinition,
    id: string,
    world: DurableWorld,
    notifySupervisor: ((state: PersistedState) => void) | undefined,
  ) {
    const { durable } = definition;
    this.#definition = definition;
    this.#world = world;
    this.durable = durable && new DurableState(definition, id, durable, world);
    this.#unstoredFields = durable && (durable.except ?? noFields);
    this.#notifySupervisor = notifySupervisor;
  }

  get #idempotent(): IdempotentTasks {
    return this.#definition.restore?.idempotent ?? [];
  }

  /** Returns the state to start from: `restore`, or else the stored state. */
  loadInitialState(restore: PersistedState | undefined): StateToRestore | undefined {
    const state = restore ?? this.durable?.load();
    return (
      state && {
        state,
        delays: this.#definition.restore?.delays ?? {},
        idempotent: this.#idempotent,
        backoff: this.#definition.restore?.backoff,
      }
    );
  }

  /** Reports that the actor cannot start from the state that `loadInitialState` returned. */
  reject(reason: unknown): void {
    if (this.durable !== undefined) {
      this.durable.reject(reason);
      return;
    }
    this.#world.log.warn('restore_failed', { why: errorText(reason) });
    this.#world.metrics.count('restore_failures_total', { actor: this.#definition.name });
  }

  /**
   * Saves a changed state after a dispatch, and returns the result of `findCancelledRetries`.
   * @throws DefinitionError or StateTooLargeError when the state cannot be stored
   */
  dispatched(engine: Engine): readonly Envelope[] {
    const captured = engine.state.capture(this.#lastGoodState);
    const mayBeMutated = engine.mayHaveRunAction && this.durable !== undefined;
    engine.mayHaveRunAction = false;
    if (captured === undefined) return noEvents;
    if (captured === this.#lastGoodState) {
      if (this.durable?.isStateUnwritten) this.#save(engine, captured);
      else if (mayBeMutated) this.#save(engine, captured, 'ifMutated');
      return noEvents;
    }
    const cancelledEvents = this.findCancelledRetries(engine, captured.delayed);
    const { except = [] } = this.#definition.durable ?? {};
    const looksStored =
      except.length > 0 && this.#lastGoodState !== undefined && differOnlyIn(except, this.#lastGoodState, captured);
    if (looksStored) this.#save(engine, captured, mayBeMutated ? 'ifMutated' : 'never');
    else this.#save(engine, captured);
    this.#lastGoodState = captured;
    return cancelledEvents;
  }

  /** Returns the events of the timers that had failed, and that the current dispatch cancelled before their retry. */
  findCancelledRetries(engine: Engine, remainingTimers: readonly CapturedDelay[]): readonly Envelope[] {
    const timers = this.#lastGoodState?.delayed;
    if (timers === undefined || timers.length === 0 || !engine.state.hasTimerRetries) return noEvents;
    const remainingEvents = new Set(remainingTimers.map(({ send }) => send.event));
    return timers
      .map(({ send }) => internalEnvelope(send.event, pathOf(send.target)))
      .filter(({ event }) => engine.state.timerRetries.has(event) && !remainingEvents.has(event))
      .filter(({ event }) => event !== engine.cause?.event);
  }

  /** The timers of the last good state. */
  get timers(): readonly CapturedDelay[] {
    return this.#lastGoodState?.delayed ?? [];
  }

  /** Records the error with which the caller failed to store the final state. */
  noteUnstorable(error: unknown): void {
    this.#unstorableError = error;
  }

  /**
   * Amends the last good state after a crash, so that the restarted actor does not simply repeat what caused it. It
   * returns undefined if there is nothing to amend.
   */
  onCrashed(engine: Engine, details: Pick<Crash, 'error' | 'hasSpaceForDeadLetter'>): CrashRecoveryPlan | undefined {
    const { cause, currentEvent: handling } = engine;
    const { error } = details;
    if (cause === undefined || this.#lastGoodState === undefined) return undefined;
    const isUnstorable = error !== undefined && error === this.#unstorableError;
    const crash = { ...details, cause, handling, isUnstorable, nowMs: this.#world.clock.now() };
    const verdict = planCrashRecovery(engine.state, this.#lastGoodState, crash, this.#definition.restore);
    if (verdict === undefined) return undefined;
    this.#lastGoodState = verdict.captured;
    this.#save(engine, verdict.captured);
    return verdict;
  }

  /** Before the actor stops, saves the current remainder of each delay, and which tasks have not begun. */
  onStopping(engine: Engine): void {
    if (this.#lastGoodState === undefined) return;
    const holdsTasks = engine.view().status !== 'done' && engine.existingTasks?.holdUncommitted();
    if (holdsTasks || usesRemainingPolicy(this.#definition.restore?.delays ?? {}))
      this.#save(engine, this.#lastGoodState);
  }

  /** Returns the last good state in its stored form. It writes nothing. */
  persist(engine: Engine): PersistedState | undefined {
    return (
      this.#lastGoodState &&
      engine.state.toPersistedState(this.#lastGoodState, { except: this.#unstoredFields, idempotent: this.#idempotent })
    );
  }

  /**
   * Saves a state. If that fails, it retries without the unstorable inputs of tasks and activities, and then without
   * any of their inputs. A restore computes the omitted inputs again.
   * @param writes when to write to the store. `ifMutated` is for a state that can differ from the stored state only
   * because an action has changed a context in place.
   */
  #save(engine: Engine, captured: CapturedState, writes: 'always' | 'ifMutated' | 'never' = 'always'): void {
    if ((writes === 'never' || this.durable === undefined) && this.#notifySupervisor === undefined) return;
    let firstError: unknown;
    for (const snapshotFilter of snapshotFilterFallbacks) {
      const omittedChildren: string[] = [];
      const trackingSnapshotFilter: PersistOptions['canStore'] =
        snapshotFilter &&
        ((snapshot, path) => {
          const isIncluded = snapshotFilter(snapshot, path);
          if (!isIncluded) omittedChildren.push(path.join('/'));
          return isIncluded;
        });
      try {
        const state = engine.state.toPersistedState(captured, {
          except: this.#unstoredFields,
          idempotent: this.#idempotent,
          canStore: trackingSnapshotFilter,
        });
        const isStored = writes === 'ifMutated' ? this.durable?.hasStoredContextsOf(state) : writes === 'never';
        if (isStored && captured === this.#lastGoodState) return;
        if (!isStored) this.durable?.save(state);
        this.#notifySupervisor?.(state);
        for (const child of omittedChildren) this.#reportOmitted(child, firstError);
        return;
      } catch (error) {
        if (!(error instanceof DefinitionError) && errorCode(error) !== 'STATE_TOO_LARGE') throw error;
        firstError ??= error;
        this.#unstorableError = error;
      }
    }
    throw this.#unstorableError;
  }

  #reportOmitted(child: string, error: unknown): void {
    this.#loggedOmissions ??= new Set();
    if (!this.#loggedOmissions.has(child)) this.#world.log.warn('child_not_stored', { child, why: errorText(error) });
    this.#loggedOmissions.add(child);
  }
}

/** The inputs that each attempt of `#save` includes: all, then the storable ones, then none. */
const snapshotFilterFallbacks: readonly PersistOptions['canStore'][] = [
  undefined,
  (snapshot: object, path: ActorPath) => isStorable(snapshot, nestingDepthPerChild * path.length),
  () => false,
];
