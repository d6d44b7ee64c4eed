/**
 * Changes the shard count of a definition (a named kind of actor) by replacing its shards' commit logs. No record is
 * copied, because its subject depends only on a hash of the actor's key. Every step can be repeated, so a change that
 * was killed continues when it is run again. The registry is a key that records each definition's shard count.
 *
 * 1. The registry says `resharding-<count>`, so no release opens the definition.
 * 2. Each log's changes are moved to the record stream (checkpointed), and the log is sealed (marked as retired). This
 *   also fences any process that is still running.
 * 3. Each new shard's log gets an entry with the new count, and its first owner will rebuild the due index.
 * 4. The registry says `shards-<count>`.
 */

import { isBrokerFailure } from '../broker.ts';
import { hashSlots, shardNumbersOf } from '../distributed/layout.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { currentView, outdatedError } from '../distributed/provenRead.ts';
import { inParallel } from '../distributed/readAll.ts';
import { Watermarks } from '../distributed/watermarks.ts';
import type { LogEntry, StoredEntry } from './logEntry.ts';
import { encodeEntry, sealedLogMarker } from './logEntry.ts';
import { readNewestEntry } from './logTail.ts';
import { checkpointUnowned } from './maintenanceClaim.ts';
import type { MigrationOptions } from './migration.ts';
import { retryStep } from './migration.ts';
import { shardNames } from './names.ts';
import { checkServerVersion, LayoutRegistry, readyState, reshardingState, reshardingTarget } from './registry.ts';

interface ReshardOptions extends MigrationOptions {
  readonly random: LayoutContext['random'];
}

const checkpointTimeoutMs = 120_000;
const concurrentShards = 4;
const emptyPayload = new Uint8Array();
/** Discards failure reports, because each failure also rejects the step in which it occurs. */
const reporter = { failed: () => {}, succeeded: () => {} };

/**
 * Changes the shard count of a definition, which no process may be running. An interrupted change to another count is
 * finished first.
 * @throws StorageLostError, LayoutUnavailableError, BrokerError
 */
export const reshard = async (options: ReshardOptions, shardCount: number): Promise<void> => {
  const { broker, address, clock } = options;
  const registry = new LayoutRegistry(broker, address, clock);
  checkServerVersion(broker, address.name);
  for (;;) {
    const state = await retryStep(clock, () => registry.state());
    if (state === readyState(shardCount)) return;
    const target = reshardingTarget(state);
    if (target === undefined) await checkpointAll(options, await retryStep(clock, () => registry.storedShardCount()));
    else await replaceLogs(options, target);
    const nextState = target === undefined ? reshardingState(shardCount) : readyState(target);
    await retryStep(clock, () => registry.replaceState(state, nextState));
  }
};

const forEachShard = (
  { clock }: ReshardOptions,
  shards: readonly number[],
  step: (shard: number) => Promise<void>,
): Promise<void> => inParallel(shards, concurrentShards, (shard) => retryStep(clock, () => step(shard)));

const contextFor = (options: ReshardOptions, storedShardCount: number | undefined) => ({
  ...options,
  reporter,
  address: { ...options.address, shardCount: options.broker.shardCount, storedShardCount },
});

/**
 * Checkpoints all logs before the registry changes, so that a full or damaged store fails while the old count still
 * works.
 */
const checkpointAll = (options: ReshardOptions, storedShardCount: number | undefined): Promise<void> => {
  const context = contextFor(options, storedShardCount);
  return forEachShard(options, shardNumbersOf(context.address), (number) =>
    checkpointUnowned(context, { number, timeoutMs: checkpointTimeoutMs }),
  );
};

const readCurrentEntry = async ({ broker, address, clock }: ReshardOptions, shard: number): Promise<StoredEntry> => {
  const { logs, log } = shardNames(address, shard);
  const stream = broker.stream(logs.name);
  return readNewestEntry(stream, log, await currentView(stream, clock));
};

