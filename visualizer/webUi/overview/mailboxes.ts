/** Remembers earlier mailbox sizes, so that a growing backlog is detected early. */
import type { ActorRow, MailboxSizes } from '../tree/rows.ts';

/** Mailbox sizes are compared with those from this long ago. */
const comparisonIntervalMs = 60_000;

export class MailboxHistory {
  baseline: MailboxSizes = new Map();
  #nextBaseline: { readonly atMs: number; readonly sizes: MailboxSizes } | undefined;

  record(atMs: number, rows: readonly ActorRow[]): void {
    if (this.#nextBaseline !== undefined && atMs - this.#nextBaseline.atMs < comparisonIntervalMs) return;
    this.baseline = this.#nextBaseline?.sizes ?? new Map();
    this.#nextBaseline = { atMs, sizes: new Map(rows.map(({ id, mailbox }) => [id, mailbox])) };
  }
}
