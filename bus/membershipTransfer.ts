/**
 * Downloads a signed membership in pieces, for nodes, commands and clients. As one message, a large membership would
 * block a slow link for minutes, together with the beacons and pings that keep its connection alive.
 *
 * One piece is in flight at a time. Pieces grow until they add a noticeable delay, as in delay-based congestion
 * control. The download has no overall timeout, and fails only when it stops making progress. The caller must verify
 * the result.
 */
import { IsochronError } from '../protocol/errors.ts';
import type { VerbReply } from '../protocol/verbs.ts';
import { askVerb, type RequestSender } from './askVerb.ts';
import { ReplyInvalidError } from './errors.ts';

/** The smallest piece takes about a second at 9.6 kbit/s. */
const pieceCharsMin = 1_000;
const pieceCharsMax = 32_000;
/** Pieces grow while they add less than this to the round trip, and shrink if they add twice as much. */
const targetDelayMs = 250;
const fastLinkMs = 50;
const growthFactors = { fastLink: 8, initial: 2, afterCongestion: 1.1 };
const firstTimeoutMs = 3_000;
const timeoutMinMs = 1_000;
const timeoutMaxMs = 50_000;
const timeoutFactor = 3;
/** How long a link may take to deliver a late piece and one more small reply. */
const drainTimeoutMs = 10_000;
/** The limit for consecutive timeouts, and for restarts because the membership has changed. */
const setbacksMax = 3;

type Piece = NonNullable<VerbReply<'membership.get'>['piece']>;

export interface TransferLink {
  readonly bus: RequestSender;
  readonly clock: { now(): number };
}

/** The text received so far. Passing it to another download resumes the transfer, even from another node. */
export interface TransferProgress {
  /** Selects a membership that a rebuild has superseded. The default is the node's current one. */
  readonly hash?: string;
  received?: Piece | undefined;
}

/** Chooses the size and the timeout of the next piece. */
class PieceWindow {
  length = pieceCharsMin;
  timeoutMs = firstTimeoutMs;
  #fastestMs = Number.POSITIVE_INFINITY;
  #growthFactor = growthFactors.initial;

  recordReply(elapsedMs: number): void {
    this.#fastestMs = Math.min(this.#fastestMs, elapsedMs);
    this.timeoutMs = Math.min(timeoutMaxMs, timeoutMinMs + timeoutFactor * elapsedMs);
    const addedMs = elapsedMs - this.#fastestMs;
    if (elapsedMs < fastLinkMs) this.#resize(growthFactors.fastLink);
    else if (addedMs < targetDelayMs) this.#resize(this.#growthFactor);
    else if (addedMs > 2 * targetDelayMs) this.#shrink();
  }

  recordTimeout(): void {
    this.timeoutMs = Math.min(timeoutMaxMs, timeoutFactor * this.timeoutMs);
    this.#shrink();
  }

  #shrink(): void {
    this.#growthFactor = growthFactors.afterCongestion;
    this.#resize(0.5);
  }

  #resize(factor: number): void {
    this.length = Math.min(pieceCharsMax, Math.max(pieceCharsMin, Math.round(factor * this.length)));
  }
}

const requestPiece = async (
  { bus, clock }: TransferLink,
  node: string,
  { hash, received }: TransferProgress,
  window: PieceWindow,
) => {
  const offset = received?.text.length ?? 0;
  for (let timeouts = 0; ; timeouts++) {
    const { length, timeoutMs } = window;
    const sentMs = clock.now();
    try {
      const request = { range: { offset, length }, ...(hash !== undefined && { hash }) };
      const reply = await askVerb(bus, node, 'membership.get', request, { timeoutMs });
      window.recordReply(Math.max(0, clock.now() - sentMs));
      const { piece } = reply;
      if (piece !== undefined && piece.text.length !== Math.min(length, Math.max(0, piece.totalLength - offset)))
        throw new ReplyInvalidError(node, 'membership.get', 'piece.text', 'expected the requested range');
      return reply;
    } catch (error) {
      if (!(error instanceof IsochronError) || error.code !== 'ASK_TIMEOUT' || timeouts === setbacksMax) throw error;
    }
    window.recordTimeout();
    // Replies arrive in order. After this one, the piece is no longer queued, so its retry cannot wait behind it.
    await fetchMembershipHash(bus, node, drainTimeoutMs);
  }
};

const parseEnvelope = (node: string, text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    throw new ReplyInvalidError(node, 'membership.get', 'piece.text', 'expected JSON');
  }
};

/**
 * Returns a node's membership envelope, unverified.
 * @throws ReplyInvalidError and the errors of `Bus.ask`
 */
export const downloadMembership = async (
  link: TransferLink,
  node: string,
  progress: TransferProgress = {},
): Promise<unknown> => {
  const window = new PieceWindow();
  let source = node;
  if (node === 'any') {
    // Requests to `any` are hedged, so only one character is requested there, to find a validator.
    const { envelope, piece } = await askVerb(link.bus, node, 'membership.get', { range: { offset: 0, length: 1 } });
    if (piece === undefined) return envelope;
    source = piece.node;
  }
  for (let restarts = 0; restarts <= setbacksMax; ) {
    const { received } = progress;
    const { envelope, piece } = await requestPiece(link, source, progress, window);
    progress.received = undefined;
    // A node that has no verified membership sends the whole envelope from its file.
    if (piece === undefined) return envelope;
    if (received !== undefined && (received.hash !== piece.hash || received.totalLength !== piece.totalLength)) {
      restarts++;
      continue;
    }
    const text = (received?.text ?? '') + piece.text;
    if (text.length === piece.totalLength) return parseEnvelope(source, text);
    progress.received = { ...piece, text };
  }
  throw new ReplyInvalidError(source, 'membership.get', 'piece.hash', 'the membership keeps changing');
};

/**
 * Returns the hash of a node's membership, or undefined if the node replies without one.
 * @throws the errors of `Bus.ask` if the node does not reply
 */
export const fetchMembershipHash = async (
  bus: RequestSender,
  node: string,
  timeoutMs: number,
): Promise<string | undefined> => {
  try {
    return (await askVerb(bus, node, 'membership.status', { brief: true }, { timeoutMs })).snapshot?.hash;
  } catch (error) {
    if (error instanceof IsochronError && ['UNKNOWN_VERB', 'BUS_DENIED', 'REPLY_INVALID'].includes(error.code))
      return undefined;
    throw error;
  }
};
