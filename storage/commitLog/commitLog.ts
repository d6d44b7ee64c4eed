/**
 * Assembles the commit-log layout for one definition (a named kind of actor). In this layout, all definitions of a
 * namespace store their actors in a few shared streams.
 *
 * Each shard uses one pair of streams: commits are appended to a log stream, and checkpoints copy them to a record
 * stream. `storage/README.md` describes the design.
 */

import type { RecordSource } from '../actorStorage.ts';
import { CommitPause } from '../distributed/commitPause.ts';
import { shardNumbersOf } from '../distributed/layout.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { noSignature } from '../rollout.ts';
import { StreamPairEraser } from './erasure.ts';
import { startHistoryExpiry } from './historyExpiry.ts';
import { LogReader } from './logReader.ts';
import { type LogObserver, LogShard, type OpenShardOptions } from './logShard.ts';
import { shardNames, shardStreamConfigs, streamPairNumber } from './names.ts';
import type { StreamPair } from './streamPair.ts';
import { createStreamPair } from './streamPair.ts';
import { createStreams } from './streams.ts';

/** The stored records of one definition, as one process uses them. */
export interface CommitLog {
  /** Delays commits while a backup takes its snapshot. */
  readonly commitPause: CommitPause;
  readonly records: RecordSource;
  /** For each shard, the subject on which a watchdog records a hung dispatch. */
  readonly hungSubjects: readonly string[];
  /** Creates the log streams and the record streams. A lost stream is not recreated. */
  createStreams(): Promise<void>;
  /** Opens a shard in preparation for a claim. @throws StorageLostError */
  openShard(options: OpenShardOptions): Promise<LogShard>;
  /** Stops the background work. It resolves when the work in progress has ended. */
  close(): Promise<void>;
}

interface CommitLogOptions {
  /** The retention of history segments, or undefined if this process leaves their expiry to others. */
  readonly historyMs?: number | undefined;
  /** How long finished actors are retained. */
  readonly keepMs?: number | undefined;
  /** A signature of the definition's schedules and state migration. */
  readonly deployment?: string | undefined;
}

export const openCommitLog = (
  context: LayoutContext,
  { historyMs, keepMs = Number.POSITIVE_INFINITY, deployment = noSignature }: CommitLogOptions,
): CommitLog => {
  const { address } = context;
  const records = new LogReader(context);
  const commitPause = new CommitPause(context);
  const pairs = new Map<number, StreamPair & { readonly erasure: StreamPairEraser }>();
  let stopExpiry: (() => void) | undefined;
  let isClosed = false;

  const openShard = (options: OpenShardOptions): Promise<LogShard> => {
    const { number } = options;
    const streamPairIndex = streamPairNumber(number);
    const pair = pairs.get(streamPairIndex) ?? {
      ...createStreamPair(context, streamPairIndex),
      erasure: new StreamPairEraser(context, streamPairIndex),
    };
    pairs.set(streamPairIndex, pair);
    const onLoaded = (): LogObserver | undefined => {
      if (isClosed) return undefined;
      pair.erasure.resume(number);
      if (Number.isFinite(historyMs)) stopExpiry ??= startHistoryExpiry(context, Number(historyMs));
      return records.observeOwnedShard(number);
    };
    return LogShard.open(context, {
      ...options,
      pair,
      onLoaded,
      erasure: pair.erasure,
      keepMs: Math.max(0, keepMs),
      deployment,
    });
  };

  return {
    createStreams: async () => {
      // `createStreams` returns an error if a stream has lost data. Ignore it here, because claiming a shard reports it
      // too.
      await createStreams(context, shardStreamConfigs(address));
    },
    records,
    commitPause,
    hungSubjects: shardNumbersOf(address).map((number) => shardNames(address, number).hung),
    openShard,
    close: async () => {
      isClosed = true;
      records.close();
      commitPause.close();
      stopExpiry?.();
      await Promise.all(Array.from(pairs.values(), ({ erasure }) => erasure.close()));
    },
  };
};
