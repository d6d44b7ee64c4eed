/**
 * Sends a request to the best peer, and fails over to the next one. Every reply is verified, and a bad reply counts
 * against its sender.
 */
import { type Question, replyBytesMax } from '../../../protocol/ledger/verbs.ts';
import { WireError } from '../../../protocol/tlv.ts';
import { StoreError } from '../../../storage/errors.ts';
import { deadline, delay } from '../../../timing/waiting.ts';
import type { BlockRange, PeerId } from '../chain.ts';
import {
  ConflictError,
  LocalFaultError,
  NoPeerError,
  PeerFaultError,
  PeerUnavailableError,
  UselessReplyError,
} from '../errors.ts';
import type { SyncContext } from './context.ts';
import { summarizePeerErrors } from './failure.ts';

export interface FetchRequest<T> {
  readonly question: Question;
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

/** Minimum wait before a busy peer is asked again. */
const busyBackoffMsMin = 50;

/**
 * Asks the best peer, and fails over to the next one.
 * @throws NoPeerError, LocalFaultError, ConflictError
 */
export const fetchFromPeers = async <T>(
  context: SyncContext,
  request: FetchRequest<T>,
  signal: AbortSignal,
): Promise<T> => {
  const { peers, downloads, config, clock } = context;
  const { range, isEligible: isEligiblePeer = (peer: PeerId) => peers.hasBlocks(peer, range) } = request;
  const failed = new Set<PeerId>();
  const isCandidate = (peer: PeerId): boolean => !failed.has(peer) && isEligiblePeer(peer);
  const startedMs = clock.elapsed();
  while (failed.size < config.retryAttempts) {
    const peer = peers.choose(isCandidate);
    if (peer === undefined) {
      // As long as other downloads are making progress, a busy peer is worth waiting for.
      const remainingMs = Math.max(startedMs, downloads.lastMs) + config.peerTimeoutMs - clock.elapsed();
      const waitMs = Math.max(busyBackoffMsMin, peers.busyForMs(isCandidate) ?? Number.POSITIVE_INFINITY);
      if (waitMs > remainingMs) break;
      await delay(clock, waitMs, signal);
      continue;
    }
    const result = await fetchFrom(context, peer, { ...request, isRepeated: failed.size > 0 }, signal);
    if (result !== undefined) return result.value;
    if (peers.checkPeerHealth(peer) !== 'busy') failed.add(peer);
  }
  throw new NoPeerError(range, summarizePeerErrors(context));
};

/** Fetches from one peer. Returns undefined if that peer fails. */
const fetchFrom = async <T>(
  context: SyncContext,
  peer: PeerId,
  request: FetchRequest<T> & { readonly isRepeated: boolean },
  signal: AbortSignal,
): Promise<{ readonly value: T } | undefined> => {
  const { question, range, bytes: expected = 0, verify, isRepeated } = request;
  const { ask = (one: PeerId, requestSignal: AbortSignal) => requestFromPeer(context, one, question, requestSignal) } =
    request;
  const { peers, downloads, monitor, clock, config } = context;
  let received = 0;
  let startedMs = clock.elapsed();
  peers.asked(peer);
  downloads.begun(isRepeated);
  try {
    const waitMs = downloads.take(peer, expected);
    if (waitMs > 0) await delay(clock, waitMs, signal);
    startedMs = clock.elapsed();
    const bytes = await ask(peer, signal);
    received = bytes.length;
    const arrivedMs = clock.elapsed();
    const value = verify(bytes, peer);
    const blocks = question.want === 'payloads' || question.want === 'blocks' ? range.to - range.from + 1 : 0;
    monitor.recordBandwidthUsage(received, peer);
    monitor.recordBlockDownloadTime(blocks, arrivedMs - startedMs);
    monitor.recordBlockValidationTime(blocks, clock.elapsed() - arrivedMs);
    downloads.done(peer, blocks, received);
    peers.recordPeerPerformance(peer, { bytes: received, durationMs: arrivedMs - startedMs, isUseful: true });
    return { value };
  } catch (error) {
    downloads.failed(received);
    if (signal.aborted) {
      peers.release(peer);
      throw error;
    }
    handlePeerError(context, peer, error);
    return undefined;
  } finally {
    downloads.notePace((clock.elapsed() - startedMs) / config.peerTimeoutMs, received);
    downloads.take(peer, received - expected);
  }
};

/**
 * Returns the maximum reply size for a request. A single block may slightly exceed the normal size, and a chunk from an
 * older version may fill a whole message.
 */
const bytesMaxOf = ({ want }: Question): number => (want === 'chunk' ? 1_048_576 : replyBytesMax + 131_072);

/**
 * Sends one request to a peer.
 * @throws PeerFaultError for a malformed reply, PeerUnavailableError, or any error thrown by the link
 */
export const requestFromPeer = async (
  { link, peers, config, clock, inflate }: SyncContext,
  peer: PeerId,
  question: Question,
  signal: AbortSignal,
): Promise<Uint8Array> => {
  const timeoutMs = question.want === 'head' ? config.connectionTimeoutMs : config.peerTimeoutMs;
  const canBeDeflated = inflate !== undefined && ['headers', 'payloads', 'blocks', 'chunk'].includes(question.want);
  const outgoing = canBeDeflated ? ({ ...question, deflate: true } as Question) : question;
  const ask = (requestSignal: AbortSignal) => link.ask(peer, outgoing, { timeoutMs, signal: requestSignal });
  // Derive a separate signal, because hundreds of concurrent requests would add too many listeners to one.
  const derivedSignal = AbortSignal.any([signal]);
  const reply = await deadline(clock, timeoutMs, ask, { what: `a reply from ${peer}`, signal: derivedSignal });
  if (reply.refused === 'busy') peers.noteBusy(peer, Math.min(Math.max(reply.afterMs ?? 0, 1), config.peerTimeoutMs));
  else if (typeof reply.first === 'number') peers.noteRange(peer, { first: reply.first });
  if (reply.refused !== undefined) throw new PeerUnavailableError(reply.refused);
  const { bytes } = reply;
  if (!(bytes instanceof Uint8Array)) throw new PeerFaultError('malformed', 'no bytes');
  if (bytes.length > bytesMaxOf(question)) throw new PeerFaultError('too_large', `${bytes.length} bytes`);
  if (reply.deflated !== true || inflate === undefined) return bytes;
  try {
    return inflate(bytes, bytesMaxOf(question));
  } catch {
    throw new PeerFaultError('malformed', 'the reply could not be decompressed, or is too large');
  }
};

/**
 * Updates a peer's record after a failed request.
 * @throws the error if it is this node's fault rather than the peer's
 */
export const handlePeerError = ({ peers, monitor, log }: SyncContext, peer: PeerId, error: unknown): void => {
  if (error instanceof ConflictError || error instanceof LocalFaultError || error instanceof StoreError) throw error;
  peers.noteError(peer, error);
  if (error instanceof PeerUnavailableError) {
    peers.release(peer);
    monitor.recordPeerFailure(peer, 'away');
    return;
  }
  peers.recordPeerPerformance(peer, { bytes: 0, durationMs: 0, isUseful: false });
  if (!(error instanceof PeerFaultError || error instanceof WireError)) {
    monitor.recordPeerFailure(peer, error instanceof UselessReplyError ? 'useless' : 'silent');
    return;
  }
  const reason = error instanceof PeerFaultError ? error.reason : 'malformed';
  peers.blacklistUnreliablePeer(peer, reason);
  monitor.recordPeerFailure(peer, reason);
  log.warn('sync_peer_banned', { peer, reason, error: error.message });
};
