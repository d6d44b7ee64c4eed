/**
 * Holds what applications that use `isochron/inspect` report, within memory limits, and notifies listeners of changes.
 *
 * A *run* is one execution of an application. The protocol calls it a program, so the type `Program` holds a run's id
 * and its application's name. A run is *connected* while its event stream from this server is open.
 *
 * A run sends *reports*, which are batches of *envelopes*. An envelope says that an actor was created, received an
 * event or has a new snapshot. An envelope with a snapshot is a *step* of that actor's history.
 */

import type {
  PreviewReply,
  Program,
  ProgramEnvelope,
  ProgramEvent,
  ProgramExitReport,
  ProgramMessage,
  ProgramUpdate,
  Report,
} from '../../protocol/programs/reports.ts';
import { PreviewError, UnitNotFoundError, UnitStateError } from '../../runtime/core/errors.ts';
import { webUiSource } from '../../runtime/inspect/recorder.ts';
import { runsMax as runsPerApplicationMax, type StoredRun } from './runStore.ts';

const actorsMax = 10_000;
/** The limit on all retained data, in characters of JSON. */
const retainedCharactersMax = 64_000_000;
/** Limits on the disconnected runs that are retained, and on the finished actors within each run. */
const disconnectedRunsMax = 100;
const finishedActorsMax = 20;
/** Limits on the history of one actor, in steps and in characters of JSON. */
const stepsMax = 2_000;
const stepCharactersMax = 8_000_000;

interface Run {
  readonly program: Program;
  /** The statecharts of the run's machines, by the key in an envelope's `definition` field. */
  readonly definitions: Map<string, unknown>;
  /** The ids of the finished actors, oldest first. */
  readonly finishedActorIds: Set<string>;
  /** Sends a message to the application. It is undefined unless the run is connected. */
  deliver: ((message: ProgramMessage) => void) | undefined;
  /** The sequence number of the last report. */
  lastReportNumber: number;
  endedAtMs?: number | undefined;
  /** How the application exited, if it has reported that. */
  end?: ProgramExitReport | undefined;
  /** Whether the application was still running when the web UI server stopped. */
  isCutOff?: boolean | undefined;
  /** Whether the run was read from disk. */
  isRestored?: boolean;
}

interface RegistryOptions {
  readonly clock: { now(): number };
  /** Persists a run that has ended. */
  readonly persist?: (run: StoredRun) => void;
}

interface ActorEntry {
  readonly run: Run;
  /** An `@xstate.actor` envelope with the current state. */
  readonly envelope: ProgramEnvelope;
  /** The size of `envelope`, in characters of JSON. */
  readonly size: number;
}

/** The most recent steps of an actor, oldest first. */
interface ActorHistory {
  readonly steps: { readonly envelope: ProgramEnvelope; readonly size: number }[];
  /** The total size of `steps`, in characters of JSON. */
  size: number;
  /** The number of steps so far, including those that were evicted. */
  count: number;
  /** The sender of the last event. It is attached to the snapshot that follows that event. */
  pendingSender: string | undefined;
}

export class ProgramRegistry {
  readonly #options: RegistryOptions;
  readonly #runs = new Map<string, Run>();
  /** The actors, least recently changed first. */
  readonly #actors = new Map<string, ActorEntry>();
  readonly #histories = new Map<string, ActorHistory>();
  /** Each listener maps to whether it also receives runs restored from disk. */
  readonly #listeners = new Map<(update: Partial<ProgramUpdate>) => void, boolean>();
  /** The preview requests that are waiting for a reply, by their id. The protocol calls that id `preview`. */
  readonly #previews = new Map<number, { readonly run: Run; resolve(result: PreviewReply['found']): void }>();
  #lastPreviewId = 0;
  /** The size of all retained definitions, actors and steps, in characters of JSON. */
  #size = 0;

  constructor(options: RegistryOptions) {
    this.#options = options;
  }

