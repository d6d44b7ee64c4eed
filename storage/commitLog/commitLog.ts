/** Assembles the commit-log layout, in which all definitions of a namespace share a few streams. */
import { coalesced } from '../../timing/promises.ts';
import type { RecordChange } from '../actorStorage.ts';
import { CommitHold } from '../distributed/commitHold.ts';
import { dueHeader, shardNumbersOf, shardOf } from '../distributed/layout.ts';
import { outdatedError } from '../distributed/provenRead.ts';
import { readAll } from '../distributed/readAll.ts';
import { RecordTime, type Timestamp, timestampOf } from '../distributed/recordTime.ts';
import type { Layout, LayoutContext, ShardStore, ShardStoreOptions } from '../distributed/shardStore.ts';
import { SpaceReserve } from '../distributed/spaceReserve.ts';
import { tombstoneHeader } from '../distributed/tombstones.ts';
import { PairErasure } from './erasure.ts';
import { startHistoryExpiry } from './historyExpiry.ts';
import { LogReader } from './logReader.ts';
import { LogShard } from './logShard.ts';
import { logsOf, pairOf, recordFilter, recordsOf, shardNames, shardStreamsOf, tokenIn } from './names.ts';
import { createStreams } from './streams.ts';

/** The logs normally take half of their stream at most. Deletions stay in them while the record stream is full. */
const reservedShare = 0.15;

interface Due {
  readonly dueMs: number;
  readonly timestamp: Timestamp;
}

/** Returns the due times in a record stream, by shard and token, and the number of tombstones by shard. */
const scanDueTimes = async ({ broker, address, clock }: LayoutContext, pair: number) => {
  const shards = new Map<number, Map<string, Due>>();
  const tombstones = new Map<number, number>();
  const stream = broker.stream(recordsOf(address, pair).config.name);
  const options = { clock, from: 1, filter: recordFilter(address, pair), headersOnly: true };
  const reachedSeq = await readAll(stream, options, (message) => {
    if (message.header(tombstoneHeader) !== undefined) {
      const shard = shardOf(tokenIn(message.subject), address);
      tombstones.set(shard, (tombstones.get(shard) ?? 0) + 1);
    }
    const dueMs = message.header(dueHeader);
    if (dueMs === undefined) return;
    const token = tokenIn(message.subject);
    const due = shards.get(shardOf(token, address)) ?? new Map<string, Due>();
    shards.set(shardOf(token, address), due.set(token, { dueMs: Number(dueMs), timestamp: timestampOf(message) }));
  });
  return { shards, tombstones, reachedSeq };
};

/** @param historyMs the retention of history segments, or undefined if this process leaves their expiry to others */
export const commitLog = (context: LayoutContext, historyMs: number | undefined): Layout => {
  const { address, clock } = context;
  const records = new LogReader(context);
  const hold = new CommitHold(context);
  const createPair = (pair: number) => ({
    reserve: new SpaceReserve(context, logsOf(address, pair).config.name, reservedShare),
    erasure: new PairErasure(context, pair),
    // The server reads the whole stream for each scan, so the shards that are claimed together share one.
    dueTimes: coalesced(() => scanDueTimes(context, pair)),
  });
  const pairs = new Map<number, ReturnType<typeof createPair>>();
  let stopExpiry: (() => void) | undefined;
  let isClosed = false;

  const openShard = async (options: ShardStoreOptions): Promise<ShardStore> => {
    const { number, claimId } = options;
    const pair = pairs.get(pairOf(number)) ?? createPair(pairOf(number));
    pairs.set(pairOf(number), pair);
    const onDeleted = (count: number): void => pair.erasure.tombstones.add(count);
    const shard = await LogShard.open(context, { ...options, onDeleted });
    const commit = (change: RecordChange): Promise<void> => shard.commit(change);
    const { stream, writer, fenceName, previousOwner } = shard;
    return {
      ...{ stream, writer, fenceName, previousOwner },
      reserve: pair.reserve,
      readHung: () => shard.readHung(),
      setOwner: (processId) => shard.setOwner(processId),
      load: async () => {
        await shard.load();
        if (isClosed) return;
        pair.erasure.resume(number);
        if (Number.isFinite(historyMs)) stopExpiry ??= startHistoryExpiry(context, Number(historyMs));
      },
      verify: () => shard.verify(),
      get: (token) => shard.get(token),
      commit: (change) => (change.erases ? pair.erasure.eraseAfter(number, () => commit(change)) : commit(change)),
      dueTimes: async () => {
        const expected = context.watermarks.markOf(shardNames(address, number).savedSource);
        const logged = shard.loggedDueTimes();
        const time = new RecordTime(clock, claimId);
        const due = new Map<string, number>();
        const { shards, tombstones, reachedSeq } = await pair.dueTimes();
        if (reachedSeq < expected) {
          await shard.verify();
          throw outdatedError();
        }
        onDeleted(tombstones.get(number) ?? 0);
        for (const [token, { dueMs, timestamp }] of shards.get(number) ?? [])
          if (!logged.has(token)) due.set(token, dueMs - time.aheadMsOf(timestamp));
        for (const [token, dueMs] of logged) if (dueMs !== undefined) due.set(token, dueMs);
        return due;
      },
      erased: () => pair.erasure.erased(),
      finish: () => shard.finish(),
      end: () => shard.end(),
    };
  };

  return {
    createStreams: async () => {
      // A loss is reported when a shard is claimed.
      await createStreams(context, shardStreamsOf(address));
    },
    records,
    hold,
    hungSubjects: shardNumbersOf(address).map((number) => shardNames(address, number).hung),
    openShard,
    close: async () => {
      isClosed = true;
      records.close();
      hold.close();
      stopExpiry?.();
      await Promise.all(Array.from(pairs.values(), ({ erasure }) => erasure.close()));
    },
  };
};
