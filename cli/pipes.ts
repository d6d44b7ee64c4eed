/** Operations on a pipe's file descriptor that Node.js streams do not offer. Some of them need Linux's /proc. */
import { closeSync, constants, openSync, readdirSync, readFileSync, readlinkSync, readSync, writeSync } from 'node:fs';
import { systemCodeOf } from '../cluster/errors.ts';
import type { Context } from './context.ts';

/** The largest capacity that an unprivileged process can give a pipe, unless the limit was raised. */
const pipeBytesMax = 1_048_576;
/** PIPE_BUF on Linux: a write of up to this size either succeeds completely or writes nothing. */
const atomicWriteBytes = 4_096;
const markerBytesMin = 16;
const noBytes = Buffer.alloc(0);

/** Returns undefined if no bytes are available yet, and an empty buffer at the end of the input. */
export const readAvailable = (fd: number, bytesMax: number): Buffer | undefined => {
  const buffer = Buffer.allocUnsafe(bytesMax);
  try {
    return buffer.subarray(0, readSync(fd, buffer));
  } catch (error) {
    if (systemCodeOf(error) === 'EAGAIN') return undefined;
    throw error;
  }
};

/** Returns undefined if a system call fails, as it does without /proc, without permission, or on a full pipe. */
const trySystemCall = <T>(call: () => T): T | undefined => {
  try {
    return call();
  } catch (error) {
    if (systemCodeOf(error) === '') throw error;
    return undefined;
  }
};

/**
 * Pushes bytes back to the front of a pipe. Returns the input that was lost, which is empty on success. It fails for a
 * socket, another user's pipe, a full pipe, and on systems other than Linux.
 *
 * Linux lets a pipe's reader open it for writing, but a write goes to the end, and the real writer may add more at any
 * moment. So the bytes are written behind a random marker. If the next read returns the marker, they are at the front.
 * Otherwise, the pipe is emptied and its content is written again in the correct order.
 */
export const pushBack = (fd: number, bytes: Buffer, random: Context['random']): Buffer => {
  const writeFd = trySystemCall(() => openSync(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK));
  if (writeFd === undefined) return bytes;
  try {
    let unreadBytes = bytes;
    for (;;) {
      // The marker pads the write to a whole page. If the pipe is full, the write then fails before this function has
      // consumed any more input.
      const marker = random.bytes(Math.max(markerBytesMin, atomicWriteBytes - unreadBytes.length));
      const block = Buffer.concat([marker, unreadBytes]);
      const writtenLength = trySystemCall(() => writeSync(writeFd, block));
      if (writtenLength === undefined) return unreadBytes;
      const isComplete = writtenLength === block.length;
      const firstPipeBytes = readAvailable(fd, marker.length) ?? noBytes;
      if (isComplete && firstPipeBytes.equals(marker)) return noBytes;

      const content = Buffer.concat([firstPipeBytes, readAvailable(fd, pipeBytesMax) ?? noBytes]);
      const blockStart = content.indexOf(block.subarray(0, writtenLength));
      // The bytes just written can be missing only if another process is reading the pipe at the same time.
      if (blockStart < 0) return Buffer.concat([unreadBytes, content]);
      unreadBytes = Buffer.concat([
        unreadBytes,
        content.subarray(0, blockStart),
        content.subarray(blockStart + writtenLength),
      ]);
      if (!isComplete) return unreadBytes;
    }
  } finally {
    closeSync(writeFd);
  }
};

const readProcessFile = (pid: number, name: string): string =>
  trySystemCall(() => readFileSync(`/proc/${pid}/${name}`, 'utf8')) ?? '';

const parentPid = (pid: number): number => Number(/^PPid:\s*(\d+)/m.exec(readProcessFile(pid, 'status'))?.[1]);

/** Returns the process that started this command, skipping npx and the shell that npx starts. */
const findCallerPid = (): number => {
  const npxPid = [process.ppid, parentPid(process.ppid)].find((pid) =>
    readProcessFile(pid, 'cmdline').startsWith('npm exec'),
  );
  return npxPid === undefined ? process.ppid : parentPid(npxPid);
};

/**
 * Returns whether a shell created the pipe for this command alone, as in `producer | isochron …`. In that case, the
 * parent process holds neither end of the pipe. A parent that passes on its own stdin, or writes to this process
 * itself, holds one end. Returns false if this cannot be determined.
 */
export const isDedicatedPipe = (fd: number): boolean => {
  const pipeName = trySystemCall(() => readlinkSync(`/proc/self/fd/${fd}`));
  if (!pipeName?.startsWith('pipe:')) return false;
  const callerDir = `/proc/${findCallerPid()}/fd`;
  const callerFiles = trySystemCall(() => readdirSync(callerDir).map((name) => readlinkSync(`${callerDir}/${name}`)));
  return callerFiles !== undefined && !callerFiles.includes(pipeName);
};
