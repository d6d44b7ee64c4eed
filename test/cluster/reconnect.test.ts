/** Tests that a node detects when others cannot reach it, and finds servers that have moved. */
import { expect, test } from 'vitest';
import type { Bus, BusStatus } from '../../bus/bus.ts';
import {
  leaveUnlistedServers,
  maintainConnection,
  monitorReachability,
  reconnectToQuorumServer,
  rediscoverServers,
} from '../../cluster/reconnect.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Verb } from '../../protocol/verbs.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';
import { silentLog } from '../../runtime/observability/log/log.ts';
import type { SimulatedCluster } from '../../simulation/index.ts';
import type { Clock } from '../../timing/clock.ts';
import { startSimulatedCluster } from '../support/cluster/tokens.ts';

const device = 'device-1';
const validators = ['validator-1', 'validator-2'];
const servers = ['nats://127.0.0.1:4222', 'nats://127.0.0.1:4223'];
const connected: BusStatus = { type: 'connected', server: '127.0.0.1:4222' };

/** Monitors a device through a separate connection, so that it can still send while it is unreachable. */
const monitorDevice = (cluster: SimulatedCluster, onReconnect = () => {}, clock: Clock = cluster.clock) => {
  const seen: { readonly atMs: number; readonly servers: readonly string[] }[] = [];
  const ask = (to: string, verb: string, request: unknown) => cluster.ask(to, verb as Verb, request as object, device);
  void monitorReachability(
    {
      clock,
      log: silentLog,
      random: { fraction: () => 0.5 },
      bus: { status: () => connected, ask: ask as Bus['ask'] },
      peerNames: () => validators,
      servers: () => servers,
      reconnect: (given) => {
        seen.push({ atMs: cluster.clock.elapsed(), servers: given });
        onReconnect();
      },
    },
    new AbortController().signal,
  );
  return seen;
};

test('an unreachable node reconnects to another server once, if that helps', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ preset: 'field' }, 9_000);
  const seen = monitorDevice(cluster, () => cluster.start(device));
  await cluster.clock.advance(30_000);
  expect(seen).toEqual([]);
  cluster.crash(device);
  const fromMs = cluster.clock.elapsed();
  await cluster.clock.advance(90_000);
  expect(seen).toEqual([{ atMs: expect.any(Number), servers: [...servers].reverse() }]);
  expect((seen[0]?.atMs ?? 0) - fromMs).toBeLessThan(30_000);
});

test('reconnects back off if they do not help', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ preset: 'field' }, 9_000);
  const seen = monitorDevice(cluster);
  cluster.network.cut(validators, [device]);
  await cluster.clock.advance(300_000);
  expect(seen).toHaveLength(3);
});

test.each([
  [true, 1],
  [false, 0],
])(
  'a validator whose server is isolated reconnects only if another server responds (%s)',
  async (isServerUp, times) => {
    const clock = createVirtualClock();
    const tried: (readonly string[])[] = [];
    const gone = new IsochronError('NO_RESPONDERS', 503, 'nobody');
    void monitorReachability(
      {
        clock,
        log: silentLog,
        random: { fraction: () => 0.5 },
        peerNames: () => validators,
        servers: () => servers,
        bus: { status: () => connected, ask: () => Promise.reject(gone) },
        hasServer: true,
        findRunningServer: async () => (isServerUp ? servers[1] : undefined),
        reconnect: (given) => tried.push(given),
      },
      new AbortController().signal,
    );
    await clock.advance(60_000);
    expect(tried).toEqual(Array.from({ length: times }, () => [...servers].reverse()));
  },
);

