/**
 * Breaks each route between three real servers in turn, while one process on each server sends requests. All
 * requests must succeed before the route returns.
 */
// @module-tag nats-2-10
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startService } from '../support/durable/journalServices.ts';
import { buildRelease, previousRelease } from '../support/release.ts';
import { root as current } from '../support/repository.ts';
import { partitionedCluster } from '../support/servers/partitionedCluster.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { until } from '../support/until.ts';

const routes = [
  [0, 1],
  [1, 2],
  [0, 2],
] as const;
const keyCount = 8;
/** A round has one request for each key from each process. Its outbox events need a timer of 1.5 seconds. */
const roundsPerRoute = 2;

test.each([
  ['this version', 0],
  [`${previousRelease.version} and this version`, 1],
  [`mostly ${previousRelease.version}`, 2],
])('processes of %s lose and repeat nothing while a route is down', async (_, releasedCount) => {
  const released = releasedCount > 0 ? join(buildRelease(previousRelease.commit), '../../..') : current;
  const cluster = await partitionedCluster(temporaryDirectory());
  onTestFinished(() => cluster.close());
  await Promise.all(cluster.servers.map((server) => server.start()));
  const urls = cluster.servers.map(({ url }) => url);
  const services: Awaited<ReturnType<typeof startService>>[] = [];
  const handledIds: string[] = [];
  const request = async (service: (typeof services)[number], key: number): Promise<void> => {
    const event = { type: 'add', id: `item-${handledIds.length}` };
    handledIds.push(event.id);
    const isHandled = async () => (await service.call('request', `${key}`, event)) === 'handled' || undefined;
    await until(`the outcome of ${event.id}`, isHandled);
  };
  const runRound = async (): Promise<void> => {
    const keys = Array.from({ length: keyCount }, (_, key) => key);
    await Promise.all(services.flatMap((service) => keys.map((key) => request(service, key))));
    const ids = handledIds.toSorted();
    await expect.poll(() => services[0]?.call('journals'), { timeout: 120_000 }).toEqual([ids, ids]);
  };

  for (const route of routes) {
    // The processes may have moved, so each is replaced by one that starts on its own server.
    for (const index of urls.keys()) {
      const servers = [...urls.slice(index), ...urls.slice(0, index)].join();
      services.push(await startService(index < releasedCount ? released : current, `p${index}`, servers));
      const replaced = services.length > urls.length ? services.shift() : undefined;
      replaced?.child.kill('SIGTERM');
      await replaced?.exited;
    }
    await runRound();
    const mend = cluster.breakRoutes(route, 'cut');
    for (let round = 0; round < roundsPerRoute; round++) await runRound();
    mend();
    for (const server of cluster.servers)
      await until('the replicas', async () => (await server.isSettled()) || undefined);
  }
  await runRound();
});
