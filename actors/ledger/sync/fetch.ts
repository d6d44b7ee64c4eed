/**
 * Requests ledger data, such as headers or blocks, from the best peer, and fails over to the next one. Every reply is
 * verified, and a bad reply counts against its sender. A request's `want` names the data, and `head` is the chain tip.
 */
import { replyBytesMax, type SyncPeerRequest } from '../../../protocol/ledger/verbs.ts';
import { WireError } from '../../../protocol/tlv.ts';
import { StoreError } from '../../../storage/errors.ts';
import { deadline, delay } from '../../../timing/waiting.ts';
import type { BlockRange, PeerId } from '../chain.ts';
import { ConflictError, LocalFaultError, PeerFaultError, PeerUnavailableError, UselessReplyError } from '../errors.ts';
import type { SyncContext } from './context.ts';
import { noPeerError } from './failure.ts';

export interface FetchRequest<T> {
  /** The message to send to the peer. */
  readonly question: SyncPeerRequest;
  readonly range: BlockRange;
  /** The expected size of the reply, if known. It is charged against the bandwidth limit in advance. */
  readonly bytes?: number;
  /** Performs the request. By default it sends `question` once. */
  readonly ask?: (peer: PeerId, signal: AbortSignal) => Promise<Uint8Array>;
  /** Selects the eligible peers. By default these are the peers that have all blocks in the range. */
  readonly isEligible?: (peer: PeerId) => boolean;
  /**
   * Verifies a reply. It throws `PeerFaultError` for a malicious reply, and any other error for a merely useless one.
   */
  readonly verify: (bytes: Uint8Array, peer: PeerId) => T;
}

/** A reply that has not been verified yet. */
export interface PeerReply<T> {
  readonly request: FetchRequest<T>;
  readonly peer: PeerId;
  readonly bytes: Uint8Array;
  readonly durationMs: number;
}

interface FetchAttempt<T> {
  /** The peer that was asked, or null if none was available. */
  readonly peer: PeerId | null;
  /** Undefined if the peer refused the request or did not reply in time. */
  readonly reply: PeerReply<T> | undefined;
}

/** Returns a signal for one of many concurrent requests, because Node warns about many listeners on one signal. */
export const deriveSignal = (signal: AbortSignal): AbortSignal => AbortSignal.any([signal]);

/** Minimum wait before a busy peer is asked again. */
const busyBackoffMsMin = 50;
const messageBytesMax = 1_048_576;
const largeBlockAllowanceBytes = 131_072;

/**
 * Fetches headers, snapshot chunks or lost blocks, and fails over to the next peer. For new blocks, the statechart of
 * the sync strategy decides on failover instead.
 * @throws NoPeerError, LocalFaultError, ConflictError
 */
export const fetchFromPeers = async <T extends object>(
  context: SyncContext,
  request: FetchRequest<T>,
  signal: AbortSignal,
): Promise<T> => {
  const failedPeers: PeerId[] = [];
  while (failedPeers.length < context.config.retryAttempts) {
    const { peer, reply } = await requestFromBestPeer(context, request, failedPeers, deriveSignal(signal));
    if (peer === null) break;
    const result = reply && verifyReply(context, reply);
    if (result !== undefined) return result;
    failedPeers.push(peer);
  }
  throw noPeerError(context, request.range);
};

/**
 * Makes one attempt with the best peer that has not failed the request. A `busy` reply is flow control rather than a
 * failure, so it does not end the attempt.
 * @throws LocalFaultError, ConflictError
 */
export const requestFromBestPeer = async <T>(
  context: SyncContext,
  request: FetchRequest<T>,
  failedPeers: readonly PeerId[],
  signal: AbortSignal,
): Promise<FetchAttempt<T>> => {
  const { peers, downloads, config, clock } = context;
  const { range, isEligible = (peer: PeerId) => peers.hasBlocks(peer, range) } = request;
  const isCandidate = (peer: PeerId): boolean => !failedPeers.includes(peer) && isEligible(peer);
  const startedMs = clock.elapsed();
  for (;;) {
    const peer = peers.choose(isCandidate);
    if (peer !== undefined) {
      const reply = await downloadReply(context, request, peer, failedPeers.length > 0, signal);
      if (reply !== undefined || peers.checkPeerHealth(peer) !== 'busy') return { peer, reply };
      continue;
    }
    // As long as other downloads are making progress, a busy peer is worth waiting for.
    const remainingMs = Math.max(startedMs, downloads.lastMs) + config.peerTimeoutMs - clock.elapsed();
    const waitMs = Math.max(busyBackoffMsMin, peers.busyForMs(isCandidate) ?? Number.POSITIVE_INFINITY);
    if (waitMs > remainingMs) return { peer: null, reply: undefined };
    await delay(clock, waitMs, signal);
  }
};

/** Sends a request within the bandwidth limits. Returns undefined if the peer fails. */
const downloadReply = async <T>(
  context: SyncContext,
  request: FetchRequest<T>,
  peer: PeerId,
  isRetry: boolean,
  signal: AbortSignal,
): Promise<PeerReply<T> | undefined> => {
  const { question: peerRequest, ask, bytes: expectedBytes = 0 } = request;
  const { peers, downloads, clock, config } = context;
  let receivedBytes = 0;
  let startedMs = clock.elapsed();
  peers.asked(peer);
  downloads.begun(isRetry);
  try {
    const waitMs = downloads.take(peer, expectedBytes);
    if (waitMs > 0) await delay(clock, waitMs, signal);
    startedMs = clock.elapsed();
    const bytes = await (ask?.(peer, signal) ?? sendRequest(context, peer, peerRequest, signal));
    receivedBytes = bytes.length;
    return { request, peer, bytes, durationMs: clock.elapsed() - startedMs };
  } catch (error) {
    if (signal.aborted) throw error;
    handlePeerError(context, peer, error);
    return undefined;
  } finally {
    peers.release(peer);
    downloads.endRequest();
    downloads.notePace((clock.elapsed() - startedMs) / config.peerTimeoutMs, receivedBytes);
    // Correct the advance charge. Any resulting wait applies to the next request.
    downloads.take(peer, receivedBytes - expectedBytes);
  }
};

