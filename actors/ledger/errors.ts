/** What can go wrong while a chain is followed. Each class says who is at fault, and so what follows (docs/ledger.md). */
import { IsochronError } from '../../protocol/errors.ts';
import type { Reply } from '../../protocol/ledger/verbs.ts';
import type { BlockRange } from './chain.ts';

/** An argument makes no sense; `details.field` names it. */
export class SyncArgumentError extends IsochronError {
  constructor(field: string, message: string) {
    super('SYNC_ARGUMENT_INVALID', 400, `${field}: ${message}`, { details: { field } });
  }
}

/** A block as databases give it. @throws SyncArgumentError for what has no bytes */
export const blockBytesOf = (field: string, value: unknown): Uint8Array => {
  if (value instanceof Uint8Array) return value;
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  throw new SyncArgumentError(field, `a block must be a Uint8Array, got ${value === null ? 'null' : typeof value}`);
};

/** Faults that only the peer itself can have caused. */
export type BlacklistReason = 'bad_proof' | 'bad_blocks' | 'bad_snapshot' | 'malformed' | 'too_large';

/** A peer has sent what no honest one would. */
export class PeerFaultError extends IsochronError {
  readonly reason: BlacklistReason;

  constructor(reason: BlacklistReason, detail: string, cause?: unknown) {
    super('SYNC_PEER_FAULT', 502, `${reason}: ${detail}`, { cause, details: { reason } });
    this.reason = reason;
  }
}

/** A peer cannot help now, through no fault of its own. */
export class PeerAwayError extends IsochronError {
  readonly refused: Reply['refused'];

  constructor(refused: Reply['refused']) {
    super('SYNC_PEER_AWAY', 503, `the peer is of no help now: ${refused}`);
    this.refused = refused;
  }
}

/** A reply without a fault that can be proved, but of no use: the score of the peer falls. */
export class UselessReplyError extends IsochronError {
  constructor(what: string, cause?: unknown) {
    super('SYNC_REPLY_USELESS', 502, what, { cause });
  }
}

/** What the peers said last, for errors that they cause together. */
export interface PeersFault {
  readonly text: string;
  readonly cause: unknown;
}

/** Too few peers have answered to know the end of the chain. */
export class TooFewPeersError extends IsochronError {
  constructor({ text, cause }: PeersFault) {
    super('TOO_FEW_PEERS', 503, `too few peers have told their last block: ${text}`, { cause });
  }
}

/** No peer can give a range now. */
export class NoPeerError extends IsochronError {
  constructor({ from, to }: BlockRange, { text, cause }: Partial<PeersFault> = {}) {
    const why = text === undefined ? '' : `: ${text}`;
    super('NO_SYNC_PEER', 503, `no peer gives blocks ${from} to ${to} now${why}`, { cause, details: { from, to } });
  }
}

/** This node cannot go on: its state differs from that of the chain, or its disk fails. No peer is blamed. */
export class LocalFaultError extends IsochronError {
  constructor(message: string, cause?: unknown) {
    super('SYNC_LOCAL_FAULT', 500, message, { cause });
  }
}

/** Two different blocks of one height are both proved final: more than a third of the validators have cheated. */
export class ConflictError extends IsochronError {
  constructor(height: number) {
    super('LEDGER_CONFLICT', 409, `two final blocks of height ${height}: this node stops and keeps both proofs`, {
      details: { height },
    });
  }
}

/** The store has lost a block: its entry is damaged. The next look at the peers gets it back. */
export class MissingBlockError extends IsochronError {
  constructor(height: number) {
    super('BLOCK_LOST', 503, `the disk has lost block ${height}`, { details: { height } });
  }
}
