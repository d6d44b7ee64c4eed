/**
 * Point-in-time views: compares a file or directory at a past time with its current state.
 *
 * A git repository that still exists is left untouched, because it has its own history and rewinding it would lose
 * commits. A deleted repository is restored in full.
 */

import { utf8 } from '../../../protocol/bytes.ts';
import { contentlessMetadata, type FileMetadata, isSameFile } from '../../messages/change.ts';
import { hashOf } from '../../messages/content.ts';
import { ancestorsOf, ignoreFile, isWithin, joinPath, parentOf, repositoryOf } from '../../messages/paths.ts';
import { limitReaders, type Readers } from '../../messages/readers.ts';
import { type Disk, type DiskEntry, readAndHash } from '../disk.ts';
import { paginate } from '../pagination.ts';
import type { FileRecord } from '../records.ts';
import type { Replica } from '../replica.ts';
import { Yielder } from '../yielder.ts';
import { type PlannedWrite, previewWrites } from './availability.ts';
import { caughtUpAtKey } from './dating.ts';
import { GapList, type HistoryGap } from './gaps.ts';
import { findLaterHistoryStart, type PastState, pastStateOf } from './pastState.ts';
import type { OperationContext, RestoreContext } from './restoreContext.ts';

export interface RestoreRequest {
  /** The file or directory to restore. */
  readonly path: string;
  /** The point in time, in Unix ms. */
  readonly atMs: number;
  /** Restricts the restore to these files, each of which gets its first listed version that lasted until `atMs`. */
  readonly only?: readonly string[] | undefined;
  /** The destination. Default: the original path. */
  readonly to?: string | undefined;
  /** Whether to archive the files that were created after `atMs`. */
  readonly removeLater?: boolean | undefined;
  /** Whether to restore only the paths that no longer exist, so that no edit is reverted. */
  readonly deleted?: boolean | undefined;
  /** The plan of a preview. The restore is refused if it would now write or remove other files. */
  readonly plan?: RestorePlan | undefined;
}

/** Where and how a restore writes, whichever versions it has selected. */
export type RestoreTarget = Omit<RestoreRequest, 'atMs' | 'only'>;

/** Fingerprints of the paths that a restore writes, and of those that `removeLater` removes. */
type RestorePlan = Readonly<Record<'writes' | 'removals', string>>;

export const planOf = (disk: Disk, writtenPaths: readonly string[], laterPaths: readonly string[]): RestorePlan => ({
  writes: hashOf(utf8(JSON.stringify(writtenPaths.filter((path) => !disk.isMasked(path)).sort()))),
  removals: hashOf(utf8(JSON.stringify(laterPaths))),
});

/** What a restore would do. */
export interface RestorePreview {
  /** Files that do not currently exist. */
  readonly missing: readonly string[];
  /** Files that currently have different content. */
  readonly changed: readonly string[];
  /** Number of files that are already in the requested state. */
  readonly same: number;
  /** Files created after the restore point. They are kept unless `removeLater` is set. */
  readonly later: readonly string[];
  /** Number of files whose content must be downloaded from the server. */
  readonly elsewhere: number;
  /**
   * Files whose content is neither here nor on the server. This list and the next are not part of `missing` and
   * `changed`.
   */
  readonly notFound: readonly string[];
  /** Files whose content is not here, if the server could not be asked. */
  readonly unchecked: readonly string[];
  /** Git repositories that are left untouched. */
  readonly repositories: readonly string[];
  /** Where the history is incomplete. */
  readonly gaps: readonly HistoryGap[];
  /** Whether later files are kept even with `removeLater`, because some files from that time are unknown. */
  readonly isPartial: boolean;
  /** Absent for a destination outside the folder, where nothing is overwritten. */
  readonly plan?: RestorePlan;
}

