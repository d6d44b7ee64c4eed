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
import { open, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { type ByteStream, isCapture, openCapture } from './csi/capture.ts';
import { describeUnsupportedFile } from './csi/firstBytes.ts';
import { openDevice, streamKindOf } from './device.ts';
import { parseFileName } from './iq/fileName.ts';
import { IqCsiSource } from './iq/iqCsi.ts';
import { detectSampleFileType, openSamples, type SourceWorld } from './iq/open.ts';
import type { SampleGate } from './iq/sampleGate.ts';
import { type CsiSource, type SampleSource, SourceError } from './ports.ts';
import { QueryOptions, splitSourceName } from './sourceName.ts';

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

const isSigmf = (path: string): boolean => /\.sigmf-(meta|data)$/.test(path);

/**
 * Returns an error if the file cannot be a sample recording. With `type=`, bytes that merely resemble a capture are
 * read as samples, but text and compressed files are still rejected.
 */
const checkSampleFileFormat = (firstBytes: Buffer, path: string, query: string): SourceError | undefined => {
  const reason = describeUnsupportedFile(firstBytes);
  const isCaptureFile = (reason !== undefined || !/(^|&)type=/.test(query)) && isCapture(firstBytes);
  const [field = ''] = query.split(/[=&]/, 1);
  if (isCaptureFile)
    return new SourceError('OPTION_INVALID', `${field}: ${path} is not a sample recording, so it takes no options`, {
      field,
    });
  return reason === undefined ? undefined : new SourceError('CAPTURE_UNKNOWN_FORMAT', `${path}: ${reason}`);
};

/** Whether a byte stream carries raw samples, which only its options or the name of a pipe can tell. */
const carriesSamples = (location: string, query: string): boolean =>
  !/^(baud=[^&]*)?$/.test(query) ||
  (streamKindOf(location) === 'pipe' && parseFileName(basename(location)).datatype !== undefined);

/**
 * Opens a sample source. Returns `undefined` if the content is a capture, regardless of the file name.
 * @throws SourceError for an invalid option
 */
const openSampleSource = async (source: string, world: SourceWorld): Promise<SampleSource | undefined> => {
  if (isLive(source)) return openSamples(source, world);
  const { location: path, query } = splitSourceName(source);
  if (streamKindOf(path) !== undefined) return carriesSamples(path, query) ? openSamples(source, world) : undefined;
  const firstBytes = isSigmf(path) ? undefined : await readFirstBytes(path);
  const fileType = firstBytes && detectSampleFileType(firstBytes);
  const formatError =
    firstBytes === undefined || fileType !== undefined ? undefined : checkSampleFileFormat(firstBytes, path, query);
  if (formatError !== undefined) {
    if (query === '') return undefined;
    throw formatError;
  }
  try {
    return openSamples(source, world, fileType);
  } catch (error) {
    const isNotSampleFile = error instanceof SourceError && error.details.field === 'type' && query === '';
    if (!isNotSampleFile) throw error;
    return undefined;
  }
};

const openNamedCapture = async (source: string, world: SourceWorld, signal: AbortSignal): Promise<CsiSource> => {
  const { location, query } = splitSourceName(source);
  if (streamKindOf(location) === undefined) return openCapture(source, signal);
  const options = { clock: world.clock, baud: new QueryOptions(query).baud() };
  return openCapture(await openDevice(location, options, signal), signal, world.headers);
};

/**
 * Opens a CSI source, such as `capture.pcap`, `recording.sigmf-meta`, `samples.dat?type=ci16_le&rate=20e6`,
 * `rtl_tcp://host:1234?freq=2412e6`, `sim:?seed=7` or a byte stream. Files are identified by content, not by name. In
 * samples, pilots are recognised by the training pattern in `world`. Without a pattern, every preamble with a
 * correlation of at least `correlation=` yields a frame.
 * @param gate selects the live samples that are decoded. By default, all of them are.
 * @throws SourceError if the source is missing or its format is unknown
 */
export const openCsi = async (
  input: string | ByteStream,
  world: SourceWorld,
  signal: AbortSignal,
  gate?: SampleGate,
): Promise<CsiSource> => {
  const { source, correlationMin } = extractCorrelationOption(typeof input === 'string' ? input : '');
  const samples = typeof input === 'string' ? await openSampleSource(source, world) : undefined;
  if (samples === undefined)
    return typeof input === 'string' ? openNamedCapture(source, world, signal) : openCapture(input, signal);
  const { trainingPattern } = world;
  const options = trainingPattern === undefined ? { correlationMin } : { trainingPattern };
  const { location } = splitSourceName(source);
  const isRealTime = location.startsWith('rtl_tcp:') || streamKindOf(location) !== undefined;
  return new IqCsiSource(samples, options, isRealTime ? world.clock : undefined, gate);
};
