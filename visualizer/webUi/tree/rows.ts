/** Flattens the supervision trees of all nodes into table rows. */

import { type ClusterView, type NodeView, nodeStatusOf, totalRestartsOf } from '../../../cluster/status/view.ts';
import { type ActorProblem, actorProblemOf } from '../../../protocol/supervisor/problems.ts';
import type { ProcessUsage, TreeNode } from '../../../protocol/supervisor/verbs.ts';
import { durationSummary } from '../text.ts';

export interface ActorRow {
  readonly id: string;
  /** The last segment of the title. */
  readonly name: string;
  /** The display name, such as `validator-1/election`, or `checkout.mjs/cart` in a program. */
  readonly title: string;
  readonly depth: number;
  readonly state: string;
  /** The state value that `state` describes, if it is known. */
  readonly value?: unknown;
  readonly status: string;
  readonly restarts: number;
  readonly incarnation?: number;
  /** The number of queued messages. */
  readonly mailbox: number;
  /** The total number of messages received. */
  readonly messages: number;
  /** The age of the oldest queued message, if the node reports it. */
  readonly oldestMs: number | undefined;
  readonly uptimeMs: number;
  /** The exit reason of the previous incarnation. */
  readonly lastExit: string | undefined;
  /** The actor's current problem, if it has one. */
  readonly problem?: ActorProblem | undefined;
  /** The key used to dismiss a restart notice. It is set once the actor has recovered. */
  readonly noticeKey?: string | undefined;
  /** The memory and CPU use, for a row that is a process. */
  readonly usage?: ProcessUsage | undefined;
  /** Whether the row has a statechart or a supervision tree to open. */
  readonly hasChart: boolean;
  /** For a program that has ended, the actor to open for details. */
  readonly lastActor?: string | undefined;
  /** Whether the row represents a keyed actor with many instances. */
  readonly hasKeys?: boolean | undefined;
  /** The process that accepts stop and restart requests for this row: its node, or `host` for a node itself. */
  readonly controller: string | undefined;
  /** The id of the collapsible group row that contains this row. */
  readonly parentGroupId?: string | undefined;
  readonly isGroup?: boolean;
}

/** Earlier mailbox sizes, by actor id. */
export type MailboxSizes = ReadonlyMap<string, number>;

/** Returns the rows of all actors, grouped by node. */
export const buildActorRows = (
  view: ClusterView,
  earlierMailboxSizes: MailboxSizes = new Map(),
): readonly ActorRow[] => {
  const servers = (view.host?.children ?? []).filter(({ id }) => !view.nodes.some(({ name }) => name === id));
  const subtreeRows = (child: TreeNode, depth: number, node: NodeView): readonly ActorRow[] => [
    buildRow(child, depth, node.name, earlierMailboxSizes, node.tree?.pid ?? node.process?.pid),
    ...child.children.flatMap((grandchild) => subtreeRows(grandchild, depth + 1, node)),
  ];
  return [
    ...servers.map((server) => buildRow(server, 0, 'host', earlierMailboxSizes)),
    ...view.nodes.flatMap((node) => {
      const { name, process, tree } = node;
      const rootNode = process ?? tree;
      const controller = process === undefined ? undefined : 'host';
      if (rootNode === undefined) return [{ ...emptyRow, id: name, name, title: name, status: nodeStatusOf(node) }];
      const nodeRow = {
        ...buildRow(rootNode, 0, controller, earlierMailboxSizes),
        state: nodeStateText(node),
        status: nodeStatusOf(node),
        restarts: totalRestartsOf(node),
        usage: usageOf(node),
        hasChart: true,
      };
      return [nodeRow, ...(tree?.children ?? []).flatMap((child) => subtreeRows(child, 1, node))];
    }),
  ];
};

/** Event loop lag below this is normal, and is not shown. */
const lagThresholdMs = 100;

