/**
 * Opens the byte streams of a radio without blocking: named pipes, standard input, devices, and TCP or Unix sockets.
 * Reading a silent device as a file would block a thread of the libuv pool, and four such reads would block all file
 * access, DNS lookups and even process exit.
 */
import { once } from 'node:events';
import { constants, createReadStream, fstatSync, openSync, readSync, type Stats, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { connect, type NetConnectOpts, type OnReadOpts, Socket } from 'node:net';
import { Readable } from 'node:stream';
import { ReadStream } from 'node:tty';
import { errorText } from '../protocol/errors.ts';
import { sleepUnlessAborted } from '../timing/waiting.ts';
import { type SourceClock, SourceError } from './ports.ts';
import { openSerialPort } from './serialPort.ts';
import { SocketReader } from './socketReader.ts';
import { invalidOptionError, parseServerAddress } from './sourceName.ts';

const { O_NOCTTY, O_NONBLOCK, O_RDONLY, O_RDWR, O_WRONLY } = constants;

const tcpScheme = 'tcp:';
const deviceReadBytes = 262_144;
/** How often a device without data is read again. Node.js cannot wait for a device that is not a terminal. */
const devicePollMs = 2;

const codeOf = (error: unknown): unknown => (error as { readonly code?: unknown }).code;

/** Returns undefined if the path cannot be examined. Opening it as a file then reports the reason. */
const tryStat = (path: string): Stats | undefined => {
  try {
    return statSync(path);
  } catch {
    return undefined;
  }
};

/** Returns the kind of a byte stream, or undefined for a regular or missing file. */
export const streamKindOf = (location: string): 'stdin' | 'tcp' | 'pipe' | 'socket' | 'device' | undefined => {
  if (location === '-') return 'stdin';
  if (location.startsWith(tcpScheme)) return 'tcp';
  const stats = tryStat(location);
  if (stats?.isFIFO()) return 'pipe';
  if (stats?.isSocket()) return 'socket';
  return stats?.isCharacterDevice() ? 'device' : undefined;
};

const destroyOnAbort = <Stream extends Readable>(stream: Stream, signal: AbortSignal): Stream => {
  const destroy = (): void => void stream.destroy();
  signal.addEventListener('abort', destroy, { once: true });
  stream.once('close', () => signal.removeEventListener('abort', destroy));
  if (signal.aborted) destroy();
  return stream;
};

/** @throws SourceError */
const connectSocket = async (location: string, signal: AbortSignal, onread?: OnReadOpts): Promise<Socket> => {
  const options: NetConnectOpts = location.startsWith(tcpScheme)
    ? { ...parseServerAddress(location), noDelay: true }
    : { path: location };
  const socket = connect({ ...options, onread });
  try {
    await once(socket, 'connect', { signal });
    return socket;
  } catch (error) {
    socket.destroy();
    if (signal.aborted) throw new SourceError('CAPTURE_STOPPED', `${location}: stopped before it was connected`);
    throw new SourceError('SOURCE_UNREACHABLE', `cannot connect to ${location}: ${codeOf(error) ?? errorText(error)}`);
  }
};

// ── Input ──

const readDescriptor = (fd: number, onread: OnReadOpts | undefined): Socket => {
  // The constructor documents `onread`, but its type declaration lacks it.
  const options = { fd, readable: true, writable: false, onread };
  return new Socket(options);
};

/**
 * The dummy writer of each pipe that has not delivered data yet, by path. It outlives the stream until the pipe is
 * reopened, so that SIGPIPE does not kill a writer that has opened the pipe but is still starting its radio.
 */
const dummyWriters = new Map<string, Socket>();

/** Opens a named pipe. The stream waits for the first writer, and ends when the last writer closes the pipe. */
const openPipe = (path: string, { clock, onread }: DeviceOptions): Socket => {
  // Without a writer, the pipe would report its end at once, so a dummy writer holds it open until data arrives. Both
  // descriptors are wrapped in sockets, so that Node.js closes them if their thread exits.
  const dummyWriter = new Socket({ fd: openSync(path, O_RDWR | O_NONBLOCK), readable: false, writable: true });
  dummyWriters.get(path)?.destroy();
  dummyWriters.set(path, dummyWriter);
  const fd = openSync(path, O_RDONLY | O_NONBLOCK);
  let hasData = false;
  const onData = (): void => {
    if (hasData) return;
    hasData = true;
    dummyWriter.destroy();
    if (process.platform === 'darwin') pollForPipeEnd(stream, fd, { clock, onread });
  };
  const callback: OnReadOpts['callback'] = (length, buffer) => {
    onData();
    return onread?.callback(length, buffer) ?? true;
  };
  const stream = readDescriptor(fd, onread && { ...onread, callback });
  return onread === undefined ? stream.once('readable', onData) : stream;
};

const pipeEndPollMs = 250;

/** On macOS, kqueue does not report that a named pipe's last writer has closed it, but a read does. */
const pollForPipeEnd = (stream: Socket, fd: number, { clock, onread }: DeviceOptions): void => {
  const poll = (): void => {
    if (stream.destroyed) return;
    timer = clock.after(pipeEndPollMs, poll);
    if (stream.readableLength > 0) return;
    const byte = Buffer.alloc(1);
    try {
      if (readSync(fd, byte) === 0) stream.push(null);
      else if (onread === undefined) stream.push(byte);
      else onread.callback(byte.length, byte);
    } catch (error) {
      if (codeOf(error) !== 'EAGAIN') stream.destroy(error as Error);
    }
  };
  let timer = clock.after(pipeEndPollMs, poll);
  stream.once('close', () => clock.cancel(timer));
};

/** Reads a character device such as a kernel driver's sample stream. */
async function* pollDevice(path: string, clock: SourceClock, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
  const file = await open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY);
  const buffer = Buffer.alloc(deviceReadBytes);
  try {
    while (!signal.aborted) {
      try {
        const { bytesRead } = await file.read(buffer, 0, buffer.length, null);
        if (bytesRead === 0) return;
        yield Buffer.from(buffer.subarray(0, bytesRead));
      } catch (error) {
        if (codeOf(error) !== 'EAGAIN') throw error;
        await sleepUnlessAborted(clock, devicePollMs, signal);
      }
    }
  } finally {
    await file.close();
  }
}