export interface PointInTimeView {
  /** The files, links and directories to restore, with each directory before its contents. */
  readonly files: readonly FileMetadata[];
  /** The entries on disk that were created after the restore point, with children before their parent. */
  readonly later: readonly Pick<FileMetadata, 'kind' | 'path'>[];
  readonly repositories: readonly string[];
  readonly gaps: readonly HistoryGap[];
  /** Whether files may have existed that `files` lacks. */
  readonly isPartial: boolean;
  /** Whether the oldest known versions were used, because none is old enough. */
  readonly isNewer: boolean;
}

/** Returns the destination path of a restored file. */
export const destinationPathOf = ({ path, to: destination = path }: RestoreTarget, file: FileMetadata): string =>
  path === '' ? joinPath(destination, file.path) : `${destination}${file.path.slice(path.length)}`;

/** Works out which files the requested path held at `request.atMs`, and which files have been added since. */
export const buildPointInTimeView = (
  context: RestoreContext,
  request: RestoreRequest,
  yielder: Yielder,
): Promise<PointInTimeView> => new ViewBuilder(context, request).build(yielder);

const byPath = (a: { readonly path: string }, b: { readonly path: string }): number => (a.path < b.path ? -1 : 1);

class ViewBuilder {
  readonly #context: RestoreContext;
  readonly #request: RestoreRequest;
  readonly #isInPlace: boolean;
  /** Set if the requested time precedes the whole history. */
  readonly #historyStartMs: number | undefined;
  readonly #changedPaths: ReadonlySet<string>;
  readonly #pastFiles = new Map<string, FileMetadata>();
  /** The paths that are known to be in their past state already. */
  readonly #unchangedPaths = new Set<string>();
  readonly #kindsOnDisk = new Map<string, DiskEntry['kind']>();
  readonly #repositories = new Set<string>();
  readonly #gaps = new GapList();
  #isPartial = false;

  constructor(context: RestoreContext, request: RestoreRequest) {
    const { atMs, path, to: destination = path } = request;
    this.#context = context;
    this.#request = request;
    this.#isInPlace = destination === path;
    this.#historyStartMs = findLaterHistoryStart(context.replica, atMs);
    this.#changedPaths = context.replica.history.pathsChangedSince(path, atMs);
  }

