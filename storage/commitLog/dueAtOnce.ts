/**
 * Finds the actors that are due at once, without owning their shards and without reading any record. It reads a shard's
 * log first and its due index second: a due time that has left the log by then has reached the index.
 */
import { undefinedIfMissing } from '../broker.ts';
import { shardNumbersOf } from '../distributed/layout.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { currentView, outdatedError } from '../distributed/provenRead.ts';
import { inParallel } from '../distributed/readAll.ts';
import { decodePage } from './duePage.ts';
import { LogTail } from './logTail.ts';
import { shardNames } from './names.ts';
import { raiseCheckpointWatermark, readCheckpointed } from './readCheckpointed.ts';
import { checkShardCount } from './registry.ts';
import { shardGeneration } from './shardRecords.ts';

type ReadContext = Pick<LayoutContext, 'broker' | 'address' | 'clock' | 'watermarks'>;

const concurrentReads = 16;

/** Returns undefined if the shard's index cannot be trusted, by the same rules as for its owner (dueIndex.ts). */
const readShard = async (context: ReadContext, number: number): Promise<ReadonlySet<string> | undefined> => {
  const { broker, address, clock, watermarks } = context;
  const names = shardNames(address, number);
  const logs = broker.stream(names.logs.name);
  const tail = new LogTail(logs, names.log);
  await tail.refresh(await currentView(logs, clock).catch(undefinedIfMissing));
  const { newestEntry } = tail;
  if (newestEntry.seq < watermarks.acknowledgedSeq(names.logSource)) throw outdatedError();
  checkShardCount(address, newestEntry);
  const stamp = newestEntry.dueIndex;
  if (stamp?.generation !== shardGeneration(watermarks, names)) return undefined;
  await raiseCheckpointWatermark(context, names, newestEntry);

  const tokens = new Set([...tail.changes].flatMap(([token, { dueMs }]) => (dueMs === 0 ? token : [])));
  const versions: number[] = [];
  const subjects = Array.from({ length: stamp.pageCount }, (_, page) => names.duePagePrefix + page);
  await inParallel(subjects, concurrentReads, async (subject) => {
    const message = await readCheckpointed(context, names, subject, () =>
      broker.stream(names.records.name).last(subject),
    );
    const page = message && decodePage(message.data);
    if (page === undefined) return;
    versions.push(page.version);
    for (const [token, dueMs] of page.dueTimes) if (dueMs === 0 && !tail.changes.has(token)) tokens.add(token);
  });
  const versionSum = versions.reduce((sum, version) => sum + version, 0);
  return versions.length === stamp.pageCount && versionSum >= stamp.versionSum ? tokens : undefined;
};

/** Returns at least the tokens whose due time stays 0 during the call, or undefined if only a full scan can tell. */
export const findTokensDueAtOnce = async (context: ReadContext): Promise<readonly string[] | undefined> => {
  await context.watermarks.refresh();
  const shards = await Promise.all(shardNumbersOf(context.address).map((number) => readShard(context, number)));
  return shards.includes(undefined) ? undefined : shards.flatMap((tokens) => [...(tokens ?? [])]);
};
