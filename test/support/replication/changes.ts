/** Builds small files and their changes, for tests of the merge rules without a disk. */
import { utf8 } from '../../../protocol/bytes.ts';
import { type ChangeEvent, contentlessMetadata, type FileMetadata } from '../../../replication/messages/change.ts';
import type { VectorClock } from '../../../replication/messages/clocks.ts';
import { hashOf } from '../../../replication/messages/content.ts';

/** Builds a file's metadata. If `text` is undefined, the metadata describes a deleted file. */
export const fileOf = (text: string | undefined, path = 'a.txt'): FileMetadata => {
  if (text === undefined) return contentlessMetadata(path, 'deleted');
  const data = utf8(text);
  return { path, kind: 'file', size: data.length, hash: hashOf(data), data, modifiedMs: 1_000, isExecutable: false };
};

export const changeOf = (
  region: string,
  ms: number,
  file = fileOf(region),
  clock: VectorClock = { [region]: 1 },
): ChangeEvent => ({ type: 'UPDATE', region, clock, updatedAt: { ms, count: 0, region }, file });
