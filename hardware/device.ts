/**
 * Reads a serial port or named pipe as a non-blocking stream. Reading a silent device as a file would block a thread of
 * the libuv pool, and four such reads would block all file access, DNS lookups and even process exit.
 */
import { closeSync, constants, openSync, statSync } from 'node:fs';
import { Socket } from 'node:net';
import { isatty, ReadStream } from 'node:tty';
import type { ByteStream } from './csi/capture.ts';

const { O_NOCTTY, O_NONBLOCK, O_RDONLY, O_RDWR } = constants;

const destroyOnAbort = <Stream extends Socket>(stream: Stream, signal: AbortSignal): Stream => {
  const destroy = (): void => void stream.destroy();
  signal.addEventListener('abort', destroy, { once: true });
  stream.once('close', () => signal.removeEventListener('abort', destroy));
  return stream;
};

/** Opens a named pipe. The stream waits for the first writer, and ends when the last writer closes the pipe. */
const openPipe = (path: string, signal: AbortSignal): ByteStream => {
  // Without a writer, the pipe would report its end at once, so a dummy writer holds it open until data arrives. Both
  // descriptors are wrapped in sockets, so that Node.js closes them if their thread exits.
  const dummyWriter = new Socket({ fd: openSync(path, O_RDWR | O_NONBLOCK), readable: false, writable: true });
  const stream = new Socket({ fd: openSync(path, O_RDONLY | O_NONBLOCK), readable: true, writable: false });
  const closeDummyWriter = (): void => void dummyWriter.destroy();
  stream.once('readable', closeDummyWriter).once('close', closeDummyWriter);
  return destroyOnAbort(stream, signal);
};

/**
 * Opens a serial port or pipe until the signal aborts. Returns undefined for a regular or missing file.
 * @throws the operating system's error if the device cannot be read
 */
export const openDevice = (path: string, signal: AbortSignal): ByteStream | undefined => {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats?.isFIFO()) return openPipe(path, signal);
  if (!stats?.isCharacterDevice()) return undefined;
  const fd = openSync(path, O_RDONLY | O_NONBLOCK | O_NOCTTY);
  if (isatty(fd)) return destroyOnAbort(new ReadStream(fd), signal);
  closeSync(fd);
  return undefined;
};
