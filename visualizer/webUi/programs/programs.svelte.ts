/**
 * The data source for applications that use `isochron/inspect`, streamed from the web UI server. A program is such an
 * application, a run is one execution of it, and an envelope is one inspection message of an actor. The data is held in
 * plain maps, so readers subscribe to changes by reading a reactive counter (`void this.#changeCount`).
 */

import type { ProgramEnvelope, ProgramUpdate, ProgramView } from '../../../protocol/programs/reports.ts';
import { flattenStates, readStatechart } from '../../chart/statechart.ts';
import { callServer } from '../callServer.ts';
import { ConnectionMonitor } from '../connectionMonitor.svelte.ts';
import type {
  ActorDataSource,
  ActorEvent,
  ActorInfo,
  ActorLiveness,
  ActorSnapshot,
  EventPreview,
  InspectionEnvelope,
  ProgramRun,
} from '../source.ts';
import type { ActorRow } from '../tree/rows.ts';
import { buildRows, describeRunEnd, endedAbnormally, isSameProgram, lastStateOf, selectLatestRuns } from './runs.ts';

type Listener = (envelope: InspectionEnvelope) => void;

/** An actor's position in its program, which is stable across runs. */
interface ActorPath {
  readonly name: string | undefined;
  readonly text: string;
}

const updateIntervalMs = 100;
/** The connection timeout. The server sends a heartbeat every 3 s. */
const silenceMsMax = 8_000;

const runIdOf = (actor: string): string => actor.slice(0, actor.indexOf('/'));

