/**
 * Reads the answer to a confirmation from a pipe or a file, as in `echo n | isochron …`. Other input must stay unread,
 * because it may be the rest of a script or the list of a `while read` loop. Node.js streams read ahead, so this module
 * uses the file descriptor.
 */
import { closeSync, constants, existsSync, fstatSync, openSync, readFileSync, readSync, writeSync } from 'node:fs';
import { systemCodeOf } from '../cluster/errors.ts';
import { sleepUnlessAborted } from '../timing/waiting.ts';
import type { Context } from './command.ts';

/** How long an open pipe may stay silent. Programs often leave a child's stdin open without ever writing to it. */
const answerTimeoutMs = 500;
const pollIntervalMs = 10;
/** A longer line is not an answer. */
const answerBytesMax = 16;
/** The default capacity of a pipe on Linux. */
const pipeBytes = 65_536;
const lineFeed = 0x0a;

export const parseAnswer = (line: string): boolean | undefined => {
  if (/^y(es)?$/i.test(line.trim())) return true;
  return /^no?$/i.test(line.trim()) ? false : undefined;
};

/** Returns undefined if the next line of stdin is neither yes nor no. */
export const readPipedAnswer = async (context: Context): Promise<boolean | undefined> => {
  const { fd } = context.stdin;
  if (fd === undefined) return undefined;
  const input = fstatSync(fd);
  if (input.isFile()) return readFromFile(fd);
  return input.isFIFO() || input.isSocket() ? readFromPipe(context, fd) : undefined;
};

const readFromFile = (fd: number): boolean | undefined => {
  // Only Linux reveals the current position. A read with an explicit position does not advance it.
  const infoFile = `/proc/self/fdinfo/${fd}`;
  const info = existsSync(infoFile) ? readFileSync(infoFile, 'utf8') : '';
  const position = Number(/^pos:\s*(\d+)/.exec(info)?.[1] ?? 0);
  const buffer = Buffer.alloc(answerBytesMax);
  const length = readSync(fd, buffer, 0, buffer.length, position);
  const line = buffer.subarray(0, buffer.indexOf(lineFeed) + 1 || length);
  const answer = parseAnswer(line.toString());
  if (answer !== undefined) readSync(fd, line);
  return answer;
};

/**
 * Node.js makes stdin non-blocking, but another process that shares it may have reset that flag, and a read would then
 * wait forever. There is no public API for setting it.
 */
const setNonBlocking = (stdin: object): void =>
  (stdin as { readonly _handle?: { setBlocking?(isBlocking: boolean): void } })._handle?.setBlocking?.(false);

const readFromPipe = async ({ clock, output, signal, stdin }: Context, fd: number): Promise<boolean | undefined> => {
  const endMs = clock.elapsed() + answerTimeoutMs;
  let line = Buffer.alloc(0);
  while (line.at(-1) !== lineFeed && line.length < answerBytesMax) {
    setNonBlocking(stdin);
    const byte = readAvailable(fd, 1);
    if (byte?.length === 0 || (byte === undefined && clock.elapsed() >= endMs)) break;
    if (byte === undefined) await sleepUnlessAborted(clock, pollIntervalMs, signal);
    else line = Buffer.concat([line, byte]);
    if (signal.aborted) return false;
  }
  const answer = parseAnswer(line.toString());
  if (answer === undefined && line.length > 0 && !putBack(fd, line))
    output.warn('standard input was consumed while looking for a confirmation; pass --yes to leave it unread');
  return answer;
};

/** Returns undefined if no bytes are available yet, and an empty buffer at the end of the input. */
const readAvailable = (fd: number, bytesMax: number): Buffer | undefined => {
  const buffer = Buffer.alloc(bytesMax);
  try {
    return buffer.subarray(0, readSync(fd, buffer));
  } catch (error) {
    if (systemCodeOf(error) === 'EAGAIN') return undefined;
    throw error;
  }
};

/**
 * A pipe cannot be peeked at, but Linux lets its reader open it for writing. This empties the pipe and refills it with
 * `head` in front. Returns false if that fails, as it does for a socket or another user's pipe.
 */
const putBack = (fd: number, head: Buffer): boolean => {
  const bytes = Buffer.concat([head, readAvailable(fd, pipeBytes) ?? Buffer.alloc(0)]);
  // The writer of a nearly full pipe may be waiting to write more, which would then come first.
  if (process.platform !== 'linux' || bytes.length > pipeBytes / 2) return false;
  let writer: number | undefined;
  try {
    writer = openSync(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK);
    return writeSync(writer, bytes) === bytes.length;
  } catch {
    return false;
  } finally {
    if (writer !== undefined) closeSync(writer);
  }
};
