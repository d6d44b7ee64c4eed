/** Helpers for checking which servers are JetStream peers in a cluster. */
import type { NatsConnection } from 'nats';
import { onTestFinished } from 'vitest';
import { readLogin } from '../../../client/login.ts';
import { connectJetStream } from '../../../storage/jetstream/connection.ts';
import { findPeers, peerIdOf } from '../../../storage/jetstream/peers.ts';
import { until } from '../until.ts';

/** Connects to a cluster as the user that `seed` belongs to. */
export const connectAs = async (dir: string, seed: string): Promise<NatsConnection> => {
  const { servers = [], tls } = readLogin(dir);
  const connection = await connectJetStream({ servers, node: 'test', seed, ...(tls === undefined ? {} : { tls }) });
  onTestFinished(() => connection.close());
  return connection;
};

/** Waits until exactly these servers are JetStream peers. */
export const waitForPeers = async (system: NatsConnection, ...names: readonly string[]): Promise<void> => {
  const expected = names.map((name) => peerIdOf(`isochron-lab-${name}`)).sort();
  await until(`JetStream on ${names.join(' ')}`, async () => {
    const { ids = [] } = await findPeers(system);
    return String([...ids].sort()) === String(expected) ? true : undefined;
  });
};
