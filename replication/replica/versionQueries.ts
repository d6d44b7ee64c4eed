/**
 * Lets the CLI and the web UI show a synced folder's conflicts and old versions, and resolve a conflict manually. A
 * `region` is the name of a replica.
 */

import type { Clock } from '../../timing/clock.ts';
import { type ChangeEvent, changeIdOf } from '../messages/change.ts';
import { ReplicationError } from '../messages/errors.ts';
import { tablesListSuffix } from '../messages/gitFiles.ts';
import { commonAncestorOf, joinPath, parentOf } from '../messages/paths.ts';
import { groupVersions } from '../messages/versionGroups.ts';
import { losingVersions } from '../messages/versions.ts';
import type { Disk } from './disk.ts';
import { describeReftableConflict } from './git/reftables.ts';
import { describeBranchConflict } from './git/repositories.ts';
import { findContentLocations } from './history/availability.ts';
import { loadContent } from './history/oldContent.ts';
import type { RestoreContext } from './history/restoreContext.ts';
import type { RestoreRequest } from './history/rewinding.ts';
import { noLimit } from './pagination.ts';
import type { FileRecord } from './records.ts';
import type { Replica } from './replica.ts';
import type { Conflict, VersionView } from './status.ts';

/** Control characters that indicate binary data. ESC is allowed because log files contain it. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern detects control characters
const binaryPattern = /[\u0000-\u0007\u000e-\u001a\u001c-\u001f]/;

const decodeIfText = (data: Uint8Array | undefined): { text?: string } => {
  try {
    const text = data === undefined ? undefined : new TextDecoder('utf-8', { fatal: true }).decode(data);
    return text === undefined || binaryPattern.test(text) ? {} : { text };
  } catch {
    // Invalid UTF-8 means that the content is binary, so it is not shown.
    return {};
  }
};

const describeConflict = (
  replica: Replica,
  disk: Disk | undefined,
  record: FileRecord,
  contents?: readonly (Uint8Array | undefined)[],
): Conflict => {
  const { path, versions } = record;
  const branchConflict = describeBranchConflict(replica, record);
  const reftableConflict = describeReftableConflict(replica, record);
  return {
    path,
    ...(branchConflict === undefined ? {} : { git: branchConflict }),
    ...(reftableConflict === undefined ? {} : { reftable: reftableConflict }),
    versions: [versions[0], ...losingVersions(versions)].map((version, index) => ({
      region: version.region,
      id: changeIdOf(version),
      atMs: version.updatedAt.ms,
      kind: version.file.kind,
      size: version.file.size,
      isWinner: index === 0,
      hasCopy: index > 0 && disk?.isDeleted(replica.conflictCopyPathOf(version)) === false,
      ...decodeIfText(contents?.[index] ?? version.file.data),
    })),
  };
};

export const resultsMax = 1_000;
export const listConflicts = (replica: Replica, disk?: Disk): readonly Conflict[] =>
  replica.records.conflicts(resultsMax).map((record) => describeConflict(replica, disk, record));

/**
 * Finds the conflict for a file, or for a branch of the git repository at this path.
 * @throws ReplicationError `CONFLICT_UNKNOWN`
 */
const findConflict = (replica: Replica, path: string): FileRecord => {
  const record = replica.records.file(path);
  if (record !== undefined && record.conflict !== 'none') return record;
  const tableListPaths = [path, joinPath(path, '.git')].map((directory) => directory + tablesListSuffix);
  const branch = replica.records
    .conflicts(resultsMax)
    .find(
      (conflict) =>
        tableListPaths.includes(conflict.path) || describeBranchConflict(replica, conflict)?.repository === path,
    );
  if (branch === undefined) throw new ReplicationError('CONFLICT_UNKNOWN', `${path} has no conflict`);
  return branch;
};

/**
 * Returns one conflict with the text of each version, including text that is not inlined.
 * @throws ReplicationError `CONFLICT_UNKNOWN`
 */
