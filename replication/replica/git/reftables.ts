/**
 * Handles conflicts in git repositories that use the reftable format. Refs are stored in immutable table files, and
 * `tables.list` names the current tables, so any two concurrent commits conflict in that file. The losing `tables.list`
 * is kept as a conflict copy. Git may delete the tables in that list during compaction, so this module restores them
 * until the conflict is resolved.
 */
import type { FileMetadata } from '../../messages/change.ts';
import { hashOf, inlineBytesMax } from '../../messages/content.ts';
import { inlinedContentLines, isGitInternal, tablesListSuffix } from '../../messages/gitFiles.ts';
import { joinPath, parentOf } from '../../messages/paths.ts';
import { losingVersions } from '../../messages/versions.ts';
import type { FolderContext } from '../context.ts';
import { type ReadPart, tryRead } from '../disk.ts';
import { findLocalReaders } from '../history/oldContent.ts';
import type { FileRecord } from '../records.ts';
import type { Replica } from '../replica.ts';

export interface ReftableConflict {
  /** The git directory, such as `site/.git`. */
  readonly directory: string;
  /** The conflict copies of `tables.list` that still exist, each with its author and file name. */
  readonly others: readonly { readonly region: string; readonly name: string }[];
}

/** Describes a `tables.list` conflict. Returns undefined for any other file. */
export const describeReftableConflict = (
  replica: Replica,
  { path, versions }: FileRecord,
): ReftableConflict | undefined => {
  if (!isGitInternal(path) || !path.endsWith(tablesListSuffix)) return undefined;
  const versionsWithConflictCopies = losingVersions(versions).filter((version) => replica.hasConflictCopy(version));
  return {
    directory: path.slice(0, -tablesListSuffix.length),
    others: versionsWithConflictCopies.map((version) => ({
      region: version.region,
      name: replica.conflictCopyPathOf(version).slice(parentOf(path).length + 1),
    })),
  };
};

/** Restores deleted tables that either side of a conflict still lists, if this replica has their content. */
export const restoreListedTables = async (context: FolderContext): Promise<void> => {
  const { replica } = context;
  const { records, tables } = replica;
  for (const { path, versions } of records.conflictsEndingWith(tablesListSuffix))
    for (const name of new Set(versions.flatMap(({ file }) => inlinedContentLines(file) ?? []))) {
      const record = records.file(joinPath(parentOf(path), name));
      const table = record?.versions[0].file.kind === 'deleted' ? readLastContent(context, record) : undefined;
      if (table !== undefined) await tables.write(() => replica.overrideVersions(table));
    }
};

const readLastContent = (context: FolderContext, { disk: diskRecord, path }: FileRecord): FileMetadata | undefined => {
  if (diskRecord?.kind !== 'file') {
    const lastVersion = context.replica.history.list(path, 1)[0]?.file;
    return lastVersion && withInlineContent(lastVersion, findLocalReaders(context, lastVersion));
  }
  const { clock: _clock, isIgnored: _isIgnored, stamp: _stamp, ...file } = diskRecord;
  return withInlineContent({ ...file, path }, [(offset, length) => context.disk.read(path, offset, length)]);
};

/**
 * Adds a small file's content to its metadata, because changes carry small files inline. Returns undefined if the
 * content is unavailable.
 */
const withInlineContent = (file: FileMetadata, [read]: readonly ReadPart[]): FileMetadata | undefined => {
  if (read === undefined) return undefined;
  if (file.size > inlineBytesMax) return file;
  const data = tryRead(() => read(0, file.size));
  return data !== undefined && hashOf(data) === file.hash ? { ...file, data } : undefined;
};
