/** Describes what changed between two views of a cluster, such as a new leader or a restarted node. */
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { type ClusterView, isAgreed, leaderOf, type NodeView, nodeStatusOf, restartsOf } from './view.ts';

/** Describes the changes as sentences without a full stop, most important first. */
export const changesBetween = (before: ClusterView, after: ClusterView): readonly string[] => {
  const previousNodes = new Map(before.nodes.map((node) => [node.name, node]));
  const previousServers = new Map(serverProcesses(before).map((process) => [process.id, process]));
  const currentNames = new Set(after.nodes.map(({ name }) => name));
  const removedNodes = before.nodes.filter((node) => runsNode(node) && !currentNames.has(node.name));
  // Until the membership is known, a view lists only the local processes, so the other members have not just joined.
  const comparableNodes = after.nodes.filter(({ name }) => previousNodes.has(name) || before.nodes.some(runsNode));
  return [
    ...leaderChange(before, after),
    ...removedNodes.map(({ name }) => `${name} was removed from the membership`),
    ...comparableNodes.flatMap((node) => nodeChanges(previousNodes.get(node.name), node)),
    ...serverProcesses(after).flatMap((process) => processChanges(previousServers.get(process.id), process)),
    ...(isAgreed(after) && !isAgreed(before) ? ['all nodes agree'] : []),
  ];
};

const runsNode = ({ role }: NodeView): boolean => role === 'validator' || role === 'device';

const leaderChange = (before: ClusterView, after: ClusterView): string[] => {
  const previous = leaderOf(before);
  const current = leaderOf(after);
  if (current.leader === null) return previous.leader === null ? [] : ['the cluster has no leader'];
  if (current.leader === previous.leader && current.term === previous.term) return [];
  return [
    current.leader === previous.leader
      ? `${current.leader} is the leader again in term ${current.term}`
      : `${current.leader} is the leader in term ${current.term}`,
  ];
};

const nodeChanges = (previous: NodeView | undefined, current: NodeView): string[] => {
  if (previous === undefined) return [`${current.name} joined the membership`];
  const hasRestartCounts = [previous, current].every(
    ({ process, tree }) => process !== undefined || tree !== undefined,
  );
  const restarts = hasRestartCounts ? restartsOf(current) - restartsOf(previous) : 0;
  const statusTexts = statusChanges(
    current.name,
    nodeStatusOf(previous),
    nodeStatusOf(current),
    restarts,
    current.process,
  );
  return [...statusTexts, ...synchronizationChanges(previous, current)];
};

/** Returns the children of `host` that are not nodes, which are the NATS servers. */
const serverProcesses = ({ host, nodes }: ClusterView): readonly TreeNode[] =>
  (host?.children ?? []).filter(({ id }) => !nodes.some(({ name }) => name === id));

const processChanges = (previous: TreeNode | undefined, current: TreeNode): string[] =>
  previous === undefined
    ? []
    : statusChanges(current.id, previous.status, current.status, current.restarts - previous.restarts, current);

/** Statuses after which it is normal for a node to be briefly unresponsive. */
const transitionalStatuses: ReadonlySet<string> = new Set(['starting', 'restarting', 'stopping']);

/**
 * Describes a change of status. `silent` is the status of a node that is running but does not respond.
 * @param restarts the number of restarts between the two views
 */
const statusChanges = (
  name: string,
  previous: string,
  current: string,
  restarts: number,
  process: TreeNode | undefined,
): string[] => {
  const exitText = `${name} exited${formatExitReason(process)}`;
  // The process may have restarted between two views, so report both the exit and the recovery.
  if (current === previous && restarts > 0)
    return current === 'running' ? [exitText, `${name} is running`] : [exitText];
  if (current === previous) return [];
  if (current === 'running') return [`${name} is running`];
  // The new incarnation is not responding yet, so only the exit of the previous one is reported.
  if (current === 'silent' && restarts > 0) return [exitText];
  if (current === 'silent') return transitionalStatuses.has(previous) ? [] : [`${name} is not responding`];
  if (current === 'stopped' || current === 'failed') return [`${name} ${current}${formatExitReason(process)}`];
  return current === 'restarting' || restarts > 0 ? [exitText] : [];
};

const formatExitReason = (process: TreeNode | undefined): string => {
  const { type, detail } = process?.lastExit ?? {};
  if (process?.killedBy !== undefined) return `: ${detail ?? type}, requested by ${process.killedBy}`;
  // A requested shutdown needs no explanation.
  return type === undefined || type === 'shutdown' ? '' : `: ${detail ?? type}`;
};

const synchronizationChanges = ({ epoch: previous }: NodeView, { name, epoch: current }: NodeView): string[] => {
  if (previous === undefined || current === undefined || previous.synchronized === current.synchronized) return [];
  return [current.synchronized ? `${name} is synchronized` : `${name} lost contact with the leader and is in holdover`];
};
