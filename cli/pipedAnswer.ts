/**
 * Reads the answer to a confirmation from a pipe or a file, as in `echo n | isochron …`. Other input must stay unread,
 * because it may be the rest of a script or the list of a `while read` loop. Node.js streams read ahead, so this module
 * uses the file descriptor.
 */

import { existsSync, fstatSync, readFileSync, readSync } from 'node:fs';
import { pollUntil } from '../timing/waiting.ts';
import type { Context } from './context.ts';
import { isDedicatedPipe, pushBack, readAvailable } from './pipes.ts';

/**
 * How long to wait for input on an open pipe. It is short, because programs often leave a child's stdin open without
 * ever writing to it.
 */
const answerTimeoutMs = 500;
/** The longer timeout for `producer | isochron …`, where the producer probably will write an answer. */
const dedicatedPipeTimeoutMs = 60_000;
const pollIntervalMs = 10;
/** The maximum length of a line that can be a yes or no answer. */
const answerBytesMax = 16;
/** The maximum number of bytes to discard when skipping a line, because binary input may have no line feed. */
const lineBytesMax = 65_536;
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
  if (input.isFile()) return readFromFile(context, fd);
  return input.isFIFO() || input.isSocket() ? readFromPipe(context, fd) : undefined;
};

const readFromFile = async (context: Context, fd: number): Promise<boolean | undefined> => {
  // Peek at the next line: a read with an explicit position consumes nothing. Only Linux reveals the current position,
  // so other systems peek at the start of the file.
  const infoFile = `/proc/self/fdinfo/${fd}`;
  const info = existsSync(infoFile) ? readFileSync(infoFile, 'utf8') : '';
  const position = Number(/^pos:\s*(\d+)/.exec(info)?.[1] ?? 0);
  const buffer = Buffer.alloc(answerBytesMax);
  const length = readSync(fd, buffer, 0, buffer.length, position);
  const line = buffer.subarray(0, buffer.indexOf(lineFeed) + 1 || length);
  if (parseAnswer(line.toString()) === undefined) return undefined;
  // Consume the line and parse it again. On systems other than Linux, the peek read the file's first line, which may
  // not be the next unread line.
  return parseAnswer((await readLine(context, fd, answerBytesMax, 0)).bytes.toString());
};

/**
 * Node.js makes stdin non-blocking, but another process that shares it may have reset that flag, and a read would then
 * wait forever. There is no public API for setting it.
 */
const setNonBlocking = (stdin: object): void =>
  (stdin as { readonly _handle?: { setBlocking?(isBlocking: boolean): void } })._handle?.setBlocking?.(false);

/** Reads up to and including a line feed. It reads one byte at a time, so that the following lines stay unread. */
const readLine = async ({ clock, signal, stdin }: Context, fd: number, bytesMax: number, timeoutMs: number) => {
  const bytes: number[] = [];
  const readToEndOfLine = (): boolean => {
    setNonBlocking(stdin);
    while (bytes.at(-1) !== lineFeed && bytes.length < bytesMax) {
      const chunk = readAvailable(fd, 1);
      if (chunk === undefined) return false;
      if (chunk.length === 0) break;
      bytes.push(...chunk);
    }
    return true;
  };
  const isComplete = await pollUntil(clock, readToEndOfLine, { intervalMs: pollIntervalMs, timeoutMs, signal });
  return { bytes: Buffer.from(bytes), hasTimedOut: !isComplete };
};

const readFromPipe = async (context: Context, fd: number): Promise<boolean | undefined> => {
  let line = await readLine(context, fd, answerBytesMax, answerTimeoutMs);
  if (line.hasTimedOut && line.bytes.length === 0 && isDedicatedPipe(fd)) {
    context.output.message(
      `waiting up to ${dedicatedPipeTimeoutMs / 1_000} s for y or n on standard input; pass --yes to skip this`,
    );
    line = await readLine(context, fd, answerBytesMax, dedicatedPipeTimeoutMs);
  }
  const answer = parseAnswer(line.bytes.toString());
  if (answer === undefined && line.bytes.length > 0) await restoreInput(context, fd, line.bytes);
  return answer;
};

/** Pushes input that was not an answer back into the pipe, or warns if that is impossible. */
const restoreInput = async (context: Context, fd: number, bytes: Buffer): Promise<void> => {
  const lostBytes = pushBack(fd, bytes, context.random);
  if (lostBytes.length === 0) return;
  // Discard the rest of a partly consumed line, which the next reader would mistake for a different name or command.
  if (lostBytes.at(-1) !== lineFeed) await readLine(context, fd, lineBytesMax, answerTimeoutMs);
  context.output.warn('standard input was consumed while looking for a confirmation; pass --yes to leave it unread');
};
