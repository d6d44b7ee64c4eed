/**
 * Serialises recorded steps (actor starts, events and snapshots) into reports of bounded size for the web UI. In a
 * report, `cut` marks truncated or omitted data. This module also runs in browsers.
 */
import type { AnyActorLogic, AnyActorRef, AnyEventObject, AnyStateMachine, Snapshot } from 'xstate';
import type { ProgramEnvelope, Report } from '../../protocol/programs/reports.ts';
import { isMachine } from '../core/definition/machineNames.ts';
import { parentActorOf, type TakenTransition } from '../core/machine/xstatePrivate.ts';
import { toBoundedPlainData, toPlainDefinition } from '../observability/plain.ts';
import { originalTypesOf } from './originalTypes.ts';
import { replayLimitsOf } from './replayLimits.ts';

export interface RecorderOptions {
  /** The application's id, which is the prefix of its actors' ids. */
  readonly program: string;
  readonly now: () => number;
  readonly sanitize?: Sanitize | undefined;
  /** Called when there is recorded data for `take` to return. */
  readonly onWork: () => void;
}

export interface TrackedActor {
  readonly id: string;
  readonly ref: AnyActorRef;
  /** The events that were sent to the actor but not yet handled. */
  readonly pendingEvents: AnyEventObject[];
  /** The transitions and actions since the last snapshot. */
  taken: TakenTransition[];
  actions: string[];
  /** The text of the error that caused the current event to be rejected. */
  refusal: string | undefined;
  /** The number of steps dropped since the last report. */
  droppedSteps: number;
  isStopped: boolean;
  /** Whether the actor has appeared in a report. */
  isReported: boolean;
}

/** The start of an actor, an event sent to it, or the resulting snapshot. */
export interface InspectedStep {
  readonly type: '@xstate.actor' | '@xstate.event' | '@xstate.snapshot';
  readonly trackedActor: TrackedActor;
  readonly atMs: number;
  readonly event?: AnyEventObject | undefined;
  readonly source?: string | undefined;
  readonly snapshot?: Snapshot<unknown>;
  readonly taken?: readonly TakenTransition[];
  readonly actions?: readonly string[];
  readonly refusal?: string | undefined;
}

const eventBytesMax = 8_192;
const contextBytesMax = 65_536;
/**
 * The size limit for all contexts and events in one report. If an actor's latest context is omitted, it is sent in the
 * next report.
 */
const reportBytesMax = 131_072;

/** Transforms an event or a context before it is reported, for example to remove secrets. */
export type Sanitize = (value: unknown, kind: 'event' | 'context') => unknown;

export type ReportPart = Omit<Report, 'program'>;

/** The union of the snapshot fields of all actor types. */
type AnySnapshot = Partial<Snapshot<unknown>> & {
  readonly value?: unknown;
  readonly context?: unknown;
  readonly tags?: ReadonlySet<string>;
};

export class ReportWriter {
  readonly #options: RecorderOptions;
  readonly #findActorId: (ref: unknown) => string | undefined;
  /**
   * The keys of the machine definitions that were already reported. The map is weak, because an application may create
   * a new machine for every actor.
   */
  #definitionKeys = new WeakMap<object, string>();
  #lastDefinitionKey = 0;
  /** The actors whose latest context did not fit into a report, and must be sent in the next one. */
  #actorsWithStaleContext = new Set<TrackedActor>();
  #definitions: Record<string, unknown> = {};
  #remainingBytes = 0;

  constructor(options: RecorderOptions, findActorId: (ref: unknown) => string | undefined) {
    this.#options = options;
    this.#findActorId = findActorId;
  }

  get hasStaleContexts(): boolean {
    return this.#actorsWithStaleContext.size > 0;
  }

  serializeError(error: unknown): unknown {
    return this.#serializeWithinBudget(error, 'context', eventBytesMax).value;
  }

  /** Resets the writer for a new listener. */
  begin(): void {
    this.#definitionKeys = new WeakMap();
    this.#actorsWithStaleContext.clear();
  }

