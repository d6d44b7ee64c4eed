/** What the shards of one definition share if they are in the same pair of a log stream and a record stream. */

import { coalesced } from '../../timing/promises.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { SpaceReserve } from '../distributed/space/spaceReserve.ts';
import { CommitLimiter } from './commitLimiter.ts';
import { logsOf } from './names.ts';
import type { RecordScan } from './recordScan.ts';
import { scanRecords } from './recordScan.ts';

/** The logs normally take half of their stream at most. Deletions stay in them while the record stream is full. */
const reservedShare = 0.15;

export interface StreamPair {
  readonly reserve: SpaceReserve;
  readonly limiter: CommitLimiter;
  readonly scanRecords: () => Promise<RecordScan>;
}

export const createStreamPair = (context: LayoutContext, pair: number): StreamPair => ({
  reserve: new SpaceReserve(context, logsOf(context.address, pair).config.name, reservedShare),
  limiter: new CommitLimiter(context.clock),
  // The server reads the whole stream for each scan, so the shards that are claimed together share one.
  scanRecords: coalesced(() => scanRecords(context, pair)),
});
