/**
 * Records the activity of the actors in any XState application. XState calls the recorder during transitions, so it
 * only stores references, and `take` serialises them later. This module also runs in browsers.
 *
 * A step is an actor's start, an event sent to it, or the resulting snapshot. A report is a batch of steps for the web
 * UI.
 */
import type { ActorRefLike, AnyActorLogic, AnyActorRef, AnyEventObject, InspectionEvent, Snapshot } from 'xstate';
import type { PreviewReply, ProgramMessage } from '../../protocol/programs/reports.ts';
import { isMachine } from '../core/definition/machineNames.ts';
import { previewEvent } from '../core/machine/preview.ts';
import { takenTransitionsOf } from '../core/machine/xstatePrivate.ts';
import { redactedErrorText } from '../observability/log/redact.ts';
import {
  type InspectedStep,
  type RecorderOptions,
  type ReportPart,
  ReportWriter,
  type TrackedActor,
} from './reportWriter.ts';

/** The maximum number of tracked actors. The oldest are evicted first. */
const actorsMax = 10_000;
/** The maximum number of steps per report. Beyond it, only the resulting states are reported. */
const stepsMax = 1_000;
/** The maximum number of actors whose current state is sent in one report, for example after steps were dropped. */
const snapshotsPerReportMax = 500;

/** The `source` of events that are sent from the web UI. */
export const webUiSource = 'page';

export class Recorder {
  readonly #options: RecorderOptions;
  readonly #trackedActors = new Map<unknown, TrackedActor>();
  readonly #writer: ReportWriter;
  #steps: InspectedStep[] = [];
  /** The actors whose current state has yet to be reported. Their steps are not recorded until then. */
  #unreportedActors = new Set<TrackedActor>();
  /**
   * True until the first connection. Steps are buffered during that time too, so that startup failures can be
   * inspected.
   */
  #isBeforeFirstConnection = true;
  #isRecording = true;
  /** Stopped actors keep their ids, because React's strict mode stops and restarts every actor. */
  readonly #ids = new WeakMap<object, string>();
  #lastId = 0;
  /** The last event sent from the web UI. */
  #lastUiEvent: AnyEventObject | undefined;

  constructor(options: RecorderOptions) {
    this.#options = options;
    this.#writer = new ReportWriter(options, (ref) => this.#trackedActors.get(ref)?.id);
  }

  /** The callback for XState's `inspect` option. */
  readonly observe = (event: InspectionEvent): void => {
    try {
      this.#record(event);
    } catch {
      // An inspection error must never affect the application.
    }
  };

