/** A consumer's table. It applies batches as the manual prescribes, and checks each one against the commits. */
import type { ActorChange, ChangeBatch } from '../../../../index.ts';
import type { Order } from './application.ts';
import { absent, type Commits, describeUnreadable, describeView } from './commits.ts';

export type Batch = ChangeBatch<Order['machine']>;

/** What is known about one call of `system.changes`. */
export interface Call {
  readonly release: Order;
  readonly limit: number;
  /** The feed's current read began at this moment or later. */
  readFrom: number;
}

export interface TableOptions {
  readonly commits: Commits;
  readonly violated: (message: string) => void;
  /** Whether a deposed leader may have answered a read that the servers cannot prove. */
  readonly mayReadStale: () => boolean;
  /** Whether a log was lost. Its successor reuses the indexes by which the feed recognises an unchanged record. */
  readonly mayRepeat: () => boolean;
  /** Whether the store may have lost the trace of a deletion that followed this moment. */
  readonly mayHaveLostDeletion: (moment: number) => boolean;
}

export const describeChange = (change: ActorChange<Order['machine']>): string => {
  if (change.status === 'deleted') return absent;
  if (change.status === 'unreadable') return describeUnreadable(change.key);
  return describeView(change.key, { ...change.view, status: change.status });
};

export class Table {
  readonly rows = new Map<string, { readonly state: string; readonly pass: string }>();
  cursor: string | undefined;
  isCurrent = false;
  /** The causes of the passes so far. */
  readonly passes: string[] = [];
  readonly #options: TableOptions;
  /** The release that made the cursor. */
  #release: Order | undefined;
  #pass: { readonly id: string; readonly from: number; hasEnded: boolean } | undefined;
  /** The table covers all commits up to this moment. */
  #coveredTo = 0;
  /** What an operator has done to the store since the table was last current. */
  #operation: { readonly name: string; readonly needsPass: boolean } | undefined;

  constructor(options: TableOptions) {
    this.#options = options;
  }

  /** Allows one pass, or demands it. */
  noteOperation(name: string, needsPass: boolean): void {
    if (this.#operation?.needsPass !== true) this.#operation = { name, needsPass };
    this.isCurrent = false;
  }

  stateOf(token: string): string {
    return this.rows.get(token)?.state ?? absent;
  }

  apply(batch: Batch, call: Call): void {
    const { violated } = this.#options;
    if (batch.changes.length > call.limit) violated(`a batch has ${batch.changes.length} changes`);
    if (batch.pass !== this.#pass?.id) this.#beginPass(batch.pass, call);
    else if (this.#operation?.needsPass) violated(`no pass has followed the operation '${this.#operation.name}'`);
    for (const change of batch.changes) {
      const state = describeChange(change);
      this.#checkChange(change.id, state, call);
      if (state === absent) this.rows.delete(change.id);
      else this.rows.set(change.id, { state, pass: batch.pass });
    }
    if (batch.endsPass) this.#sweep(call);
    this.cursor = batch.next;
    this.isCurrent = batch.isCurrent;
    this.#release = call.release;
    if (batch.isCurrent) this.#checkCurrent(call);
  }

  #findCauseOfPass({ release }: Call): string | undefined {
    if (this.#pass === undefined) return 'no cursor';
    if (!this.#pass.hasEnded) return 'interrupted pass';
    if (this.#operation !== undefined) return this.#operation.name;
    if (release !== this.#release) return 'deployment';
    return this.#options.mayHaveLostDeletion(this.#coveredTo) ? 'erasure' : undefined;
  }

  #beginPass(id: string, call: Call): void {
    const cause = this.#findCauseOfPass(call);
    if (cause === undefined) this.#options.violated('invariant 4: a pass has started without a cause');
    this.passes.push(cause ?? 'none');
    this.#pass = { id, from: call.readFrom, hasEnded: false };
    this.#operation = undefined;
  }

  #checkChange(token: string, state: string, { release }: Call): void {
    const { commits, violated, mayReadStale, mayRepeat } = this.#options;
    if (commits.lastMomentOf(release, token, state) < 0) violated(`invariant 2: ${state} was never committed`);
    const isDeletionOfUnknownId = state === absent && !this.rows.has(token);
    if (this.#pass?.hasEnded !== true || isDeletionOfUnknownId || mayReadStale() || mayRepeat()) return;
    if (!commits.hasChangedSince(token, this.#coveredTo))
      violated(`invariant 4: ${token} has not changed, but was delivered as ${state}`);
  }

  #sweep({ release }: Call): void {
    const { commits, violated, mayReadStale } = this.#options;
    const pass = this.#pass;
    if (pass === undefined) return;
    pass.hasEnded = true;
    for (const [token, row] of this.rows) {
      if (row.pass === pass.id) continue;
      this.rows.delete(token);
      if (commits.lastMomentOf(release, token, absent) < pass.from && !mayReadStale())
        violated(`invariant 3: the sweep has deleted ${token}, which existed throughout the pass`);
    }
  }

  #checkCurrent({ release, readFrom }: Call): void {
    const { commits, violated, mayReadStale } = this.#options;
    if (this.#pass?.hasEnded !== true) violated('a batch is current although its pass has not ended');
    this.#operation = undefined;
    if (mayReadStale()) return;
    this.#coveredTo = readFrom;
    for (const token of commits.tokens)
      if (commits.lastMomentOf(release, token, this.stateOf(token)) < readFrom)
        violated(
          `invariant 1: a current table has ${this.stateOf(token)} for ${token}, ` +
            `and the store has ${commits.currentState(release, token)}`,
        );
  }
}