interface DeviceOptions {
  readonly clock: SourceClock;
  /** The speed of a serial port. */
  readonly baud?: number | undefined;
  /** If it is set, pipes and sockets pass their data to this callback instead of the stream. */
  readonly onread?: OnReadOpts | undefined;
}

const openCharacterDevice = async (path: string, { baud, clock }: DeviceOptions, signal: AbortSignal) => {
  const port = await openSerialPort(path, baud, signal);
  if (port !== undefined) return port;
  if (baud !== undefined) throw invalidOptionError('baud', `${path} is not a serial port`);
  return Readable.from(pollDevice(path, clock, signal), { objectMode: false });
};

/**
 * Opens descriptor 0. `process.stdin` is not connected to it in a worker thread, and cannot be reopened. Closing the
 * returned stream leaves the descriptor open.
 */
const openStandardInput = async (options: DeviceOptions, signal: AbortSignal): Promise<Readable> => {
  const stats = fstatSync(0);
  if (stats.isCharacterDevice()) return openCharacterDevice('/dev/stdin', options, signal);
  if (stats.isFile()) return Readable.from(createReadStream('', { fd: 0, autoClose: false }).iterator(keepOpen));
  return readDescriptor(0, options.onread);
};

const keepOpen = { destroyOnReturn: false };

const openInput = async (location: string, options: DeviceOptions, signal: AbortSignal): Promise<Readable> => {
  const kind = streamKindOf(location);
  if (kind === 'device') return openCharacterDevice(location, options, signal);
  if (kind === 'stdin') return openStandardInput(options, signal);
  if (options.baud !== undefined) throw invalidOptionError('baud', `${location} is not a serial port`);
  if (kind === undefined) throw new SourceError('NO_SUCH_SOURCE', `${location} has disappeared`, { file: location });
  return kind === 'pipe' ? openPipe(location, options) : connectSocket(location, signal, options.onread);
};

/**
 * Opens a byte stream for reading, until the signal aborts.
 * @throws SourceError, or the operating system's error if a pipe or device cannot be read
 */
export const openDevice = async (location: string, options: DeviceOptions, signal: AbortSignal): Promise<Readable> =>
  destroyOnAbort(await openInput(location, options, signal), signal);

/**
 * Opens a byte stream like `openDevice`, for high data rates. A chunk is valid only until the next one is requested.
 * @throws SourceError, or the operating system's error if a pipe or device cannot be read
 */
export const openTransientChunks = async (
  location: string,
  options: Omit<DeviceOptions, 'onread'>,
  signal: AbortSignal,
): Promise<AsyncIterable<Uint8Array>> => {
  const reader = new SocketReader(options.clock);
  const stream = await openDevice(location, { ...options, onread: reader.onread }, signal);
  // The stream retains an error that occurs before it is read, so this listener only prevents a crash.
  stream.on('error', () => {});
  const usesReader = stream instanceof Socket && !(stream instanceof ReadStream);
  return usesReader ? reader.read(stream, signal) : stream;
};

// ── Output ──

/**
 * Opens a named pipe or a socket for writing, until the signal aborts.
 * @throws SourceError, including when a pipe has no reader
 */
export const openOutput = async (location: string, signal: AbortSignal): Promise<Socket> => {
  const kind = streamKindOf(location);
  if (kind === 'tcp' || kind === 'socket')
    return destroyOnAbort((await connectSocket(location, signal)).resume(), signal);
  if (kind !== 'pipe') {
    const message = `${location} is not a named pipe or a socket; create the pipe with mkfifo, or use tcp://host:port`;
    throw new SourceError('NO_SUCH_SOURCE', message, { file: location });
  }
  try {
    const fd = openSync(location, O_WRONLY | O_NONBLOCK);
    return destroyOnAbort(new Socket({ fd, readable: false, writable: true }), signal);
  } catch (error) {
    const reason = codeOf(error) === 'ENXIO' ? 'no program is reading it' : errorText(error);
    throw new SourceError('SOURCE_UNREACHABLE', `cannot write to ${location}: ${reason}`, { file: location });
  }
};
