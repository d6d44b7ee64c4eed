/** Actors wait for servers that have not joined and for streams that have no leader yet, instead of crashing. */
// @module-tag slow
import { expect, onTestFinished, test } from 'vitest';
import { createClock } from '../../../runtime/clock/clock.ts';
import { withBroker } from '../../../runtime/durable/openStorage.ts';
import type { World } from '../../../runtime/world/world.ts';
import type { Broker, StreamConfig } from '../../../storage/broker.ts';
import { SharedJetStream } from '../../../storage/jetstream/connection.ts';
import { startRouted } from '../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test('a validator retries while servers are lacking, until the storage is no longer wanted', async () => {
  const servers = await startRouted(temporaryDirectory(), 2);
  const urls = servers.map(({ url }) => url);
  const clock = createClock();
  const jetStream = new SharedJetStream({ servers: urls, node: 'validator-1', replicas: 1 }, clock);
  onTestFinished(async () => {
    jetStream.close();
    await Promise.all(servers.map((server) => server.down()));
  });
  const create = (config: StreamConfig, isWanted: () => boolean) =>
    withBroker({ clock, jetStream } as unknown as World, (broker: Broker) => broker.createStream(config), isWanted);
  jetStream.followCluster(urls, 2);
  await create({ name: 'first', subject: 'first' }, () => true);

  // Two servers are not a majority of five.
  jetStream.followCluster(urls, 5);
  let checkCount = 0;
  await expect(create({ name: 'second', subject: 'second' }, () => ++checkCount < 4)).rejects.toThrow(
    'no suitable peers',
  );
  expect(checkCount).toBe(4);

  const shrink = (): boolean => {
    jetStream.followCluster(urls, 2);
    return true;
  };
  await create({ name: 'second', subject: 'second' }, shrink);
  await expect(create({ name: 'huge', subject: 'huge', maxBytes: 2 ** 52 }, () => true)).rejects.toThrow(
    'insufficient',
  );
});

test('a start waits for a stream that does not respond yet, instead of reporting that JetStream is missing', async () => {
  const servers = await startRouted(temporaryDirectory(), 2);
  const clock = createClock();
  const jetStream = new SharedJetStream({ servers: servers.map(({ url }) => url), node: 'app', replicas: 1 }, clock);
  onTestFinished(async () => {
    jetStream.close();
    await Promise.all(servers.map((server) => server.down()));
  });
  let attemptCount = 0;
  const open = async (broker: Broker) => {
    if (++attemptCount === 3) await broker.createStream({ name: 'late', subject: 'late' });
    return broker.stream('late').append({ subject: 'late', data: Uint8Array.of(1) });
  };
  expect(await withBroker({ clock, jetStream } as unknown as World, open)).toBe(1);
});
