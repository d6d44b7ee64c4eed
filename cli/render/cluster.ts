/**
 * Pure functions that render a cluster: process and actor rows for `ps`, `tree`, `top` and `status`, and the node table
 * with leader, epoch and phase for `up` and `top`. `host` is the `isochron up` process, which supervises the node
 * processes.
 */

import { flattenTree } from '../../cluster/actorRouting.ts';
import { healthReportOf } from '../../cluster/status/health.ts';
import {
  applicationRootName,
  type ClusterView,
  describeAbsence,
  epochAndPhaseAt,
  isEpochActorDown,
  isResponding,
  leaderOf,
  type NodeView,
  nodeStatusOf,
  problemSentences,
  restartsOf,
  skewOf,
  totalRestartsOf,
} from '../../cluster/status/view.ts';
import type { HealthReport } from '../../protocol/health.ts';
import type { MemberRole } from '../../protocol/roles.ts';
import type { ProcessUsage, TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { Colour, Paint } from '../output.ts';
import { formatDuration, formatSignedMs } from '../times.ts';
import { withoutStackTrace } from './stackTraces.ts';
import { type TableColumn, tableLines } from './table.ts';
import { bytesText, orDash, plain, progressBar } from './text.ts';

export interface ChildRow {
  readonly id: string;
  /** The node's role, `application` for an application's process, or null for anything else. */
  readonly role: MemberRole | typeof applicationRootName | null;
  /** The current activity: a validator's election state, whether a device is synchronized, or an actor's state. */
  readonly activity: string;
  /** The role of a node, or the definition name of an actor. */
  readonly actor: string;
  /** A status such as `running` or `stopped`. It is `silent` for a running node that does not respond. */
  readonly status: string;
  readonly state: string;
  readonly restarts: number;
  readonly uptimeMs: number;
  readonly pid: number | null;
  readonly mailbox: number;
  /** How the previous incarnation exited, or null if this is the first one. */
  readonly lastExit: string | null;
  /** The memory and CPU use of a process, if they were requested. */
  readonly usage?: ProcessUsage | undefined;
  /** The age of the figures in ms, if their device is polled less often. */
  readonly ageMs?: number | undefined;
}

/** Describes a child's last exit. Only a process receives a signal, so the signal is omitted for any other child. */
export const lastExitText = ({
  isolation,
  killedBy,
  lastExit,
}: Pick<TreeNode, 'isolation' | 'killedBy' | 'lastExit'>): string | undefined => {
  if (lastExit?.type !== 'killed') return lastExit && withoutStackTrace(lastExit.detail ?? lastExit.type);
  const text = isolation === 'process' ? (lastExit.detail ?? 'killed') : 'killed';
  return killedBy === undefined ? text : `${text} by ${killedBy}`;
};

export const childRow = (child: TreeNode): ChildRow => {
  const { id, actor, status, state, restarts, uptimeMs, pid, mailbox, lastExit } = child;
  const exitText = lastExit === undefined ? null : (lastExit.detail ?? lastExit.type);
  return {
    id,
    role: null,
    activity: state,
    actor,
    status,
    state,
    restarts,
    uptimeMs,
    pid,
    mailbox,
    lastExit: exitText,
    usage: child.usage,
  };
};

/** Returns a validator's election state, or whether a device is synchronized. */
export const nodeActivity = ({
  name,
  tree,
  process,
  epoch,
}: Pick<NodeView, 'name' | 'tree' | 'process' | 'epoch'>): string => {
  const actors = tree === undefined ? [] : flattenTree(tree);
  const election = actors.find(({ id }) => id === `${name}/election`);
  // Only the top-level state is shown, such as `following`.
  if (election !== undefined) return election.state.replace(/[(.].*$/s, '');
  if (epoch !== undefined) return epoch.synchronized ? 'synchronized' : 'unsynchronized';
  return process?.state ?? '';
};

/** Builds a node's row from its entry in the `host` tree and from its own replies. */
export const nodeRow = (node: NodeView): ChildRow => {
  const { name, process, tree } = node;
  const treeNode = process ?? tree;
  const activity = isResponding(node) ? nodeActivity(node) : '';
  const role = node.isApplication ? applicationRootName : node.role;
  return {
    ...(treeNode === undefined ? emptyRow : childRow(treeNode)),
    id: name,
    actor: role ?? treeNode?.actor ?? 'node',
    status: nodeStatusOf(node),
    role: role ?? null,
    activity,
    state: activity,
    // Nothing counts the restarts of an application's process, so its row adds up those of its actors.
    restarts: node.isApplication ? totalRestartsOf(node) : restartsOf(node),
    pid: process?.pid ?? tree?.pid ?? null,
    usage: tree?.usage ?? process?.usage,
    ageMs: node.ageMs,
    mailbox: tree === undefined ? 0 : flattenTree(tree).reduce((sum, { mailbox }) => sum + mailbox, 0),
  };
};

const emptyRow: Omit<ChildRow, 'id'> = {
  role: null,
  activity: '',
  actor: '',
  status: 'unknown',
  state: '',
  restarts: 0,
  uptimeMs: 0,
  pid: null,
  mailbox: 0,
  lastExit: null,
};

export const nodeRows = ({ nodes }: ClusterView): readonly ChildRow[] => nodes.map(nodeRow);

/**
 * Returns rows for all processes and actors. Processes that are not nodes, such as nats-servers, come first. Then each
 * node is followed by its actors.
 */
export const allRows = (view: ClusterView): readonly ChildRow[] => {
  const otherChildren = (view.host?.children ?? []).filter(({ id }) => !view.nodes.some(({ name }) => name === id));
  const nodeAndActorRows = (node: NodeView): readonly ChildRow[] => {
    const actors = node.tree === undefined ? [] : flattenTree(node.tree).slice(1);
    return [nodeRow(node), ...actors.map((actor) => ({ ...childRow(actor), ageMs: node.ageMs }))];
  };
  return [...otherChildren.flatMap(flattenTree).map(childRow), ...view.nodes.flatMap(nodeAndActorRows)];
};

/** A supervision tree to display. Its `status` can also be `silent`, for a running node that does not respond. */
export interface DisplayedTree extends Omit<TreeNode, 'status' | 'children'> {
  readonly status: string;
  readonly children: readonly DisplayedTree[];
}

/** Returns the `host` tree with each node's actors below its process, followed by the trees of all other nodes. */
export const mergedTrees = ({ host, nodes }: ClusterView): readonly DisplayedTree[] => {
  const withActors = (child: TreeNode): DisplayedTree => {
    const node = nodes.find(({ name }) => name === child.id);
    if (node === undefined) return { ...child, children: child.children.map(withActors) };
    const status = nodeStatusOf(node);
    const { children = [], loopLagMs } = node.tree ?? {};
    // Hide the state of an unresponsive node, because the state that its supervisor last saw is stale.
    const state = status === 'silent' ? '' : child.state;
    return { ...child, ...(loopLagMs !== undefined && { loopLagMs }), status, state, children };
  };
  const standaloneTrees = nodes.flatMap(({ tree, process }) =>
    process === undefined && tree !== undefined ? [tree] : [],
  );
  return host === undefined ? standaloneTrees : [withActors(host), ...standaloneTrees];
};

const statusColours: Readonly<Record<string, Colour>> = {
  running: 'green',
  starting: 'yellow',
  restarting: 'yellow',
  stopping: 'yellow',
  failed: 'red',
  silent: 'red',
};

export const statusColour = (status: string): Colour => statusColours[status] ?? 'dim';

const uptimeText = ({ uptimeMs, pid, status }: ChildRow): string =>
  status === 'running' || pid !== null ? formatDuration(uptimeMs) : '-';

export const childColumns: readonly TableColumn<ChildRow>[] = [
  { title: 'ID', text: ({ id }) => plain(id), minWidth: 16 },
  { title: 'STATUS', text: ({ status }) => status, colour: ({ status }) => statusColour(status) },
  {
    title: 'STATE',
    text: ({ state }) => plain(withoutStackTrace(state)) || '-',
    minWidth: 10,
    shrinksFirst: true,
    isDroppedIfEmpty: true,
  },
  {
    title: 'RESTARTS',
    text: ({ restarts }) => String(restarts),
    colour: ({ restarts }) => (restarts > 0 ? 'yellow' : undefined),
    align: 'right',
  },
  { title: 'UPTIME', text: uptimeText, align: 'right' },
  { title: 'PID', text: ({ pid }) => (pid === null ? '-' : String(pid)), align: 'right', dropPriority: 4 },
  { title: 'MAILBOX', text: ({ mailbox }) => String(mailbox), align: 'right', dropPriority: 3 },
  {
    title: 'MEMORY',
    text: ({ usage }) => (usage ? bytesText(usage.memoryBytes) : '-'),
    align: 'right',
    dropPriority: 1,
  },
  { title: 'CPU', text: ({ usage }) => (usage ? formatDuration(usage.cpuMs) : '-'), align: 'right', dropPriority: 2 },
];

const cpuRateColumns: readonly TableColumn<ChildRow>[] = childColumns.map((column) =>
  column.title === 'CPU'
    ? { ...column, text: ({ usage }) => (usage?.cpuPercent === undefined ? '-' : `${usage.cpuPercent.toFixed(1)}%`) }
    : column,
);

const ageColumn: TableColumn<ChildRow> = {
  title: 'AGE',
  text: ({ ageMs }) => (ageMs === undefined ? '-' : `${Math.round(ageMs / 1_000)}s`),
  colour: ({ ageMs }) => (ageMs === undefined ? undefined : 'yellow'),
  align: 'right',
};

/** The columns of a table that refreshes. It shows the current CPU use, and the age of figures that were not refreshed. */
export const liveChildColumns = (rows: readonly ChildRow[]): readonly TableColumn<ChildRow>[] =>
  rows.some(({ ageMs }) => ageMs !== undefined) ? [...cpuRateColumns, ageColumn] : cpuRateColumns;

/** Explains why running nodes are not responding, because the table shows only their status. */
export const explainUnresponsiveNodes = ({ nodes }: ClusterView): readonly string[] =>
  problemSentences(
    nodes
      .filter((node) => node.trouble !== undefined && !isEpochActorDown(node))
      .filter(({ process }) => process === undefined || process.status === 'running')
      .map((node) => ({ name: node.name, problem: describeAbsence(node) })),
  );

// ── The node table ──────────────────────────────────────────────────────────

/** Width of the phase bar. With eight steps per column, the bar for a 5 s epoch advances on every redraw. */
const barWidth = 10;

export const skewText = (view: ClusterView, node: NodeView): string => {
  const skewMs = skewOf(view, node);
  return skewMs === null ? '-' : formatSignedMs(skewMs);
};

/** Returns the phase bar, or the node's status if it has no epoch. */
const phaseText = (node: NodeView, nowMs: number): string => {
  const { epoch } = node;
  if (epoch === undefined) return nodeStatusOf(node) === 'running' ? 'no epoch' : nodeStatusOf(node);
  const bar = progressBar(epochAndPhaseAt(epoch, nowMs).phase, barWidth);
  return epoch.synchronized ? bar : `${bar} holdover`;
};

const phaseColour = ({ epoch }: NodeView): Colour => {
  if (epoch === undefined) return 'red';
  return epoch.synchronized ? 'cyan' : 'yellow';
};

const nodeColumns = (view: ClusterView, nowMs: number): readonly TableColumn<NodeView>[] => {
  const { leader } = leaderOf(view);
  // A node is shown as leader only if the others follow it and it also considers itself the leader.
  const isLeader = ({ name, epoch }: NodeView): boolean => name === leader && epoch?.clusterHead === name;
  return [
    {
      title: 'NODE',
      text: ({ name }) => plain(name),
      colour: (node) => {
        if (!isResponding(node)) return 'red';
        return isLeader(node) ? 'green' : undefined;
      },
      minWidth: 12,
    },
    { title: 'ROLE', text: ({ role }) => role ?? '-', dropPriority: 2 },
    {
      title: 'LEADER',
      text: (node) => (isLeader(node) ? '(self)' : orDash(node.epoch?.clusterHead)),
      colour: (node) => (isLeader(node) ? 'green' : undefined),
      minWidth: 12,
    },
    { title: 'TERM', text: ({ epoch }) => orDash(epoch?.term), align: 'right', dropPriority: 1 },
    {
      title: 'EPOCH',
      text: ({ epoch }) => (epoch === undefined ? '-' : String(epochAndPhaseAt(epoch, nowMs).epoch)),
      align: 'right',
    },
    { title: 'PHASE', text: (node) => phaseText(node, nowMs), colour: phaseColour },
    { title: 'SKEW MS', text: (node) => skewText(view, node), align: 'right', dropPriority: 3 },
    {
      title: 'RESTARTS',
      text: (node) => String(restartsOf(node)),
      colour: (node) => (restartsOf(node) > 0 ? 'yellow' : undefined),
      align: 'right',
      dropPriority: 4,
    },
  ];
};

interface ClusterTableOptions {
  readonly paint: Paint;
  readonly width: number;
  /** Current time on this machine's clock, Unix ms. */
  readonly nowMs: number;
}

export const clusterTable = (view: ClusterView, { paint, width, nowMs }: ClusterTableOptions): string[] =>
  tableLines(nodeColumns(view, nowMs), view.nodes, { paint, width });

export const healthColours: Readonly<Record<HealthReport['health'], Colour>> = {
  healthy: 'green',
  degraded: 'yellow',
  down: 'red',
};

/** Formats a summary such as `lab-7f3a  healthy  3 nodes agree`, or the first problem. */
export const healthLine = (view: ClusterView, paint: Paint): string => {
  const { health, problems } = healthReportOf(view);
  const [firstProblem, ...otherProblems] = problems;
  const moreProblemsSuffix = otherProblems.length === 0 ? '' : ` (and ${otherProblems.length} more)`;
  const detail =
    firstProblem === undefined ? `${view.nodes.length} nodes agree` : `${plain(firstProblem)}${moreProblemsSuffix}`;
  return `${paint('bold', view.cluster)}  ${paint(healthColours[health], health)}  ${detail}`;
};