/**
 * Verifies a reply and scores its sender. Returns undefined if the reply is invalid.
 * @throws LocalFaultError, ConflictError
 */
export const verifyReply = <T extends object>(context: SyncContext, reply: PeerReply<T>): T | undefined => {
  const { peers, downloads, monitor, clock } = context;
  const { peer, bytes, durationMs } = reply;
  const { question: peerRequest, range, verify } = reply.request;
  const startedMs = clock.elapsed();
  try {
    const result = verify(bytes, peer);
    const blockCount = peerRequest.want === 'payloads' || peerRequest.want === 'blocks' ? range.to - range.from + 1 : 0;
    monitor.recordBandwidthUsage(bytes.length, peer);
    monitor.recordBlockDownloadTime(blockCount, durationMs);
    monitor.recordBlockValidationTime(blockCount, clock.elapsed() - startedMs);
    downloads.countVerified(peer, blockCount, bytes.length);
    peers.updateScore(peer, { bytes: bytes.length, durationMs, isUseful: true });
    return result;
  } catch (error) {
    downloads.waste(bytes.length);
    handlePeerError(context, peer, error);
    return undefined;
  }
};

/**
 * Returns the maximum reply size for a request. A single block may slightly exceed the normal size, and a chunk may
 * fill a whole message.
 */
const replySizeLimit = ({ want }: SyncPeerRequest): number =>
  want === 'chunk' ? messageBytesMax : replyBytesMax + largeBlockAllowanceBytes;

/**
 * Sends one request to a peer.
 * @throws PeerFaultError for a malformed reply, PeerUnavailableError, or any error thrown by the link
 */
export const requestFromPeer = (
  context: SyncContext,
  peer: PeerId,
  peerRequest: SyncPeerRequest,
  signal: AbortSignal,
): Promise<Uint8Array> => sendRequest(context, peer, peerRequest, deriveSignal(signal));

/** Returns the reply's bytes, decompressed if necessary. It also notes a busy peer, and its lowest block (`first`). */
const sendRequest = async (
  { link, peers, config, clock, inflate }: SyncContext,
  peer: PeerId,
  peerRequest: SyncPeerRequest,
  signal: AbortSignal,
): Promise<Uint8Array> => {
  const timeoutMs = peerRequest.want === 'head' ? config.connectionTimeoutMs : config.peerTimeoutMs;
  const canBeDeflated = inflate !== undefined && ['headers', 'payloads', 'blocks', 'chunk'].includes(peerRequest.want);
  const outgoingRequest = canBeDeflated ? ({ ...peerRequest, deflate: true } as SyncPeerRequest) : peerRequest;
  const ask = (requestSignal: AbortSignal) => link.ask(peer, outgoingRequest, { timeoutMs, signal: requestSignal });
  const reply = await deadline(clock, timeoutMs, ask, { what: `a reply from ${peer}`, signal });
  if (reply.refused === 'busy') peers.noteBusy(peer, Math.min(Math.max(reply.afterMs ?? 0, 1), config.peerTimeoutMs));
  else if (typeof reply.first === 'number') peers.noteRange(peer, { first: reply.first });
  if (reply.refused !== undefined) throw new PeerUnavailableError(reply.refused);
  const { bytes } = reply;
  if (!(bytes instanceof Uint8Array)) throw new PeerFaultError('malformed', 'no bytes');
  if (bytes.length > replySizeLimit(peerRequest)) throw new PeerFaultError('too_large', `${bytes.length} bytes`);
  if (reply.deflated !== true || inflate === undefined) return bytes;
  try {
    return inflate(bytes, replySizeLimit(peerRequest));
  } catch {
    throw new PeerFaultError('malformed', 'the reply could not be decompressed, or is too large');
  }
};

/**
 * Updates a peer's record after a failed request. A refusal (`away` in the metrics) costs the peer nothing, a useless
 * or missing reply lowers its score, and a provable fault also bans it.
 * @throws the error if it is this node's fault rather than the peer's
 */
export const handlePeerError = ({ peers, monitor, log }: SyncContext, peer: PeerId, error: unknown): void => {
  if (error instanceof ConflictError || error instanceof LocalFaultError || error instanceof StoreError) throw error;
  peers.noteError(peer, error);
  if (error instanceof PeerUnavailableError) {
    monitor.recordPeerFailure(peer, 'away');
    return;
  }
  peers.updateScore(peer, { bytes: 0, durationMs: 0, isUseful: false });
  if (!(error instanceof PeerFaultError || error instanceof WireError)) {
    monitor.recordPeerFailure(peer, error instanceof UselessReplyError ? 'useless' : 'silent');
    return;
  }
  const reason = error instanceof PeerFaultError ? error.reason : 'malformed';
  peers.blacklistUnreliablePeer(peer, reason);
  monitor.recordPeerFailure(peer, reason);
  log.warn('sync_peer_banned', { peer, reason, error: error.message });
};
