/** The data source for the actors of a cluster, which it inspects over NATS. */
import { askVerb } from '../../bus/askVerb.ts';
import type { LogLine } from '../../cluster/status/view.ts';
import { ignoreIsochronError } from '../../protocol/errors.ts';
import type { EventReport, Interruption, PendingWork } from '../../protocol/supervisor/verbs.ts';
import type { BrowserBus } from './bus.ts';
import { fetchHistoryPages } from './historyPages.ts';
import type { ClusterWatch } from './overview/clusterWatch.svelte.ts';
import type {
  ActorDataSource,
  ActorEvent,
  ActorInfo,
  ActorLiveness,
  ActorSnapshot,
  EventPreview,
  InspectionEnvelope,
} from './source.ts';

/** A node publishes an actor's events for this long, unless the lease is renewed. */
const leaseMs = 10_000;
const renewalMs = 3_000;
/** The shortest lease, which ends a running one. */
const leaseMinMs = 100;
/** Parses an id of the form `node`, `node/actor` or `node/actor/key`. */
const parseActorId = (id: string) => {
  const [node = '', actor = '', ...key] = id.split('/');
  return {
    node,
    actor,
    child: actor === '' ? node : `${node}/${actor}`,
    key: key.length === 0 ? undefined : key.join('/'),
  };
};

/** Replaces sequence numbers with the number of missing steps, to match the live updates, which are unnumbered. */
const withoutNumbers = (steps: HistoryReply['steps']): readonly InspectionEnvelope[] =>
  steps.map(({ number, ...step }, index) => ({ ...step, dropped: number - (steps[index - 1]?.number ?? 0) - 1 }));

/** Appends a keyed actor's current state to its stored history, if the state is newer than the last step. */
const withCurrentState = (steps: HistoryReply['steps'], snapshot: ActorSnapshot): readonly InspectionEnvelope[] => {
  const recentSteps = withoutNumbers(steps);
  if (JSON.stringify(recentSteps.at(-1)?.snapshot?.value) === JSON.stringify(snapshot.value)) return recentSteps;
  return [...recentSteps, { type: '@xstate.actor', atMs: Date.now(), snapshot }];
};

/**
 * Converts flight recorder steps to envelopes. A context that was not recorded stays undefined, so that another step's
 * context is not shown in its place.
 */
const stepsToEnvelopes = (steps: HistoryReply['steps']): readonly InspectionEnvelope[] =>
  withoutNumbers(steps).map(({ snapshot, ...step }) => ({
    ...step,
    ...(snapshot && { snapshot: { ...snapshot, context: snapshot.context } }),
    isRecorded: true,
  }));

interface HistoryReply {
  /** Whether history is recorded for this actor. */
  readonly isKept: boolean;
  readonly steps: readonly (InspectionEnvelope & { readonly number: number })[];
}

export class ClusterSource implements ActorDataSource {
  readonly hasQuickEvents = false;
  readonly logs: ActorDataSource['logs'];
  readonly #bus: BrowserBus;
  readonly #clusterWatch: Pick<ClusterWatch, 'firstPoll' | 'livenessOf'>;

  constructor(
    bus: BrowserBus,
    watch: Pick<ClusterWatch, 'firstPoll' | 'livenessOf'>,
    { hasLogs }: { readonly hasLogs: boolean },
  ) {
    this.logs = hasLogs ? (id, sinceMs) => this.#fetchLogs(id, sinceMs) : undefined;
    this.#bus = bus;
    this.#clusterWatch = watch;
  }

  get mayControl(): boolean {
    return this.#bus.role === 'operator';
  }

