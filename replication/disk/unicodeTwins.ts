/**
 * Finds twins: entries of one directory whose names differ only in their Unicode form. Linux stores both, but they map
 * to one replicated path. Choosing one would be a guess that can delete or overwrite the other's files on every
 * replica, so the path is not synced until only one entry remains.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { joinPath, parentOf } from '../messages/paths.ts';
import { isNotFoundError, tryLstat } from './fileOperations.ts';
import { type DiskSpelling, isAscii, nameOf } from './spelling.ts';

export class UnicodeTwins {
  readonly #spelling: DiskSpelling;
  /** The on-disk names of the twins, by replicated path. Only `refresh` removes an entry. */
  readonly #namesByPath = new Map<string, readonly string[]>();
  #hasNewTwins = false;

  constructor(spelling: DiskSpelling) {
    this.#spelling = spelling;
  }

  /** Whether the path or one of its ancestors has twins. */
  covers(path: string): boolean {
    return path !== '' && (this.covers(parentOf(path)) || this.#namesByPath.has(path) || this.#probe(path));
  }

  /** Records the twins among a directory's on-disk names. */
  recordListing(folder: string, names: Iterable<string>): void {
    const formsByName = new Map<string, readonly string[]>();
    for (const name of names) {
      const normalisedName = name.normalize('NFC');
      formsByName.set(normalisedName, [...(formsByName.get(normalisedName) ?? []), name]);
    }
    for (const [name, forms] of formsByName) if (forms.length > 1) this.#record(joinPath(folder, name), forms);
  }

  /** Describes a path's twins for the user, or returns undefined if it has none. */
  describe(path: string): string | undefined {
    const names = this.#namesByPath.get(path)?.toSorted().map(quoteBytes).join(' and ');
    return (
      names &&
      `this name exists in more than one Unicode form, so nothing at or below it is synced until you rename or remove one; in bash or zsh, the names are ${names}`
    );
  }

  /** Releases the paths that no longer have twins. Returns whether the twins have changed since the last call. */
  refresh(): boolean {
    const previousCount = this.#namesByPath.size;
    for (const path of this.#namesByPath.keys()) {
      const forms = this.#listForms(path);
      if (forms === undefined || forms.length > 1) continue;
      this.#namesByPath.delete(path);
      if (forms[0] !== undefined) this.#spelling.setOnDiskName(path, forms[0]);
    }
    const hasChanged = this.#hasNewTwins || this.#namesByPath.size !== previousCount;
    this.#hasNewTwins = false;
    return hasChanged;
  }

  #record(path: string, forms: readonly string[]): void {
    if (!this.#namesByPath.has(path)) this.#hasNewTwins = true;
    this.#namesByPath.set(path, forms);
  }

  /** Looks for a twin created after the last listing, because a scan of one path does not list its directory. */
  #probe(path: string): boolean {
    const name = nameOf(path);
    const onDiskName = this.#spelling.onDiskNameOf(path);
    if (onDiskName === name && isAscii(name)) return false;
    const candidates = [...new Set([name, onDiskName, name.normalize('NFD')])];
    if (candidates.length === 1) return false;
    const folder = this.#spelling.absolutePath(parentOf(path));
    // On macOS, every form opens the same entry.
    if (new Set(candidates.flatMap((form) => tryLstat(join(folder, form))?.ino ?? [])).size < 2) return false;
    const forms = this.#listForms(path) ?? candidates;
    if (forms.length > 1) this.#record(path, forms);
    return forms.length > 1;
  }

  /** Lists the on-disk names of a path. Returns undefined if its directory is unreadable. */
  #listForms(path: string): readonly string[] | undefined {
    try {
      const names = readdirSync(this.#spelling.absolutePath(parentOf(path)));
      return names.filter((name) => name.normalize('NFC') === nameOf(path));
    } catch (error) {
      return isNotFoundError(error) ? [] : undefined;
    }
  }
}

/** Quotes a name for a shell, with octal escapes that make names which look alike distinguishable. */
const quoteBytes = (name: string): string => {
  const escapeBytes = (text: string): string =>
    [...Buffer.from(text)].map((byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
  return `$'${name.replace(/[^\w .-]+/g, escapeBytes)}'`;
};
