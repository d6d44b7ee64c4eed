/** The events and results that ledger sync exchanges with its three strategies for fetching missing blocks. */

/** `height` is the last local block, and `targetHeight` is the block to catch up to. */
export type Heights = { readonly height: number; readonly targetHeight: number };
export type LocalHeight = Pick<Heights, 'height'>;
/** An inclusive range of block heights. */
export type HeightRange = { readonly from: number; readonly to: number };

export type StrategyEvent =
  /** Tells the strategy to fetch the blocks up to `targetHeight`, which has a finality proof. */
  | ({ readonly type: 'strategy.start' } & Heights)
  /** The sync has ended, or was stopped or restarted. Unfinished work is cancelled, and applied blocks remain. */
  | { readonly type: 'strategy.reset' };

/** `code` is the error code that ended the strategy, or null if all blocks have arrived. */
export type StrategyResult = { readonly code: string | null };

/**
 * The result of applying blocks. `isNextBlockRejected` is set if the block after `height` has invalid signatures. In a
 * custom block format, they can be checked only at this stage, because earlier blocks determine the validator set.
 */
export type ApplyResult = LocalHeight & { readonly isNextBlockRejected: boolean };

/** Returns the error code of a failed task. */
export const taskFailure = ({ event }: { readonly event: { readonly error: unknown } }): { readonly code: string } => ({
  code: (event.error as { readonly code?: string } | undefined)?.code ?? 'CRASH',
});

export const taskOutput = <Output>({ event }: { readonly event: { readonly output: Output } }): Output => event.output;

export const reportSuccess = { type: 'reportResult', params: { code: null } } as const;
export const reportFailure = { type: 'reportResult', params: taskFailure } as const;