  write(unreportedActors: readonly TrackedActor[], steps: readonly InspectedStep[]): ReportPart | undefined {
    const changedActors = new Set(steps.map(({ trackedActor }) => trackedActor));
    const staleActors = [...this.#actorsWithStaleContext].filter((trackedActor) => !changedActors.has(trackedActor));
    this.#actorsWithStaleContext.clear();
    this.#remainingBytes = reportBytesMax;
    this.#definitions = {};
    const currentStates = [...unreportedActors, ...staleActors].map((trackedActor) =>
      this.#serializeCurrentState(trackedActor),
    );
    // The newest steps are serialised first, so that the oldest lose their data if the report is full.
    const newestFirst: ProgramEnvelope[] = [];
    const actorsWithSnapshot = new Set<TrackedActor>();
    for (const step of [...steps].reverse()) {
      newestFirst.push(this.#serializeStep(step, !actorsWithSnapshot.has(step.trackedActor)));
      if (step.snapshot !== undefined) actorsWithSnapshot.add(step.trackedActor);
    }
    const envelopes = [...currentStates, ...newestFirst.reverse()];
    return envelopes.length === 0 ? undefined : { definitions: this.#definitions, envelopes };
  }

  #serializeCurrentState(trackedActor: TrackedActor): ProgramEnvelope {
    const step = {
      type: '@xstate.actor',
      trackedActor,
      atMs: this.#options.now(),
      snapshot: trackedActor.ref.getSnapshot(),
    } as const;
    return this.#serializeStep(step, /* isLatest */ true);
  }

  #serializeStep(step: InspectedStep, isLatest: boolean): ProgramEnvelope {
    const { type, trackedActor, atMs, event, source, snapshot, taken: takenTransitions, actions, refusal } = step;
    const droppedSteps = snapshot === undefined ? 0 : trackedActor.droppedSteps;
    if (droppedSteps > 0) trackedActor.droppedSteps = 0;
    const eventCopy = event && this.#serializeEvent(event);
    const state = snapshot && this.#serializeSnapshot(trackedActor, snapshot, isLatest);
    const types = state && originalTypesOf({ ...snapshot, event }, { ...state, event: eventCopy });
    this.#remainingBytes -= JSON.stringify(types ?? '').length;
    return {
      v: 1,
      type,
      actor: trackedActor.id,
      atMs,
      ...(type === '@xstate.actor' && this.#describeActor(trackedActor.ref)),
      ...(eventCopy !== undefined && { event: eventCopy }),
      ...(source !== undefined && { source }),
      ...(state !== undefined && { snapshot: { ...state, ...types } }),
      ...(takenTransitions !== undefined && { taken: [...takenTransitions] }),
      ...(actions !== undefined && actions.length > 0 && { actions: [...actions] }),
      ...(refusal !== undefined && { refusal }),
      ...(droppedSteps > 0 && { dropped: droppedSteps }),
    };
  }

  #describeActor(ref: AnyActorRef): Pick<ProgramEnvelope, 'name' | 'parent' | 'definition'> {
    const { logic } = ref as { readonly logic?: AnyActorLogic };
    const parent = this.#findActorId(parentActorOf(ref));
    const machine = isMachine(logic) ? logic : undefined;
    // An actor without an explicit id is named after its machine.
    const name = ref.id === ref.sessionId && machine !== undefined ? machine.id : ref.id;
    return {
      name,
      ...(parent !== undefined && { parent }),
      ...(machine !== undefined && { definition: this.#registerDefinition(machine) }),
    };
  }

  #registerDefinition(machine: AnyStateMachine): string {
    const existingKey = this.#definitionKeys.get(machine.config);
    if (existingKey !== undefined) return existingKey;
    const key = `${this.#options.program}/machine-${++this.#lastDefinitionKey}`;
    this.#definitionKeys.set(machine.config, key);
    this.#definitions[key] = { ...(toPlainDefinition(machine.config) as object), replay: replayLimitsOf(machine) };
    return key;
  }

  #serializeEvent(event: NonNullable<InspectedStep['event']>): NonNullable<ProgramEnvelope['event']> {
    if (this.#remainingBytes <= 0) return { type: event.type, cut: true };
    const { value } = this.#serializeWithinBudget(event, 'event', eventBytesMax);
    return { ...(value as object), type: event.type };
  }

  #serializeSnapshot(
    trackedActor: TrackedActor,
    snapshot: AnySnapshot,
    isLatest: boolean,
  ): NonNullable<ProgramEnvelope['snapshot']> {
    const { value = null, tags = [], output, error } = snapshot;
    const status = isLatest && trackedActor.isStopped && snapshot.status === 'active' ? 'stopped' : snapshot.status;
    const state = {
      value,
      tags: [...tags],
      ...(status !== undefined && { status }),
      ...(output !== undefined && { output: this.#serializeWithinBudget(output, 'context', eventBytesMax).value }),
      ...(error !== undefined && { error: this.serializeError(error) }),
    };
    if (!('context' in snapshot)) return state;
    if (this.#remainingBytes <= 0) {
      if (isLatest) this.#actorsWithStaleContext.add(trackedActor);
      return { ...state, cut: true };
    }
    const { value: context, isCut } = this.#serializeWithinBudget(snapshot.context, 'context', contextBytesMax);
    return { ...state, context, ...(isCut && { cut: true as const }) };
  }

  #serializeWithinBudget(
    value: unknown,
    kind: 'event' | 'context',
    bytesMax: number,
  ): { readonly value: unknown; readonly isCut: boolean } {
    const copy = toBoundedPlainData(this.#sanitize(value, kind), bytesMax);
    this.#remainingBytes -= copy.bytes;
    return copy;
  }

  /** Applies the `sanitize` callback. If it throws, the value is withheld. */
  #sanitize(value: unknown, kind: 'event' | 'context'): unknown {
    try {
      return this.#options.sanitize === undefined ? value : this.#options.sanitize(value, kind);
    } catch {
      return '(not sanitized)';
    }
  }
}
