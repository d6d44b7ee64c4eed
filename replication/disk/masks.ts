/**
 * Detects when files in a synced folder are only hidden, so that they are not deleted on the other machines. Whatever
 * hides them is called a mask. There are three kinds: an unrelated disk mounted over a directory, one of the folder's
 * disks being unmounted, and a directory replaced by a symlink that points outside the folder.
 */
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, relative, resolve, sep } from 'node:path';
import { isWithin } from '../messages/paths.ts';
import type { Mask } from '../replica/disk.ts';
import { tryLstat, tryReadLink } from './fileOperations.ts';

/** The Linux mount table. It also lists bind mounts within one device. */
const mountTablePath = '/proc/self/mountinfo';
const mountPointColumn = 4;

/** Returns the absolute paths of all mount points on this machine. */
export const readMountPoints = (): readonly string[] => {
  try {
    const lines = readFileSync(mountTablePath, 'utf8').split('\n');
    const mountPoints = lines.map((line) => line.split(' ')[mountPointColumn] ?? '');
    // The kernel escapes spaces and other special characters in octal.
    return mountPoints.map((mountPoint) =>
      mountPoint.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8))),
    );
  } catch {
    // Only Linux has this file. Elsewhere, mounts are detected by their device numbers during a scan.
    return [];
  }
};

export class MaskTracker {
  readonly #root: string;
  readonly #absolutePath: (path: string) => string;
  readonly #readMountPoints: () => readonly string[];
  /** Directories found so far that are on a different device from their parent. */
  readonly #detectedMountPoints = new Set<string>();
  /** Targets of the symlinks that have replaced a synced file or directory, by path. */
  readonly #maskingLinks = new Map<string, string>();
  /** Targets of the symlinks that the user has confirmed as replacements for the original files, by path. */
  readonly #confirmedLinks = new Map<string, string>();
  /** IDs of the disks that belong to the folder, by mount point. */
  disks: ReadonlyMap<string, string> = new Map();
  masks: readonly Mask[] = [];

  /** @param absolutePath maps a replicated path to its absolute path */
  constructor(root: string, absolutePath: (path: string) => string, listMountPoints: () => readonly string[]) {
    this.#root = existsSync(root) ? realpathSync(root) : root;
    this.#absolutePath = absolutePath;
    this.#readMountPoints = listMountPoints;
  }

  /** Recomputes which paths are hidden by mounts or symlinks. Returns whether the result has changed. */
  refresh(): boolean {
    const previousJson = JSON.stringify(this.masks);
    const mountedDisks = this.#findMountedDisks();
    const unmountedPaths = [...this.disks.keys()].filter((path) => !mountedDisks.has(path));
    const unknownDisks = [...mountedDisks].filter(([path, disk]) => this.disks.get(path) !== disk);
    for (const [path, target] of this.#maskingLinks)
      if (this.#readLinkTarget(path) !== target) this.#maskingLinks.delete(path);
    this.masks = [
      ...unmountedPaths.map((path) => ({ path, cause: 'unmounted' as const })),
      ...unknownDisks.map(([path]) => ({ path, cause: 'otherDisk' as const })),
      ...[...this.#maskingLinks.keys()].map((path) => ({ path, cause: 'link' as const })),
    ];
    return JSON.stringify(this.masks) !== previousJson;
  }

  has(path: string): boolean {
    return this.masks.some((mask) => isWithin(path, mask.path));
  }

  /** Records a directory that a scan found on a different device from the folder root. */
  trackOtherDisk(path: string): void {
    if (!this.#detectedMountPoints.has(path) && !this.has(path) && this.#isOnDifferentDevice(path)) {
      this.#detectedMountPoints.add(path);
      this.refresh();
    }
  }

  /** Accepts the disk mounted at this path as part of the folder. */
  accept(path: string): void {
    this.disks = new Map([...this.disks, [path, this.#diskIdAt(path)]]);
    this.refresh();
  }

  /** Accepts the current mounts and symlinks, so that the next scan treats the files that they hide as deleted. */
  acceptAll(): void {
    const unmountedPaths = new Set(this.masks.flatMap(({ cause, path }) => (cause === 'unmounted' ? [path] : [])));
    this.disks = new Map([...this.disks].filter(([path]) => !unmountedPaths.has(path)));
    for (const { cause, path } of this.masks) if (cause === 'otherDisk') this.accept(path);
    for (const [path, target] of this.#maskingLinks) this.#confirmedLinks.set(path, target);
    this.#maskingLinks.clear();
    this.refresh();
  }

  /** Records a symlink that has replaced a file or directory. Returns false if it hides no synced files. */
  trackLink(path: string): boolean {
    if (!this.isMaskingLink(path)) return false;
    this.#maskingLinks.set(path, this.#readLinkTarget(path) ?? '');
    this.refresh();
    return true;
  }

  /** Whether a symlink points outside the folder. A target inside the folder is still synced under its own path. */
  isMaskingLink(path: string): boolean {
    const target = this.#readLinkTarget(path);
    if (target === undefined || this.#confirmedLinks.get(path) === target) return false;
    const absolutePath = this.#absolutePath(path);
    const resolvedTarget = existsSync(absolutePath)
      ? realpathSync(absolutePath)
      : resolve(realpathSync(dirname(absolutePath)), target);
    return resolvedTarget !== this.#root && !resolvedTarget.startsWith(`${this.#root}${sep}`);
  }

  #readLinkTarget(path: string): string | undefined {
    return tryReadLink(this.#absolutePath(path));
  }

  /** Returns the ID of every disk mounted inside the folder, by path. */
  #findMountedDisks(): ReadonlyMap<string, string> {
    const mountPoints = this.#readMountPoints().flatMap((mountPoint) => {
      const path = relative(this.#root, mountPoint).split(sep).join('/').normalize('NFC');
      return path === '' || path.startsWith('..') ? [] : [path];
    });
    const otherDisks = [...this.#detectedMountPoints, ...this.disks.keys()].filter((path) =>
      this.#isOnDifferentDevice(path),
    );
    return new Map([...new Set([...mountPoints, ...otherDisks])].map((path) => [path, this.#diskIdAt(path)]));
  }

  #isOnDifferentDevice(path: string): boolean {
    const absolutePath = this.#absolutePath(path);
    const stats = tryLstat(absolutePath);
    return stats !== undefined && stats.dev !== tryLstat(dirname(absolutePath))?.dev;
  }

  /** Identifies a disk by its creation time where available, which is stable across reboots. */
  #diskIdAt(path: string): string {
    const stats = tryLstat(this.#absolutePath(path));
    if (stats === undefined) return 'unreadable';
    const { birthtimeNs, ctimeNs, dev, ino } = stats;
    return `${ino}:${birthtimeNs === 0n || birthtimeNs === ctimeNs ? `on ${dev}` : birthtimeNs}`;
  }
}
