/** Lets the writer of a log notice that another program has deleted or rotated its file. */
import { fstatSync, statSync } from 'node:fs';

/**
 * Returns the device and inode of a path or a file descriptor, or undefined if there is no such file. No other file can
 * get these numbers while the file is open.
 */
export const fileIdentity = (file: string | number): string | undefined => {
  try {
    const { dev, ino } =
      typeof file === 'number' ? fstatSync(file, { bigint: true }) : statSync(file, { bigint: true });
    return `${dev}:${ino}`;
  } catch {
    // The caller opens the file again, and then learns why it is unavailable.
    return undefined;
  }
};