/** Monitors validator-1 of four, which reaches only validator-2. The servers of `running` are up. */
const monitorHalf = (running: readonly string[]) => {
  const clock = createVirtualClock();
  const urlOf = (name: string) => `nats://127.0.0.1:${4221 + Number(name.at(-1))}`;
  const peers = ['validator-2', 'validator-3', 'validator-4'];
  const firstChoices: (string | undefined)[] = [];
  const ask = async (to: string) => {
    if (to !== 'validator-2') throw new IsochronError('NO_RESPONDERS', 503, 'no responders');
    return { lateMs: 0, heard: true };
  };
  void monitorReachability(
    {
      clock,
      log: silentLog,
      random: { fraction: () => 0 },
      peerNames: () => peers,
      servers: () => ['validator-1', ...peers].map(urlOf),
      bus: { status: () => connected, ask: ask as Bus['ask'] },
      hasServer: true,
      findRunningServer: async (name) => (running.includes(name) ? urlOf(name) : undefined),
      reconnect: ([first]) => firstChoices.push(first),
    },
    new AbortController().signal,
  );
  return { clock, firstChoices };
};

test.each([
  [['validator-2', 'validator-3', 'validator-4'], ['nats://127.0.0.1:4224']],
  [['validator-2', 'validator-4'], ['nats://127.0.0.1:4225']],
  [['validator-2'], []],
])('a validator that reaches some peers moves to the server of an absent one (running: %j)', async (running, moves) => {
  const { clock, firstChoices } = monitorHalf(running);
  await clock.advance(60_000);
  expect(firstChoices).toEqual(moves);
});

test('replies from other peers do not reset the backoff for a validator that stays absent', async () => {
  const { clock, firstChoices } = monitorHalf(['validator-2', 'validator-3']);
  await clock.advance(3_600_000);
  expect(firstChoices).toHaveLength(6);
});

test.each([
  ['leaves a minority', [[1], [2, 3]], 1],
  ['stays with a majority', [[2, 3], [1]], 0],
  ['tries the other side of a pair only once', [[1], [2]], 1],
])('a device that starts on one side of a partition %s', async (_, sides, moveCount) => {
  const clock = createVirtualClock();
  const numberOf = (text: string) => Number(text.at(-1));
  let [side] = sides;
  let moves = 0;
  let status: BusStatus = connected;
  const ask = async (to: string) => {
    if (!side?.includes(numberOf(to))) throw new IsochronError('NO_RESPONDERS', 503, 'no responders');
    return { lateMs: 0, heard: true };
  };
  void monitorReachability(
    {
      clock,
      log: silentLog,
      random: { fraction: () => 0 },
      peerNames: () =>
        sides
          .flat()
          .toSorted()
          .map((number) => `validator-${number}`),
      servers: () => [],
      bus: { status: () => status, ask: ask as Bus['ask'] },
      findRunningServer: async (name) => `nats://127.0.0.1:500${numberOf(name)}`,
      reconnect: ([url = '']) => {
        moves++;
        side = sides.find((numbers) => numbers.includes(numberOf(url)));
      },
    },
    new AbortController().signal,
  );
  await clock.advance(3_600_000);
  expect(moves).toBe(moveCount);

  // After an outage, earlier contacts say nothing about a membership that it may have missed.
  status = { type: 'reconnecting' } as BusStatus;
  await clock.advance(60_000);
  [side] = sides;
  status = connected;
  await clock.advance(3_600_000);
  expect(moves).toBe(2 * moveCount);
});

test.each([
  ['no validator responds', '127.0.0.1:4223', false, 1],
  ['a validator responds', '127.0.0.1:4223', true, 0],
  ['the quorum is on the same server', '127.0.0.1:4222', false, 0],
])('the bus follows JetStream only away from a cut-off server: %s', async (_, healthy, responds, times) => {
  const tried: (readonly string[])[] = [];
  const ask = async (to: string) => {
    if (!responds || to === 'validator-1') throw new IsochronError('NO_RESPONDERS', 503, 'no responders');
    return { lateMs: 0 };
  };
  await reconnectToQuorumServer(
    {
      clock: createVirtualClock(),
      log: silentLog,
      peerNames: () => validators,
      servers: () => servers,
      bus: { status: () => connected, ask: ask as Bus['ask'] },
      reconnect: (given) => tried.push(given),
    },
    healthy,
  );
  expect(tried).toEqual(Array.from({ length: times }, () => [...servers].reverse()));
});