  async fetchInfo(id: string): Promise<ActorInfo> {
    const { node, child, key } = parseActorId(id);
    await this.#clusterWatch.firstPoll;
    // One request follows another, so that a link that is too slow for the definition is not given the history too.
    const { actor, definition, replay } = await askVerb(this.#bus, node, 'actor.definition', { id: child });
    const history = await this.#fetchHistory(id).catch(ignoreIsochronError);
    const snapshotReply = await this.#fetchSnapshot(id).catch((error: unknown) => ({ error }));
    const identity = { id, title: id, name: id, actor, definition: { ...(definition as object), replay } };
    const steps = history?.isKept ? history.steps : [];
    if ('error' in snapshotReply) {
      // An actor that is down has no snapshot, but its flight recorder still has its last steps.
      const lastSnapshot = key === undefined ? steps.at(-1)?.snapshot : undefined;
      if (lastSnapshot === undefined) throw snapshotReply.error;
      return {
        ...identity,
        operable: [],
        snapshot: { ...lastSnapshot, tags: [] },
        recentSteps: stepsToEnvelopes(steps),
      };
    }
    const { value, tags, context, status = 'active', operable, pending, unreadable } = snapshotReply;
    const snapshot = { value, tags, context, status };
    const recentSteps = key === undefined ? stepsToEnvelopes(steps) : withCurrentState(steps, snapshot);
    return {
      ...identity,
      operable,
      snapshot,
      recentSteps,
      isJob: pending?.work?.[0]?.kind === 'job',
      isStored: pending !== undefined,
      unreadable,
    };
  }

  async pending(id: string): Promise<PendingWork | undefined> {
    return (await this.#fetchSnapshot(id)).pending;
  }

  livenessOf(id: string): ActorLiveness {
    return this.#clusterWatch.livenessOf(parseActorId(id).child);
  }

  watch(id: string, listener: (envelope: InspectionEnvelope) => void): () => void {
    const { node, actor, key } = parseActorId(id);
    const { slowDevices } = this.#bus;
    let isLeased = false;
    /** Whether steps may have been missed, so that the node must publish the current state again. */
    let hasGap = false;
    const onEnvelope = (path: string, envelope: unknown): void => {
      const message = envelope as InspectionEnvelope & { readonly key?: string };
      if (!isLeased || path !== actor || message.key !== key) return;
      const link = slowDevices.linkOf(node);
      link?.chargeEvent(envelope);
      if (link?.isPolled) refresh();
      // A keyed actor's `stored` message carries the new state, but not the event that caused it.
      if (key !== undefined && message.event?.type === 'stored') {
        const { atMs, snapshot } = message;
        if (snapshot !== undefined) listener({ type: '@xstate.actor', atMs, snapshot });
        return;
      }
      // A sender on the same node is reported without the node name, which is added here to form its full id.
      const sender = message.source?.includes('/') === false ? `${node}/${message.source}` : message.source;
      listener({ ...message, ...(sender !== undefined && { sender }) });
    };
    const unwatch = this.#bus.watch(node, onEnvelope, () => {
      hasGap = true;
      if (isLeased) refresh();
    });
    // A failed request is repeated with the next refresh.
    const refresh = (): void => {
      // The events of a single actor can fill a slow link, so such a device is only asked for the actor's state.
      const link = slowDevices.linkOf(node);
      const isPolled = link?.isPolled === true;
      const lease = { actor, key, ttlMs: isPolled ? leaseMinMs : leaseMs, joins: !isLeased || hasGap };
      hasGap = false;
      const noteGap = (): void => {
        hasGap = true;
      };
      if (isLeased || !isPolled) void askVerb(this.#bus, node, 'live.watch', lease).catch(noteGap);
      // A state that is read while the actor is loading could be older than its history.
      else if (link.pendingReads === 0) void this.#pollState(id, listener).catch(ignoreIsochronError);
      isLeased = !isPolled;
    };
    let isClosed = false;
    let timer: ReturnType<typeof setInterval> | undefined;
    void this.#clusterWatch.firstPoll.then(() => {
      if (isClosed) return;
      refresh();
      timer = setInterval(refresh, renewalMs);
    });
    return () => {
      isClosed = true;
      clearInterval(timer);
      unwatch();
    };
  }

  async #pollState(id: string, listener: (envelope: InspectionEnvelope) => void): Promise<void> {
    const { value, tags, context, status = 'active' } = await this.#fetchSnapshot(id);
    listener({ type: '@xstate.actor', atMs: Date.now(), snapshot: { value, tags, context, status } });
  }

  #fetchSnapshot(id: string) {
    const { node, child, key } = parseActorId(id);
    return askVerb(this.#bus, node, 'actor.snapshot', { id: child, key });
  }

  async send(id: string, event: ActorEvent, requestId?: string): Promise<EventReport | undefined> {
    const { node, child, key } = parseActorId(id);
    const request = { id: child, key, event, requestId, creates: false, by: 'visualizer' };
    return (await askVerb(this.#bus, node, 'actor.send', request)).report;
  }

  async interrupt(id: string, task: string): Promise<Interruption> {
    const { node, child, key } = parseActorId(id);
    return askVerb(this.#bus, node, 'actor.interrupt', { id: child, key, task, by: 'visualizer' });
  }

  async #fetchLogs(id: string, sinceMs: number): Promise<readonly LogLine[]> {
    return ((await this.#bus.fetchHistory(`logs?of=${id}&since=${sinceMs}`)) ?? []) as readonly LogLine[];
  }

  async preview(id: string, event: ActorEvent): Promise<EventPreview | undefined> {
    const { node, child, key } = parseActorId(id);
    if (key !== undefined) return undefined;
    return (await this.#bus.ask(node, 'actor.preview', { id: child, event })) as EventPreview;
  }

  #fetchHistory(id: string): Promise<HistoryReply> {
    const { node, child, key } = parseActorId(id);
    const fetchPage = (range: object) =>
      askVerb(this.#bus, node, 'actor.history', { id: child, key, ...range }) as Promise<HistoryReply>;
    const link = this.#bus.slowDevices.linkOf(node);
    return link === undefined ? fetchPage({}) : fetchHistoryPages(link, fetchPage);
  }
}
