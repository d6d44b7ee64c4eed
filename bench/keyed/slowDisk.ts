/** Runs processes under `strace`, which counts their flushes, and can delay each one to imitate a slower disk. */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { startProcess } from './testbed.ts';

export const flushDelayMs = 3;
const tracePrefix = 'flushes-';

export const whyStraceUnavailable = (): string | undefined =>
  spawnSync('strace', ['-V']).status === 0 ? undefined : 'strace is not on the PATH';

/** With `-D`, the server itself is the child process, so that killing it ends its tracer too. */
export const tracedStart = (delayMs: number): typeof startProcess => {
  const injection = delayMs > 0 ? ['-e', `inject=fsync,fdatasync:delay_exit=${1_000 * delayMs}`] : [];
  const options = ['-D', '-f', '--seccomp-bpf', '-e', 'trace=fsync,fdatasync', '-e', 'signal=none', ...injection];
  let count = 0;
  return (directory, command, args) =>
    startProcess(directory, 'strace', [...options, '-o', `${tracePrefix}${count++}`, command, ...args]);
};

/** Returns the mean number of flushes per server. */
export const countFlushes = (directory: string): number => {
  const files = readdirSync(directory).filter((name) => name.startsWith(tracePrefix));
  const traces = files.map((name) => readFileSync(join(directory, name), 'utf8'));
  return (traces.join().split('sync(').length - 1) / files.length;
};
