/** The errors of ledger sync. Each class identifies who is at fault, which determines the response (docs/ledger.md). */
import { IsochronError } from '../../protocol/errors.ts';
import type { SyncPeerReply } from '../../protocol/ledger/verbs.ts';
import type { BlockRange } from './chain.ts';

/** An argument is invalid. `details.field` names it. */
export class SyncArgumentError extends IsochronError {
  constructor(field: string, message: string) {
    super('SYNC_ARGUMENT_INVALID', 400, `${field}: ${message}`, { details: { field } });
  }
}

/**
 * Converts a block from the types that databases return.
 * @throws SyncArgumentError if the value is not binary data
 */
export const toBlockBytes = (field: string, value: unknown): Uint8Array => {
  if (value instanceof Uint8Array) return value;
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  throw new SyncArgumentError(field, `a block must be a Uint8Array, got ${value === null ? 'null' : typeof value}`);
};

/** Faults that only the peer itself can have caused. */
export type BlacklistReason = 'bad_proof' | 'bad_blocks' | 'bad_snapshot' | 'malformed' | 'too_large';

/** A peer sent something that no honest peer would send. */
export class PeerFaultError extends IsochronError {
  readonly reason: BlacklistReason;

  constructor(reason: BlacklistReason, detail: string, cause?: unknown) {
    super('SYNC_PEER_FAULT', 502, `${reason}: ${detail}`, { cause, details: { reason } });
    this.reason = reason;
  }
}

/** A peer cannot serve a request at the moment, through no fault of its own. */
export class PeerUnavailableError extends IsochronError {
  readonly refused: SyncPeerReply['refused'];

  constructor(refused: SyncPeerReply['refused']) {
    super('SYNC_PEER_AWAY', 503, `the peer cannot serve the request now: ${refused}`);
    this.refused = refused;
  }
}

/** A reply was useless but not provably malicious. The peer's score is lowered. */
export class UselessReplyError extends IsochronError {
  constructor(message: string, cause?: unknown) {
    super('SYNC_REPLY_USELESS', 502, message, { cause });
  }
}

/** A peer cannot be used yet. This is normal while a new cluster's validators are starting. */
export class OriginPendingError extends IsochronError {
  constructor() {
    super('SYNC_PEER_AWAY', 503, "it has not sent the cluster's first membership");
  }
}

/** A summary of the peers' most recent errors. */
export interface PeerErrorSummary {
  readonly text: string;
  readonly cause: unknown;
}

/** Too few peers have replied to determine the chain tip. */
export class TooFewPeersError extends IsochronError {
  constructor({ text, cause }: PeerErrorSummary) {
    super('TOO_FEW_PEERS', 503, `too few peers have reported their last block: ${text}`, { cause });
  }
}

/** No peer can currently serve a range of blocks. */
export class NoPeerError extends IsochronError {
  constructor({ from, to }: BlockRange, { text, cause }: Partial<PeerErrorSummary> = {}) {
    const suffix = text === undefined ? '' : `: ${text}`;
    super('NO_SYNC_PEER', 503, `no peer can serve blocks ${from} to ${to} now${suffix}`, {
      cause,
      details: { from, to },
    });
  }
}

/** This node cannot continue, because its state differs from the chain's or its disk is failing. No peer is blamed. */
export class LocalFaultError extends IsochronError {
  constructor(message: string, cause?: unknown) {
    super('SYNC_LOCAL_FAULT', 500, message, { cause });
  }
}

/** The sync was stopped or closed, or it halted because two final blocks have the same height. */
export class SyncEndedError extends IsochronError {
  constructor(state: string, reason: string | null) {
    super('SYNC_ENDED', 409, `sync is ${state}${reason === null ? '' : ` (${reason})`}`);
  }
}

/** A callback of the application is taking unusually long. The status reports this, and it is never thrown. */
export class SlowCallbackError extends IsochronError {
  constructor(name: string, openMs: number) {
    super('SYNC_CALLBACK_SLOW', 503, `\`${name}\` has not returned for ${Math.floor(openMs / 1_000)} s`);
  }
}

/**
 * Two different blocks at the same height both have finality proofs, so more than a third of the validators are faulty.
 */
export class ConflictError extends IsochronError {
  constructor(height: number) {
    super(
      'LEDGER_CONFLICT',
      409,
      `conflicting final blocks at height ${height}: this node has halted and saved both proofs`,
      {
        details: { height },
      },
    );
  }
}

/** A block is missing because its store entry is corrupt. It is fetched again the next time the peers are polled. */
export class MissingBlockError extends IsochronError {
  constructor(height: number) {
    super('BLOCK_LOST', 503, `block ${height} is missing from local storage`, { details: { height } });
  }
}

/** A validator that has the only copy of the ledger has lost committed blocks. */
export class LedgerLostError extends IsochronError {
  constructor(reason: string) {
    const remedy = "Restore the node's store, or run isochron ledger start --accept-loss";
    super('LEDGER_LOST', 409, `the only copy of the ledger is incomplete: ${reason}. ${remedy}`);
  }
}