test('a blocked event loop does not trigger a reconnect', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ preset: 'field' }, 9_000);
  const seen = monitorDevice(cluster, undefined, cluster.clockOf(device));
  for (let at = 0; at < 20; at++) {
    cluster.clockOf(device)?.stall(2_500);
    await cluster.clock.advance(3_000);
  }
  expect(seen).toEqual([]);
});

test('a disconnected node tries each newly discovered server once', async () => {
  const clock = createVirtualClock();
  let status: BusStatus = connected;
  let found = servers;
  const tried: (readonly string[])[] = [];
  const bus = { status: () => status, ask: () => Promise.reject(new Error('nobody asks')) };
  const find = async () => found;
  void rediscoverServers(
    { bus, clock, discoverServers: find, log: silentLog, servers, reconnect: (given) => tried.push(given) },
    new AbortController().signal,
  );
  found = ['tls://new.example.com:4222'];
  await clock.advance(60_000);
  expect(tried).toEqual([]);
  status = { type: 'reconnecting' };
  await clock.advance(60_000);
  // A failed DNS lookup must not remove known servers.
  found = [];
  await clock.advance(60_000);
  expect(tried).toEqual([['tls://new.example.com:4222']]);
});

test.each([
  ['its server has left the membership', [servers, servers.slice(1)], [servers.toReversed()]],
  ['another server has left', [servers, servers.slice(0, 1)], []],
  ['its server was never listed', [servers.slice(1)], []],
])('a node moves only off a former server: %s', async (_, memberships, expected) => {
  const clock = createVirtualClock();
  const tried: (readonly string[])[] = [];
  const bus = { status: () => connected } as Bus;
  const onListed = leaveUnlistedServers(
    { bus, clock, reconnect: (urls) => tried.push(urls), servers: () => servers },
    new AbortController().signal,
  );
  for (const urls of memberships) await Promise.all([onListed(urls), clock.advance(2_000)]);
  expect(tried).toEqual(expected);
});

test.each([
  [false, [servers.toReversed()]],
  [true, []],
])('a node leaves a former server unless isochron up runs it: %s', async (hasParent, expected) => {
  const clock = createVirtualClock();
  const tried: (readonly string[])[] = [];
  const validators = [4223, 4222].map((port) => ({ addresses: [`/ip4/127.0.0.1/tcp/${port}`] }));
  const members = { all: [], validators };
  const listeners: ((value: object) => void)[] = [];
  const facts = {
    get: () => members,
    hear: (_: unknown, listener: (value: object) => void) => listeners.push(listener),
  };
  const config = { nats: { servers }, parameters: { beaconTimeoutMs: 60_000 } };
  const world = { bus: { status: () => connected }, clock, config, log: silentLog, random: { fraction: () => 0.5 } };
  const reconnect = (urls: readonly string[]) => tried.push(urls);
  const connection = { config, hasParent, mayFind: true, onQuorumRegained: () => {}, reconnect, servers, world };
  maintainConnection({ ...connection, system: { facts } } as never, new AbortController().signal);
  for (const count of [2, 1]) {
    validators.length = count;
    for (const listener of listeners) listener(members);
    await clock.advance(2_000);
  }
  expect(tried).toEqual(expected);
});

test.each([
  [false, 1],
  [true, 0],
])('with a congested link (%s), probes that time out cause %i reconnects', async (isCongested, expected) => {
  const clock = createVirtualClock();
  let reconnects = 0;
  const context = {
    clock,
    log: silentLog,
    random: { fraction: () => 0.5 },
    peerNames: () => validators,
    servers: () => servers,
    bus: { status: () => connected, ask: () => Promise.reject(new IsochronError('ASK_TIMEOUT', 504, 'no reply')) },
    wasCongestedSince: () => isCongested,
    reconnect: () => void reconnects++,
  };
  void monitorReachability(context, new AbortController().signal);
  await clock.advance(50_000);
  expect(reconnects).toBe(expected);
});
