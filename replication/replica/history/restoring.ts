/**
 * Restores old versions into the folder. A restore is replicated like any other local edit.
 *
 * A failed step never leaves less than the restore found. Content is staged before anything makes way for it, a
 * replacement that fails halfway is rolled back, and later files are removed only after everything else has succeeded.
 */

import { errorText } from '../../../protocol/errors.ts';
import type { FileMetadata } from '../../messages/change.ts';
import { pieceBytes, takeBatch } from '../../messages/content.ts';
import { ReplicationError, simplifyErrorText } from '../../messages/errors.ts';
import { isWithin, parentOf, pathProblem } from '../../messages/paths.ts';
import { limitReaders } from '../../messages/readers.ts';
import type { Disk } from '../disk.ts';
import { Yielder } from '../yielder.ts';
import type { HistoryGap } from './gaps.ts';
import { OldContentReader } from './oldContent.ts';
import type { OperationContext, RestoreContext } from './restoreContext.ts';
import { createParentDirectories } from './retention.ts';
import {
  buildPointInTimeView,
  destinationPathOf,
  hashFileOnDisk,
  isAlreadyAt,
  type PointInTimeView,
  planOf,
  type RestoreRequest,
  type RestoreTarget,
} from './rewinding.ts';

export interface RestoreResult {
  /** Files and links that were written. */
  readonly restored: readonly string[];
  /** The restored files that this replica does not sync, because of an ignore rule or its selection. */
  readonly unsynced?: readonly string[];
  /** Number of files that were already in the requested state. */
  readonly same: number;
  /** Paths in the directory that were created after the requested time. */
  readonly newer: readonly string[];
  /** Paths that were created later and have been moved to the archive. */
  readonly removed: readonly string[];
  /** Whether the restored file is newer than the requested time, because it is the oldest known version. */
  readonly isNewer: boolean;
  readonly failed: readonly { readonly path: string; readonly reason: string }[];
  /** Where the history is incomplete. */
  readonly gaps: readonly HistoryGap[];
}

/** @throws ReplicationError `VERSION_UNKNOWN`, `PREVIEW_OUTDATED` */
export const restoreVersions = async (
  context: RestoreContext,
  request: RestoreRequest,
  operation: OperationContext,
): Promise<RestoreResult> => {
  const view = await buildPointInTimeView(context, request, new Yielder(operation.clock, operation.signal));
  if (view.files.length + view.later.length === 0) throw noVersionError(context, request.path, view);
  return restoreView(context, request, view, operation);
};

export const restoreView = (
  context: RestoreContext,
  request: RestoreTarget,
  view: PointInTimeView,
  operation: OperationContext,
): Promise<RestoreResult> => {
  const contents = new OldContentReader(context, view.files, operation);
  return new FolderRestore(context, request, view, contents, operation).run().finally(() => contents.close());
};

export const noVersionError = (
  { disk, replica: { history } }: RestoreContext,
  path: string,
  { isPartial }: PointInTimeView,
): ReplicationError => {
  const name = path || 'the folder';
  if (isPartial) return new ReplicationError('VERSION_UNKNOWN', `${name}: this computer has no version from that time`);
  if (history.list(path, 1).length > 0)
    return new ReplicationError('VERSION_UNKNOWN', `${name} has not changed since then`);
  const reason = disk.stat(path) === undefined ? 'no such file' : 'it has not changed';
  return new ReplicationError('VERSION_UNKNOWN', `${name}: ${reason} in the retained history`);
};

const batchSize = 100;
const attemptsMax = 5;

/** A counter that gives each staged copy a unique name, because restores can run concurrently. */
let stagedCopyCount = 0;

/** One old version, and where it is written. */
interface Step {
  readonly file: FileMetadata;
  readonly path: string;
  readonly stagedName: string;
}

const filePathsOf = (steps: readonly Step[]): readonly string[] =>
  steps.filter(({ file }) => file.kind !== 'folder').map(({ path }) => path);

/** Returns the entry that prevents a write: another kind of entry, or another letter case, at the path or above it. */
const findObstacle = (disk: Disk, path: string, kind: FileMetadata['kind']): string | undefined => {
  if (path === '') return undefined;
  const entry = disk.stat(path);
  if (entry !== undefined) return entry.kind === kind ? undefined : path;
  return findObstacle(disk, parentOf(path), 'folder') ?? disk.findCollision(path);
};

