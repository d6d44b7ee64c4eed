/** Tests what is derived from the nodes' replies: leader, skew, phase, agreement, health, and changes between views. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { allRows, mergedTrees, nodeRows } from '../../../cli/render/cluster.ts';
import { healthReportOf } from '../../../cluster/status/health.ts';
import { Timeline } from '../../../cluster/status/timeline.ts';
import {
  type ClusterView,
  disagreements,
  epochAndPhaseAt,
  isAgreed,
  leaderOf,
  leaderTenureMs,
  type NodeView,
  nodeStatusOf,
  skewOf,
} from '../../../cluster/status/view.ts';
import { changesBetween } from '../../../cluster/status/viewChanges.ts';
import {
  childOf,
  epochDurationMs,
  epochOf,
  healthyNodes,
  nodeOf,
  nowMs,
  silentNode,
  treeOf,
  viewOf,
} from '../../support/cluster/clusterViews.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 20_262);

const nodesWith = (index: number, more: Partial<NodeView>): NodeView[] =>
  healthyNodes().map((node, i) => (i === index ? { ...node, ...more } : node));

describe('the leader', () => {
  it('is the one seen in the highest term', () => {
    expect(leaderOf(viewOf())).toEqual({ leader: 'validator-2', term: 258 });
    const later = nodesWith(0, { epoch: epochOf({ clusterHead: 'validator-1', term: 513 }) });
    expect(leaderOf(viewOf(later))).toEqual({ leader: 'validator-1', term: 513 });
  });

  it('is null if no node follows one', () => {
    expect(leaderOf(viewOf([]))).toEqual({ leader: null, term: 0 });
    const leaderless = healthyNodes().map((node) => ({ ...node, epoch: epochOf({ clusterHead: null }) }));
    expect(leaderOf(viewOf(leaderless)).leader).toBeNull();
  });
});

it('the leadership duration comes from the leader, and is null while it is starting', () => {
  const election = { clusterHead: 'validator-2', term: 258, hadHead: true, headSilentMs: 0, sinceMs: 900 };
  const stateIs = (state: string) =>
    leaderTenureMs(viewOf(nodesWith(1, { election: { ...election, state, fitness: 'full', uptimeMs: 900 } })));
  expect([stateIs('leading'), stateIs('starting'), leaderTenureMs(viewOf([]))]).toEqual([900, null, null]);
});

describe('skew', () => {
  it('is the difference between the cluster clocks of a node and the leader', () => {
    const view = viewOf();
    expect(view.nodes.map((node) => skewOf(view, node)?.toFixed(1))).toEqual(['0.2', '0.0', '-1.3']);
  });

  it('is unknown for a node on another machine', () => {
    const view = viewOf(nodesWith(0, { process: undefined }));
    expect(view.nodes.map((node) => skewOf(view, node) === null)).toEqual([true, false, false]);
    const remoteHead = viewOf(nodesWith(1, { process: undefined }));
    expect(remoteHead.nodes.every((node) => skewOf(remoteHead, node) === null)).toBe(true);
  });
});

describe('the current epoch', () => {
  it('is extrapolated from the last reply', () => {
    expect(epochAndPhaseAt(epochOf(), nowMs)).toEqual({ epoch: 7, phase: 0.5 });
    expect(epochAndPhaseAt(epochOf(), nowMs + 2 * epochDurationMs)).toEqual({ epoch: 9, phase: 0.5 });
    expect(epochAndPhaseAt(epochOf({ offsetMs: 1_000 }), nowMs).phase).toBeCloseTo(0.7);
  });

  it('never precedes the reply and has a phase between 0 and 1, for any clock offset', () => {
    const property = fc.property(
      fc.integer({ min: -1e9, max: 1e9 }),
      fc.integer({ min: -100_000, max: 100_000 }),
      (offsetMs, laterMs) => {
        const { epoch, phase } = epochAndPhaseAt(epochOf({ offsetMs }), nowMs + laterMs);
        expect(epoch).toBeGreaterThanOrEqual(7);
        expect(phase).toBeGreaterThanOrEqual(0);
        expect(phase).toBeLessThanOrEqual(1);
      },
    );
    fc.assert(property, { seed });
  });
});

const healthOf = (view: ClusterView) => healthReportOf(view).health;
const problemsOf = (view: ClusterView) => healthReportOf(view).problems;

describe('a cluster', () => {
  it('reports a stopped server even if no node is affected', () => {
    const children = [childOf('nats-server'), childOf('nats-server-2', { status: 'stopped' }), childOf('device-1')];
    const view = viewOf(healthyNodes(), { host: childOf('host', { children }) });
    expect(problemsOf(view)).toEqual(['nats-server-2 is stopped']);
    expect(healthOf(view)).toBe('degraded');
  });

  it('is healthy if all nodes agree', () => {
    expect(isAgreed(viewOf())).toBe(true);
    expect(healthOf(viewOf())).toBe('healthy');
  });

  it('still agrees if an epoch boundary falls between two replies', () => {
    const next = epochOf({ epoch: 8, epochStartMs: epochOf().epochStartMs + epochDurationMs, atMs: nowMs });
    expect(disagreements(viewOf(nodesWith(2, { epoch: next })))).toEqual([]);
  });

  it.each<[string, Partial<NodeView>]>([
    ['device-1 is not responding (ASK_TIMEOUT)', silentNode('device-1')],
    ['device-1 is not connected', silentNode('device-1', 'NO_RESPONDERS')],
    ['device-1 has no cluster time: device-1/epoch is not running', silentNode('device-1', 'UNKNOWN_VERB')],
    ['device-1 is stopped', { ...silentNode('device-1'), process: childOf('device-1', { status: 'stopped' }) }],
    ['device-1 is not synchronized', { epoch: epochOf({ synchronized: false }) }],
    ['device-1 follows validator-1', { epoch: epochOf({ clusterHead: 'validator-1' }) }],
    ['two leaders: device-1 and validator-2 both lead', { epoch: epochOf({ clusterHead: 'device-1' }) }],
    ['device-1 follows no leader', { epoch: epochOf({ clusterHead: null }) }],
    ['device-1 is in term 257', { epoch: epochOf({ term: 257 }) }],
    ['device-1 is in epoch 8', { epoch: epochOf({ epoch: 8 }) }],
    ['device-1 is in epoch 9', { epoch: epochOf({ epoch: 9, epochStartMs: epochOf().epochStartMs + 10_000 }) }],
    ['device-1 is -900 ms off', { epoch: epochOf({ offsetMs: -899.9 }) }],
  ])('does not agree when %s', (problem, more) => {
    const view = viewOf(nodesWith(2, more));
    expect(disagreements(view)).toEqual([problem]);
    expect(healthOf(view)).toBe('degraded');
  });

  it('summarises many nodes with the same problem, so that other problems stay visible', () => {
    const away = Array.from({ length: 697 }, (_, i) =>
      nodeOf(`device-${i + 2}`, { ...silentNode(`device-${i + 2}`, 'NO_RESPONDERS') }),
    );
    const view = viewOf([...nodesWith(2, { epoch: epochOf({ term: 257 }) }), ...away]);
    expect(disagreements(view)).toEqual([
      'device-1 is in term 257',
      expect.stringMatching(/^697 nodes are not connected: device-2, device-3, .* and 687 more$/),
    ]);
  });

  it('is down without a leader, without nodes or without a synchronised node', () => {
    const all = (more: Partial<NodeView>) => viewOf(healthyNodes().map((node) => ({ ...node, ...more })));
    expect(healthOf(all({ epoch: epochOf({ clusterHead: null }) }))).toBe('down');
    expect(healthOf(all({ epoch: epochOf({ synchronized: false }) }))).toBe('down');
    expect(healthOf(viewOf([]))).toBe('down');
    expect(disagreements(viewOf([]))).toEqual(['no nodes are known']);
  });
});

describe('a network partition', () => {
  const apart = (name: string) => ({ ...silentNode(name, 'NO_RESPONDERS'), process: undefined });
  const [here, away, beyond] = [
    nodeOf('validator-1', { process: undefined }),
    apart('validator-2'),
    apart('validator-3'),
  ];
  const server = 'tls://v2.example.com:4222';
  const led = epochOf({ clusterHead: 'validator-3' });
  const signing = { name: 'signing', ready: true };
  const there = ['validator-2', 'validator-3'].map((name) =>
    nodeOf(name, { epoch: led, tree: { ...treeOf(name), checks: [signing] } }),
  );

  it('is reported, with the server to query, if another server reaches the missing nodes', () => {
    const view = viewOf([here, away, beyond], { remotePartitions: [{ server, nodes: there }] });
    expect(problemsOf(view)).toEqual([
      `network partition: the other side has validator-2, validator-3, with validator-3 as its leader, and can issue tokens; it is reachable through another server, so query it with --nats ${server}`,
    ]);
    expect(healthOf(view)).toBe('degraded');
  });

  it('is suspected if several machines are unreachable, but not if only one is', () => {
    const several = viewOf([here, away, beyond], { unreachableServers: [server, 'tls://v3.example.com:4222'] });
    expect(problemsOf(several)[0]).toContain('network partition, or 2 machines are down');
    const one = viewOf([here, nodeOf('validator-2'), beyond], { unreachableServers: [server] });
    expect(problemsOf(one)).toEqual(['validator-3 is not connected']);
  });
});

describe('health reported by nodes', () => {
  const reporting = (name: string, reason: string) =>
    nodeOf(name, { tree: { ...treeOf(name), checks: [{ name: 'disk', ready: false, reason }] } });

  it('is attributed to the reporting nodes, with identical problems on one line', () => {
    const view = viewOf([reporting('validator-1', 'full'), nodeOf('validator-2'), reporting('device-1', 'full')]);
    expect([problemsOf(view), healthOf(view)]).toEqual([['validator-1, device-1: full'], 'degraded']);
  });

  it('identifies the clock that differs from the majority, even if it is the local one', () => {
    const ahead = (...ms: readonly number[]) => viewOf(ms.map((aheadMs, at) => nodeOf(`device-${at}`, { aheadMs })));
    const day = 86_400_000;
    expect(problemsOf(ahead(0, 900, day, -900))).toEqual(["device-2's clock is 24 hours ahead of the others"]);
    expect(problemsOf(ahead(day, day))).toEqual(["this machine's clock is 24 hours behind the others"]);
    expect(problemsOf(ahead(2_000, -2_000))).toEqual([]);
  });
});

describe('the status of a node', () => {
  it.each<[string, NodeView]>([
    ['running', nodeOf('a')],
    ['silent', silentNode('a')],
    ['stopped', nodeOf('a', { process: childOf('a', { status: 'stopped' }), tree: undefined, epoch: undefined })],
    ['running', nodeOf('a', { process: undefined })],
    ['silent', { ...silentNode('a'), process: undefined }],
  ])('is %s', (status, node) => {
    expect(nodeStatusOf(node)).toBe(status);
  });
});

describe('table rows', () => {
  it('show the state and total mailbox size of each node', () => {
    expect(
      nodeRows(viewOf()).map(({ id, actor, state, mailbox, pid }) => ({ id, actor, state, mailbox, pid })),
    ).toEqual([
      { id: 'validator-1', actor: 'validator', state: 'following', mailbox: 2, pid: 4_711 },
      { id: 'validator-2', actor: 'validator', state: 'leading', mailbox: 2, pid: 4_711 },
      { id: 'device-1', actor: 'device', state: 'following', mailbox: 2, pid: 4_711 },
    ]);
  });

  it('list the other processes first, then each node with its actors', () => {
    const ids = allRows(viewOf([nodeOf('validator-1')])).map(({ id }) => id);
    expect(ids).toEqual([
      'nats-server',
      'validator-1',
      'validator-1/membership',
      'validator-1/time',
      'validator-1/epoch',
      'validator-1/election',
    ]);
  });

  it('show unresponsive nodes as silent, with or without a process', () => {
    const never = { ...silentNode('device-9'), process: undefined };
    expect(nodeRows(viewOf([silentNode('device-1'), never]))).toMatchObject([
      { status: 'silent', state: '', pid: 4_711 },
      { status: 'silent', state: '', pid: null, restarts: 0 },
    ]);
  });
});

describe('the whole tree', () => {
  it('nests each node tree under its process', () => {
    const [host] = mergedTrees(viewOf());
    expect(host?.children.map(({ id, children }) => [id, children.length])).toEqual([
      ['nats-server', 0],
      ['validator-1', 2],
      ['validator-2', 2],
      ['device-1', 2],
    ]);
  });

  it('shows an unresponsive node as silent, as ps does', () => {
    const nodes = [...healthyNodes().slice(0, 2), silentNode('device-1')];
    const [host] = mergedTrees(viewOf(nodes));
    expect(host?.children.map(({ status }) => status)).toEqual(['running', 'running', 'running', 'silent']);
  });

  it('has one root per node if there is no host', () => {
    const nodes = [nodeOf('validator-1', { process: undefined }), { ...silentNode('device-1'), process: undefined }];
    expect(mergedTrees(viewOf(nodes, { host: undefined })).map(({ id }) => id)).toEqual(['validator-1']);
  });
});

describe('changesBetween', () => {
  const from = (more: Partial<NodeView>, index = 2) => changesBetween(viewOf(), viewOf(nodesWith(index, more)));
  const killed = { type: 'killed', detail: 'killed(SIGKILL)' } as const;

  it('reports nothing if nothing changed', () => {
    expect(changesBetween(viewOf(), viewOf())).toEqual([]);
  });

  it('reports a new leader, a new term and the loss of the leader', () => {
    const led = (clusterHead: string | null, term: number) =>
      viewOf(healthyNodes().map((node) => ({ ...node, epoch: epochOf({ clusterHead, term }) })));
    expect(changesBetween(viewOf(), led('validator-1', 513))).toEqual(['validator-1 is the leader in term 513']);
    expect(changesBetween(viewOf(), led('validator-2', 514))).toEqual(['validator-2 is the leader again in term 514']);
    expect(changesBetween(viewOf(), led(null, 258))).toEqual(['the cluster has no leader']);
    expect(changesBetween(led(null, 258), viewOf())).toEqual([
      'validator-2 is the leader in term 258',
      'all nodes agree',
    ]);
  });

  it.each<[string, Partial<NodeView>]>([
    ['device-1 is not responding', silentNode('device-1')],
    [
      'device-1 exited: killed(SIGKILL)',
      { ...silentNode('device-1'), process: childOf('device-1', { status: 'restarting', lastExit: killed }) },
    ],
    [
      'device-1 exited: killed(SIGKILL)',
      { ...silentNode('device-1', 'NO_RESPONDERS'), process: childOf('device-1', { restarts: 1, lastExit: killed }) },
    ],
    [
      'device-1 stopped',
      {
        ...silentNode('device-1'),
        process: childOf('device-1', { status: 'stopped', lastExit: { type: 'shutdown' } }),
      },
    ],
    ['device-1 lost contact with the leader and is in holdover', { epoch: epochOf({ synchronized: false }) }],
  ])('reports that %s', (sentence, more) => {
    expect(from(more)).toEqual([sentence]);
  });

  it('reports that a node is back and that all nodes agree again', () => {
    const before = viewOf(
      nodesWith(2, { ...silentNode('device-1'), process: childOf('device-1', { status: 'restarting' }) }),
    );
    expect(changesBetween(before, viewOf())).toEqual(['device-1 is running', 'all nodes agree']);
  });

  it('reports both the exit and the recovery of a node that restarted between two views', () => {
    const back = { process: childOf('device-1', { restarts: 1, lastExit: killed }) };
    expect(from(back)).toEqual(['device-1 exited: killed(SIGKILL)', 'device-1 is running']);
  });

  it('reports an exit only once, whichever intermediate states are observed', () => {
    const with1 = (node: NodeView) => viewOf(nodesWith(2, node));
    const restarting = childOf('device-1', { status: 'restarting', restarts: 1, lastExit: killed });
    const views = [
      viewOf(),
      with1({ ...silentNode('device-1'), process: restarting }),
      with1({ ...silentNode('device-1'), process: { ...restarting, status: 'running' } }),
      with1(nodeOf('device-1', { process: { ...restarting, status: 'running' } })),
    ];
    const reported = views.slice(1).flatMap((after, i) => changesBetween(views[i] ?? after, after));
    expect(reported).toEqual(['device-1 exited: killed(SIGKILL)', 'device-1 is running', 'all nodes agree']);
  });

  it('does not repeat old exits after host missed a reply, and marks changes that happened during a gap', () => {
    const once = viewOf(nodesWith(2, { process: childOf('device-1', { restarts: 1, lastExit: killed }) }), {
      host: childOf('host', { children: [childOf('nats-server', { restarts: 3, lastExit: killed })] }),
    });
    const withoutHost = {
      ...once,
      host: undefined,
      nodes: once.nodes.map((node) => ({ ...node, process: undefined })),
    };
    const timeline = new Timeline();
    for (const view of [
      once,
      withoutHost,
      { ...withoutHost, nodes: healthyNodes().map(({ name }) => silentNode(name)) },
      once,
    ])
      timeline.add(view);
    expect(timeline.changes.filter(({ text }) => /SIGKILL/.test(text))).toEqual([]);
    const later = viewOf(nodesWith(2, { process: childOf('device-1', { restarts: 2, lastExit: killed }) }));
    timeline.add({ ...later, atMs: once.atMs + 600_000 });
    expect(timeline.changes.slice(0, 2).map(({ text }) => text)).toEqual([
      'device-1 is running (while not monitored)',
      'device-1 exited: killed(SIGKILL) (while not monitored)',
    ]);
    expect(timeline.nodes.get('device-1')?.at(-1)).toMatchObject({ fromMs: once.atMs + 600_000 });
  });

  it('reports a restarted server process and a new member', () => {
    const host = childOf('host', { children: [childOf('nats-server', { restarts: 1, lastExit: killed })] });
    expect(changesBetween(viewOf(), viewOf(healthyNodes(), { host }))).toEqual([
      'nats-server exited: killed(SIGKILL)',
      'nats-server is running',
    ]);
    const grown = viewOf([...healthyNodes(), nodeOf('device-2', { tree: treeOf('device-2') })]);
    expect(changesBetween(viewOf(), grown)).toEqual(['device-2 joined the membership']);
  });

  it('reports a removed member, and no member as new just because the membership has become known', () => {
    const grown = viewOf([...healthyNodes(), nodeOf('device-2', { tree: treeOf('device-2') })]);
    expect(changesBetween(grown, viewOf())).toEqual(['device-2 was removed from the membership']);
    expect(changesBetween(viewOf(healthyNodes().map((node) => ({ ...node, role: undefined }))), grown)).toEqual([]);
  });
});