export class Programs implements ActorDataSource {
  readonly mayControl = true;
  readonly hasQuickEvents = true;
  /** A change counter, throttled to ten updates per second to keep the UI responsive. */
  #changeCount = $state.raw(0);
  /** Counts only the changes that add or remove a run or an actor. */
  #structureChangeCount = $state.raw(0);
  #hasStructureChanges = false;
  /** The table rows for programs and their actors, computed lazily. */
  readonly rows = $derived.by((): readonly ActorRow[] => {
    void this.#changeCount;
    return buildRows(selectLatestRuns([...this.#runs.values()]), [...this.#actors.values()]);
  });
  /** The finished runs that are not in `rows`, newest first. */
  readonly earlierRuns = $derived.by((): readonly ProgramRun[] => {
    void this.#structureChangeCount;
    const latestRuns = selectLatestRuns([...this.#runs.values()]);
    return [...this.#runs.values()]
      .filter((run) => !latestRuns.includes(run))
      .sort((a, b) => b.startedAtMs - a.startedAtMs)
      .map((run) => this.#summarizeRun(run, undefined));
  });
  readonly connection = new ConnectionMonitor(silenceMsMax);
  /** The server's error message, if it denied access. */
  accessError = $state('');
  readonly #runs = new Map<string, ProgramView>();
  readonly #definitions = new Map<string, unknown>();
  /** The current state of each actor, as an `@xstate.actor` envelope. */
  readonly #actors = new Map<string, ProgramEnvelope>();
  readonly #listeners = new Map<string, Set<Listener>>();
  /**
   * The path of each running actor that the user has viewed, used to find that actor after its application restarts.
   */
  readonly #openedActorPaths = new Map<string, string>();
  /** The sequence number of the server message that announced each run's start, by run id. */
  readonly #startMessageNumbers = new Map<string, number>();
  /** The sequence number of the server message that announced each run's end, by run id. */
  readonly #endMessageNumbers = new Map<string, number>();
  #messageCount = 0;
  /** Resolves `#firstMessage` when the first server message arrives. */
  #resolveFirstMessage: () => void = () => {};
  readonly #firstMessage = new Promise<void>((resolve) => {
    this.#resolveFirstMessage = resolve;
  });
  #isUpdateScheduled = false;

  constructor() {
    this.#connect();
  }

  #connect(): void {
    // EventSource reconnects automatically, and the server then resends everything.
    const stream = new EventSource('programs/stream?restored');
    stream.addEventListener('open', () => this.#clear());
    stream.addEventListener('message', ({ data }) => {
      this.connection.markAlive();
      this.#applyUpdate(JSON.parse(data) as Partial<ProgramUpdate>);
      this.#resolveFirstMessage();
    });
    stream.addEventListener('error', () => {
      this.connection.markLost();
      if (stream.readyState !== EventSource.CLOSED) return;
      // EventSource does not expose the error response, so an ordinary request fetches it.
      callServer('programs/preview', {}).catch(({ message }: Error) => {
        this.accessError = message;
      });
    });
    // Reconnects when heartbeats stop. An SSH tunnel can die silently, and the browser would then wait forever.
    const timer = setInterval(() => {
      if (!this.connection.isLost || stream.readyState !== EventSource.OPEN) return;
      clearInterval(timer);
      stream.close();
      this.#connect();
    }, silenceMsMax);
  }

  get isEmpty(): boolean {
    void this.#structureChangeCount;
    return this.#runs.size === 0;
  }

  async fetchInfo(id: string): Promise<ActorInfo> {
    await this.#firstMessage;
    if (!this.#actors.has(id)) throw new Error(`${id} was not found; it may have exited`);
    if (this.#runs.get(runIdOf(id))?.isConnected === true) this.#openedActorPaths.set(id, this.#pathOf(id));
    const { steps } = (await callServer(`programs/steps?actor=${encodeURIComponent(id)}`)) as {
      steps: InspectionEnvelope[];
    };
    const { name = id, definition: key, snapshot } = this.#actors.get(id) ?? {};
    const definition = key === undefined ? undefined : this.#definitions.get(key);
    const isSimulated = this.#runs.get(runIdOf(id))?.runtime === 'file';
    return {
      id,
      title: this.#titleOf(id),
      name,
      actor: name,
      definition,
      operable: sendableEvents(definition, isSimulated),
      snapshot: {
        value: undefined,
        tags: [],
        context: undefined,
        status: 'active',
        ...(snapshot as Partial<ActorSnapshot>),
      },
      isSimulated,
      recentSteps: steps,
    };
  }

  watch(id: string, listener: Listener): () => void {
    const listeners = this.#listeners.get(id) ?? new Set();
    this.#listeners.set(id, listeners.add(listener));
    return () => void listeners.delete(listener);
  }

  async send(actor: string, event: ActorEvent): Promise<undefined> {
    await callServer('programs/events', { actor, event });
  }

  async preview(actor: string, event: ActorEvent): Promise<EventPreview> {
    return (await callServer('programs/preview', { actor, event })) as EventPreview;
  }

  livenessOf(id: string): ActorLiveness {
    // Reading the counter makes the caller reactive.
    void this.#structureChangeCount;
    if (this.connection.isLost) return { kind: 'lost' };
    const run = this.#runs.get(runIdOf(id));
    if (run === undefined) return { kind: 'down', text: 'is no longer available', isFailure: false };
    return run.isConnected
      ? { kind: 'live' }
      : { kind: 'down', text: describeRunEnd(run), isFailure: endedAbnormally(run) };
  }

  // ── Runs ──────────────────────────────────────────────────────────────────

  runsOf(id: string): readonly ProgramRun[] {
    void this.#structureChangeCount;
    const run = this.#runs.get(runIdOf(id));
    if (run === undefined) return [];
    const actorPath = { name: this.#actors.get(id)?.name, text: this.#pathOf(id) };
    return [...this.#runs.values()]
      .filter((candidate) => isSameProgram(candidate, run))
      .sort((a, b) => b.startedAtMs - a.startedAtMs)
      .map((candidate) => this.#summarizeRun(candidate, actorPath));
  }

  /** @param actorPath the actor to find in the run; if undefined, the actor that best explains how the run ended */
  #summarizeRun(run: ProgramView, actorPath: ActorPath | undefined): ProgramRun {
    const actors = [...this.#actors.values()].filter(({ actor }) => actor.startsWith(`${run.id}/`));
    const { id, name, startedAtMs, endedAtMs, isConnected } = run;
    const lastState = lastStateOf(actors);
    return {
      id,
      program: name,
      startedAtMs,
      endedAtMs,
      state: lastState.text,
      cause: isConnected ? '' : describeRunEnd(run),
      isFailure: !isConnected && endedAbnormally(run),
      // Comparing names first avoids building the path of every actor, of which there may be thousands.
      actor:
        actorPath === undefined
          ? lastState.actor
          : actors.find(({ actor, name }) => name === actorPath.name && this.#pathOf(actor) === actorPath.text)?.actor,
    };
  }

  /** Returns the id of the actor at the same path after its application has restarted, if there is one. */
  nextRunOf(id: string): string | undefined {
    void this.#structureChangeCount;
    if (!this.#openedActorPaths.has(id) || this.#runs.get(runIdOf(id))?.isConnected === true) return undefined;
    const endMessageNumber = this.#endMessageNumbers.get(runIdOf(id)) ?? 0;
    const isLaterRun = (run: ProgramView): boolean =>
      run.isConnected && (this.#startMessageNumbers.get(run.id) ?? 0) > endMessageNumber;
    const laterRunIds = new Set([...this.#runs.values()].filter(isLaterRun).map((run) => run.id));
    const actorPath = this.#openedActorPaths.get(id);
    return [...this.#actors.keys()].find(
      (actorId) => laterRunIds.has(runIdOf(actorId)) && this.#pathOf(actorId) === actorPath,
    );
  }

  /** Returns the program name followed by the actor's path within the program. */
  #pathOf(id: string): string {
    const { name = id, parent = runIdOf(id) } = this.#actors.get(id) ?? {};
    const run = this.#runs.get(parent);
    const parentPath = run === undefined && parent !== '' ? this.#pathOf(parent) : `${run?.runtime} ${run?.name}`;
    return `${parentPath}/${name}`;
  }

  #titleOf(id: string): string {
    return [this.#runs.get(runIdOf(id))?.name, this.#actors.get(id)?.name ?? id].filter(Boolean).join('/');
  }

  // ── Updates from the server ───────────────────────────────────────────────

  #clear(): void {
    this.#runs.clear();
    this.#definitions.clear();
    this.#actors.clear();
    this.#hasStructureChanges = true;
    this.#scheduleUpdate();
  }

  #applyUpdate({
    programs = [],
    definitions = {},
    envelopes = [],
    forgotten: removedIds = [],
  }: Partial<ProgramUpdate>): void {
    this.#messageCount += 1;
    this.#hasStructureChanges ||= programs.length + removedIds.length > 0;
    for (const program of programs) {
      this.#runs.set(program.id, program);
      if (!this.#startMessageNumbers.has(program.id)) this.#startMessageNumbers.set(program.id, this.#messageCount);
      if (!program.isConnected) this.#endMessageNumbers.set(program.id, this.#messageCount);
    }
    for (const [key, definition] of Object.entries(definitions)) this.#definitions.set(key, definition);
    for (const envelope of envelopes) this.#applyEnvelope(envelope);
    for (const id of removedIds) this.#remove(id);
    this.#scheduleUpdate();
  }

  #applyEnvelope(envelope: ProgramEnvelope): void {
    const { actor, snapshot } = envelope;
    const previousEnvelope = this.#actors.get(actor);
    this.#hasStructureChanges ||= previousEnvelope === undefined;
    if (envelope.type === '@xstate.actor') this.#actors.set(actor, envelope);
    else if (previousEnvelope !== undefined && snapshot !== undefined) {
      const { context = previousEnvelope.snapshot?.context } = snapshot;
      const { atMs, number } = envelope;
      this.#actors.set(actor, { ...previousEnvelope, atMs, number, snapshot: { ...snapshot, context } });
    }
    for (const listener of this.#listeners.get(actor) ?? []) listener(envelope as InspectionEnvelope);
  }

  /** Removes one actor, or a program with all of its actors. */
  #remove(id: string): void {
    this.#runs.delete(id);
    for (const actor of this.#actors.keys()) if (actor === id || actor.startsWith(`${id}/`)) this.#actors.delete(actor);
  }

  #scheduleUpdate(): void {
    if (this.#isUpdateScheduled) return;
    this.#isUpdateScheduled = true;
    setTimeout(() => {
      this.#isUpdateScheduled = false;
      this.#changeCount += 1;
      if (this.#hasStructureChanges) this.#structureChangeCount += 1;
      this.#hasStructureChanges = false;
    }, updateIntervalMs);
  }
}

/** Lists the events that the user can send to a machine. An actor without a statechart has none. */
const sendableEvents = (definition: unknown, isSimulated: boolean): readonly string[] => {
  if (definition === undefined) return [];
  const transitions = flattenStates(readStatechart(definition, '').root).flatMap((state) => state.transitions);
  // In a simulation, the user also supplies the results of invoked actors.
  const isSendable = ({ kind, event }: (typeof transitions)[number]): boolean =>
    kind === 'event' || (isSimulated && /^xstate\.(done|error)\.actor\./.test(event));
  return [...new Set(transitions.filter(isSendable).map(({ event }) => event))];
};
