/** Translates server failures into errors that tell the user what to do. */
import { JetStreamApiError, jetstreamManager } from '@nats-io/jetstream';
import { type NatsConnection, RequestError, TimeoutError } from 'nats';
import { BusDeniedError, BusUnavailableError } from '../../bus/errors.ts';
import { inboxPrefixOf, type JetStreamSettings, jetStreamOptions } from '../../storage/jetstream/connection.ts';
import { isOutOfSpace } from '../../storage/jetstream/jetStream.ts';
import { isDenied, isStreamFull, messageWithRemedy, toStorageOpenError } from '../../storage/jetstream/refusals.ts';
import { ReplicationError } from '../messages/errors.ts';

const storageLimitAdvice =
  'Nothing is lost: free some space on the server or raise its limit (max_file_store in its configuration, or storeFileMb for cluster servers), then restart it; sending resumes automatically';
/**
 * Advises a restart, because after a write to a full disk nats-server 2.9 deadlocks, and 2.15 rejects all further
 * writes to the stream.
 */
const stalledServerAdvice =
  'Nothing is lost: free some space on its disk and restart nats-server (most versions require a restart after a failed write); sending then resumes automatically';
const diskFullAdvice = 'Nothing is lost: free some space on that disk, and sending resumes automatically';
const streamLimitAdvice = 'Nothing is lost: restart this command with a higher --max-bytes';
const hostFullAdvice =
  'Nothing is lost: free some space on its disk, or raise the limit with isochron replicate serve --room; sending then resumes automatically';

/** Distinguishes a storage limit from a failing disk, which shares an error code with it. */
const limitPattern = /insufficient (?:storage )?resources|resource limits exceeded/;

const noJetStreamMessage = 'JetStream is not enabled on this NATS server: start it with -js, or check --js-domain';
/** JetStream is unavailable while nats-server reloads, and a reload waits for pending TLS handshakes. */
const reloadingText = 'the server is briefly unavailable while a member joins or leaves';

/** Whether a full disk can cause this error. The symptoms, apart from timeouts, depend on the nats-server version. */
export const mayIndicateFullDisk = (error: unknown): boolean =>
  isOutOfSpace(error) || (error instanceof Error && error.name === 'JetStreamNotEnabled');

export const stalledError = (isHosted: boolean): ReplicationError =>
  new ReplicationError(
    'STORE_FULL',
    `the NATS server is reachable, but JetStream is not responding: its disk may be full, or may have been full earlier. ${isHosted ? hostFullAdvice : stalledServerAdvice}`,
  );

export const noQuorumError = (cause?: unknown): BusUnavailableError =>
  new BusUnavailableError(
    'JetStream has no reachable leader at the moment. If this persists, check that a majority of the NATS servers is running, connected and has free disk space',
    { cause },
  );

/** Translates and rethrows a stream creation error. `rethrowWithAdvice` explains storage-full errors and timeouts. */
export const rethrowStreamCreationError = (error: unknown): never => {
  throw error instanceof JetStreamApiError && !isOutOfSpace(error) ? toStorageOpenError(error) : error;
};

/** Rethrows an error with advice for the user. */
export const rethrowWithAdvice = async (
  error: unknown,
  connection: NatsConnection | undefined,
  isHosted = false,
  hasJustReconnected = (): boolean => false,
): Promise<never> => {
  const name = error instanceof Error ? error.name : '';
  if (name === 'TimeoutError') {
    // Probe the server to distinguish an outage from a full disk. With a full disk, some nats-server versions stall
    // JetStream but still answer core NATS requests.
    if (connection === undefined || !(await isResponsive(connection)))
      throw new BusUnavailableError('the NATS server is not responding', { cause: error });
    // This is checked after the probe, because a restarted server may have come back while the probe was waiting.
    if (hasJustReconnected())
      throw new BusUnavailableError('the connection to the NATS server was briefly interrupted', { cause: error });
    throw stalledError(isHosted);
  }
  if (name === 'JetStreamNotEnabled')
    throw new BusUnavailableError(isHosted ? reloadingText : noJetStreamMessage, { cause: error });
  if (isDenied(error)) throw new BusDeniedError(messageWithRemedy(error), { cause: error });
  if (!isOutOfSpace(error)) throw error;
  if (isStreamFull(error))
    throw new ReplicationError('STORE_FULL', `the sync group is full. ${streamLimitAdvice}`, {
      server: error.message,
      isAtLimit: true,
    });
  const message = /no space left|quota exceeded/.test(error.message)
    ? `the server's disk is full. ${diskFullAdvice}`
    : `the server is full${isHosted ? `. ${hostFullAdvice}` : ` (${messageWithRemedy(error)}). ${storageLimitAdvice}`}`;
  throw new ReplicationError('STORE_FULL', message, {
    server: error.message,
    isAtLimit: limitPattern.test(error.message),
  });
};

const probeTimeoutMs = 2_000;

/** Whether the server is alive. A "no responders" error for an unused subject proves that it is. */
const isResponsive = (connection: NatsConnection): Promise<boolean> =>
  connection.request(`${inboxPrefixOf(connection)}.nobody`, undefined, { timeout: probeTimeoutMs }).then(
    () => true,
    (error: unknown) => error instanceof RequestError && error.isNoResponders(),
  );

/** Whether the stream fails to respond even on a newly opened connection. */
export const isStalled = async (
  connection: NatsConnection,
  settings: Pick<JetStreamSettings, 'domain'>,
  stream: string,
): Promise<boolean> =>
  (await jetstreamManager(connection, jetStreamOptions(settings, probeTimeoutMs))).streams.info(stream).then(
    () => false,
    (error: unknown) => error instanceof TimeoutError,
  );
