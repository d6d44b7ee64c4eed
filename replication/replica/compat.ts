/** Repairs the state that earlier versions left in a replica's database. */

import { isSafeToDiscard } from '../messages/gitFiles.ts';
import { losingVersions } from '../messages/versions.ts';
import { noLimit } from './pagination.ts';
import type { FileRecord } from './records.ts';
import type { Replica } from './replica.ts';

/**
 * Closes the conflicts that versions before 0.5 left open in git's caches and logs. Losing a version of those files is
 * harmless (messages/gitFiles.ts), so users should not be asked to review them.
 */
export const closeDisposableGitConflicts = async (replica: Replica): Promise<void> => {
  const isDisposableConflict = ({ conflict, versions }: FileRecord): boolean =>
    conflict === 'decided' && losingVersions(versions).every(({ file }) => isSafeToDiscard(file, versions[0].file));
  const records = replica.records.conflicts(noLimit).filter(isDisposableConflict);
  if (records.length === 0) return;
  await replica.tables.write(() => {
    for (const record of records) replica.resolveWithWinner(record, record.versions[0]);
  });
};
