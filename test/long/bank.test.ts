/**
 * A bank of keyed actors, timers, a singleton and durable jobs runs in three processes on three nats-servers, which
 * suffer one fault after another. Each process knows the URL of only one server. The test prints the longest
 * unavailability for each fault, and runs every fault at least once. It also deletes actors, and restores the backups
 * that it takes during and after each fault. It needs nats-server 2.10 or later, for `sync_interval: always`.
 *
 * `BANK_MINUTES=30 npm run test:long -- --mode built long/bank`
 *
 * `BANK_RATE` sets the operations per second, and `BANK_FAULTS` is a pattern that selects faults by name. `BANK_TRACE=1`
 * also prints the logs of the processes and every failed attempt.
 */
// @module-tag nats-2-10
import { expect, onTestFinished, test } from 'vitest';
import { createClock } from '../../index.ts';
import { delay } from '../../timing/waiting.ts';
import { BankBackups } from '../support/durable/bankBackups.ts';
import { BankApp, BankLoad, print, trace } from '../support/durable/bankLoad.ts';
import { type ClusterServer, partitionedCluster } from '../support/servers/partitionedCluster.ts';
import { temporaryDirectory } from '../support/temporary.ts';

type Cluster = Awaited<ReturnType<typeof partitionedCluster>>;
type Fault = (cluster: Cluster, leader: ClusterServer, load: BankLoad) => Promise<void>;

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

const limitedAccount = `accounts { BANK { jetstream { max_file: 100MB }, users: [{ user: bank, password: bank }] } }
no_auth_user: bank`;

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
  'store full': (_cluster, _leader, load) => load.fillAndEmpty(),
  'all servers killed': async ({ servers }) => {
    await Promise.all(servers.map((server) => server.stop()));
    await Promise.all(servers.map((server) => server.start()));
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

const startBank = async () => {
  const cluster = await partitionedCluster(temporaryDirectory(), limitedAccount, 'sync_interval: always');
  onTestFinished(cluster.close);
  await Promise.all(cluster.servers.map((server) => server.start()));
  const apps: BankApp[] = [];
  for (const [index, { url }] of cluster.servers.entries()) {
    const app = new BankApp(`app-${index}`, url);
    onTestFinished(() => app.kill());
    await app.started;
    apps.push(app);
  }
  return { cluster, apps };
};

test('three servers lose, repeat and leak nothing through kills, partitions, a lost disk and a full store', async () => {
  const { cluster, apps } = await startBank();
  const backups = new BankBackups(temporaryDirectory());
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
    for (const [name, inject] of Object.entries(faults).filter(([fault]) => faultPattern.test(fault))) {
      load.phases.push({ name, longestMs: {} });
      const leader = await leaderOf(cluster);
      trace(`server-${cluster.servers.indexOf(leader)}`, `FAULT ${name}`);
      await Promise.all([
        inject(cluster, leader, load),
        delay(clock, faultMs - 2_000).then(() => backups.take(leader.url)),
      ]);
      trace('servers', 'HEALED');
      await delay(clock, calmMs);
      await settled(cluster);
      await backups.take(leader.url);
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
  print(`${load.deleted} vouchers were deleted, and ${backups.files.length} of ${backups.attempts} backups succeeded.`);
  expect(backups.files).not.toEqual([]);
  for (const file of backups.files) await backups.check(file);
  for (const { logged } of apps)
    expect([logged.get('storage_lost'), logged.get('actor_crashed')]).toEqual([undefined, undefined]);
  await expect
    .poll(async () => (await consumersOf(cluster)).length, { ...drained, timeout: consumerRemovalMs })
    .toBeLessThanOrEqual(consumersMax)
    .finally(() => printResources('at the end'));
  for (const [index, bytes] of (await measureHeaps()).entries())
    expect(bytes - (firstHeaps[index] ?? 0)).toBeLessThan(heapGrowthMax);
});
