/** Fills the store of a nats-server, so that JetStream rejects writes from every client. */
import { JetStreamApiError, jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connectJetStream } from '../../../storage/jetstream/connection.ts';
import type { EndFault } from './lift.ts';

const messageBytesMax = 1_000_000;
const messageBytesMin = 1;

/** @param url a server with a small storage limit */
export const fillStore = async (url: string): Promise<EndFault> => {
  const connection = await connectJetStream({ servers: url, node: 'filler' });
  const manager = await jetstreamManager(connection);
  await manager.streams.add({ name: 'filler', subjects: ['filler'] });
  const js = jetstream(connection);
  for (let size = messageBytesMax; size >= messageBytesMin; )
    try {
      await js.publish('filler', new Uint8Array(size));
    } catch (error) {
      if (!(error instanceof JetStreamApiError)) throw error;
      size = Math.floor(size / 10);
    }
  return async () => {
    await manager.streams.delete('filler');
    await connection.close();
  };
};