  async build(yielder: Yielder): Promise<PointInTimeView> {
    if (await this.#isBehind()) this.#gaps.add('behind', this.#request.path);
    for (const [path, record] of this.#listPaths()) {
      await yielder.yieldIfDue();
      this.#visit(path, record);
    }
    this.#fallBackToOldestVersion();
    for (const path of this.#pastFiles.keys()) this.#addParent(path);
    const gaps = this.#gaps.list();
    const files: FileMetadata[] = [];
    const { deleted = false, path: root } = this.#request;
    // At another destination, the directories above the restored path no longer protect it.
    const outerLimits = this.#isInPlace ? [] : ancestorsOf(root).flatMap((path) => this.#limitsOf(path, 'folder'));
    for (const file of this.#pastFiles.values()) {
      await yielder.yieldIfDue();
      if (this.#unchangedPaths.has(file.path) || (deleted && this.#context.disk.stat(file.path) !== undefined))
        continue;
      files.push(limitReaders(file, ...outerLimits, ...this.#limitsOf(file.path, file.kind)));
    }
    return {
      files: files.sort(byPath),
      later: [...this.#kindsOnDisk]
        .flatMap(([path, kind]) => (this.#pastFiles.get(path)?.kind === kind ? [] : [{ path, kind }]))
        .sort((a, b) => byPath(b, a)),
      repositories: [...this.#repositories],
      gaps,
      isPartial: this.#isPartial,
      isNewer: gaps.some(({ cause }) => cause === 'tooEarly'),
    };
  }

  /** A restore brings back content, but not the access of users who have been excluded since. */
  #limitsOf(path: string, kind: FileMetadata['kind']): readonly (Readers | undefined)[] {
    const { disk, replica } = this.#context;
    const entry = disk.stat(path);
    return [replica.lastReadersOf(path, kind), entry?.kind === kind && entry.isRestricted ? entry.readers : undefined];
  }

  /** Whether the server may have changes from before the requested time that this replica has not read. */
  async #isBehind(): Promise<boolean> {
    const { coordinator, link, replica } = this.#context;
    if (link?.backlogSinceMs !== undefined) return true;
    if (this.#request.atMs <= Number(replica.records.metadata(caughtUpAtKey) ?? 0)) return false;
    // An unreachable server is reported as this gap.
    const stream = await coordinator?.state().catch(() => undefined);
    return stream === undefined || stream.last !== replica.position?.sequence;
  }

  *#listPaths(): Iterable<readonly [string, FileRecord | undefined]> {
    const { records } = this.#context.replica;
    const { only, path: root } = this.#request;
    const remainingPaths = new Set(only?.filter((path) => root === '' || isWithin(path, root)) ?? this.#changedPaths);
    if (only === undefined) {
      if (records.file(root) !== undefined) remainingPaths.add(root);
      for (const page of paginate((after, limit) => records.filesBelow(root, after, limit)))
        for (const record of page) {
          remainingPaths.delete(record.path);
          yield [record.path, record];
        }
    }
    for (const path of remainingPaths) yield [path, records.file(path)];
  }

  #visit(path: string, record: FileRecord | undefined): void {
    const { file, gap, isUnknown = false } = this.#stateOf(path, record);
    const { disk } = this.#context;
    const isPending = this.#isInPlace && record?.writeState === 'due';
    if (file === undefined && gap === undefined && record?.disk === undefined && !isPending) return;
    if (this.#isIgnored(path, (file ?? record?.disk)?.kind === 'folder')) return;
    const entry = disk.stat(path);
    // Ignored files are not rewound, so older rules would publish the private files that have been added since.
    if (path === ignoreFile && entry !== undefined && this.#isInPlace && !this.#isNamed(path)) return;
    const winner = record?.versions[0].file;
    const isCurrent = winner !== undefined && isSameFile(winner, file ?? contentlessMetadata(path, 'deleted'));
    const isAsScanned = disk.isMasked(path) || (!isPending && entry?.stamp === record?.disk?.stamp);
    const isUnchanged = this.#isInPlace && isCurrent && isAsScanned && !this.#changedPaths.has(path);
    if (!isUnchanged && this.#skipIfInRepository(path)) return;
    if (isUnchanged) this.#unchangedPaths.add(path);
    if (gap !== undefined) this.#gaps.add(gap, gap === 'tooEarly' ? this.#request.path : path);
    // The pending write would replace the restored version, or conflict with it.
    if (isPending && !isCurrent) this.#gaps.add('behind', path);
    if (file !== undefined) this.#pastFiles.set(path, file);
    if (isUnknown) this.#isPartial = true;
    else if (entry !== undefined && !disk.isMasked(path)) this.#kindsOnDisk.set(path, entry.kind);
  }

  #isNamed(path: string): boolean {
    return this.#request.only !== undefined || path === this.#request.path;
  }

  #stateOf(path: string, record: FileRecord | undefined): PastState {
    const { history } = this.#context.replica;
    const { atMs, only } = this.#request;
    const versions = record?.versions ?? [];
    // The exact end of a listed version selects that version, even if it lost a conflict and so was never the winner.
    const listedVersions = this.#isNamed(path) ? history.listForFile(path) : [];
    const selectedVersion = listedVersions.findLast(({ untilMs }) =>
      only === undefined ? untilMs === atMs : untilMs >= atMs,
    );
    if (selectedVersion !== undefined) return { file: selectedVersion.file };
    const state = pastStateOf(history, path, versions, atMs);
    if (this.#historyStartMs === undefined || state.file !== undefined) return state;
    // Files can be older than the sync group, so the history does not show that they were added later.
    const { file } = pastStateOf(history, path, versions, this.#historyStartMs + 1);
    return { file, gap: state.gap === 'missing' ? 'missing' : 'tooEarly', isUnknown: file === undefined };
  }

  /** The history includes files that this replica does not sync. They are restored only if the user names them. */
  #isIgnored(path: string, isFolder: boolean): boolean {
    const { disk } = this.#context;
    const { path: root } = this.#request;
    if (path === root || !disk.isIgnored(path, isFolder) || disk.isMasked(path)) return false;
    return root === '' || !disk.isIgnored(root, true);
  }

  #skipIfInRepository(path: string): boolean {
    const repository = repositoryOf(`${path}/`);
    if (!this.#isInPlace || repository === undefined || isWithin(this.#request.path, repository)) return false;
    if (!this.#repositories.has(repository) && this.#context.disk.stat(`${repository}/HEAD`) === undefined)
      return false;
    this.#repositories.add(repository);
    return true;
  }

  /** A user who names one file wants some version of it, even if the file did not exist at the requested time. */
  #fallBackToOldestVersion(): void {
    const { atMs, path } = this.#request;
    if (this.#pastFiles.size > 0 || this.#kindsOnDisk.get(path) === 'folder') return;
    const oldest = this.#context.replica.history.listForFile(path).findLast(({ untilMs }) => untilMs >= atMs);
    if (oldest === undefined) return;
    this.#pastFiles.set(path, oldest.file);
    this.#gaps.add('tooEarly', path);
  }

  /** One replica may have deleted or replaced a directory while another added a file to it. */
  #addParent(path: string): void {
    const parent = parentOf(path);
    const parentKind = this.#pastFiles.get(parent)?.kind;
    if (path === this.#request.path || parent === '' || parentKind === 'folder') return;
    if (parentKind !== undefined) this.#gaps.add('concurrent', parent);
    this.#unchangedPaths.delete(parent);
    this.#pastFiles.set(parent, contentlessMetadata(parent, 'folder'));
  }
}

export const previewRestore = async (
  context: RestoreContext,
  request: RestoreRequest,
  operation: OperationContext,
): Promise<RestorePreview> => {
  const view = await buildPointInTimeView(context, request, new Yielder(operation.clock, operation.signal));
  return previewView(context, request, view, operation);
};

export const previewView = async (
  context: RestoreContext,
  request: RestoreTarget,
  { files, gaps, isPartial, later, repositories }: PointInTimeView,
  { clock, signal }: OperationContext,
): Promise<RestorePreview> => {
  const yielder = new Yielder(clock, signal);
  const writes: PlannedWrite[] = [];
  let same = 0;
  for (const file of files.filter(({ kind }) => kind !== 'folder')) {
    await yielder.yieldIfDue();
    const target = destinationPathOf(request, file);
    if (await isAlreadyAt(context, target, file, yielder)) same++;
    else writes.push({ file, path: target, isNew: context.disk.stat(target) === undefined });
  }
  const laterPaths = later.filter(({ kind }) => kind !== 'folder').map(({ path }) => path);
  const writtenPaths = writes.map(({ path }) => path);
  const plan = planOf(context.disk, writtenPaths, laterPaths);
  return { ...(await previewWrites(context, writes)), same, later: laterPaths, repositories, gaps, isPartial, plan };
};

/** Whether the disk already has this version at `path`. */
export const isAlreadyAt = async (
  context: RestoreContext,
  path: string,
  file: FileMetadata,
  yielder: Yielder,
): Promise<boolean> => {
  const entry = context.disk.stat(path);
  if (entry?.kind !== file.kind || entry.isExecutable !== file.isExecutable) return false;
  return file.hash === (entry.kind === 'file' ? await hashFileOnDisk(context, path, entry, yielder) : entry.target);
};

/** Returns the hash of the file on disk, or undefined if it changed while it was being read. */
export const hashFileOnDisk = async (
  { disk, replica }: { readonly disk: Disk; readonly replica: Replica },
  path: string,
  entry: DiskEntry,
  yielder: Yielder,
): Promise<string | undefined> => {
  const diskRecord = replica.records.file(path)?.disk;
  if (diskRecord?.stamp === entry.stamp) return diskRecord.hash;
  const hash = await readAndHash(entry.size, (offset, length) => disk.read(path, offset, length), yielder);
  return disk.stat(path)?.stamp === entry.stamp ? hash : undefined;
};
