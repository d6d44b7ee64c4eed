/** The types of the change feed, which `system.changes` returns and `durable/` implements. */
import type { AnyStateMachine } from 'xstate';
import type { View } from '../machine/view.ts';

/** Options for `system.changes`. */
export interface ChangesOptions {
  /** The `next` of the last batch that was applied. Without it, the feed begins with a pass over all actors. */
  readonly after?: string | undefined;
  /** The maximum number of changes in a batch. The default is 500. A batch also ends at 4 MB of stored data. */
  readonly limit?: number | undefined;
  /** The polling interval, in milliseconds. The default is 500. */
  readonly everyMs?: number | undefined;
  /** Ends the feed without an error. */
  readonly signal?: AbortSignal | undefined;
}

/** An actor's latest committed state, or its deletion. An `unreadable` state is damaged, or cannot be resumed. */
export type ActorChange<M extends AnyStateMachine = AnyStateMachine> = {
  /** Identifies the actor even after its deletion, when a long key is no longer known. */
  readonly id: string;
} & (
  | { readonly status: 'active' | 'done'; readonly key: string; readonly view: View<M> }
  | { readonly status: 'unreadable'; readonly key: string; readonly view?: undefined }
  | { readonly status: 'deleted'; readonly key?: undefined; readonly view?: undefined }
);

/** Changes to apply in one transaction, together with the cursor. */
export interface ChangeBatch<M extends AnyStateMachine = AnyStateMachine> {
  /** The changes, which must be applied in this order. */
  readonly changes: readonly ActorChange<M>[];
  /** Identifies the latest pass over all actors. Store it in each row that you write. */
  readonly pass: string;
  /** Whether this batch completes that pass. If so, apply it and then delete all rows with another `pass`. */
  readonly endsPass: boolean;
  /** Whether the batches so far cover every commit from before the feed's latest read began. */
  readonly isCurrent: boolean;
  /** An opaque cursor, which differs in every batch. Store it, and pass it as `after` to continue. */
  readonly next: string;
}