  /**
   * Sends the current state to a listener, and then every change. Returns a function that unsubscribes.
   * @param includeRestoredRuns whether to include runs restored from disk; a client that looks up actors by name would
   * mistake them for live ones
   */
  listen(listener: (update: Partial<ProgramUpdate>) => void, includeRestoredRuns = true): () => void {
    const isIncluded = ({ isRestored = false }: Run): boolean => includeRestoredRuns || !isRestored;
    const runs = [...this.#runs.values()].filter(isIncluded);
    listener({
      programs: runs.map(summarizeRun),
      definitions: Object.fromEntries(runs.flatMap(({ definitions }) => [...definitions])),
      envelopes: [...this.#actors.values()].flatMap(({ run, envelope }) => (isIncluded(run) ? [envelope] : [])),
    });
    this.#listeners.set(listener, includeRestoredRuns);
    return () => void this.#listeners.delete(listener);
  }

  /** Marks a run as connected. Returns the function to call when it disconnects, which ends the run. */
  join(program: Program, deliver: (message: ProgramMessage) => void): () => void {
    const run = this.#ensureRun(program);
    // A simulation restarts whenever its input changes, so its old runs are not worth keeping.
    if (program.runtime === simulatedRuntime)
      for (const oldRun of this.#disconnectedRuns())
        if (oldRun !== run && isSameApplication(oldRun.program, program)) this.#evictRun(oldRun);
    Object.assign(run, { deliver, endedAtMs: undefined, end: undefined, isCutOff: undefined, isRestored: false });
    this.#notify({ programs: [summarizeRun(run)] });
    return () => {
      // The run has reconnected since, or the registry has been closed.
      if (run.deliver !== deliver) return;
      run.deliver = undefined;
      for (const [preview, pendingPreview] of this.#previews)
        if (pendingPreview.run === run) this.resolvePreview({ preview, found: { error: 'its program has ended' } });
      this.#endRun(run);
    };
  }

  /** Applies a run's report and passes it on to the listeners. A report with an old sequence `number` is ignored. */
  report({ program, definitions: reportedDefinitions, end, envelopes, number }: Report): void {
    const run = this.#ensureRun(program);
    if (number !== undefined && number <= run.lastReportNumber) return;
    run.lastReportNumber = number ?? 0;
    run.end = end;
    const definitions = Object.fromEntries(
      Object.entries(reportedDefinitions).filter(([key]) => belongsTo(program, key)),
    );
    this.#addDefinitions(run, definitions);
    const ownEnvelopes = envelopes.filter(({ actor }) => belongsTo(program, actor));
    this.#notify({ definitions, envelopes: this.#applyEnvelopes(run, program.name, ownEnvelopes) });
    this.#enforceLimits(run);
    // End the run if the application is not connected. Its last report may arrive after the disconnect, and a
    // short-lived application never opens its event stream at all.
    if (run.deliver === undefined && (end ?? run.endedAtMs) !== undefined) this.#endRun(run);
    else this.#evictOldRuns();
  }

  /** Updates the actors' histories and current states. Returns the envelopes, with each step's number and sender. */
  #applyEnvelopes(run: Run, applicationName: string, envelopes: readonly ProgramEnvelope[]): ProgramEnvelope[] {
    const latestByActor = new Map<string, ProgramEnvelope>();
    const findActorName = (id: string): string | undefined =>
      (latestByActor.get(id) ?? this.#actors.get(id)?.envelope)?.name;
    const annotatedEnvelopes: ProgramEnvelope[] = [];
    for (const envelope of envelopes) {
      const previous = latestByActor.get(envelope.actor) ?? this.#actors.get(envelope.actor)?.envelope;
      const isStep = envelope.snapshot !== undefined;
      if (!isStep) this.#rememberSender(envelope, applicationName, findActorName);
      const annotated = isStep ? this.#addStep(envelope) : envelope;
      latestByActor.set(envelope.actor, applyEnvelope(previous, annotated));
      annotatedEnvelopes.push(annotated);
    }
    for (const [id, envelope] of latestByActor) {
      // Removing the actor first moves it to the end of the eviction order.
      this.#removeActor(id);
      this.#setActor(id, run, envelope);
      if (isRunning(envelope)) run.finishedActorIds.delete(id);
      else run.finishedActorIds.add(id);
    }
    return annotatedEnvelopes;
  }

  #addDefinitions({ definitions }: Run, reportedDefinitions: Readonly<Record<string, unknown>>): void {
    for (const [key, definition] of Object.entries(reportedDefinitions)) {
      this.#size += jsonLength(definition) - jsonLength(definitions.get(key));
      definitions.set(key, definition);
    }
  }

  /** Adds a run that was read from disk. */
  restore({ actors, definitions, program, steps, ...endFields }: StoredRun): void {
    if (this.#runs.has(program.id)) return;
    const run = Object.assign(this.#ensureRun(program), endFields, { isRestored: true });
    this.#addDefinitions(run, definitions);
    for (const envelope of actors) this.#setActor(envelope.actor, run, envelope);
    for (const step of steps) this.#appendToHistory(step);
    for (const [notify, withRestored] of this.#listeners)
      if (withRestored) notify({ programs: [summarizeRun(run)], definitions, envelopes: actors });
    this.#enforceLimits(run);
    this.#evictOldRuns();
  }

  /** Ends and persists all connected runs, because the server is shutting down. */
  close(): void {
    for (const run of this.#runs.values()) {
      if (run.deliver === undefined) continue;
      Object.assign(run, { deliver: undefined, isCutOff: true });
      this.#endRun(run);
    }
  }

  #endRun(run: Run): void {
    run.endedAtMs = this.#options.clock.now();
    this.#notify({ programs: [summarizeRun(run)] });
    if (run.program.runtime !== simulatedRuntime) this.#options.persist?.(this.#toStoredRun(run, run.endedAtMs));
    this.#evictOldRuns();
  }

  #toStoredRun({ definitions, end, isCutOff, program }: Run, endedAtMs: number): StoredRun {
    const actors = [...this.#actors].flatMap(([id, { envelope }]) => (belongsTo(program, id) ? [envelope] : []));
    const steps = actors
      .flatMap(({ actor }) => this.#histories.get(actor)?.steps ?? [])
      .map(({ envelope }) => envelope)
      .sort((a, b) => a.atMs - b.atMs);
    return { program, endedAtMs, end, isCutOff, definitions: Object.fromEntries(definitions), actors, steps };
  }

  /** Returns the most recent steps of an actor, oldest first. @throws UnitNotFoundError */
  steps(id: string): readonly ProgramEnvelope[] {
    if (!this.#actors.has(id)) throw new UnitNotFoundError(id);
    return (this.#histories.get(id)?.steps ?? []).map(({ envelope }) => envelope);
  }

  /** Keeps the sender's name for the actor's next step. Without a `source`, the sender is the application itself. */
  #rememberSender(
    { actor, source = '' }: ProgramEnvelope,
    applicationName: string,
    findActorName: (id: string) => string | undefined,
  ): void {
    const history = this.#ensureHistory(actor);
    if (source === '') history.pendingSender = applicationName;
    else if (source === webUiSource) history.pendingSender = 'web UI';
    else history.pendingSender = findActorName(source) ?? source;
  }

  /** Adds a step to its actor's history, and returns it with its number and the sender's name. */
  #addStep(envelope: ProgramEnvelope): ProgramEnvelope {
    const history = this.#ensureHistory(envelope.actor);
    const step = {
      ...envelope,
      number: history.count + 1,
      ...(envelope.event !== undefined && history.pendingSender !== undefined && { sender: history.pendingSender }),
    };
    history.pendingSender = undefined;
    this.#appendToHistory(step);
    return step;
  }

  #appendToHistory(step: ProgramEnvelope): void {
    const history = this.#ensureHistory(step.actor);
    const size = jsonLength(step);
    history.steps.push({ envelope: step, size });
    history.count = step.number ?? history.count + 1;
    history.size += size;
    this.#size += size;
    while (history.steps.length > stepsMax || (history.size > stepCharactersMax && history.steps.length > 1))
      this.#evictOldestStep(history);
  }

  #ensureHistory(actor: string): ActorHistory {
    const history = this.#histories.get(actor) ?? { steps: [], size: 0, count: 0, pendingSender: undefined };
    this.#histories.set(actor, history);
    return history;
  }

  #evictOldestStep(history: ActorHistory): void {
    const { size = 0 } = history.steps.shift() ?? {};
    history.size -= size;
    this.#size -= size;
  }

  /**
   * Forwards an event from the web UI to the actor's application.
   * @throws UnitNotFoundError, UnitStateError
   */
  send(event: ProgramEvent): void {
    this.#requireConnectedRun(event.actor).deliver(event);
  }

  /**
   * Asks the application what an event would do, without delivering the event to the actor.
   * @throws UnitNotFoundError, UnitStateError, PreviewError
   */
  async preview(event: ProgramEvent): Promise<object> {
    const { run, deliver, name } = this.#requireConnectedRun(event.actor);
    const previewId = ++this.#lastPreviewId;
    const result = await new Promise<PreviewReply['found']>((resolve) => {
      this.#previews.set(previewId, { run, resolve });
      deliver({ ...event, preview: previewId });
    });
    if ('error' in result) throw new PreviewError(name, event.event.type, result.error);
    return result;
  }

  /** Completes a pending `preview` call with the application's reply: the event's effect, or an error. */
  resolvePreview({ preview: previewId, found: result }: PreviewReply): void {
    this.#previews.get(previewId)?.resolve(result);
    this.#previews.delete(previewId);
  }

  /** Returns an actor's run and name. Throws unless the actor is still running and its run is connected. */
  #requireConnectedRun(id: string): {
    readonly run: Run;
    readonly deliver: NonNullable<Run['deliver']>;
    readonly name: string;
  } {
    const actor = this.#actors.get(id);
    if (actor === undefined) throw new UnitNotFoundError(id);
    const { run, envelope } = actor;
    const { name = id } = envelope;
    if (run.deliver === undefined || !isRunning(envelope)) throw new UnitStateError(name, 'has ended');
    return { run, deliver: run.deliver, name };
  }

  #ensureRun(program: Program): Run {
    const existingRun = this.#runs.get(program.id);
    if (existingRun !== undefined) return existingRun;
    const run: Run = {
      program,
      definitions: new Map(),
      finishedActorIds: new Set(),
      deliver: undefined,
      lastReportNumber: 0,
    };
    this.#runs.set(program.id, run);
    return run;
  }

  /** Returns the runs that have never connected and not ended, and then those that have ended, oldest first. */
  #disconnectedRuns(): readonly Run[] {
    const runs = [...this.#runs.values()].filter(({ deliver }) => deliver === undefined);
    return runs.sort((a, b) => (a.endedAtMs ?? 0) - (b.endedAtMs ?? 0));
  }

  #setActor(id: string, run: Run, envelope: ProgramEnvelope): void {
    const size = jsonLength(envelope);
    this.#actors.set(id, { run, envelope, size });
    this.#size += size;
  }