export const loadConflict = async (context: RestoreContext, path: string): Promise<Conflict> => {
  const record = findConflict(context.replica, path);
  const versions = [record.versions[0], ...losingVersions(record.versions)];
  const contents = await Promise.all(versions.map(({ file }) => loadContent(context, file)));
  return describeConflict(context.replica, context.disk, record, contents);
};

/**
 * Resolves a conflict on all replicas in favour of the version from `replicaOrVersionId`, or of the current winner. The
 * other versions remain as conflict copies.
 * @throws ReplicationError `CONFLICT_UNKNOWN`
 */
export const resolveManually = (
  replica: Replica,
  path: string,
  replicaOrVersionId: string | undefined,
): Promise<ChangeEvent> =>
  replica.tables.write(() => {
    const record = findConflict(replica, path);
    const { versions } = record;
    const winner =
      replicaOrVersionId === undefined
        ? versions[0]
        : versions.find(
            (version) => version.region === replicaOrVersionId || changeIdOf(version) === replicaOrVersionId,
          );
    if (winner === undefined) {
      const regions = versions.map(({ region }) => region).join(', ');
      throw new ReplicationError(
        'CONFLICT_UNKNOWN',
        `${path} has no version from '${replicaOrVersionId}', only from ${regions}`,
      );
    }
    replica.createConflictCopies(versions, winner);
    replica.overrideVersions(winner.file);
    replica.deleteConflictCopy(winner);
    return winner;
  });

/** How long a listing waits for the server. */
const lookupTimeoutMs = 20_000;

/** Returns the old versions below a path. With `name`, only paths that contain all its words are included. */
export const listOldVersions = async (
  context: RestoreContext,
  clock: Clock,
  path: string,
  name = '',
): Promise<readonly VersionView[]> => {
  const versions = context.replica.history.list(path, resultsMax, name);
  const files = versions.map(({ file }) => file);
  const locations = await findContentLocations(context, files, { clock, timeoutMs: lookupTimeoutMs });
  return versions.map(({ file, region, type, untilMs }, index) => ({
    path: file.path,
    untilMs,
    region,
    type,
    size: file.size,
    hash: file.hash,
    modifiedMs: file.modifiedMs,
    isHere: locations[index] === 'here',
    content: locations[index] ?? 'unchecked',
  }));
};

/**
 * Returns the request that restores a whole group of the versions below `path`, even if a listing has cut it short.
 * @throws ReplicationError `VERSION_UNKNOWN`
 */
export const findGroupRestore = (
  { history }: Replica,
  path: string,
  newest: Pick<VersionView, 'path' | 'untilMs'>,
): RestoreRequest => {
  const versions = history.list(path, noLimit).map((version) => ({ ...version, path: version.file.path }));
  const start = versions.findIndex((version) => version.path === newest.path && version.untilMs === newest.untilMs);
  if (start < 0) throw new ReplicationError('VERSION_UNKNOWN', `${newest.path} no longer has that version`);
  const [group = []] = groupVersions(versions.slice(start));
  const only = group.map((version) => version.path);
  return { path: only.map(parentOf).reduce(commonAncestorOf), atMs: group.at(-1)?.untilMs ?? newest.untilMs, only };
};

/** Returns the text of an old version, or of the current file if `hash` is omitted. Binary content has no text. */
export const loadVersionText = async (
  context: RestoreContext,
  path: string,
  hash?: string,
): Promise<{ readonly text?: string; readonly hash?: string }> => {
  const { history, records } = context.replica;
  const currentFile = records.file(path)?.versions[0].file;
  const file =
    hash === undefined ? currentFile : history.list(path, noLimit).find((version) => version.file.hash === hash)?.file;
  if (file === undefined || file.kind === 'deleted') return hash === undefined ? { text: '' } : {};
  return { ...decodeIfText(await loadContent(context, file)), hash: file.hash };
};
