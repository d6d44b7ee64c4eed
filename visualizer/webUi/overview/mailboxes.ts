/** Remembers earlier mailbox sizes, so that a growing backlog is detected early. */
import type { ActorRow, MailboxSizes } from '../tree/rows.ts';

/** Mailbox sizes are compared with those from this long ago. */
const comparisonIntervalMs = 60_000;

export class MailboxHistory {
  earlier: MailboxSizes = new Map();
  #next: { readonly atMs: number; readonly waiting: MailboxSizes } | undefined;

  remember(atMs: number, rows: readonly ActorRow[]): void {
    if (this.#next !== undefined && atMs - this.#next.atMs < comparisonIntervalMs) return;
    this.earlier = this.#next?.waiting ?? new Map();
    this.#next = { atMs, waiting: new Map(rows.map(({ id, mailbox }) => [id, mailbox])) };
  }
}