/** Describes what a node is doing, such as `leading`, `following validator-2` or `stopped`. */
export const activityOf = (node: NodeView): string => {
  const status = nodeStatusOf(node);
  if (status !== 'running') return status;
  const state = node.election?.state ?? (node.epoch?.synchronized === true ? 'following' : 'no leader');
  return state === 'following' && node.epoch?.clusterHead ? `following ${node.epoch.clusterHead}` : state;
};

const nodeStateText = (node: NodeView): string => {
  if (nodeStatusOf(node) !== 'running') return '';
  // A process outside a cluster has no epoch and no leader.
  const activity = node.epoch === undefined ? 'running' : activityOf(node);
  const lagMs = node.tree?.loopLagMs ?? 0;
  return lagMs < lagThresholdMs ? activity : `${activity}, event loop lag ${durationSummary(lagMs)}`;
};

/** Returns a node's memory and CPU use. The host measures a local node even if it does not respond. */
export const usageOf = ({ tree, process }: NodeView): ProcessUsage | undefined => tree?.usage ?? process?.usage;

/** The default values of a row. */
export const emptyRow: Omit<ActorRow, 'id' | 'name' | 'title' | 'status'> = {
  depth: 0,
  state: '',
  restarts: 0,
  mailbox: 0,
  messages: 0,
  oldestMs: undefined,
  uptimeMs: 0,
  lastExit: undefined,
  hasChart: false,
  controller: undefined,
};

const buildRow = (
  child: TreeNode,
  depth: number,
  controller: string | undefined,
  earlierMailboxSizes: MailboxSizes,
  pid = child.pid,
): ActorRow => {
  const { id, state, status, restarts, mailbox, messages = 0, oldestMs, uptimeMs, lastExit, hasKeys } = child;
  const problem = actorProblemOf(child, earlierMailboxSizes.get(id));
  return {
    id,
    depth,
    state,
    status,
    restarts,
    mailbox,
    messages,
    oldestMs,
    uptimeMs,
    controller,
    hasKeys,
    usage: child.usage,
    incarnation: child.incarnation,
    value: child.value,
    title: id,
    name: id.slice(id.lastIndexOf('/') + 1),
    lastExit: lastExit?.detail ?? lastExit?.type,
    problem,
    // Include the process id, because incarnation numbers start again when the node's process restarts.
    noticeKey: problem?.rank === 1 ? `${id} ${child.incarnation} ${pid}` : undefined,
    hasChart: id.includes('/'),
  };
};

/** These statuses are not problems. */
const normalStatuses = ['running', 'starting', 'stopped', 'ended', 'done'];

export const hasProblemStatus = ({ status }: ActorRow): boolean => !normalStatuses.includes(status);
/** Returns the severity of a row's problem, or 0 if it has none. */
export const severityOf = (row: ActorRow): number => row.problem?.rank ?? (hasProblemStatus(row) ? 4 : 0);

/** Builds a filter that requires every word of `text`, in any order. */
export const createRowMatcher = (text: string): ((row: ActorRow) => boolean) => {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  return ({ title, state, status, problem }) => {
    const searchText = `${title} ${state} ${status} ${problem?.text ?? ''}`.toLowerCase();
    return words.every((word) => searchText.includes(word));
  };
};

export interface RowFilter {
  /** The search words. */
  readonly text: string;
  /** The ids of the expanded groups. A search also covers collapsed groups. */
  readonly expandedGroups: ReadonlySet<string>;
  /** Sorts rows by this value, descending, and hides rows where it is 0. If it is undefined, the tree order is kept. */
  readonly sortBy: ((row: ActorRow) => number) | undefined;
}

export const filterAndSortRows = (
  rows: readonly ActorRow[],
  { text, expandedGroups, sortBy }: RowFilter,
): readonly ActorRow[] => {
  if (sortBy === undefined && text.trim() === '')
    return rows.filter(({ parentGroupId }) => parentGroupId === undefined || expandedGroups.has(parentGroupId));
  const matches = rows.filter(({ isGroup }) => isGroup !== true).filter(createRowMatcher(text));
  return sortBy === undefined
    ? matches
    : matches.filter((row) => sortBy(row) > 0).sort((a, b) => sortBy(b) - sortBy(a));
};
