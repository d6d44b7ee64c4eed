/**
 * Opens any source of channel measurements by name: a capture in a known format, or samples from a file, a server or a
 * simulation.
 *
 * `isochron capture` skips preambles with a correlation below 0.7. Samples do not identify their sender, and a mix of
 * frames from two stations describes neither channel. In one over-the-air recording, 47 preambles came from one station
 * and 13 from another that was 10 dB weaker.
 *
 * Trade-off: strong multipath also lowers the correlation (to 0.5 in a simulated room), so fewer frames are shown than
 * were sent. Nodes are unaffected, because they recognise their own pilots by the training pattern.
 */
import { existsSync } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { type ByteStream, isCapture, openCapture } from './csi/capture.ts';
import { describeUnsupportedFile } from './csi/firstBytes.ts';
import { openDevice } from './device.ts';
import { iqCsi } from './iq/iqCsi.ts';
import { detectSampleFileType, openSamples, type SourceWorld } from './iq/open.ts';
import { type CsiSource, type SampleSource, SourceError } from './ports.ts';

/** Whether the source is a live receiver or a simulation rather than a file. */
const isLive = (source: string): boolean => /^(sim|rtl_tcp):/.test(source);

/**
 * The default minimum correlation, which mostly keeps only the frames of the strongest station. Samples do not identify
 * their sender, and a mix of frames from several stations does not describe any one channel.
 */
const defaultCorrelationMin = 0.7;

/** Removes `correlation=` from the options, because it applies to frames and not to the source. @throws SourceError */
const extractCorrelationOption = (source: string): { readonly source: string; readonly correlationMin: number } => {
  const [option, text] = /[?&]correlation=([^&]*)/.exec(source) ?? [];
  if (option === undefined) return { source, correlationMin: source.startsWith('sim:') ? 0 : defaultCorrelationMin };
  const correlationMin = text === '' ? Number.NaN : Number(text);
  if (!(correlationMin >= 0 && correlationMin <= 1))
    throw new SourceError('OPTION_INVALID', `correlation: expected a number from 0 to 1, got ${text}`, {
      field: 'correlation',
    });
  const sourceWithoutOption = source.replace(option, '');
  return {
    source: sourceWithoutOption.includes('?') ? sourceWithoutOption : sourceWithoutOption.replace('&', '?'),
    correlationMin,
  };
};

/** Number of leading bytes used to detect the content. An ESP32 prints a few kB of boot messages first. */
const sniffBytes = 65_536;

/** Returns the first bytes of a regular file, or `undefined` for a device, a pipe or a missing file. */
const readFirstBytes = async (path: string): Promise<Buffer | undefined> => {
  const stats = await stat(path).catch(() => undefined);
  if (stats === undefined || !stats.isFile()) return undefined;
  const file = await open(path, 'r');
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(sniffBytes), 0, sniffBytes, 0);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
};

/** Splits a source name into path and options. A question mark may also be part of the file name. */
const splitSourceName = (source: string): { readonly path: string; readonly options: string } => {
  const queryIndex = existsSync(source) ? -1 : source.lastIndexOf('?');
  return queryIndex < 0
    ? { path: source, options: '' }
    : { path: source.slice(0, queryIndex), options: source.slice(queryIndex) };
};

const isSigmf = (path: string): boolean => /\.sigmf-(meta|data)$/.test(path);

/**
 * Returns an error if the file cannot be a sample recording. With `type=`, bytes that merely resemble a capture are
 * read as samples, but text and compressed files are still rejected.
 */
const checkSampleFileFormat = (firstBytes: Buffer, path: string, options: string): SourceError | undefined => {
  const reason = describeUnsupportedFile(firstBytes);
  const isCaptureFile = (reason !== undefined || !/[?&]type=/.test(options)) && isCapture(firstBytes);
  const [, field = ''] = /^\?([^=&]*)/.exec(options) ?? [];
  if (isCaptureFile)
    return new SourceError('OPTION_INVALID', `${field}: ${path} is not a sample recording, so it takes no options`, {
      field,
    });
  return reason === undefined ? undefined : new SourceError('CAPTURE_UNKNOWN_FORMAT', `${path}: ${reason}`);
};

/**
 * Opens a sample source. Returns `undefined` if the content is a capture, regardless of the file name.
 * @throws SourceError for an invalid option
 */
const openSampleSource = async (source: string, world: SourceWorld): Promise<SampleSource | undefined> => {
  if (isLive(source) || source.startsWith('-?')) return openSamples(source, world);
  const { path, options } = splitSourceName(source);
  const firstBytes = isSigmf(path) ? undefined : await readFirstBytes(path);
  const fileType = firstBytes && detectSampleFileType(firstBytes);
  const formatError =
    firstBytes === undefined || fileType !== undefined ? undefined : checkSampleFileFormat(firstBytes, path, options);
  if (formatError !== undefined) {
    if (options === '') return undefined;
    throw formatError;
  }
  try {
    return openSamples(source, world, fileType);
  } catch (error) {
    const isNotSampleFile = error instanceof SourceError && error.details.field === 'type' && options === '';
    if (!isNotSampleFile) throw error;
    return undefined;
  }
};

/**
 * Opens a CSI source, such as `capture.pcap`, `recording.sigmf-meta`, `samples.dat?type=ci16_le&rate=20e6`,
 * `rtl_tcp://host:1234?freq=2412e6`, `sim:?seed=7` or a byte stream. Files are identified by content, not by name. In
 * samples, pilots are recognised by the training pattern in `world`. Without a pattern, every preamble with a
 * correlation of at least `correlation=` yields a frame.
 * @throws SourceError if the source is missing or its format is unknown
 */
export const openCsi = async (
  input: string | ByteStream,
  world: SourceWorld,
  signal: AbortSignal,
): Promise<CsiSource> => {
  const { source, correlationMin } = extractCorrelationOption(typeof input === 'string' ? input : '');
  const samples = typeof input === 'string' ? await openSampleSource(source, world) : undefined;
  if (samples === undefined) {
    if (typeof input !== 'string') return openCapture(input, signal);
    const device = openDevice(source, signal);
    return device === undefined ? openCapture(source, signal) : openCapture(device, signal, world.headers);
  }
  const { trainingPattern } = world;
  return iqCsi(samples, trainingPattern === undefined ? { correlationMin } : { trainingPattern });
};
