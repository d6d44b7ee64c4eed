/**
 * Reads the headers of all records in a record stream, to rebuild a shard's index of due times, at which its actors
 * must next be activated.
 */

import { readDueMs, shardCountOf } from '../distributed/layout.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { readAll } from '../distributed/readAll.ts';
import type { Timestamp } from '../distributed/recordTime.ts';
import { copyTimestamp } from '../distributed/recordTime.ts';
import { tombstoneHeader } from '../distributed/space/tombstones.ts';
import { splitKeepingTokenIntact } from '../tokens.ts';
import { describeRecordStream, recordFilter } from './names.ts';

export interface ShardScan {
  /** The due time of each record that has one, by its encoded actor key. */
  readonly dueTimes: Map<string, { readonly dueMs: number; readonly timestamp: Timestamp }>;
  tombstoneCount: number;
  /** The number of pages that an earlier due index has left behind. */
  pageCount: number;
}

export interface RecordScan {
  readonly shard: (number: number) => ShardScan;
  /** The last sequence number that the scan has read. A stale replica may have ended the scan early. */
  readonly reachedSeq: number;
}

/** @param pair the number of the record stream, which is paired with a log stream */
export const scanRecords = async ({ broker, address, clock }: LayoutContext, pair: number): Promise<RecordScan> => {
  const scans = new Map<number, ShardScan>();
  const shard = (number: number): ShardScan => {
    const scan = scans.get(number) ?? { dueTimes: new Map(), tombstoneCount: 0, pageCount: 0 };
    scans.set(number, scan);
    return scan;
  };
  const { config, prefix } = describeRecordStream(address, pair);
  const options = { clock, from: 1, filter: recordFilter(address, pair), headersOnly: true };
  const reachedSeq = await readAll(broker.stream(config.name), options, (message) => {
    const [number, kind, subjectSuffix = ''] = splitKeepingTokenIntact(message.subject.slice(prefix.length));
    // The subject is `<shard>.due.<page>` for a page of the due index, and `<hash slot>.of.<token>` for a record.
    if (kind === 'due') {
      const scan = shard(Number(number));
      scan.pageCount = Math.max(scan.pageCount, Number(subjectSuffix) + 1);
    } else if (kind === 'of') {
      const scan = shard(Number(number) % shardCountOf(address));
      const dueMs = readDueMs(message);
      if (dueMs !== undefined) scan.dueTimes.set(subjectSuffix, { dueMs, timestamp: copyTimestamp(message) });
      if (message.header(tombstoneHeader) !== undefined) scan.tombstoneCount++;
    }
  });
  return { shard, reachedSeq };
};
