/** Records the last hour of a cluster: which nodes led, followed or were unreachable, and what changed. */
import { escalationTextOf } from '../../protocol/supervisor/problems.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { type ClusterView, descendantRestarts, isResponding, leaderOf, type NodeView, skewOf } from './view.ts';
import { changesBetween } from './viewChanges.ts';

/** A node's role during a span: leader, follower, unsynchronised (`alone`) or unreachable (`away`). */
export type NodeActivity = 'leads' | 'follows' | 'alone' | 'away';

/** A period during which a node's role did not change. */
export interface Span {
  /** The node's activity during this span. */
  readonly doing: NodeActivity;
  readonly fromMs: number;
  toMs: number;
}

export interface TimelineChange {
  readonly atMs: number;
  readonly text: string;
}

/** The range of the nodes' clock offsets from the leader, in milliseconds. */
export interface ClockOffsetRange {
  readonly atMs: number;
  readonly from: number;
  readonly to: number;
}

/** One hour of history is retained, sampled about once per second. */
const retentionMs = 3_600_000;
export const changesMax = 500;
/**
 * Maximum gap between samples. During a longer gap, node states count as unknown. The limit allows for large clusters,
 * which are sampled every 40 s.
 */
const sampleGapMsMax = 90_000;

/** The restarts of a node's actors. Its tree forgets those of removed actors and of earlier processes. */
interface RestartTotal {
  readonly inTree: number;
  readonly total: number;
}

/** The history in the JSON form that `up` sends to a browser that connects later. */
export interface TimelineHistory {
  readonly spans: readonly (readonly [node: string, spans: readonly Span[]])[];
  readonly changes: readonly TimelineChange[];
  /** The range of the nodes' clock offsets at each sample. */
  readonly spreads?: readonly ClockOffsetRange[];
  /** The restart count of each actor at the last poll, so that the browser detects a restart since that poll. */
  readonly restarts?: readonly (readonly [id: string, count: number])[];
  readonly escalations?: readonly (readonly [id: string, count: number])[];
  readonly restartTotals?: readonly (readonly [node: string, total: RestartTotal])[];
}

export class Timeline {
  readonly #spans = new Map<string, Span[]>();
  #changes: readonly TimelineChange[] = [];
  #offsetRanges: readonly ClockOffsetRange[] = [];
  #lastView: ClusterView | undefined;
  #restarts: ReadonlyMap<string, number> = new Map();
  #escalations: ReadonlyMap<string, number> = new Map();
  #restartTotals = new Map<string, RestartTotal>();

  /** The spans of each node, in cluster order. */
  get nodes(): ReadonlyMap<string, readonly Span[]> {
    return this.#spans;
  }

  /** The changes, newest first. */
  get changes(): readonly TimelineChange[] {
    return this.#changes;
  }

  get spreads(): readonly ClockOffsetRange[] {
    return this.#offsetRanges;
  }

