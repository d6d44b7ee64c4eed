/** Tells whether systemd has started this command. */
import { fstatSync } from 'node:fs';
import type { Context } from '../context.ts';

/** Set in the unit, so that a command can tell that nobody is reading its output. */
export const serviceEnvVar = 'ISOCHRON_SERVICE';
const stdoutFd = 1;

/**
 * Also recognises a unit that somebody else wrote. systemd puts the device and inode of the journal's stream in
 * `JOURNAL_STREAM`, which a desktop's terminal inherits although its output goes elsewhere.
 */
export const isService = ({ env }: Pick<Context, 'env'>): boolean => {
  if (env[serviceEnvVar] === '1') return true;
  if (env.JOURNAL_STREAM === undefined) return false;
  const { dev, ino } = fstatSync(stdoutFd, { bigint: true });
  return env.JOURNAL_STREAM === `${dev}:${ino}`;
};
