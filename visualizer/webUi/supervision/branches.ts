/**
 * Interprets a supervision tree for drawing. A restart takes milliseconds and the tree is polled once per second, so
 * incidents are derived from each child's uptime and last exit. They therefore also show if the page opens just after
 * a crash.
 */
import { type ClusterView, isResponding, nodeStatusOf } from '../../../cluster/status/view.ts';
import type { DetachedCrash, TreeNode } from '../../../protocol/supervisor/verbs.ts';
import { usageOf } from '../tree/rows.ts';

/** The id of the `isochron up` process, which supervises the local nodes and NATS servers. */
export const hostId = 'host';
/** How long a restart is highlighted. */
const incidentMs = 10_000;

/** `crashed` marks the child that failed, and `restarted` the children that were restarted without a failure. */
export type Incident = 'crashed' | 'restarted';

export interface Branch extends Omit<TreeNode, 'children' | 'status'> {
  /** The last segment of the id. */
  readonly name: string;
  /** A child's status, `silent` for a node that does not respond, or `removed` for a child that crashed and is gone. */
  readonly status: string;
  readonly parentId: string | undefined;
  readonly incident: Incident | undefined;
  /** Set if `lastExit` is a crash that the child's own entry no longer shows. */
  readonly crashedAgoMs?: number;
  readonly children: readonly Branch[];
}

/**
 * Whether the child's last exit was a failure. A supervisor that exhausts its budget exits with `shutdown`, but adds
 * the cause. A child that is killed because its sibling failed has no restarts of its own.
 */
export const hasCrashed = ({
  lastExit,
  restarts,
  status,
  crashedAgoMs,
}: Pick<Branch, 'lastExit' | 'restarts' | 'status' | 'crashedAgoMs'>): boolean => {
  if (crashedAgoMs !== undefined) return true;
  if (lastExit === undefined || lastExit.type === 'normal') return false;
  if (lastExit.type === 'shutdown') return (lastExit.detail ?? 'shutdown') !== 'shutdown';
  return restarts > 0 || status !== 'running';
};

const incidentOf = (node: TreeNode, parentIncident: Incident | undefined): Incident | undefined => {
  const { status, uptimeMs, incarnation, lastExit } = node;
  if (uptimeMs >= incidentMs || status === 'stopped' || status === 'stopping') return undefined;
  if (hasCrashed(node)) return 'crashed';
  // The children of a restarted supervisor are new, so they have no exit of their own.
  return incarnation > 1 || lastExit !== undefined || parentIncident !== undefined ? 'restarted' : undefined;
};

const nameOf = (id: string): string => id.slice(id.lastIndexOf('/') + 1);

const withCrash = (branch: Branch, { exit, agoMs }: DetachedCrash): Branch => ({
  ...branch,
  lastExit: exit,
  killedBy: undefined,
  crashedAgoMs: agoMs,
  incident: agoMs < incidentMs ? 'crashed' : branch.incident,
});

const removedBranch = ({ id, actor, supervisorId }: DetachedCrash): Branch => ({
  id,
  actor,
  name: nameOf(id),
  parentId: supervisorId,
  status: 'removed',
  state: '',
  restarts: 0,
  incarnation: 0,
  mailbox: 0,
  uptimeMs: 0,
  isolation: 'inline',
  pid: null,
  incident: undefined,
  children: [],
});

const toTree = (root: TreeNode, rootParentId: string | undefined): Branch => {
  const crashes = (root.detachedCrashes ?? []).toSorted((a, b) => (a.position ?? 0) - (b.position ?? 0));
  const idsOf = ({ id, children }: TreeNode): readonly string[] => [id, ...children.flatMap(idsOf)];
  const ids = new Set(crashes.length === 0 ? [] : idsOf(root));
  const toBranch = (node: TreeNode, parentId: string | undefined, parentIncident?: Incident): Branch => {
    const incident = incidentOf(node, parentIncident);
    const children = node.children.map((child) => toBranch(child, node.id, incident));
    for (const crash of crashes)
      if (crash.supervisorId === node.id && !ids.has(crash.id))
        children.splice(crash.position ?? children.length, 0, withCrash(removedBranch(crash), crash));
    const branch = { ...node, name: nameOf(node.id), parentId, incident, children };
    // A child's own crash is the more recent one. A kill that nobody requested may be a restart for a sibling.
    const hasOwnCrash = hasCrashed(node) && (node.lastExit?.type !== 'killed' || node.killedBy !== undefined);
    const crash = hasOwnCrash ? undefined : crashes.find(({ id }) => id === node.id);
    return crash === undefined ? branch : withCrash(branch, crash);
  };
  return toBranch(root, rootParentId);
};

/** Returns the tree of the process that runs `id`. Only the host knows how a node's previous process exited. */
export const processTreeOf = (view: ClusterView, id: string): Branch | undefined => {
  const name = id.split('/', 1)[0];
  if (name === hostId && view.host !== undefined) return toTree(view.host, undefined);
  const node = view.nodes.find((candidate) => candidate.name === name);
  const root = node?.process ?? node?.tree;
  if (node === undefined || root === undefined) return undefined;
  const { supervision, detachedCrashes, children = [] } = node.tree ?? {};
  const branch = toTree(
    { ...root, supervision, detachedCrashes, children, usage: usageOf(node) },
    node.process && hostId,
  );
  return isResponding(node) ? branch : { ...branch, status: nodeStatusOf(node), state: '' };
};

/** Returns a branch and all its descendants, parents first. */
export const flattenBranches = (branch: Branch): readonly Branch[] => [
  branch,
  ...branch.children.flatMap(flattenBranches),
];

/** A stopped supervisor has no `supervision`. */
export const isSupervisor = ({ actor, supervision, children }: Branch): boolean =>
  supervision !== undefined || actor === 'supervisor' || children.length > 0;

/** Whether the id names something that is shown as a supervision tree: the host, a node or a supervisor. */
export const hasSupervisionTree = (view: ClusterView, id: string): boolean => {
  if (!id.includes('/')) return true;
  const root = processTreeOf(view, id);
  return root !== undefined && flattenBranches(root).some((branch) => branch.id === id && isSupervisor(branch));
};

/** Describes a child's last exit. */
export const exitText = ({ lastExit, killedBy }: Branch): string =>
  killedBy === undefined ? (lastExit?.detail ?? lastExit?.type ?? '') : `killed manually by ${killedBy}`;
