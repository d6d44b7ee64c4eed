/**
 * The resources that shards share if they use the same pair of streams: a log stream for commits, and a record stream
 * to which checkpoints copy them.
 */

import { coalesced } from '../../timing/promises.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { SpaceReserve } from '../distributed/space/spaceReserve.ts';
import { CommitLimiter } from './commitLimiter.ts';
import { describeLogStream } from './names.ts';
import type { RecordScan } from './recordScan.ts';
import { scanRecords } from './recordScan.ts';

/**
 * The fraction of a log stream's size limit that is reserved for deletions, which accumulate in the logs while the
 * record stream is full. Normal commits are unaffected, because the logs usually stay below half of the limit.
 */
const reservedFraction = 0.15;

export interface StreamPair {
  readonly reserve: SpaceReserve;
  readonly limiter: CommitLimiter;
  readonly scanRecords: () => Promise<RecordScan>;
}

export const createStreamPair = (context: LayoutContext, pair: number): StreamPair => ({
  reserve: new SpaceReserve(context, describeLogStream(context.address, pair).config.name, reservedFraction),
  limiter: new CommitLimiter(context.clock),
  // The server reads the whole stream for each scan, so the shards that are claimed together share one scan.
  scanRecords: coalesced(() => scanRecords(context, pair)),
});
