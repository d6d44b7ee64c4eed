/**
 * Remembers which handled requests took no transition, so that a retry learns that too. The list is separate from the
 * request table, because earlier releases would run a request again if its row had an outcome that they do not know.
 */
import { sha256Hex } from '../../../../protocol/crypto.ts';

export const ignoredRequestsSuffix = '.ignored';

/** The concatenated hashes of the event ids, oldest first. */
export type IgnoredRequests = Uint8Array | undefined;

const idHashBytes = 6;
/** The list is written with every commit, so it is shorter than the request table. */
const ignoredRequestsMax = 100;

const hashOf = (eventId: string): Buffer => Buffer.from(sha256Hex(eventId).slice(0, 2 * idHashBytes), 'hex');

export const withIgnoredRequest = (list: IgnoredRequests, eventId: string): IgnoredRequests =>
  Buffer.concat([list ?? new Uint8Array(), hashOf(eventId)]).subarray(-ignoredRequestsMax * idHashBytes);

export const isIgnoredRequest = (list: IgnoredRequests, eventId: string): boolean =>
  list !== undefined && Buffer.from(list).includes(hashOf(eventId));
