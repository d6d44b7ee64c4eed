/**
 * Watches a synced folder for changes.
 *
 * Directories are watched rather than files. `fs.watch` needs one watch per directory on Linux, and a single recursive
 * one on macOS and Windows. A scan of the reported paths then finds what changed. chokidar also watches and tracks
 * every file, which took 800 MB for 100,000 files. Trade-off: changes that the operating system does not report are
 * found only by the next full scan.
 */

import { type FSWatcher, watch } from 'node:fs';
import { sep } from 'node:path';
import { systemCodeOf } from '../../cluster/errors.ts';
import type { NodeDisk } from '../disk/nodeDisk.ts';
import type { WatchDisk } from '../replica/actors.ts';
import { isChangeIgnored } from '../replica/disk.ts';

/** These platforms support native recursive watches. */
const isRecursiveWatch = ['darwin', 'win32'].includes(process.platform);

/** Errors that concern only one directory. It has been deleted, or the scan reports it as unreadable. */
const pathErrorCodes = ['ENOENT', 'ENOTDIR', 'ELOOP', 'EACCES', 'EPERM', 'ENAMETOOLONG'];

/** A node in the tree of watched directories. */
class WatchNode {
  watcher: FSWatcher | undefined;
  readonly #children = new Map<string, WatchNode>();

  ensureDescendant(names: readonly string[]): WatchNode {
    const [name, ...rest] = names;
    if (name === undefined) return this;
    const child = this.#children.get(name) ?? new WatchNode();
    this.#children.set(name, child);
    return child.ensureDescendant(rest);
  }

  /** Stops watching a renamed child, because another directory may now have its name. */
  removeChild(name: string): void {
    this.#children.get(name)?.close();
    this.#children.delete(name);
  }

  close(): void {
    this.watcher?.close();
    for (const child of this.#children.values()) child.close();
  }
}

/**
 * Watches each directory before it is listed, so that no change is missed. `onFailure` is called if the system runs out
 * of watches, after which only full scans detect changes.
 */
export const watchFolder =
  (disk: NodeDisk, onFailure: (error: unknown) => void): WatchDisk =>
  (onChange, signal) => {
    const rootNode = new WatchNode();
    let canWatch = true;
    const disableNewWatches = (error: unknown): void => {
      if (canWatch) onFailure(error);
      canWatch = false;
    };
    const startWatcher = (folder: string, absolutePath: string, watchNode: WatchNode): FSWatcher =>
      watch(absolutePath, { recursive: isRecursiveWatch }, (event, fileName) => {
        const name = (fileName ?? '').split(sep).join('/');
        if (event === 'rename') watchNode.removeChild(name);
        // For a name that is not valid NFC, rescan the directory to learn its on-disk spelling.
        const isNormalised = name !== '' && name === name.normalize('NFC') && !name.includes('\ufffd');
        const path = [folder, isNormalised ? name : ''].filter(Boolean).join('/');
        // A path with Unicode twins counts as ignored, but the scan must learn when they appear or disappear.
        if (disk.locks.trackIfLockFile(path) || !isChangeIgnored(disk, path) || disk.twins.covers(path)) onChange(path);
      }).on('error', disableNewWatches);
    disk.onList = (folder, absolutePath) => {
      if (isRecursiveWatch && folder !== '') return;
      const watchNode = rootNode.ensureDescendant(folder.split('/').filter(Boolean));
      if (watchNode.watcher !== undefined || !canWatch) return;
      try {
        watchNode.watcher = startWatcher(folder, absolutePath, watchNode);
      } catch (error) {
        if (!pathErrorCodes.includes(systemCodeOf(error))) disableNewWatches(error);
      }
    };
    const stop = (): void => {
      disk.onList = undefined;
      rootNode.close();
    };
    signal.addEventListener('abort', stop, { once: true });
  };
