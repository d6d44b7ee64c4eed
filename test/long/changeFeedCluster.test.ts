/**
 * Two processes change keyed actors on three nats-servers, while one of them follows the changes into a table. Each
 * server and each process is killed under that load, twice. The consumer moves to the survivor with its stored cursor.
 *
 * `npm run test:long -- --mode built long/changeFeedCluster`
 */
// @module-tag nats-2-10
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { forkService } from '../support/durable/journalServices.ts';
import { root } from '../support/repository.ts';
import { type ClusterServer, partitionedCluster } from '../support/servers/partitionedCluster.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { until } from '../support/until.ts';
import { scaled } from './scale.ts';

const script = new URL('../support/durable/feedService.mjs', import.meta.url);
/** Every tenth key is too long to be its own token. */
const keys = Array.from({ length: 400 }, (_, number) => (number % 10 === 0 ? 'é'.repeat(100) : 'account ') + number);
const progressCount = 50;
const patiently = { timeout: 120_000, interval: 500 };

type Service = Awaited<ReturnType<typeof forkService>>;
interface Status {
  readonly acknowledged: number;
  readonly delivered: number;
  readonly isCurrent: boolean;
  readonly failure: string | null;
}

const statusOf = async (service: Service): Promise<Status> => (await service.call('status')) as Status;

/** Waits until the process has had more events acknowledged, and the consumer has received more changes. */
const expectProgress = async (sender: Service, consumer: Service): Promise<void> => {
  const [{ acknowledged }, { delivered }] = [await statusOf(sender), await statusOf(consumer)];
  await expect
    .poll(async () => (await statusOf(sender)).acknowledged, patiently)
    .toBeGreaterThan(acknowledged + progressCount);
  await expect
    .poll(() => statusOf(consumer), patiently)
    .toSatisfy((status: Status) => status.failure !== null || status.delivered > delivered + progressCount);
  expect((await statusOf(consumer)).failure).toBeNull();
};

const waitUntilSettled = (servers: readonly ClusterServer[]) =>
  until('all replicas to catch up', async () => {
    const results = await Promise.all(servers.map((server) => server.isSettled()));
    return results.every(Boolean) || undefined;
  });

/** Timers and expiries continue for a moment after the load, so the table is compared until they have ended. */
const expectTableToEqualPeeks = async (consumer: Service, reader: Service): Promise<void> => {
  const listDifferences = async () => {
    const peeks = (await reader.call('peekAll', keys)) as Record<string, string>;
    const rows = (await consumer.call('readTable')) as Record<string, string>;
    const isWrongOrChanging = (key: string) => rows[key] !== peeks[key] || !peeks[key]?.includes('"open"');
    return Object.keys({ ...peeks, ...rows })
      .filter(isWrongOrChanging)
      .map((key) => ({ key, row: rows[key], peek: peeks[key] }));
  };
  await expect.poll(listDifferences, patiently).toEqual([]);
  expect(await statusOf(consumer)).toMatchObject({ isCurrent: true, failure: null });
  expect(Object.keys((await consumer.call('readTable')) as object).length).toBeGreaterThan(keys.length / 4);
};

test("a consumer's table equals peek after every server and process has been killed under load", async () => {
  const directory = temporaryDirectory();
  const { servers, close } = await partitionedCluster(directory, '', 'sync_interval: always');
  onTestFinished(close);
  await Promise.all(servers.map((server) => server.start()));
  const variables = {
    SERVICE_SERVERS: servers.map(({ url }) => url).join(),
    SERVICE_TABLE: join(directory, 'report.db'),
  };
  const start = (name: string) => forkService(script, root, name, variables);
  let [consumer, other] = [await start('one'), await start('two')];
  await consumer.call('follow');

  for (let round = 1; round <= scaled(2); round++) {
    for (const service of [consumer, other]) await service.call('startLoad', keys);
    await expectProgress(other, consumer);
    for (const server of servers) {
      await server.stop('SIGKILL');
      await expectProgress(other, consumer);
      await server.start();
      await waitUntilSettled(servers);
    }
    // The first kill takes the consumer, and the second one its successor.
    for (const _ of [consumer, other]) {
      consumer.child.kill('SIGKILL');
      await consumer.exited;
      await other.call('follow');
      await expectProgress(other, other);
      [consumer, other] = [other, await start(consumer.name)];
      await other.call('startLoad', keys);
      await expectProgress(other, consumer);
    }
    // The process without the consumer dies too, so that the running feed must find that process's last commits.
    other.child.kill('SIGKILL');
    await other.exited;
    await consumer.call('stopLoad');
    other = await start(other.name);
    await expectTableToEqualPeeks(consumer, other);
    process.stdout.write(`After round ${round}, the table has had ${await consumer.call('countPasses')} passes.\n`);
  }
});
