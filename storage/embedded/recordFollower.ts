/**
 * Follows the records in a local store through its list of changed keys.
 *
 * A record is read in its latest state, which may be newer than the position. The *horizon* is the list's end after the
 * last such read. An older copy of the store may still have the position, but not the horizon.
 */
import type { FollowerStart, RecordFollower, RecordSource, RecordVisitor } from '../actorStorage.ts';
import { StringSet } from '../offHeap/stringSet.ts';
import type { ChangeList, ChangePosition, Store } from '../store.ts';
import type { Turns } from '../turns.ts';

const changesPerRead = 500;

/** The value may come from the cursor of another kind of store. */
const isListed = (list: ChangeList, position: unknown): position is ChangePosition =>
  Array.isArray(position) && list.markAt(position[0]) === position[1];

export const followLocalRecords = (
  { records, store, openList }: { records: RecordSource; store: Store; openList: () => ChangeList },
  { position, horizon }: FollowerStart,
): RecordFollower => {
  let list: ChangeList | undefined;
  /** A retry keeps the first attempt's start, because a record that it has visited may have been deleted since. */
  let passStart: ChangePosition | undefined;
  const scan = async (visitor: RecordVisitor, turns: Turns): Promise<unknown> => {
    await store.commitQueue?.runningCommit;
    list ??= openList();
    const end = list.end();
    if (position === undefined) {
      passStart ??= end;
      await records.scanOnce(visitor, turns);
      follower.horizon = list.end();
      position = passStart;
      return position;
    }
    if (!isListed(list, position) || !isListed(list, follower.horizon)) return undefined;
    const visitedTokens = new StringSet();
    for (let [seq] = position; seq < end[0]; seq += changesPerRead) {
      await turns.enter();
      await store.commitQueue?.runningCommit;
      // The list may have been trimmed while the scan was paused.
      if (list.markAt(seq) === undefined) return undefined;
      for (const token of list.keysBetween(seq, Math.min(seq + changesPerRead, end[0]))) {
        if (visitedTokens.has(token)) continue;
        visitedTokens.add(token);
        await turns.enter();
        const data = await records.get(token);
        follower.horizon = list.end();
        if (data instanceof Uint8Array) visitor.set(token, data);
        else visitor.remove(token);
      }
    }
    position = end;
    return position;
  };
  const follower = { scan, horizon };
  return follower;
};
