/** Builds cluster views for tests of status output. */
import type { ClusterView, NodeView, TimedEpoch } from '../../../cluster/status/view.ts';
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';

/** The current time in these views, halfway through epoch 7. */
export const nowMs = Date.UTC(2026, 0, 1);
export const epochDurationMs = 5_000;

export const childOf = (id: string, overrides: Partial<TreeNode> = {}): TreeNode => ({
  id,
  actor: id.slice(id.indexOf('/') + 1),
  state: 'running',
  status: 'running',
  restarts: 0,
  incarnation: 1,
  mailbox: 0,
  uptimeMs: 65_000,
  isolation: id.includes('/') ? 'inline' : 'process',
  pid: id.includes('/') ? null : 4_711,
  children: [],
  ...overrides,
});

export const epochOf = (overrides: Partial<TimedEpoch> = {}): TimedEpoch => ({
  epoch: 7,
  epochStartMs: nowMs - epochDurationMs / 2,
  epochDurationMs,
  synchronized: true,
  toleratedEpochs: [6, 7, 8],
  clusterHead: 'validator-2',
  term: 258,
  configVersion: 1,
  offsetMs: 0,
  lastBeaconMs: nowMs,
  clocks: { systemMs: nowMs, earliestMs: nowMs },
  atMs: nowMs,
  ...overrides,
});

export const treeOf = (name: string, election = 'following'): TreeNode =>
  childOf(name, {
    actor: 'node',
    children: [
      childOf(`${name}/membership`, { state: 'confirmed' }),
      childOf(`${name}/time`, {
        actor: 'supervisor',
        children: [childOf(`${name}/epoch`), childOf(`${name}/election`, { state: election, mailbox: 2 })],
      }),
    ],
  });

export const nodeOf = (name: string, overrides: Partial<NodeView> = {}): NodeView => ({
  name,
  role: name.startsWith('validator') ? 'validator' : 'device',
  process: childOf(name),
  tree: treeOf(name),
  epoch: epochOf(),
  election: undefined,
  trouble: undefined,
  ...overrides,
});

/** Builds a node that `host` runs but that does not respond. */
export const silentNode = (name: string, code = 'ASK_TIMEOUT'): NodeView =>
  nodeOf(name, { tree: undefined, epoch: undefined, trouble: { code, message: 'no answer' } });

export const healthyNodes = (): NodeView[] => [
  nodeOf('validator-1', { epoch: epochOf({ offsetMs: 0.3 }) }),
  nodeOf('validator-2', { tree: treeOf('validator-2', 'leading'), epoch: epochOf({ offsetMs: 0.1 }) }),
  nodeOf('device-1', { epoch: epochOf({ offsetMs: -1.2 }) }),
];

export const viewOf = (
  nodes: readonly NodeView[] = healthyNodes(),
  overrides: Partial<ClusterView> = {},
): ClusterView => ({
  cluster: 'lab',
  atMs: nowMs,
  host: childOf('host', {
    children: [childOf('nats-server', { pid: 4_700 }), ...nodes.flatMap(({ process }) => process ?? [])],
  }),
  hostFailure: undefined,
  nodes,
  ...overrides,
});