  /** Starts reporting. If steps were missed, the current states are reported instead, newest actor first. */
  begin(): void {
    this.#writer.begin();
    if (!this.#isRecording) this.#unreportedActors = new Set([...this.#trackedActors.values()].reverse());
    this.#isBeforeFirstConnection = false;
    this.#isRecording = true;
    if (this.#unreportedActors.size + this.#steps.length > 0) this.#options.onWork();
  }

  /** Stops reporting, but keeps track of which actors exist. */
  pause(): void {
    this.#isRecording = false;
    this.#steps = [];
    this.#unreportedActors.clear();
  }

  /** Delivers an event from the web UI to its actor, or returns a preview of its effect. */
  handleMessage({ actor, event, preview }: ProgramMessage): PreviewReply | undefined {
    const ref = [...this.#trackedActors.values()].find(({ id }) => id === actor)?.ref;
    if (preview !== undefined) return { preview, found: computePreview(ref, event) };
    this.#lastUiEvent = event;
    ref?.send(event);
    return undefined;
  }

  /** Marks the actor's current event as rejected with this error. Returns false if the actor is unknown. */
  refuse(ref: object, error: unknown): boolean {
    const trackedActor = this.#trackedActors.get(ref);
    if (trackedActor !== undefined) trackedActor.refusal = redactedErrorText(error);
    return trackedActor !== undefined;
  }

  /** Serialises an error thrown by the application. */
  serializeError(error: unknown): unknown {
    return this.#writer.serializeError(error);
  }

  /** Returns everything recorded since the last call, or undefined if there is nothing. */
  take(): ReportPart | undefined {
    const steps = this.#steps;
    this.#steps = [];
    for (const trackedActor of new Set([...steps.map((step) => step.trackedActor), ...this.#unreportedActors]))
      this.#recordCrash(trackedActor, steps);
    const actorsToReport = [...this.#unreportedActors].slice(0, snapshotsPerReportMax);
    for (const trackedActor of actorsToReport) this.#unreportedActors.delete(trackedActor);
    for (const { trackedActor } of steps) trackedActor.isReported = true;
    for (const trackedActor of actorsToReport) trackedActor.isReported = true;
    const part = this.#writer.write(actorsToReport, steps);
    if (this.#unreportedActors.size > 0 || this.#writer.hasStaleContexts) this.#options.onWork();
    return part;
  }

  #record(event: InspectionEvent): void {
    const { actorRef } = event;
    // `@xstate.actor` is ignored, because it is emitted before an actor starts, and some actors never start.
    if (event.type === '@xstate.event') this.#recordEvent(actorRef, event.event, event.sourceRef);
    else if (event.type === '@xstate.snapshot') this.#recordSnapshot(actorRef, event.event, event.snapshot);
    else if (event.type === '@xstate.microstep')
      this.#updateTracked(actorRef, ({ taken: takenTransitions }) =>
        takenTransitions.push(...takenTransitionsOf(event)),
      );
    else if (event.type === '@xstate.action')
      this.#updateTracked(actorRef, ({ actions }) => actions.push(event.action.type));
  }

  #updateTracked(ref: ActorRefLike, update: (trackedActor: TrackedActor) => unknown): void {
    const trackedActor = this.#isRecording ? this.#trackedActors.get(ref) : undefined;
    if (trackedActor !== undefined && !this.#unreportedActors.has(trackedActor)) update(trackedActor);
  }

  #recordEvent(ref: ActorRefLike, event: AnyEventObject, source: ActorRefLike | undefined): void {
    const existingActor = this.#trackedActors.get(ref);
    const trackedActor = existingActor ?? this.#track(ref);
    const snapshot = ref.getSnapshot();
    const sender = event === this.#lastUiEvent ? webUiSource : this.#trackedActors.get(source)?.id;
    if (event.type !== 'xstate.init' && snapshot.status !== 'active') {
      // XState silently drops events to a finished actor, so the step is recorded here.
      if (existingActor === undefined) this.#trackedActors.delete(ref);
      this.#addStep({ type: '@xstate.event', trackedActor, event, source: sender });
      this.#addStep({ type: '@xstate.snapshot', trackedActor, event, snapshot, taken: [] });
      return;
    }
    trackedActor.pendingEvents.push(event);
    // Only an actor that starts from its input has the `xstate.init` event in its first step.
    const isFromInput = event.type === 'xstate.init' && Reflect.get(ref, 'options').snapshot === undefined;
    const start = isFromInput ? event : undefined;
    if (existingActor === undefined) this.#addStep({ type: '@xstate.actor', trackedActor, snapshot, event: start });
    else this.#addStep({ type: '@xstate.event', trackedActor, event, source: sender });
  }

  #recordSnapshot(ref: ActorRefLike, event: AnyEventObject, snapshot: Snapshot<unknown>): void {
    const trackedActor = this.#track(ref);
    const { taken: takenTransitions, actions, refusal, pendingEvents } = trackedActor;
    Object.assign(trackedActor, { taken: [], actions: [], refusal: undefined });
    pendingEvents.splice(0, pendingEvents.indexOf(event) + 1);
    // Some actor types keep the status `active` after they are stopped.
    trackedActor.isStopped = event.type === 'xstate.stop';
    if (trackedActor.isStopped || snapshot.status !== 'active') this.#trackedActors.delete(ref);
    this.#addStep({
      type: '@xstate.snapshot',
      trackedActor,
      event,
      snapshot,
      taken: takenTransitions,
      actions,
      refusal,
    });
  }

  #track(ref: ActorRefLike): TrackedActor {
    const existingActor = this.#trackedActors.get(ref);
    if (existingActor !== undefined) return existingActor;
    const id = this.#ids.get(ref) ?? `${this.#options.program}/${++this.#lastId}`;
    this.#ids.set(ref, id);
    const emptyFields = { pendingEvents: [], taken: [], actions: [], refusal: undefined, droppedSteps: 0 };
    const trackedActor: TrackedActor = {
      id,
      ref: ref as AnyActorRef,
      ...emptyFields,
      isStopped: false,
      isReported: false,
    };
    this.#trackedActors.set(ref, trackedActor);
    if (this.#trackedActors.size > actorsMax) this.#trackedActors.delete(this.#trackedActors.keys().next().value);
    return trackedActor;
  }

  #addStep(step: Omit<InspectedStep, 'atMs'>): void {
    if (!this.#isRecording) return;
    if (this.#unreportedActors.has(step.trackedActor)) {
      countDropped(step);
      return;
    }
    this.#steps.push({ ...step, atMs: this.#options.now() });
    if (this.#steps.length === 1) this.#options.onWork();
    if (this.#steps.length < stepsMax) return;
    if (this.#isBeforeFirstConnection) {
      this.pause();
      return;
    }
    for (const droppedStep of this.#steps.splice(0)) {
      const { trackedActor } = droppedStep;
      countDropped(droppedStep);
      // An actor that started and finished within the dropped steps does not need to be reported.
      if (trackedActor.isReported || this.#trackedActors.has(trackedActor.ref))
        this.#unreportedActors.add(trackedActor);
    }
  }

  /** XState emits no snapshot when a machine throws, so this adds one for the event that caused the error. */
  #recordCrash(trackedActor: TrackedActor, steps: InspectedStep[]): void {
    const snapshot = trackedActor.ref.getSnapshot();
    if (snapshot.status !== 'error' || !this.#trackedActors.delete(trackedActor.ref)) return;
    const [event = { type: 'xstate.init' }] = trackedActor.pendingEvents;
    const isFailingStep = (step: InspectedStep): boolean =>
      step.trackedActor === trackedActor &&
      (step.event ?? { type: 'xstate.init' }).type === event.type &&
      step.type !== '@xstate.snapshot';
    const index = steps.findLastIndex(isFailingStep);
    const atMs = steps[index]?.atMs ?? this.#options.now();
    const { taken: takenTransitions, actions } = trackedActor;
    const step = {
      type: '@xstate.snapshot',
      trackedActor,
      atMs,
      event,
      snapshot,
      taken: takenTransitions,
      actions,
    } as const;
    steps.splice(index < 0 ? steps.length : index + 1, 0, step);
  }
}

const computePreview = (ref: AnyActorRef | undefined, event: AnyEventObject): PreviewReply['found'] => {
  const { logic } = (ref ?? {}) as { readonly logic?: AnyActorLogic };
  if (ref === undefined || !isMachine(logic)) return { error: 'only a running machine can preview an event' };
  try {
    return previewEvent(ref, logic, ref.getSnapshot(), event);
  } catch (error) {
    return { error: redactedErrorText(error) };
  }
};

/** Counts a dropped step. Only snapshots are counted, so that an event and its snapshot do not count twice. */
const countDropped = ({ type, trackedActor }: Pick<InspectedStep, 'type' | 'trackedActor'>): void => {
  if (type === '@xstate.snapshot') trackedActor.droppedSteps++;
};
