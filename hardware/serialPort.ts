/**
 * Opens and configures a serial port. A port returns to the kernel's defaults after every boot or replug, which echo
 * the input back to the board, edit it as lines of text, and run at 9,600 baud.
 *
 * Node.js cannot set a port's speed, so this runs `stty`. It passes the open port as standard input, because the option
 * that names a port differs between Linux and macOS, and because macOS resets a port when it is closed.
 */
import { spawn } from 'node:child_process';
import { closeSync, constants, fstatSync, openSync } from 'node:fs';
import { isatty, ReadStream } from 'node:tty';
import { errorText } from '../protocol/errors.ts';
import { SourceError } from './ports.ts';

/** Eight data bits without parity or flow control, and no processing of the input. */
const rawSettings = ['raw', '-echo', '-iexten', 'cs8', '-parenb', '-cstopb', '-crtscts', 'cread', 'clocal'];
/** The speed of a port that has not been configured, which is too slow for any capture. */
const unconfiguredBaud = '9600';
/** The speed that the ESP32 capture tools use. */
const defaultBaud = 921_600;

const runStty = (fd: number, args: readonly string[], signal: AbortSignal): Promise<string> =>
  new Promise((resolve, reject) => {
    // The output is parsed, so it must not be translated.
    const child = spawn('stty', args, {
      stdio: [fd, 'pipe', 'pipe'],
      env: { ...process.env, LC_ALL: 'C', LANG: 'C' },
      signal,
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (text) => {
        output += text;
      });
    child.once('error', reject);
    child.once('close', (code) => (code === 0 ? resolve(output.trim()) : reject(new Error(output.trim()))));
  });

/** Whether this is the terminal that the user is typing in, which must keep its echo and Ctrl-C. */
const isOwnTerminal = (path: string, fd: number): boolean =>
  path === '/dev/tty' || [1, 2].some((output) => isatty(output) && fstatSync(output).rdev === fstatSync(fd).rdev);

/**
 * Whether the port still has its power-on speed. It reads the output of `stty -a`, because the `stty` of uutils has no
 * `speed` argument. If the output shows no speed, the port counts as unconfigured.
 */
const hasUnconfiguredSpeed = async (fd: number, signal: AbortSignal): Promise<boolean> => {
  const [, baud = unconfiguredBaud] = /speed (\d+) baud/.exec(await runStty(fd, ['-a'], signal)) ?? [];
  return baud === unconfiguredBaud;
};

/** @throws SourceError */
const configure = async (path: string, fd: number, baud: number | undefined, signal: AbortSignal): Promise<void> => {
  try {
    await runStty(fd, rawSettings, signal);
    // A speed that the user has set with another program stays in effect, unless the source names one.
    if (baud !== undefined || (await hasUnconfiguredSpeed(fd, signal)))
      await runStty(fd, [String(baud ?? defaultBaud)], signal);
  } catch (error) {
    if (signal.aborted) throw new SourceError('CAPTURE_STOPPED', `${path}: stopped before the port was configured`);
    const message = `cannot configure the serial port ${path}: ${errorText(error)}. Check that stty is installed, and that the port supports ${baud ?? defaultBaud} baud; ?baud= selects another speed`;
    throw new SourceError('SOURCE_UNREACHABLE', message, { file: path });
  }
};

/**
 * Returns the input of a serial port, or undefined if the device is not one.
 * @throws SourceError, or the operating system's error if the device cannot be opened
 */
export const openSerialPort = async (
  path: string,
  baud: number | undefined,
  signal: AbortSignal,
): Promise<ReadStream | undefined> => {
  const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  let stream: ReadStream | undefined;
  try {
    if (!isatty(fd)) return undefined;
    if (!isOwnTerminal(path, fd)) await configure(path, fd, baud, signal);
    stream = new ReadStream(fd);
    return stream;
  } finally {
    // libuv usually opens a terminal a second time, and then closes only its own descriptor.
    if ((stream as { readonly _handle?: { readonly fd?: number } } | undefined)?._handle?.fd !== fd) closeSync(fd);
  }
};
