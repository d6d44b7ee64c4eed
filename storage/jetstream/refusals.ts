/** Explains why JetStream refused a request: the server's own reason, and the setting that helps. */
import { JetStreamApiError } from '@nats-io/jetstream';
import { errors, TimeoutError } from 'nats';
import { BusUnavailableError } from '../../bus/errors.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import type { ExceededLimit } from './accountLimits.ts';

const maxBytesOption = '`nats.maxBytes` (--max-bytes)';

const limitRemedies: Readonly<Record<ExceededLimit['resource'], string>> = {
  streams: "delete unused streams, or raise the account's max_streams",
  bytes: `raise the storage limit of the account or the server, or reserve less with ${maxBytesOption}`,
};

/** `JSMaximumConsumersLimitErr`. This and the other codes are from `server/errors.json` of nats-server. */
const consumerLimitCode = 10_026;
const noPeersCode = 10_005;
const noQuorumCode = 10_008;
const replicasRemedy = 'start the missing servers, or lower `nats.replicas`';
const remedyByCode: ReadonlyMap<number, string> = new Map([
  [10_002, "delete data, or raise the account's storage limit (max_file)"],
  [noPeersCode, `${replicasRemedy}; if the servers lack storage, reserve less with ${maxBytesOption}`],
  [noQuorumCode, 'a majority of the servers must be running and connected to each other'],
  [10_023, "free some disk space, or raise the server's max_file_store"],
  [consumerLimitCode, "raise the account's max_consumers"],
  [10_027, limitRemedies.streams],
  [10_047, limitRemedies.bytes],
  [10_074, replicasRemedy],
  [10_113, `set ${maxBytesOption}`],
  [10_120, 'set `nats.replicas` to a count for which the account has limits'],
  [10_122, `lower ${maxBytesOption}`],
]);

export const isConsumerLimit = (error: unknown): boolean =>
  error instanceof JetStreamApiError && error.code === consumerLimitCode;

/** Whether JetStream is enabled, but has no quorum or does not respond. */
export const isUnavailable = (error: unknown): boolean =>
  error instanceof TimeoutError || (error instanceof JetStreamApiError && error.code === noQuorumCode);

/** Whether an operation has failed because too few servers run JetStream, and not because they lack space. */
export const lacksServers = (error: unknown): boolean => {
  const cause = error instanceof Error ? error.cause : undefined;
  if (cause instanceof JetStreamApiError && cause.code === noPeersCode) return !cause.message.includes('insufficient');
  return isUnavailable(cause) || (cause instanceof Error && cause.name === 'JetStreamNotEnabled');
};

/** Whether nothing listened to a request. nats.js reports that in the same way as an account without JetStream. */
export const hasNoResponders = (error: unknown): boolean => {
  const cause = error instanceof Error ? error.cause : undefined;
  return cause instanceof Error && cause.name === 'JetStreamNotEnabled' && !(cause.cause instanceof JetStreamApiError);
};

/** Whether a stream has reached its `max_bytes`. */
export const isStreamFull = (error: unknown): boolean =>
  error instanceof JetStreamApiError && error.message.startsWith('maximum bytes');

const findPermissionViolation = (error: unknown) =>
  [error, (error as Error | undefined)?.cause].find(
    (candidate) => candidate instanceof errors.PermissionViolationError,
  );

/** Whether the user lacks a permission. */
export const isDenied = (error: unknown): boolean => findPermissionViolation(error) !== undefined;

const remedyFor = (error: unknown): string | undefined => {
  const violation = findPermissionViolation(error);
  if (violation?.operation === 'subscription')
    return 'allow the NATS user to subscribe to it, or set `nats.inboxPrefix` (--inbox-prefix) to a prefix that it may use';
  if (violation !== undefined)
    return 'allow the NATS user to publish to it (docs/nats-reference.md lists the permissions)';
  if (isStreamFull(error)) return `delete data, or raise ${maxBytesOption}`;
  if (error instanceof errors.InvalidArgumentError && error.message.includes('max_payload'))
    return 'store less data, or raise max_payload on the NATS server';
  return error instanceof JetStreamApiError ? remedyByCode.get(error.code) : undefined;
};

/** Returns the error's message, followed by its remedy if there is one. */
export const messageWithRemedy = (error: unknown): string =>
  [errorText(error), remedyFor(error)].filter((part) => part !== undefined).join('; ');

const refusedError = (text: string, cause?: unknown): IsochronError =>
  new IsochronError('JETSTREAM_REFUSED', 503, `the NATS server cannot provide the streams: ${text}`, { cause });

export const limitExceededError = ({ resource, reason }: ExceededLimit): IsochronError =>
  refusedError(`${reason}; ${limitRemedies[resource]}`);

/** Explains why storage could not be opened. */
export const toStorageOpenError = (cause: unknown): IsochronError => {
  if (cause instanceof IsochronError) return cause;
  if (cause instanceof TimeoutError)
    return new BusUnavailableError('the NATS server did not create the streams in time', { cause });
  if (!(cause instanceof Error) || cause.name !== 'JetStreamNotEnabled')
    return refusedError(messageWithRemedy(cause), cause);
  const remedy =
    cause.cause instanceof JetStreamApiError
      ? 'enable JetStream for this account, or log in to another one'
      : 'enable it with `nats-server -js`; if it runs in another JetStream domain, check `nats.domain` (--js-domain). A server that a validator runs enables it by itself, once it has joined the others';
  const message = `JetStream is not available on the NATS server (${cause.message}): ${remedy}`;
  return new IsochronError('JETSTREAM_MISSING', 503, message, { cause });
};
