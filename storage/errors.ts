/**
 * Storage errors. There is one class, and callers distinguish errors by `code`.
 *
 * What happens when a write fails:
 * - Most writes can wait. The failure is logged and counted, the node continues with its in-memory state, and the next
 * write retries (actors/tryStore.ts, and runtime/durable/ for actor states).
 * - A validator that cannot store its term does not become the leader (actors/time/election.ts).
 * - Any other write throws to its caller, and an actor whose effect fails is restarted.
 * - Tables (storage/sqlite/tables.ts) roll back a transaction that cannot be committed. After a failed sync, its
 * changes are rejected but may survive, and the file is reopened before the next transaction.
 * - Keyed actors and jobs wait for free space.
 * - A file in a synced folder that cannot be written is retried (replication/replica/writing.ts).
 */
import { IsochronError } from '../protocol/errors.ts';

/** The error codes and their HTTP-like statuses. */
const statusByCode = {
  /** The disk is full and nothing was written. Retry when there is free space. */
  STORE_FULL: 507,
  /** The disk failed, and it is unknown whether anything was written. */
  STORE_FAILED: 500,
  /** Another process has this store open, so the node must not start. */
  STORE_LOCKED: 409,
  /** The file is not an Isochron store, or is corrupt beyond single entries. An operator must intervene. */
  STORE_UNREADABLE: 500,
  /** The store was used after it was closed, which is a bug in the caller. */
  STORE_CLOSED: 500,
  /** The store cannot hold this key or value, which is a bug in the caller. */
  STORE_INVALID: 400,
} as const;

export type StoreErrorCode = keyof typeof statusByCode;

export class StoreError extends IsochronError {
  declare readonly code: StoreErrorCode;
  /** The message without the file. */
  readonly reason: string;

  /** @param file the store's path, or `:memory:` */
  constructor(
    code: StoreErrorCode,
    file: string,
    message: string,
    cause?: unknown,
    details?: IsochronError['details'],
  ) {
    super(code, statusByCode[code], `${file}: ${message}`, {
      details: { file, ...details },
      ...(cause === undefined ? {} : { cause }),
    });
    this.reason = message;
  }
}

export const isStoreError = (error: unknown, code: StoreErrorCode): boolean =>
  error instanceof StoreError && error.code === code;