  get history(): TimelineHistory {
    return {
      spans: [...this.#spans],
      changes: this.#changes,
      spreads: this.#offsetRanges,
      restarts: [...this.#restarts],
      escalations: [...this.#escalations],
      restartTotals: [...this.#restartTotals],
    };
  }

  /** Prepends history that was recorded before this timeline's first sample. */
  prependHistory({ spans, changes, spreads = [], restarts, escalations, restartTotals }: TimelineHistory): void {
    this.#restarts = new Map(restarts);
    this.#escalations = new Map(escalations);
    this.#restartTotals = new Map(restartTotals);
    this.#offsetRanges = [...spreads, ...this.#offsetRanges];
    for (const [name, earlierSpans] of spans)
      this.#spans.set(name, [...earlierSpans, ...(this.#spans.get(name) ?? [])]);
    this.#changes = [...this.#changes, ...changes].slice(0, changesMax);
  }

  #recordClockOffsets(view: ClusterView): void {
    const { atMs, nodes } = view;
    const skews = nodes.flatMap((node) => skewOf(view, node) ?? []);
    if (skews.length < 2) return;
    const recentOffsetRanges = this.#offsetRanges.filter((offsetRange) => offsetRange.atMs > atMs - retentionMs);
    this.#offsetRanges = [...recentOffsetRanges, { atMs, from: Math.min(...skews), to: Math.max(...skews) }];
  }

  #withActorRestarts(node: NodeView): NodeView {
    const previous = this.#restartTotals.get(node.name) ?? { inTree: 0, total: 0 };
    const inTree = node.tree === undefined ? previous.inTree : descendantRestarts(node.tree);
    const total = previous.total + Math.max(0, inTree - previous.inTree);
    this.#restartTotals.set(node.name, { inTree, total });
    return { ...node, actorRestarts: total };
  }

  /** Records one sample of the cluster's state, and returns it with restart counts that never fall. */
  add(view: ClusterView): ClusterView {
    this.#recordClockOffsets(view);
    const { atMs } = view;
    for (const node of view.nodes) this.#extendSpan(node, view);
    const previousView = this.#lastView;
    const actors = view.nodes.flatMap(({ tree }) => listDescendants(tree));
    const descriptions = [
      ...(previousView === undefined ? [] : changesBetween(previousView, view)),
      ...describeRestarts(this.#restarts, actors),
      ...describeEscalations(this.#escalations, actors),
    ];
    // A node is often silent during an escalation, so its counts are kept until it replies again.
    const silentNames = new Set(view.nodes.flatMap(({ name, tree }) => (tree === undefined ? name : [])));
    this.#escalations = new Map([
      ...[...this.#escalations].filter(([id]) => silentNames.has(id.slice(0, id.indexOf('/')))),
      ...actors.map(({ id, escalation }) => [id, escalation?.count ?? 0] as const),
    ]);
    this.#restarts = new Map(actors.map(({ id, restarts }) => [id, restarts]));
    // After a gap in the polling, the time of a change is unknown.
    const timingNote =
      previousView !== undefined && atMs - previousView.atMs > sampleGapMsMax ? ' (while not monitored)' : '';
    const changes = descriptions.map((text) => ({ atMs, text: text + timingNote })).reverse();
    this.#changes = [...changes, ...this.#changes].slice(0, changesMax);
    this.#lastView = previousView === undefined ? view : withLastKnownProcesses(view, previousView);
    return { ...view, nodes: view.nodes.map((node) => this.#withActorRestarts(node)) };
  }

  #extendSpan(node: NodeView, view: ClusterView): void {
    const spans = this.#spans.get(node.name) ?? [];
    if (!this.#spans.has(node.name)) this.#spans.set(node.name, spans);
    const activity = classifyActivity(node, leaderOf(view).leader);
    const lastSpan = spans.at(-1);
    const isContinuous = lastSpan !== undefined && view.atMs - lastSpan.toMs <= sampleGapMsMax;
    if (isContinuous) lastSpan.toMs = view.atMs;
    if (!isContinuous || lastSpan.doing !== activity)
      spans.push({ doing: activity, fromMs: view.atMs, toMs: view.atMs });
    while (spans[0] !== undefined && spans[0].toMs < view.atMs - retentionMs) spans.shift();
  }
}

/** Reuses the previous process list if `host` did not reply, so that old process exits are not reported again. */
const withLastKnownProcesses = (view: ClusterView, previousView: ClusterView): ClusterView => {
  if (view.host !== undefined) return view;
  const findProcess = (name: string) => previousView.nodes.find((node) => node.name === name)?.process;
  return {
    ...view,
    host: previousView.host,
    nodes: view.nodes.map((node) => ({ ...node, process: findProcess(node.name) })),
  };
};

const listDescendants = (tree: TreeNode | undefined): readonly TreeNode[] =>
  (tree?.children ?? []).flatMap((child) => [child, ...listDescendants(child)]);

/** Describes the actors that were restarted after a failure or a kill. Siblings restarted with them are omitted. */
const describeRestarts = (
  previousRestarts: ReadonlyMap<string, number>,
  actors: readonly TreeNode[],
): readonly string[] =>
  actors.flatMap(({ id, restarts, lastExit, killedBy }) => {
    if (restarts <= (previousRestarts.get(id) ?? restarts) || lastExit === undefined) return [];
    if (killedBy !== undefined) return `${id} was restarted after a manual kill by ${killedBy}`;
    const { type, detail = type } = lastExit;
    return type === 'normal' || type === 'shutdown' ? [] : `${id} was restarted: ${detail}`;
  });

const describeEscalations = (previousCounts: ReadonlyMap<string, number>, actors: readonly TreeNode[]) =>
  actors.flatMap((actor) => {
    const count = actor.escalation?.count ?? 0;
    const text = count > (previousCounts.get(actor.id) ?? count) ? escalationTextOf(actor) : undefined;
    return text === undefined ? [] : `${actor.id} ${text}`;
  });

const classifyActivity = (node: NodeView, leader: string | null): NodeActivity => {
  if (!isResponding(node)) return 'away';
  if (node.name === leader && node.election?.state === 'leading') return 'leads';
  return node.epoch?.synchronized === true ? 'follows' : 'alone';
};
