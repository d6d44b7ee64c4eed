/**
 * Opens any source of channel measurements by its name: a capture in a known format, or samples from a file, a server
 * or a simulation.
 *
 * `isochron capture` leaves out preambles with a correlation below 0.7. Samples do not say who sent them, and frames
 * of two stations taken together describe neither channel: in one radiated recording, 47 preambles belong to one
 * station and 13 to another that is ten decibels weaker. The drawback: strong echoes lower the correlation too, to a
 * half in a simulated room, so fewer frames are shown than were sent. A node knows its own pilots by their training
 * pattern, however distorted they are.
 */
import { existsSync } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { type ByteStream, isCapture, openCapture } from './csi/capture.ts';
import { whyNoCapture } from './csi/firstBytes.ts';
import { openDevice } from './device.ts';
import { iqCsi } from './iq/iqCsi.ts';
import { openSamples, type SourceWorld, sampleFileOf } from './iq/open.ts';
import { type CsiSource, type SampleSource, SourceError } from './ports.ts';

/** Whether a name stands for a source other than a file. */
const isLive = (source: string): boolean => /^(sim|rtl_tcp):/.test(source);

/**
 * Samples do not contain the sender, and frames of several stations mixed together describe no channel. With this
 * minimum, mostly frames of the strongest station remain.
 */
const usualCorrelation = 0.7;

/** Removes `correlation=` from the options, because it applies to frames and not to the source. @throws SourceError */
const correlationOf = (source: string): { readonly source: string; readonly correlationMin: number } => {
  const [option, text] = /[?&]correlation=([^&]*)/.exec(source) ?? [];
  if (option === undefined) return { source, correlationMin: source.startsWith('sim:') ? 0 : usualCorrelation };
  const correlationMin = text === '' ? Number.NaN : Number(text);
  if (!(correlationMin >= 0 && correlationMin <= 1))
    throw new SourceError('OPTION_INVALID', `correlation: expected a number from 0 to 1, not ${text}`, {
      field: 'correlation',
    });
  const rest = source.replace(option, '');
  return { source: rest.includes('?') ? rest : rest.replace('&', '?'), correlationMin };
};

/** Bytes that tell the content of a file: an ESP32 prints a few kB while it starts. */
const headBytes = 65_536;

/** The first bytes of an ordinary file; `undefined` for a device, a pipe or where there is none. */
const readHead = async (path: string): Promise<Buffer | undefined> => {
  const found = await stat(path).catch(() => undefined);
  if (found === undefined || !found.isFile()) return undefined;
  const file = await open(path, 'r');
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(headBytes), 0, headBytes, 0);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
};

/** The path of a file without its options. A question mark may also be part of the name. */
const splitName = (source: string): { readonly path: string; readonly options: string } => {
  const mark = existsSync(source) ? -1 : source.lastIndexOf('?');
  return mark < 0 ? { path: source, options: '' } : { path: source.slice(0, mark), options: source.slice(mark) };
};

const isSigmf = (path: string): boolean => /\.sigmf-(meta|data)$/.test(path);

/**
 * Why a file is not a recording of samples; `undefined` if it may be one. With `type=`, bytes that only look like a
 * capture are read as samples, but a text or a packed file is still refused.
 */
const otherThanSamples = (head: Buffer, path: string, options: string): SourceError | undefined => {
  const reason = whyNoCapture(head);
  const isOne = (reason !== undefined || !/[?&]type=/.test(options)) && isCapture(head);
  const [, field = ''] = /^\?([^=&]*)/.exec(options) ?? [];
  if (isOne)
    return new SourceError('OPTION_INVALID', `${field}: ${path} is no recording of samples and has no options`, {
      field,
    });
  return reason === undefined ? undefined : new SourceError('CAPTURE_UNKNOWN_FORMAT', `${path}: ${reason}`);
};

/** Opens a source of samples; `undefined` for a capture, whatever its name. @throws SourceError for a wrong option */
const samplesOf = async (source: string, world: SourceWorld): Promise<SampleSource | undefined> => {
  if (isLive(source) || source.startsWith('-?')) return openSamples(source, world);
  const { path, options } = splitName(source);
  const head = isSigmf(path) ? undefined : await readHead(path);
  const content = head && sampleFileOf(head);
  const other = head === undefined || content !== undefined ? undefined : otherThanSamples(head, path, options);
  if (other !== undefined) {
    if (options === '') return undefined;
    throw other;
  }
  try {
    return openSamples(source, world, content);
  } catch (error) {
    const isNoSamples = error instanceof SourceError && error.details.field === 'type' && options === '';
    if (!isNoSamples) throw error;
    return undefined;
  }
};

/**
 * `capture.pcap`, `recording.sigmf-meta`, `samples.dat?type=ci16_le&rate=20e6`, `rtl_tcp://host:1234?freq=2412e6`,
 * `sim:?seed=7`, or a stream of bytes. The content of a file counts, not its name. In samples, pilots are recognised by
 * the training pattern of `world`. Without a pattern, frames are preambles with a correlation of at least
 * `correlation=`.
 * @throws SourceError if the source is missing or its format is unknown
 */
export const openCsi = async (
  input: string | ByteStream,
  world: SourceWorld,
  signal: AbortSignal,
): Promise<CsiSource> => {
  const { source, correlationMin } = correlationOf(typeof input === 'string' ? input : '');
  const samples = typeof input === 'string' ? await samplesOf(source, world) : undefined;
  if (samples === undefined) {
    if (typeof input !== 'string') return openCapture(input, signal);
    return openCapture(openDevice(source, signal) ?? source, signal);
  }
  const { trainingPattern } = world;
  return iqCsi(samples, trainingPattern === undefined ? { correlationMin } : { trainingPattern });
};
