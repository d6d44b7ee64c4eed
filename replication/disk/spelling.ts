/**
 * Maps replicated paths to the names on disk. The two can differ in any component of a path:
 *
 * - A replicated path is in Unicode NFC, but a name on disk may be in any form. Both count as the same name.
 * - A case-insensitive file system also opens `Docs` as `docs`. These count as different names, because another replica
 *   may have both. A path therefore exists only if each directory's listing spells it that way.
 *
 * Listings are used because `realpath` reports the stored letter case only on macOS and Windows. Each directory is
 * probed separately, because Linux can ignore case in a single directory or on a disk mounted inside the folder.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { joinPath, parentOf } from '../messages/paths.ts';
import { tryLstat } from './fileOperations.ts';

/** A directory's names in NFC, by their case-folded form. */
type Listing = Map<string, readonly string[]>;

export const nameOf = (path: string): string => path.slice(path.lastIndexOf('/') + 1);
export const isAscii = (text: string): boolean => /^[\0-\x7f]*$/.test(text);
const foldCase = (name: string): string => name.toUpperCase().toLowerCase().normalize('NFC');
/** Only ASCII letters are swapped, because file systems disagree about the case of other letters. */
const swapAsciiCase = (name: string): string =>
  name.replace(/[a-z]/gi, (letter) => (letter < 'a' ? letter.toLowerCase() : letter.toUpperCase()));

const addName = (listing: Listing, name: string): void => {
  const key = foldCase(name);
  listing.set(key, [...(listing.get(key) ?? []), name]);
};

export class DiskSpelling {
  readonly #root: string;
  /** For each directory, the on-disk names that are not in NFC, by replicated path. */
  readonly #onDiskNames = new Map<string, Map<string, string>>();
  readonly #caseSensitiveFolders = new Set<string>();
  /** The listings of case-insensitive directories. Without them, a scan would list a directory once for each file. */
  readonly #listings = new Map<string, Listing>();

  constructor(root: string) {
    this.#root = root;
  }

  absolutePath(path: string): string {
    if (this.#onDiskNames.size === 0 || path === '') return join(this.#root, path);
    return join(this.absolutePath(parentOf(path)), this.onDiskNameOf(path));
  }

  // ── Unicode normalisation

  /** Returns the Unicode form in which a path's base name was last seen on disk. */
  onDiskNameOf(path: string): string {
    return this.#onDiskNames.get(parentOf(path))?.get(path) ?? nameOf(path);
  }

  /** Records the names in a directory that are not in NFC, by replicated path. */
  setOnDiskNames(folder: string, names: Map<string, string>): void {
    if (names.size > 0) this.#onDiskNames.set(folder, names);
    else this.#onDiskNames.delete(folder);
  }

  setOnDiskName(path: string, name: string): void {
    const names = this.#onDiskNames.get(parentOf(path)) ?? new Map<string, string>();
    this.#onDiskNames.set(parentOf(path), names.set(path, name));
  }

  /**
   * Looks for the path in another Unicode normalisation form. The file may have been saved or renamed in that form
   * since the last listing.
   */
  findUnicodeVariant(path: string): boolean {
    if (isAscii(path)) return false;
    const parent = parentOf(path);
    if (parent !== '' && tryLstat(this.absolutePath(parent)) === undefined && !this.findUnicodeVariant(parent))
      return false;
    const name = nameOf(path);
    const variant = [this.onDiskNameOf(path), name, name.normalize('NFD')].find(
      (nameVariant) => tryLstat(join(this.absolutePath(parent), nameVariant)) !== undefined,
    );
    if (variant === undefined) return false;
    this.setOnDiskName(path, variant);
    return true;
  }

  // ── Letter case

  /** Discards the cached listings and probes, because files may have been renamed or disks mounted. */
  refresh(): void {
    this.#caseSensitiveFolders.clear();
    this.#listings.clear();
  }

  /** Records that this replica has just created a path. */
  recordCreation(path: string): void {
    const listing = this.#listings.get(parentOf(path));
    listing?.set(foldCase(nameOf(path)), [nameOf(path)]);
  }

  /**
   * Returns the entry that takes the place of the path or of one of its ancestors, because the disk treats both names
   * as equal. For `docs/plan.txt`, that may be `Docs` or `docs/Plan.txt`.
   */
  findCollision(path: string): string | undefined {
    if (path === '') return undefined;
    const folder = parentOf(path);
    const ancestorCollision = this.findCollision(folder);
    if (ancestorCollision !== undefined || this.#caseSensitiveFolders.has(folder)) return ancestorCollision;
    const storedName = this.#storedNameOf(path);
    return storedName === nameOf(path) ? undefined : joinPath(folder, storedName);
  }

  /** Returns the name of the entry that the path opens, or the path's own name if no other one is known. */
  #storedNameOf(path: string): string {
    const name = nameOf(path);
    const folder = parentOf(path);
    const cachedNames = this.#listings.get(folder)?.get(foldCase(name));
    if (cachedNames?.includes(name)) return name;
    const inode = tryLstat(this.absolutePath(path))?.ino;
    if (inode === undefined || this.#probeCaseSensitivity(path)) return name;
    const names = cachedNames ?? this.#list(folder).get(foldCase(name)) ?? [];
    if (names.includes(name)) return name;
    // Some file systems equate more than letter case. FAT, for example, ignores a trailing dot.
    const hasSameInode = (other: string): boolean =>
      tryLstat(this.absolutePath(joinPath(folder, other)))?.ino === inode;
    return names[0] ?? [...(this.#listings.get(folder)?.values() ?? [])].flat().find(hasSameInode) ?? name;
  }

  /** Whether an existing path proves that its directory is case-sensitive. */
  #probeCaseSensitivity(path: string): boolean {
    const folder = parentOf(path);
    const swappedPath = join(this.absolutePath(folder), swapAsciiCase(this.onDiskNameOf(path)));
    // The path is checked again, because the file may have been deleted during the probe.
    if (tryLstat(swappedPath) !== undefined || tryLstat(this.absolutePath(path)) === undefined) return false;
    this.#caseSensitiveFolders.add(folder);
    return true;
  }

  #list(folder: string): Listing {
    const listing: Listing = new Map();
    try {
      for (const name of readdirSync(this.absolutePath(folder))) addName(listing, name.normalize('NFC'));
    } catch {
      // An unreadable directory gives no evidence of another spelling, and the scan reports it.
    }
    this.#listings.set(folder, listing);
    return listing;
  }
}
