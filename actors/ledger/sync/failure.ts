/** Explains why a sync cannot continue, and classifies failures as transient or permanent. */
import { errorText } from '../../../protocol/errors.ts';
import { WireError } from '../../../protocol/tlv.ts';
import type { BlockRange, PeerId } from '../chain.ts';
import { NoPeerError, type PeerErrorSummary, PeerFaultError, TooFewPeersError, UselessReplyError } from '../errors.ts';
import type { SyncContext } from './context.ts';

const listedPeersMax = 3;

/** Summarises the most recent error of every peer. */
export const summarizePeerErrors = ({ peers, chain }: Pick<SyncContext, 'peers' | 'chain'>): PeerErrorSummary => {
  const { all: peerNames } = peers;
  if (peerNames.length === 0) return { text: 'no known peers', cause: undefined };
  const peersByError = new Map<string, PeerId[]>();
  for (const peer of peerNames) {
    const error = peers.errorOf(peer);
    const banReason = peers.bannedFor(peer);
    const fallbackText = banReason === undefined ? 'no answer' : `temporarily banned (${banReason})`;
    const text = error === undefined ? fallbackText : formatErrorWithCause(error);
    peersByError.set(text, [...(peersByError.get(text) ?? []), peer]);
  }
  const parts = [...peersByError].slice(0, listedPeersMax).map(([text, names]) => `${formatPeerNames(names)}: ${text}`);
  const errors = peerNames.map((peer) => peers.errorOf(peer));
  const areAllFaulty = errors.every((error) => error instanceof PeerFaultError);
  const hint = `. If every peer fails like this, the fault is probably local: check the chain name ('${chain}'), \`validators\` and \`format\``;
  return { text: parts.join('; ') + (areAllFaulty ? hint : ''), cause: errors.find((error) => error !== undefined) };
};

export const noPeerError = (context: Pick<SyncContext, 'peers' | 'chain'>, range: BlockRange): NoPeerError =>
  new NoPeerError(range, summarizePeerErrors(context));

/** Formats an error together with its cause. Errors such as `fetch failed` give the reason only in the cause. */
const formatErrorWithCause = (error: unknown): string => {
  const text = errorText(error);
  const { cause } = Object(error) as { readonly cause?: unknown };
  return cause === undefined || text.includes(errorText(cause)) ? text : `${text}: ${errorText(cause)}`;
};

const formatPeerNames = (names: readonly PeerId[]): string =>
  names.slice(0, listedPeersMax).join(', ') +
  (names.length > listedPeersMax ? ` and ${names.length - listedPeersMax} more` : '');

/**
 * Checks whether a failure is transient. Unreachable peers come back, but an application error, a full disk or a wrong
 * chain name does not go away by itself.
 */
const isTransient = (failure: unknown, { peers }: Pick<SyncContext, 'peers'>): boolean =>
  (failure instanceof TooFewPeersError || failure instanceof NoPeerError) &&
  (peers.all.length === 0 || peers.all.some((peer) => isUnreachable(peers.errorOf(peer))));

/**
 * Checks whether an error means that a peer was unreachable. Network errors have a code or are timeouts, while a
 * programming error in `ask` is neither.
 */
const isUnreachable = (error: unknown): boolean => {
  if (error === undefined) return true;
  if (error instanceof PeerFaultError || error instanceof UselessReplyError || error instanceof WireError) return false;
  const { code, name, cause } = Object(error) as {
    readonly code?: unknown;
    readonly name?: unknown;
    readonly cause?: unknown;
  };
  if (cause !== undefined) return isUnreachable(cause);
  const isProgrammingError = error instanceof TypeError || error instanceof RangeError;
  return !isProgrammingError && (typeof code === 'string' || name === 'AbortError' || name === 'TimeoutError');
};

/** Number of consecutive failures after which `startSync` gives up. They take about four seconds. */
const consecutiveFailuresMax = 4;

/** Tracks the failures of a sync. */
export class FailureTracker {
  readonly #context: Pick<SyncContext, 'blocks' | 'callbacks' | 'feed' | 'log' | 'peers'>;
  /** The most recent error. The statecharts carry only its code. */
  last: unknown;
  /** Number of consecutive failures during which neither the block store nor the application's database advanced. */
  #consecutiveFailures = 0;
  /** The sum of the block store's and the database's heights at the last failure. */
  #lastHeightSum = 0;

  constructor(context: SyncContext) {
    this.#context = context;
  }

  /** Whether the sync keeps failing for a reason that is not transient. */
  get isPermanent(): boolean {
    return this.#consecutiveFailures >= consecutiveFailuresMax && !isTransient(this.last, this.#context);
  }

  /** Resets the failure count for a new sync request. */
  reset(): void {
    this.#consecutiveFailures = 0;
  }

  /** Runs work, and records the error if it fails without having been cancelled. */
  async track<T>(signal: AbortSignal, work: () => T | Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (!signal.aborted && this.#context.callbacks.stopReason === undefined) this.record(error);
      throw error;
    }
  }

  record(failure: unknown): void {
    const previousError = errorText(this.last);
    const error = errorText(failure);
    this.last = failure;
    const { blocks, feed, log } = this.#context;
    const heightSum = blocks.height + (feed?.height ?? 0);
    this.#consecutiveFailures = heightSum > this.#lastHeightSum ? 1 : this.#consecutiveFailures + 1;
    this.#lastHeightSum = heightSum;
    if (error !== previousError && !isTransient(failure, this.#context)) log.error('sync_fault', { error });
  }
}