  #removeActor(id: string): void {
    this.#size -= this.#actors.get(id)?.size ?? 0;
    this.#actors.delete(id);
  }

  #removeActorAndHistory(id: string): void {
    this.#removeActor(id);
    this.#size -= this.#histories.get(id)?.size ?? 0;
    this.#histories.delete(id);
  }

  /** Evicts the oldest disconnected runs, if there are too many in total or for one application. */
  #evictOldRuns(): void {
    const runs = this.#disconnectedRuns();
    const exceedsLimit = (run: Run, index: number): boolean =>
      index < runs.length - disconnectedRunsMax ||
      runs.slice(index + 1).filter((laterRun) => isSameApplication(laterRun.program, run.program)).length >=
        runsPerApplicationMax;
    for (const run of runs.filter(exceedsLimit)) this.#evictRun(run);
  }

  #evictRun(run: Run): void {
    this.#runs.delete(run.program.id);
    for (const definition of run.definitions.values()) this.#size -= jsonLength(definition);
    for (const [id, actor] of this.#actors) if (actor.run === run) this.#removeActorAndHistory(id);
    this.#notify({ forgotten: [run.program.id] });
  }

  /**
   * Evicts a run's oldest finished actors. If all runs together are still too large, it evicts unused definitions, old
   * steps and then the least recently changed actors. Listeners receive the evicted actors' ids in `forgotten`.
   */
  #enforceLimits({ finishedActorIds }: Run): void {
    const evictedIds = [...finishedActorIds].slice(0, -finishedActorsMax);
    for (const id of evictedIds) {
      finishedActorIds.delete(id);
      this.#removeActorAndHistory(id);
    }
    if (this.#size > retainedCharactersMax) this.#evictUnusedDefinitions();
    // The longest histories are halved before any actor is evicted.
    for (const history of [...this.#histories.values()].sort((a, b) => b.size - a.size)) {
      if (this.#size <= retainedCharactersMax) break;
      const targetSize = history.size / 2;
      while (history.size > targetSize) this.#evictOldestStep(history);
    }
    for (const id of this.#actors.keys()) {
      if (this.#actors.size <= actorsMax && this.#size <= retainedCharactersMax) break;
      this.#removeActorAndHistory(id);
      evictedIds.push(id);
    }
    if (this.#size > retainedCharactersMax) this.#evictUnusedDefinitions();
    if (evictedIds.length > 0) this.#notify({ forgotten: evictedIds });
  }

  /** Evicts definitions that no retained actor uses. An application may create a new machine for every actor. */
  #evictUnusedDefinitions(): void {
    const usedKeys = new Set([...this.#actors.values()].map(({ envelope }) => envelope.definition));
    for (const { definitions } of this.#runs.values()) {
      for (const [key, definition] of definitions) {
        if (usedKeys.has(key)) continue;
        definitions.delete(key);
        this.#size -= jsonLength(definition);
      }
    }
  }

  #notify(update: Partial<ProgramUpdate>): void {
    for (const listener of this.#listeners.keys()) listener(update);
  }
}

/** The `runtime` value of a machine that is simulated from a file. */
const simulatedRuntime = 'file';

const summarizeRun = ({
  end,
  endedAtMs,
  deliver,
  isCutOff,
  isRestored,
  program,
}: Run): ProgramUpdate['programs'][number] => ({
  ...program,
  isConnected: deliver !== undefined,
  end,
  endedAtMs,
  isCutOff,
  isRestored,
});

/** Whether an actor id or a definition key belongs to a run. Both start with the run's id. */
const belongsTo = (program: Program, id: string): boolean => id.startsWith(`${program.id}/`);

const isSameApplication = (a: Program, b: Program): boolean => a.name === b.name && a.runtime === b.runtime;

const isRunning = ({ snapshot }: ProgramEnvelope): boolean => snapshot?.status === 'active';

const jsonLength = (value: unknown): number => JSON.stringify(value)?.length ?? 0;

/** Returns an actor's state after an envelope. A snapshot without a context keeps the previous context. */
const applyEnvelope = (previous: ProgramEnvelope | undefined, next: ProgramEnvelope): ProgramEnvelope => {
  if (next.type === '@xstate.actor' || previous === undefined) return { ...next, type: '@xstate.actor' };
  if (next.snapshot === undefined) return previous;
  const { atMs, number, snapshot } = next;
  const { context = previous.snapshot?.context } = snapshot;
  return { ...previous, atMs, number, snapshot: { ...snapshot, context } };
};