class FolderRestore {
  readonly #context: RestoreContext;
  readonly #request: RestoreTarget;
  readonly #view: PointInTimeView;
  readonly #contents: OldContentReader;
  readonly #signal: AbortSignal;
  readonly #yielder: Yielder;
  readonly #restored: Step[] = [];
  readonly #removed = new Set<string>();
  readonly #failed: { path: string; reason: string }[] = [];
  #sameCount = 0;

  constructor(
    context: RestoreContext,
    request: RestoreTarget,
    view: PointInTimeView,
    contents: OldContentReader,
    { clock, signal }: OperationContext,
  ) {
    this.#context = context;
    this.#request = request;
    this.#view = view;
    this.#contents = contents;
    this.#signal = signal;
    this.#yielder = new Yielder(clock, signal);
  }

  async run(): Promise<RestoreResult> {
    const { gaps, isNewer, later } = this.#view;
    const laterPaths = later.filter(({ kind }) => kind !== 'folder').map(({ path }) => path);
    const stepsByObstacle = await this.#plan();
    this.#checkPreviewedPlan([...stepsByObstacle.values()].flat(), laterPaths);
    await this.#writeInBatches(stepsByObstacle.get(undefined) ?? []);
    for (const [obstacle, steps] of stepsByObstacle)
      if (obstacle !== undefined) await this.#attempt(steps, () => this.#replace(obstacle, steps));
    if (this.#request.removeLater === true) await this.#removeLater();
    await this.#context.disk.flush();
    const restored = filePathsOf(this.#restored);
    return {
      restored,
      unsynced: restored.filter((path) => this.#context.disk.isIgnored(path, false)),
      same: this.#sameCount,
      newer: laterPaths.filter((path) => !this.#removed.has(path)),
      removed: laterPaths.filter((path) => this.#removed.has(path)),
      isNewer,
      failed: this.#failed,
      gaps,
    };
  }

  #checkPreviewedPlan(steps: readonly Step[], laterPaths: readonly string[]): void {
    const { plan, removeLater = false } = this.#request;
    if (plan === undefined) return;
    const { removals, writes } = planOf(this.#context.disk, filePathsOf(steps), laterPaths);
    if (writes !== plan.writes || (removeLater && removals !== plan.removals))
      throw new ReplicationError(
        'PREVIEW_OUTDATED',
        'the folder has changed since the preview, so nothing was restored',
      );
  }

  /** Returns the necessary writes, grouped by the entry that is in their way. */
  async #plan(): Promise<ReadonlyMap<string | undefined, readonly Step[]>> {
    const { disk } = this.#context;
    const stepsByObstacle = new Map<string | undefined, Step[]>();
    for (const file of this.#view.files) {
      const path = destinationPathOf(this.#request, file);
      await this.#attempt([{ path }], async () => {
        const problem = pathProblem(path);
        if (problem !== undefined) throw new Error(`its name ${problem}`);
        if (disk.isMasked(path)) throw new Error('it is not being synced at the moment; see the status of this folder');
        if (await isAlreadyAt(this.#context, path, file, this.#yielder)) {
          if (file.kind !== 'folder') this.#sameCount++;
          return;
        }
        const obstacle = findObstacle(disk, path, file.kind);
        if (!stepsByObstacle.has(obstacle)) stepsByObstacle.set(obstacle, []);
        stepsByObstacle.get(obstacle)?.push({ file, path, stagedName: `restored-${++stagedCopyCount}` });
      });
    }
    return stepsByObstacle;
  }

  /** Runs some work, and records its error for each of these paths. Returns whether it succeeded. */
  async #attempt(targets: readonly { readonly path: string }[], work: () => Promise<unknown>): Promise<boolean> {
    try {
      await this.#yielder.yieldIfDue();
      await work();
      return true;
    } catch (error) {
      this.#signal.throwIfAborted();
      for (const { path } of targets) this.#failed.push({ path, reason: simplifyErrorText(errorText(error)) });
      return false;
    }
  }

  /** Flushing many small files together takes no longer than flushing one. */
  async #writeInBatches(steps: readonly Step[]): Promise<void> {
    const { disk } = this.#context;
    for (let start = 0; start < steps.length; ) {
      const batch = takeBatch(steps.slice(start, start + batchSize), ({ file }) => file);
      start += batch.length;
      const areStaged = await Promise.all(batch.map((step) => this.#attempt([step], () => this.#stage(step))));
      for (const [index, step] of batch.entries()) {
        if (areStaged[index] && (await this.#attempt([step], () => this.#write(step)))) this.#restored.push(step);
        disk.dropStaged(step.stagedName);
      }
      await disk.flush();
    }
  }

  async #stage({ file, stagedName }: Step): Promise<void> {
    if (file.kind !== 'file') return;
    const { disk } = this.#context;
    await this.#contents.read(file, (offset, piece) => disk.stage(stagedName, offset, piece));
    if (file.size >= pieceBytes) await disk.flushStaged(stagedName);
  }

  async #write({ file, path, stagedName }: Step): Promise<void> {
    const { disk, dirtyPaths } = this.#context;
    // A file is replaced only if it is unchanged since `stat`, so a concurrent edit is preserved and causes a retry.
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const entry = disk.stat(path);
      const isTaken = entry?.kind !== file.kind || (this.#request.deleted === true && file.kind !== 'folder');
      if (entry !== undefined && isTaken) throw new Error(`a ${entry.kind} now exists at this path`);
      const oldHash =
        entry?.kind === 'file' ? await hashFileOnDisk(this.#context, path, entry, this.#yielder) : undefined;
      if (entry?.kind === 'file' && oldHash === undefined) continue;
      if (!createParentDirectories(this.#context, path)) throw new Error('its folder has been replaced by a file');
      const target = { ...limitReaders(file, entry?.readers), path, stamp: entry?.stamp };
      dirtyPaths?.add(path);
      if (file.kind === 'folder' && disk.makeFolder(path, target.readers)) return;
      if (file.kind === 'link' && disk.makeLink(target, file.hash)) return;
      if (file.kind === 'file' && disk.install(target, stagedName, oldHash)) return;
    }
    throw new Error('it is being modified, or cannot be read');
  }

  /** Replaces a later file or directory with the old versions that it obstructs, either completely or not at all. */
  async #replace(obstacle: string, steps: readonly Step[]): Promise<void> {
    const { disk } = this.#context;
    const laterFiles = this.#view.later.filter(({ path }) => isWithin(path, obstacle));
    const problem = `the ${disk.stat(obstacle)?.kind ?? 'file'} ${obstacle} is in the way`;
    if (laterFiles.at(-1)?.path !== obstacle || this.#view.isPartial) throw new Error(problem);
    if (this.#request.removeLater !== true)
      throw new Error(`${problem}; rename or move it, and restore again. To replace it, use --remove-later`);
    if (this.#failed.length > 0) throw new Error(`${problem}, and was kept because other files could not be restored`);
    const undoSteps: (() => unknown)[] = [];
    try {
      for (const step of steps) await this.#stage(step);
      for (const { path } of laterFiles) {
        const undo = await this.#remove(path);
        if (undo === undefined) throw new Error(`${problem}, and is in use or contains files that are not synced`);
        undoSteps.push(undo);
      }
      for (const step of steps) {
        await this.#write(step);
        undoSteps.push(() => this.#remove(step.path));
      }
    } catch (error) {
      for (const undo of undoSteps.toReversed()) await undo();
      throw error;
    } finally {
      for (const { stagedName } of steps) disk.dropStaged(stagedName);
    }
    for (const step of steps) this.#restored.push(step);
    for (const { path } of laterFiles) this.#removed.add(path);
  }

  async #removeLater(): Promise<void> {
    const laterFiles = this.#view.later.filter(({ path }) => !this.#removed.has(path));
    // A later file may be the renamed copy of a file that could not be restored.
    if (this.#failed.length > 0 || this.#view.isPartial) return;
    for (const { kind, path } of laterFiles)
      await this.#attempt([{ path }], async () => {
        if ((await this.#remove(path)) !== undefined) this.#removed.add(path);
        // A directory stays if it holds ignored files or a git repository.
        else if (kind !== 'folder') throw new Error('it was added later, but is being modified');
      });
  }

  /** Removes an entry, and returns a function that puts it back. Returns undefined if it is in use or not empty. */
  async #remove(path: string): Promise<(() => unknown) | undefined> {
    const { disk, dirtyPaths, replica } = this.#context;
    const entry = disk.stat(path);
    if (entry === undefined) return () => undefined;
    const hash = entry.kind === 'file' ? await hashFileOnDisk(this.#context, path, entry, this.#yielder) : undefined;
    if ((entry.kind === 'file' && hash === undefined) || !disk.remove(path, entry.stamp, hash)) return undefined;
    dirtyPaths?.add(path);
    if (entry.kind === 'folder') return () => disk.makeFolder(path, entry.readers);
    if (entry.kind === 'link') return () => disk.makeLink({ ...entry, path, stamp: undefined }, entry.target);
    const archivedName = replica.history.lastArchivedName;
    return () => disk.unarchive(archivedName, path);
  }
}
