/**
 * Detects masks, which hide files that have not been deleted. There are three kinds: an unrelated disk mounted over a
 * directory, one of the folder's disks being unmounted, and a directory replaced by a symlink that points outside the
 * synced folder.
 */
import { existsSync, lstatSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { dirname, relative, resolve, sep } from 'node:path';
import { isWithin } from '../messages/paths.ts';
import type { Mask } from '../replica/disk.ts';
import { tryLstat } from './fileOperations.ts';

/** The Linux mount table. It also lists bind mounts within one device. */
const mountTable = '/proc/self/mountinfo';
const mountPointColumn = 4;

/** Returns the absolute paths of all mount points on this machine. */
export const readMountPoints = (): readonly string[] => {
  try {
    const lines = readFileSync(mountTable, 'utf8').split('\n');
    const points = lines.map((line) => line.split(' ')[mountPointColumn] ?? '');
    return points.map((point) =>
      point.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8))),
    );
  } catch {
    return [];
  }
};

export class MaskTracker {
  readonly #root: string;
  readonly #absolutePath: (path: string) => string;
  readonly #readMountPoints: () => readonly string[];
  /** Directories found so far that are on a different device from their parent. */
  readonly #otherDeviceDirs = new Set<string>();
  /** Targets of the symlinks that mask something, by path. */
  readonly #links = new Map<string, string>();
  /** Targets of the symlinks that the user has confirmed as replacements for the original files, by path. */
  readonly #confirmedLinks = new Map<string, string>();
  /** IDs of the disks that belong to the folder, by mount point. */
  disks: ReadonlyMap<string, string> = new Map();
  all: readonly Mask[] = [];

  /** @param at maps a replicated path to its absolute path */
  constructor(root: string, at: (path: string) => string, points: () => readonly string[]) {
    this.#root = existsSync(root) ? realpathSync(root) : root;
    this.#absolutePath = at;
    this.#readMountPoints = points;
  }

  /** Recomputes the masks. Returns whether they have changed. */
  check(): boolean {
    const before = JSON.stringify(this.all);
    const mounted = this.#findMountedDisks();
    const unmounted = [...this.disks.keys()].filter((path) => !mounted.has(path));
    const otherDisks = [...mounted].filter(([path, disk]) => this.disks.get(path) !== disk);
    for (const [path, target] of this.#links) if (this.#readLinkTarget(path) !== target) this.#links.delete(path);
    this.all = [
      ...unmounted.map((path) => ({ path, by: 'disk away' as const })),
      ...otherDisks.map(([path]) => ({ path, by: 'other disk' as const })),
      ...[...this.#links.keys()].map((path) => ({ path, by: 'link' as const })),
    ];
    return JSON.stringify(this.all) !== before;
  }

  has(path: string): boolean {
    return this.all.some((mask) => isWithin(path, mask.path));
  }

  /** Records a directory that a scan found on a different device from the folder root. */
  noteOtherDisk(path: string): void {
    if (!this.#otherDeviceDirs.has(path) && !this.has(path) && this.#isOtherDisk(path)) {
      this.#otherDeviceDirs.add(path);
      this.check();
    }
  }

  /** Accepts the disk mounted at this path as part of the folder. */
  accept(path: string): void {
    this.disks = new Map([...this.disks, [path, this.#diskIdAt(path)]]);
    this.check();
  }

  /** Treats everything that is currently masked as deleted, after the user has confirmed it. */
  acceptAll(): void {
    const unmounted = new Set(this.all.flatMap(({ by, path }) => (by === 'disk away' ? [path] : [])));
    this.disks = new Map([...this.disks].filter(([path]) => !unmounted.has(path)));
    for (const { by, path } of this.all) if (by === 'other disk') this.accept(path);
    for (const [path, target] of this.#links) this.#confirmedLinks.set(path, target);
    this.#links.clear();
    this.check();
  }

  /** Records a symlink that has replaced a file or directory. Returns false if it masks nothing. */
  noteLink(path: string): boolean {
    if (!this.isHidingLink(path)) return false;
    this.#links.set(path, this.#readLinkTarget(path) ?? '');
    this.check();
    return true;
  }

  /** Whether a symlink points outside the folder. A target inside the folder is still synced under its own path. */
  isHidingLink(path: string): boolean {
    const target = this.#readLinkTarget(path);
    if (target === undefined || this.#confirmedLinks.get(path) === target) return false;
    const at = this.#absolutePath(path);
    const end = existsSync(at) ? realpathSync(at) : resolve(realpathSync(dirname(at)), target);
    return end !== this.#root && !end.startsWith(`${this.#root}${sep}`);
  }

  #readLinkTarget(path: string): string | undefined {
    const at = this.#absolutePath(path);
    return lstatSync(at, { throwIfNoEntry: false })?.isSymbolicLink() === true ? readlinkSync(at) : undefined;
  }

  /** Returns the ID of every disk mounted inside the folder, by path. */
  #findMountedDisks(): ReadonlyMap<string, string> {
    const points = this.#readMountPoints().flatMap((point) => {
      const path = relative(this.#root, point).split(sep).join('/').normalize('NFC');
      return path === '' || path.startsWith('..') ? [] : [path];
    });
    const otherDisks = [...this.#otherDeviceDirs, ...this.disks.keys()].filter((path) => this.#isOtherDisk(path));
    return new Map([...new Set([...points, ...otherDisks])].map((path) => [path, this.#diskIdAt(path)]));
  }

  #isOtherDisk(path: string): boolean {
    const at = this.#absolutePath(path);
    const found = tryLstat(at);
    return found !== undefined && found.dev !== tryLstat(dirname(at))?.dev;
  }

  /** Identifies a disk by its creation time where available, which is stable across reboots. */
  #diskIdAt(path: string): string {
    const found = tryLstat(this.#absolutePath(path));
    if (found === undefined) return 'unreadable';
    const { birthtimeNs, ctimeNs, dev, ino } = found;
    return `${ino}:${birthtimeNs === 0n || birthtimeNs === ctimeNs ? `on ${dev}` : birthtimeNs}`;
  }
}
