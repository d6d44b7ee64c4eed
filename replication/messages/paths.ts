/**
 * Helpers for replicated paths, which are relative to the folder root, separated by `/`, and in Unicode NFC (the usual
 * form on Linux and Windows).
 */

/** The replica's private directory at the folder root. It is never synced. */
export const privateDirName = '.isochron';
/** The ignore rules that all replicas share. */
export const ignoreFile = '.isochronignore';
/** The default directory in which `isochron replicate serve` stores its keys. It is never synced. */
export const serverFolder = 'isochron-server';

/** File system limits for a name and a path, in bytes. */
const nameBytesMax = 255;
const pathBytesMax = 4_096;

const encoder = new TextEncoder();
/**
 * Whether the text exceeds `bytesMax` in UTF-8. A UTF-16 code unit takes at most three bytes, so short strings need not
 * be encoded.
 */
const exceedsBytes = (text: string, bytesMax: number): boolean =>
  text.length * 3 > bytesMax && encoder.encode(text).length > bytesMax;

/** Matches NUL, which no file system accepts, and lone surrogates, which UTF-8 cannot encode. */
const invalidCharacterPattern = /\0|\p{Cs}/u;

const findNameProblem = (name: string): string | undefined => {
  if (name === '') return 'has an empty component';
  if (name === '.' || name === '..') return `contains '${name}'`;
  return exceedsBytes(name, nameBytesMax) ? `has a component longer than ${nameBytesMax} bytes` : undefined;
};

/** Returns the reason why a path is invalid, or undefined if it is valid. */
export const pathProblem = (path: string): string | undefined => {
  if (path === '') return 'is empty';
  if (path.startsWith('/')) return 'points outside the folder';
  if (invalidCharacterPattern.test(path)) return 'contains a character that is not allowed in file names';
  if (path !== path.normalize('NFC')) return 'is not in Unicode NFC';
  if (exceedsBytes(path, pathBytesMax)) return `is longer than ${pathBytesMax} bytes`;
  const names = path.split('/');
  if (names[0]?.toLowerCase() === privateDirName) return `is in ${privateDirName}, which is private to each replica`;
  return names.map(findNameProblem).find((problem) => problem !== undefined);
};

// ── Git ─────────────────────────────────────────────────────────────────────

/** Matches `.git`, or a bare repository such as `site.git`. */
const repositoryPattern = /^(?:.*?\/)?[^/]*\.git(?=\/)/;

/** Returns the git directory that contains a path, if any. */
export const repositoryOf = (path: string): string | undefined => repositoryPattern.exec(path)?.[0];

/**
 * Whether the path holds immutable repository data: objects or reftables (the default ref storage in git 3.0). The
 * index files that list them are mutable, so they are excluded.
 */
export const isGitObject = (path: string): boolean =>
  /\.git\/(?:modules\/.*\/)?(?:objects(?!\/info\/|\/pack\/multi-pack-index)|reftable(?!\/tables))(?:\/|$)/.test(path);

/** Returns the order in which repository files must appear: objects, then the refs that point to them, then `HEAD`. */
export const gitWriteOrder = (path: string): number => {
  if (isGitObject(path)) return 0;
  return path.endsWith('/HEAD') ? 2 : 1;
};
/** Whether the path is a branch ref. */
export const isGitBranch = (path: string): boolean => /\.git\/(?:modules\/.*\/)?refs\/heads\//.test(path);

/** Deletions are ordered after all other repository files. */
export const gitDeletionOrder = 3;

// ── Path components

/** Appends a suffix to a path, truncating the base name if it would exceed the file system limit. */
export const withSuffix = (path: string, suffix: string): string => {
  const start = path.lastIndexOf('/') + 1;
  const characters = [...path.slice(start)];
  while (characters.length > 1 && exceedsBytes(characters.join('') + suffix, nameBytesMax)) characters.pop();
  return `${path.slice(0, start)}${characters.join('')}${suffix}`;
};

export const joinPath = (folder: string, name: string): string => (folder === '' ? name : `${folder}/${name}`);

/** Whether a path is this directory or lies below it. */
export const isWithin = (path: string, folder: string): boolean => path === folder || path.startsWith(`${folder}/`);

export const parentOf = (path: string): string => path.slice(0, Math.max(0, path.lastIndexOf('/')));

export const commonAncestorOf = (folder: string, path: string): string =>
  folder === '' || isWithin(path, folder) ? folder : commonAncestorOf(parentOf(folder), path);

/** Returns the directories above a path, outermost first, without the synced folder itself. */
export const ancestorsOf = (path: string): readonly string[] => {
  const parent = parentOf(path);
  return parent === '' ? [] : [...ancestorsOf(parent), parent];
};
