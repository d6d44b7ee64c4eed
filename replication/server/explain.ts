/** What a person can do when the server of a share does not do its part. */
import { type NatsConnection, RequestError } from 'nats';
import { BusUnavailableError } from '../../bus/errors.ts';
import { hasNoRoom } from '../../bus/jetStream.ts';
import { ReplicationError } from '../messages/errors.ts';

const remedy =
  'Nothing is lost: make room on its disk, or allow it more (max_file_store in its configuration, storeFileMb for the servers of a cluster), and start it again; sending then goes on by itself';
const hostRemedy =
  'Nothing is lost: make room on its disk, or allow more with --room of isochron replicate serve; sending then goes on by itself';

const noJetStream = 'this NATS server has no JetStream: start it with -js';
/** JetStream is away while nats-server reloads, which waits for connections that are in their TLS handshake. */
const reloads = 'the server is busy for a moment, because somebody joins or leaves';

/** Throws what a person can act on. */
export const throwExplained = async (
  error: unknown,
  connection: NatsConnection | undefined,
  isHosted = false,
): Promise<never> => {
  const name = error instanceof Error ? error.name : '';
  if (name === 'TimeoutError') {
    // Some versions hang when their disk is full, and go on answering everything else.
    if (connection === undefined || !(await answers(connection)))
      throw new BusUnavailableError('the NATS server does not answer', { cause: error });
    throw new ReplicationError(
      'STORE_FULL',
      `the NATS server is there, but does not answer when it shall store something: its disk may be full. ${isHosted ? hostRemedy : remedy}`,
    );
  }
  if (name === 'JetStreamNotEnabled') throw new BusUnavailableError(isHosted ? reloads : noJetStream, { cause: error });
  if (!hasNoRoom(error)) throw error;
  throw new ReplicationError('STORE_FULL', `the server has no room left. ${isHosted ? hostRemedy : remedy}`, {
    server: error.message,
  });
};

const answerMs = 2_000;

/** Whether the server says that nobody listens there. */
const answers = (connection: NatsConnection): Promise<boolean> =>
  connection.request('_INBOX.nobody', undefined, { timeout: answerMs }).then(
    () => true,
    (error: unknown) => error instanceof RequestError && error.isNoResponders(),
  );