/** Seals the old logs, and starts one log for each new shard (steps 2 and 3). */
const replaceLogs = async (options: ReshardOptions, shardCount: number): Promise<void> => {
  const registry = new LayoutRegistry(options.broker, options.address, options.clock);
  let highestIndex = 0;
  await forEachShard(options, hashSlots, async (number) => {
    const newestEntry = await readCurrentEntry(options, number);
    // Skip logs that already have the new count. Also skip empty logs: `checkpointAll` has written to every log that is
    // in use.
    if (newestEntry.index === 0 || newestEntry.shardCount === shardCount) return;
    // Stop if a concurrent run has finished the resharding, because the log may be in use again.
    if ((await registry.state()) !== reshardingState(shardCount)) return;
    if (newestEntry.shardCount !== sealedLogMarker)
      await checkpointUnowned(contextFor(options, newestEntry.shardCount), {
        number,
        timeoutMs: checkpointTimeoutMs,
        seals: true,
      });
    await cleanUpShard(options, number, number % shardCount);
  });
  await forEachShard(options, hashSlots, async (number) => {
    const { index } = await readCurrentEntry(options, number);
    highestIndex = Math.max(highestIndex, index);
  });
  const watermarks = new Watermarks(options);
  try {
    await forEachShard(options, hashSlots.slice(0, shardCount), (number) =>
      startLog(options, watermarks, { number, shardCount, highestIndex }),
    );
  } finally {
    await watermarks.close();
  }
};

/**
 * Empties an old shard's index of activation times, which contains actor keys. If the shard has a marker (a message
 * which says that a secure erasure is pending), that moves to the new shard.
 */
const cleanUpShard = async (
  { broker, address, clock }: ReshardOptions,
  number: number,
  newShardNumber: number,
): Promise<void> => {
  const names = shardNames(address, number);
  const records = broker.stream(names.records.name);
  const view = await currentView(records, clock);
  const { subjects } = await view.state(`${names.duePagePrefix}*`);
  for (const subject of Object.keys(subjects)) await records.append({ subject, data: emptyPayload });
  const marker = await view.last(names.erasure);
  if (marker === undefined || newShardNumber === number) return;
  await records.append({ subject: shardNames(address, newShardNumber).erasure, data: marker.data });
  await records.remove(marker.seq);
};

interface NewLog {
  readonly number: number;
  readonly shardCount: number;
  /** The highest entry index of all old logs. The new log starts above it, because indexes serve as record versions. */
  readonly highestIndex: number;
}

/** Writes the first entry of a new shard's log, unless an earlier run has. */
const startLog = async (
  options: ReshardOptions,
  watermarks: Watermarks,
  { number, shardCount, highestIndex }: NewLog,
): Promise<void> => {
  const { broker, address } = options;
  const names = shardNames(address, number);
  const newestEntry = await readCurrentEntry(options, number);
  if (newestEntry.shardCount === shardCount) return;
  if (newestEntry.index > 0 && newestEntry.shardCount !== sealedLogMarker) throw outdatedError();
  await watermarks.refresh();
  // Write a checkpoint marker after the old shards' final checkpoints. A replica that has this marker has all their
  // records.
  const checkpointSeq = await broker
    .stream(names.records.name)
    .append({ subject: names.checkpointMarker, data: emptyPayload });
  // The `saved` fields declare all earlier entries as checkpointed.
  const entry: LogEntry = {
    shardCount,
    index: highestIndex + 1,
    owner: newestEntry.owner,
    savedIndex: highestIndex,
    savedSeq: newestEntry.seq,
    checkpoint: [watermarks.generationOf(names.checkpointSource), checkpointSeq],
    changedIndex: highestIndex,
    // A change feed's cursor may be older than a deletion in the old logs, if an earlier shard count is used again.
    deletedIndex: highestIndex,
    changes: [],
  };
  const logSeq = await broker
    .stream(names.logs.name)
    .append({ subject: names.log, data: encodeEntry(entry) }, { lastSubjectSeq: newestEntry.seq })
    // Make a conflict retryable: it means that an earlier attempt arrived late, or that a secure erasure wrote to the
    // log.
    .catch((error: unknown) => Promise.reject(isBrokerFailure(error, 'conflict') ? outdatedError() : error));
  for (const source of [names.checkpointSource, names.records.name]) watermarks.raise(source, checkpointSeq);
  for (const source of [names.logSource, names.logs.name]) watermarks.raise(source, logSeq);
};
