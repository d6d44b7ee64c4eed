/** Converts between file modes and the replicated class of readers (messages/readers.ts). */
import type { Readers } from '../messages/readers.ts';

export const groupBits = 0o070;
export const otherBits = 0o007;
const readBits = 0o444;
/** Reading a directory's files also needs its execute bit. */
const directoryReadBits = 0o555;

/** A mode that admits others but not the group counts as private, because the excluded group exists only here. */
export const readersOfMode = (mode: number, isDirectory: boolean): Readers => {
  const missingBits = ~mode & (isDirectory ? directoryReadBits : readBits);
  if ((missingBits & groupBits) !== 0) return 'owner';
  return (missingBits & otherBits) === 0 ? 'everybody' : 'group';
};

const deniedBits = { owner: groupBits | otherBits, group: otherBits, notPrivate: otherBits, everybody: 0 };

/** Removes all permissions of the users who are not among the readers. */
export const narrowMode = (mode: number, readers: Readers = 'everybody'): number => mode & ~deniedBits[readers];

/** Applies a version's readers to the mode of an existing entry. New readers get what `defaultMode` gives them. */
export const modeForReaders = (mode: number, readers: Readers | undefined, defaultMode: number): number => {
  const isPrivate = (mode & readBits & deniedBits.owner) === 0;
  if (readers === undefined || (readers === 'notPrivate' && !isPrivate)) return mode;
  const addedBits = (classBits: number): number => ((mode & readBits & classBits) === 0 ? defaultMode & classBits : 0);
  return narrowMode(mode | addedBits(groupBits) | addedBits(otherBits), readers);
};
