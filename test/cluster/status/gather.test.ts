/** Tests gathering the cluster state over the in-memory bus, in parallel and despite failing nodes. */
import { describe, expect, it, test } from 'vitest';
import { askVerb } from '../../../bus/askVerb.ts';
import type { Bus } from '../../../bus/bus.ts';
import { ReplyInvalidError } from '../../../bus/errors.ts';
import { MemoryHub } from '../../../bus/memory.ts';
import { findInTree, flattenTree, parseActorAddress, requestForActor } from '../../../cluster/actorRouting.ts';
import {
  findReadyValidator,
  Gatherer,
  type GatherOptions,
  type GatherSelection,
  parseMembers,
} from '../../../cluster/status/gather.ts';
import { gatherPresence, mergePresence } from '../../../cluster/status/presence.ts';
import { type ClusterView, isAgreed, leaderOf, type NodeView, nodeStatusOf } from '../../../cluster/status/view.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { PeerState } from '../../../protocol/membership/verbs.ts';
import type { Role } from '../../../protocol/roles.ts';
import { type Verb, verbs } from '../../../protocol/verbs.ts';
import { createVirtualClock, type VirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { childOf, epochOf, nowMs, treeOf } from '../../support/cluster/clusterViews.ts';
import { envelopeOf } from '../../support/cluster/membership.ts';
import { settled, startSimulatedCluster } from '../../support/cluster/tokens.ts';

type Answers = Readonly<Record<string, unknown>>;

const never = new Promise<never>(() => undefined);

/** Returns the replies of a healthy node. */
const healthy = (name: string): Answers => {
  const { atMs, ...epoch } = epochOf();
  return {
    'epoch.get': epoch,
    'supervisor.tree': treeOf(name),
    'membership.get': { envelope: envelopeOf() },
    'election.get': {
      clusterHead: 'validator-2',
      term: 258,
      state: 'following',
      sinceMs: 5,
      hadHead: true,
      headSilentMs: 1,
      fitness: 'full',
      uptimeMs: 5,
    },
  };
};
const host: Answers = {
  'supervisor.tree': childOf('host', {
    children: ['nats-server', 'validator-1', 'validator-2', 'device-1'].map((id) => childOf(id)),
  }),
};
const everyone: Readonly<Record<string, Answers>> = {
  host,
  'validator-1': healthy('validator-1'),
  'validator-2': healthy('validator-2'),
  'device-1': healthy('device-1'),
};

interface Lab {
  readonly clock: VirtualClock;
  readonly hub: MemoryHub;
  readonly operator: Bus;
  /** The requests that were received, as `node verb`. */
  readonly asked: string[];
  gather(what?: GatherSelection, options?: Partial<GatherOptions>): Promise<ClusterView>;
  /** Advances virtual time until the promise settles. */
  outcome<T>(work: Promise<T>): Promise<T>;
}

const roleOf = (name: string): Role =>
  name === 'host' ? 'host' : name.startsWith('validator') ? 'validator' : 'device';

const lab = (nodes: Readonly<Record<string, Answers>> = everyone, delayMs = 0): Lab => {
  const clock = createVirtualClock({ startMs: nowMs });
  const hub = new MemoryHub({ clock, link: () => [delayMs] });
  const random = createSeededRandom(5);
  const connect = (node: string, role: Role) => hub.connect({ cluster: 'lab', node, role, clock, random, verbs });
  const asked: string[] = [];
  for (const [name, answers] of Object.entries(nodes)) {
    const bus = connect(name, roleOf(name));
    for (const [verb, reply] of Object.entries(answers)) {
      bus.answer(verb as Verb, () => {
        asked.push(`${name} ${verb}`);
        if (reply instanceof Error) throw reply;
        return reply;
      });
    }
    bus.setReady(true);
  }
  const operator = connect('operator', 'operator');
  const outcome = async <T>(work: Promise<T>): Promise<T> => {
    let settled = false;
    const ended = work.finally(() => {
      settled = true;
    });
    ended.catch(() => undefined);
    await clock.runUntil(() => settled, 60_000, 'an answer');
    return ended;
  };
  return {
    clock,
    hub,
    operator,
    asked,
    outcome,
    gather: (what, options) => outcome(new Gatherer({ bus: operator, clock, ...options }).gather(what)),
  };
};

const without = (...names: string[]) =>
  Object.fromEntries(Object.entries(everyone).filter(([name]) => !names.includes(name)));

describe('gathering', () => {
  it('finds every member with its role, process and replies', async () => {
    const view = await lab().gather({ trees: true, elections: true });
    expect(view.nodes.map(({ name, role }) => [name, role])).toEqual([
      ['validator-1', 'validator'],
      ['validator-2', 'validator'],
      ['device-1', 'device'],
    ]);
    expect(leaderOf(view)).toEqual({ leader: 'validator-2', term: 258 });
    expect(isAgreed(view)).toBe(true);
    for (const node of view.nodes)
      expect(node).toMatchObject({ trouble: undefined, tree: { id: node.name }, process: { pid: 4_711 } });
    expect(view.nodes.map(({ election }) => election?.sinceMs)).toEqual([5, 5, undefined]);
  });

  it('queries other servers only for missing nodes that host does not run', async () => {
    const found = { remotePartitions: [], unreachableServers: ['tls://v2.example.com:4222'] };
    const lookingAfter = async (...gone: string[]) => {
      const looked: string[] = [];
      const probeOtherServers = async (missing: readonly NodeView[]) => {
        looked.push(...missing.map(({ name }) => name));
        return found;
      };
      const view = await lab(without(...gone)).gather({ partitions: true }, { probeOtherServers });
      return { looked, unreachableServers: view.unreachableServers };
    };
    expect(await lookingAfter('host')).toEqual({ looked: [], unreachableServers: undefined });
    expect(await lookingAfter('device-1')).toEqual({ looked: [], unreachableServers: undefined });
    expect(await lookingAfter('host', 'device-1')).toEqual({
      looked: ['device-1'],
      unreachableServers: found.unreachableServers,
    });
  });

  it('requests only what the caller selected', async () => {
    const { gather, asked } = lab();
    await gather();
    expect(asked.filter((one) => /election|device-1 supervisor/.test(one))).toEqual([]);
  });

  it('timestamps an epoch with the midpoint of the round trip', async () => {
    const members = [{ name: 'validator-1', role: 'validator' }] as const;
    const { nodes, atMs } = await lab({ 'validator-1': healthy('validator-1') }, 10).gather({}, { members });
    expect(nodes[0]?.epoch?.atMs).toBe(atMs - 10);
  });

  it('reports a dead node without affecting the others', async () => {
    const view = await lab(without('validator-1')).gather({ trees: true });
    expect(view.nodes.map((node) => [node.name, nodeStatusOf(node), node.trouble?.code])).toEqual([
      ['validator-1', 'silent', 'NO_RESPONDERS'],
      ['validator-2', 'running', undefined],
      ['device-1', 'running', undefined],
    ]);
  });

  it('waits for all hung nodes in parallel, for at most one timeout', async () => {
    const hung = { ...healthy('device-1'), 'epoch.get': never, 'supervisor.tree': never };
    const { gather, clock } = lab({
      ...everyone,
      'device-1': hung,
      'validator-1': { ...hung, 'membership.get': never, 'membership.status': never },
    });
    const startMs = clock.elapsed();
    const view = await gather({ trees: true }, { timeoutMs: 300, members: parseMembers(envelopeOf()) });
    // The nodes share one timeout, and the membership comes from the first node that replies.
    expect(clock.elapsed() - startMs).toBeLessThanOrEqual(400);
    expect(view.nodes.map(({ trouble }) => trouble?.code)).toEqual(['ASK_TIMEOUT', undefined, 'ASK_TIMEOUT']);
  });

  it('reports an invalid reply as a failure of that node only', async () => {
    const odd = { ...healthy('device-1'), 'epoch.get': { epoch: 'seven' } };
    const view = await lab({ ...everyone, 'device-1': odd }).gather();
    expect(view.nodes[2]?.trouble).toMatchObject({ code: 'REPLY_INVALID' });
    expect(view.nodes[0]?.trouble).toBeUndefined();
  });

  it('works without host', async () => {
    const view = await lab(without('host')).gather({ trees: true });
    expect(view.host).toBeUndefined();
    expect(view.hostFailure?.code).toBe('NO_RESPONDERS');
    expect(view.nodes.map(nodeStatusOf)).toEqual(['running', 'running', 'running']);
  });

  it('does not send a request to host when host itself gathers', async () => {
    const { gather, asked } = lab();
    const view = await gather({}, { host: () => childOf('host', { children: [childOf('device-1')] }) });
    expect(asked).not.toContain('host supervisor.tree');
    expect(view.nodes.map(({ process }) => process !== undefined)).toEqual([false, false, true]);
  });

  it('learns the members from a device when no validator is ready', async () => {
    const view = await lab(without('validator-1', 'validator-2')).gather();
    expect(view.nodes.map(({ name, role }) => [name, role])).toEqual([
      ['validator-1', 'validator'],
      ['validator-2', 'validator'],
      ['device-1', 'device'],
    ]);
  });

  it('lists the processes of host while the members are unknown', async () => {
    const view = await lab({ host }).gather({ trees: true });
    expect(view.nodes.map(({ name, role }) => [name, role])).toEqual([
      ['device-1', undefined],
      ['validator-1', undefined],
      ['validator-2', undefined],
    ]);
  });

  it('refetches the membership only occasionally', async () => {
    const { operator, clock, asked, outcome } = lab();
    const gatherer = new Gatherer({ bus: operator, clock });
    for (let i = 0; i < 25; i++) await outcome(gatherer.gather());
    // These nodes report no hash, so each check downloads the membership from one of them.
    expect(asked.filter((one) => one.endsWith('membership.get'))).toHaveLength(2);
  });

  it('throws if the server is unreachable', async () => {
    const { gather, hub } = lab();
    hub.setConnected('operator', false);
    await expect(gather()).rejects.toMatchObject({ code: 'BUS_UNAVAILABLE' });
  });
});

describe('membersOf', () => {
  it('returns the name, role and plain hex MAC address of each member', () => {
    expect(parseMembers(envelopeOf())[0]).toEqual({ name: 'validator-1', role: 'validator', mac: '020000000001' });
  });

  it.each([[undefined], [null], [{}], [{ payload: 'e30=', payloadType: 'x', signatures: [] }], ['text']])(
    'returns no members for %j',
    (envelope) => {
      expect(parseMembers(envelope)).toEqual([]);
    },
  );
});

describe('an ID', () => {
  it('is routed to host if it is bare, and to its node if it is an actor ID', () => {
    expect(parseActorAddress('validator-1')).toEqual({ id: 'validator-1', to: 'host', isBare: true });
    expect(parseActorAddress('validator-1/election')).toEqual({
      id: 'validator-1/election',
      to: 'validator-1',
      isBare: false,
    });
    expect(parseActorAddress('host/validator-1').to).toBe('host');
  });

  it.each(['', '/', 'Validator', 'a b', 'a/', 'a//b', 'a/b.c', 'any/x', 'operator/x', `${'x'.repeat(33)}`, 'a/>'])(
    "is rejected if it is '%s'",
    (id) => {
      expect(() => parseActorAddress(id)).toThrow(expect.objectContaining({ code: 'UNKNOWN_ID' }));
    },
  );

  it('is unknown for a non-member, and has no responders for an unreachable member', async () => {
    const { clock, operator, outcome } = lab(without('device-1'));
    const connection = { bus: operator, clock, nodes: [{ name: 'device-1', role: 'device' }] } as const;
    const about = (id: string) => outcome(requestForActor(connection, parseActorAddress(id), 'actor.snapshot', { id }));
    await expect(about('nope/epoch')).rejects.toMatchObject({ code: 'UNKNOWN_ID' });
    await expect(about('device-1/epoch')).rejects.toMatchObject({ code: 'NO_RESPONDERS' });
  });

  it('on a stopped node gets an error that explains how to start the node', async () => {
    const stopped = childOf('host', { children: [childOf('device-1', { status: 'stopped' })] });
    const { clock, operator, outcome } = lab({ host: { 'supervisor.tree': stopped } });
    const connection = { bus: operator, clock, nodes: [{ name: 'device-1', role: 'device' }] } as const;
    const id = 'device-1/epoch';
    await expect(
      outcome(requestForActor(connection, parseActorAddress(id), 'actor.snapshot', { id })),
    ).rejects.toMatchObject({
      code: 'UNIT_STATE',
      message: expect.stringMatching(
        /^'device-1\/epoch' is not running: 'device-1' is stopped; start it with: .*isochron start device-1$/,
      ),
    });
  });

  it('that its node cannot find is reported as below a stopped supervisor, or as unknown', async () => {
    const time = childOf('validator-1/time', { status: 'stopped', children: [childOf('validator-1/epoch')] });
    const nothing = new IsochronError('NOT_FOUND', 404, 'no such actor');
    const { clock, operator, outcome } = lab({
      'validator-1': { 'supervisor.tree': childOf('validator-1', { children: [time] }), 'supervisor.explain': nothing },
    });
    const connection = { bus: operator, clock, nodes: [{ name: 'validator-1', role: 'validator' }] } as const;
    const about = (id: string) =>
      outcome(requestForActor(connection, parseActorAddress(id), 'supervisor.explain', { id }));
    await expect(about('validator-1/epoch')).rejects.toMatchObject({
      code: 'UNIT_STATE',
      message: expect.stringMatching(/^'validator-1\/epoch' is not running: 'validator-1\/time' is stopped; start it/),
    });
    await expect(about('validator-1/nope')).rejects.toMatchObject({
      code: 'UNKNOWN_ID',
      message: expect.stringContaining('known: validator-1/time, validator-1/epoch'),
    });
  });

  it('of a node without host gets an error with the systemctl command for its machine', async () => {
    const { clock, operator, outcome } = lab(without('host'));
    const connection = { bus: operator, clock, nodes: [{ name: 'device-1', role: 'device' }] } as const;
    const kill = (id: string) => outcome(requestForActor(connection, parseActorAddress(id), 'supervisor.kill', { id }));
    await expect(kill('device-1')).rejects.toMatchObject({
      code: 'CLUSTER_UNAVAILABLE',
      message: expect.stringContaining('sudo systemctl kill -s KILL isochron@device-1'),
    });
    await expect(kill('device-7')).rejects.toMatchObject({ code: 'UNKNOWN_ID' });
  });

  it('is found anywhere in a tree, including the root', () => {
    const tree = treeOf('validator-1');
    expect(findInTree(tree, 'validator-1')?.actor).toBe('node');
    expect(findInTree(tree, 'validator-1/election')?.mailbox).toBe(2);
    expect(findInTree(tree, 'validator-1/nope')).toBeUndefined();
    expect(findInTree(undefined, 'x')).toBeUndefined();
    expect(flattenTree(tree)).toHaveLength(5);
  });
});

it('a reply that does not match the schema is rejected with the invalid field', async () => {
  const { operator, outcome } = lab({ 'device-1': { 'epoch.valid': { valid: 'yes' } } });
  const asking = outcome(askVerb(operator, 'device-1', 'epoch.valid', { epoch: 1 }));
  await expect(asking).rejects.toBeInstanceOf(ReplyInvalidError);
  await expect(asking).rejects.toMatchObject({ details: { field: 'valid' } });
});

describe('readyValidator', () => {
  const nodes = ['validator-1', 'validator-2'].map((name) => ({ name, role: 'validator' as const }));
  it('returns the first synchronised validator, skipping hung and unsynchronised ones', async () => {
    const lost = { 'epoch.get': { ...(healthy('validator-1')['epoch.get'] as object), synchronized: false } };
    for (const other of [{ 'epoch.get': never }, lost]) {
      const { operator, outcome, clock } = lab({ 'validator-1': other, 'validator-2': healthy('validator-2') });
      const before = clock.now();
      expect(await outcome(findReadyValidator({ bus: operator, nodes }))).toBe('validator-2');
      expect(clock.now() - before).toBeLessThan(100);
    }
  });

  it('returns any if no validator is ready', async () => {
    const { operator, outcome } = lab({});
    expect(await outcome(findReadyValidator({ bus: operator, nodes }))).toBe('any');
  });
});

// ── Merging presence reports ──

const presenceMembers = [
  { name: 'validator-1', role: 'validator' },
  { name: 'validator-2', role: 'validator' },
  { name: 'device-1', role: 'device' },
] as const;
const reportOf = (name: string, seen: Readonly<Record<string, PeerState>>, heardMs = 1_000) => ({
  name,
  status: {
    atMs: 2_000,
    members: Object.entries(seen).map(([of, state]) => ({ name: of, state, sinceMs: 0, heardMs })),
  },
});

test('the majority state wins, unknown states are ignored, and each observer is listed', () => {
  const view = mergePresence(presenceMembers, [
    reportOf('validator-1', { 'validator-2': 'here', 'device-1': 'gone' }),
    reportOf('validator-2', { 'validator-1': 'unknown', 'device-1': 'hung' }, 1_500),
    { name: 'device-1', status: undefined },
  ]);
  expect(view.members.map(({ name, state }) => [name, state])).toEqual([
    ['validator-1', 'here'],
    ['validator-2', 'here'],
    ['device-1', 'hung'],
  ]);
  expect([view.observers, view.silent]).toEqual([['validator-1', 'validator-2'], ['device-1']]);
  expect(view.members[2]).toMatchObject({ heardMs: 1_500, seenBy: { 'validator-1': 'gone', 'validator-2': 'hung' } });
});

test('a running cluster reports a crashed member as gone', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ devices: 1 }, 5_000);
  cluster.crash('device-1');
  await cluster.clock.advance(9_000);
  const view = await settled(
    cluster,
    gatherPresence({ bus: cluster.connect('operator', 'operator'), members: presenceMembers }),
  );
  expect(view.members.map(({ state }) => state)).toEqual(['here', 'here', 'gone']);
  expect(view.observers).toEqual(['validator-1', 'validator-2']);
});
