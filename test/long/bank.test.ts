/**
 * A bank of keyed actors, timers, a singleton and durable jobs runs in three processes on three nats-servers, which
 * suffer one fault after another. Each process knows the URL of only one server. The test prints the longest
 * unavailability for each fault, and runs every fault at least once.
 *
 * `BANK_MINUTES=30 npm run test:long -- --mode built long/bank`
 *
 * `BANK_RATE` sets the operations per second, and `BANK_FAULTS` is a pattern that selects faults by name. `BANK_TRACE=1`
 * also prints the logs of the processes and every failed attempt.
 */
import { expect, onTestFinished, test } from 'vitest';
import { createClock } from '../../runtime/clock/clock.ts';
import { delay } from '../../runtime/clock/timing.ts';
import { BankApp, BankLoad, print, trace } from '../support/durable/bankLoad.ts';
import { type ClusterServer, partitionedCluster } from '../support/servers/partitionedCluster.ts';
import { temporaryDirectory } from '../support/temporary.ts';

type Cluster = Awaited<ReturnType<typeof partitionedCluster>>;
type Fault = (cluster: Cluster, leader: ClusterServer) => Promise<void>;

const clock = createClock();
const durationMs = Number(process.env.BANK_MINUTES ?? 0) * 60_000;
const operationIntervalMs = 1_000 / Number(process.env.BANK_RATE ?? 25);
const faultPattern = new RegExp(process.env.BANK_FAULTS ?? '');
const faultMs = 20_000;
const calmMs = 15_000;
const settleMs = 60_000;
const targetMs = 10_000;
/** The singleton needs one consumer for its inbox, and each process one for its state. Scans come and go. */
const consumersMax = 4;
/** nats-server retries the removal of an abandoned consumer at intervals of up to ten minutes. */
const consumerRemovalMs = 660_000;
/** Request tables and caches grow for a while, but a leak of 500 bytes per operation would exceed this. */
const heapGrowthMax = 8_000_000;

const partition =
  (how: 'cut' | 'hold'): Fault =>
  async ({ isolate }, leader) => {
    const lift = isolate(leader, how);
    await delay(clock, faultMs);
    lift();
  };

const faults: Readonly<Record<string, Fault>> = {
  partition: partition('cut'),
  'silent partition': partition('hold'),
  'leader killed': async (_cluster, leader) => {
    await leader.stop();
    await delay(clock, faultMs);
    await leader.start();
  },
  'disk emptied': async (_cluster, leader) => {
    await leader.stop();
    await leader.emptyDisk();
    await delay(clock, 3_000);
    await leader.start();
  },
  'rolling restart': async ({ servers }) => {
    for (const server of servers) {
      await server.stop('SIGUSR2');
      await server.start();
      await delay(clock, 3_000);
    }
  },
};

/** Returns the server that leads the most streams. */
const leaderOf = async ({ servers }: Cluster): Promise<ClusterServer> => {
  const counts = await Promise.all(servers.map((server) => server.ledStreams()));
  return servers[counts.indexOf(Math.max(...counts))] as ClusterServer;
};

/** While a server is still catching up, the next fault would leave some streams without a quorum. */
const settled = async ({ servers }: Cluster): Promise<void> => {
  const endMs = clock.elapsed() + settleMs;
  while ((await Promise.all(servers.map((server) => server.isSettled()))).includes(false)) {
    if (clock.elapsed() > endMs) return print('The servers have not settled, so the next fault may be a double fault.');
    await delay(clock, 250);
  }
};

const consumersOf = async ({ servers }: Cluster): Promise<readonly string[]> =>
  (await Promise.all(servers.map((server) => server.consumers()))).flat();

const seconds = (ms: number): string => (ms / 1_000).toFixed(1);

const printUnavailability = ({ phases, acknowledged }: BankLoad): void => {
  print(`${acknowledged} events were acknowledged. The longest unavailability (target: ${targetMs / 1_000} s) was:`);
  for (const name of new Set(phases.map((phase) => phase.name))) {
    const rounds = phases.filter((phase) => phase.name === name).map(({ longestMs }) => longestMs);
    const byRound = rounds.map((round) => Math.max(0, ...Object.values(round)));
    const kinds = [...new Set(rounds.flatMap((round) => Object.keys(round)))].sort();
    const byKind = kinds.map((kind) => `${kind} ${seconds(Math.max(...rounds.map((round) => round[kind] ?? 0)))} s`);
    const over = byRound.filter((ms) => ms >= targetMs).length;
    print(`  ${name}: ${seconds(Math.max(...byRound))} s, over the target in ${over} of ${rounds.length} rounds`);
    print(`    by kind: ${byKind.join(', ')}`);
    print(`    by round: ${byRound.map(seconds).join(', ')} s`);
  }
};

test('three servers lose, repeat and leak nothing through kills, partitions, an emptied disk and restarts', async () => {
  const cluster = await partitionedCluster(temporaryDirectory());
  onTestFinished(cluster.close);
  await Promise.all(cluster.servers.map((server) => server.start()));
  const apps: BankApp[] = [];
  for (const [index, { url }] of cluster.servers.entries()) {
    const app = new BankApp(`app-${index}`, url);
    onTestFinished(() => app.kill());
    await app.started;
    apps.push(app);
  }
  const load = new BankLoad(apps);
  const ticks = setInterval(() => load.act(), operationIntervalMs);
  onTestFinished(() => {
    clearInterval(ticks);
    load.close();
  });
  const measureHeaps = () => Promise.all(apps.map((app) => app.call<number>('heapBytes')));
  const printResources = async (when: string): Promise<void> => {
    const heaps = (await measureHeaps()).map((bytes) => (bytes / 1e6).toFixed(1)).join(', ');
    const consumers = await consumersOf(cluster);
    for (const consumer of consumers) trace('CONSUMER', consumer);
    print(`${when}: ${load.pending} pending, ${consumers.length} consumers, heaps of ${heaps} MB without code`);
  };
  const endMs = clock.elapsed() + durationMs;
  await delay(clock, calmMs);
  let firstHeaps: readonly number[] | undefined;
  do {
    for (const [name, inject] of Object.entries(faults).filter(([one]) => faultPattern.test(one))) {
      load.phases.push({ name, longestMs: {} });
      const leader = await leaderOf(cluster);
      trace(`server-${cluster.servers.indexOf(leader)}`, `FAULT ${name}`);
      await inject(cluster, leader);
      trace('servers', 'HEALED');
      await delay(clock, calmMs);
      await settled(cluster);
      await printResources(`after ${name}`);
    }
    firstHeaps ??= await measureHeaps();
  } while (clock.elapsed() < endMs);
  clearInterval(ticks);
  const drained = { timeout: 90_000, interval: 1_000 };
  await expect
    .poll(() => load.pending, drained)
    .toBe(0)
    .finally(() => printUnavailability(load));
  await expect.poll(() => load.differences(), drained).toEqual([]);
  expect(load.violations).toEqual([]);
  for (const { logged } of apps)
    expect([logged.get('storage_lost'), logged.get('actor_crashed')]).toEqual([undefined, undefined]);
  await expect
    .poll(async () => (await consumersOf(cluster)).length, { ...drained, timeout: consumerRemovalMs })
    .toBeLessThanOrEqual(consumersMax)
    .finally(() => printResources('at the end'));
  for (const [index, bytes] of (await measureHeaps()).entries())
    expect(bytes - (firstHeaps[index] ?? 0)).toBeLessThan(heapGrowthMax);
});
