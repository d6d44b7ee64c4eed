/** Opens a sample source by name: a file, a byte stream, an rtl_tcp server or a simulation. Options follow a `?`. */

import { readFile, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { errorText } from '../../protocol/errors.ts';
import { createChannel } from '../channel.ts';
import { isTar } from '../csi/firstBytes.ts';
import type { HeaderStore } from '../csi/streamHeader.ts';
import { openTransientChunks, streamKindOf } from '../device.ts';
import { type SampleSource, type SourceClock, SourceError, type Tuning } from '../ports.ts';
import { invalidOptionError, parseServerAddress, QueryOptions, rateHzMax, splitSourceName } from '../sourceName.ts';
import { parseDatatypeName } from './datatypes.ts';
import { parseFileName } from './fileName.ts';
import { PipedSource } from './pipedSource.ts';
import { type RecordedFile, RecordedSource } from './recording.ts';
import { RtlTcpSource } from './rtlTcp.ts';
import { parseSigmfFile, sigmfBytesMax, withCorrectedDatatype } from './sigmf.ts';
import { loadArchiveMetadata } from './sigmfArchive.ts';
import { type ChannelResponse, SimulatedSource } from './simulated.ts';
import { isWav, loadWavMetadata } from './wav.ts';

/** The environment that a radio source needs from its caller. */
export interface SourceWorld {
  /** The clock that the source uses for pacing and timeouts. */
  readonly clock: SourceClock;
  /** Channel of a simulated radio. Default: one computed from the seed. */
  readonly channel?: ChannelResponse;
  /** Pattern that a simulated transmitter sends after its preamble. */
  readonly trainingPattern?: Uint8Array;
  /** Storage for a live stream's header, so that a pipe or serial port can be reopened after its header was sent. */
  readonly headers?: HeaderStore;
}

const centerHzMax = 1e12;

// ── Files and streams ───────────────────────────────────────────────────────

const openRaw = (path: string, options: QueryOptions, { clock, trainingPattern }: SourceWorld): SampleSource => {
  const isStream = streamKindOf(path) !== undefined;
  const name = basename(path);
  const nameMetadata = parseFileName(name);
  const type = options.text('type');
  const datatype = type === undefined ? nameMetadata.datatype : parseDatatypeName(type);
  const rateHz = options.number('rate', 1, rateHzMax) ?? nameMetadata.rateHz;
  const centerHz = options.number('freq', 0, centerHzMax) ?? nameMetadata.centerHz ?? 0;
  const baud = isStream ? options.baud() : undefined;
  options.rejectUnknown();
  if (datatype === undefined) {
    throw invalidOptionError(
      'type',
      type === undefined ? `add ?type=, such as ci16_le, to ${name}` : `unknown datatype ${type}`,
    );
  }
  if (rateHz === undefined) throw invalidOptionError('rate', `add ?rate=, in samples per second, to ${name}`);
  if (isStream) {
    const open = (signal: AbortSignal) => openTransientChunks(path, { clock, baud }, signal);
    return new PipedSource({ open, datatype, rateHz, centerHz, trainingPattern });
  }
  const segments = [{ start: 0, streamIndex: 0, headerBytes: 0, centerHz, unixUs: nameMetadata.unixUs }];
  const recording = { datatype, rateHz, channels: 1, segments, trailingBytes: 0, sha512: undefined };
  return new RecordedSource(async () => ({ file: path, recording }));
};

const readMetadataFile = async (path: string): Promise<Uint8Array> => {
  try {
    const { size } = await stat(path);
    if (size > sigmfBytesMax)
      throw new SourceError('SIGMF_INVALID', `${path}: the metadata file is too large (${size} bytes)`, {
        limit: sigmfBytesMax,
      });
    return await readFile(path);
  } catch (error) {
    if (error instanceof SourceError) throw error;
    throw new SourceError('NO_SUCH_SOURCE', `${path}: cannot read the recording metadata: ${errorText(error)}`, {
      file: path,
    });
  }
};

/** @param path the path of either the metadata file or the data file */
const loadSigmfMetadata = async (path: string): Promise<RecordedFile> => {
  const basePath = path.replace(/\.(sigmf-(meta|data)|json)$/, '');
  const metadataPath = path.endsWith('.sigmf-data') ? `${basePath}.sigmf-meta` : path;
  const sigmf = parseSigmfFile(metadataPath, await readMetadataFile(metadataPath));
  const file = sigmf.dataset === undefined ? `${basePath}.sigmf-data` : join(dirname(basePath), sigmf.dataset);
  const { size } = await stat(file).catch(() => ({ size: 0 }));
  return { file, ...withCorrectedDatatype(sigmf, size) };
};

/** Opens a self-describing sample file. */
const openWithMetadata = (options: QueryOptions, loadMetadata: () => Promise<RecordedFile>): SampleSource => {
  const channel = options.number('channel', 0, 999) ?? 0;
  const rateHz = options.number('rate', 1, rateHzMax);
  options.rejectUnknown();
  return new RecordedSource(async () => {
    const file = await loadMetadata();
    return { ...file, recording: { ...file.recording, rateHz: rateHz ?? file.recording.rateHz } };
  }, channel);
};

/** The type of a sample file: a SigMF archive, SigMF metadata (`description`) or a WAV file. */
export type SampleFile = 'archive' | 'description' | 'wav';

/** Whether the content is SigMF metadata, regardless of the file name. */
const isSigmfMetadata = (firstBytes: Buffer): boolean =>
  /^\s*\{/.test(firstBytes.toString('latin1', 0, 64)) && firstBytes.includes('core:datatype');

/** Detects the file type from its first bytes. Returns `undefined` for headerless samples. */
export const detectSampleFileType = (firstBytes: Buffer): SampleFile | undefined => {
  if (isWav(firstBytes)) return 'wav';
  if (isTar(firstBytes)) return 'archive';
  return isSigmfMetadata(firstBytes) ? 'description' : undefined;
};

const fileTypeByExtension = (path: string): SampleFile | undefined => {
  if (/\.sigmf$/i.test(path)) return 'archive';
  return /\.(wav|rf64)$/i.test(path) ? 'wav' : undefined;
};

// ── Servers ─────────────────────────────────────────────────────────────────

const rtlTcpPort = 1234;

const openRtlTcp = (location: string, options: QueryOptions, clock: SourceClock): SampleSource => {
  const address = parseServerAddress(location, rtlTcpPort);
  const requestedTuning = {
    centerHz: options.number('freq', 0, centerHzMax),
    rateHz: options.number('rate', 1, rateHzMax),
    gainDb: options.number('gain', -100, 100),
  };
  options.rejectUnknown();
  const tuning: Partial<Tuning> = Object.fromEntries(
    Object.entries(requestedTuning).filter(([, value]) => value !== undefined),
  );
  return new RtlTcpSource({ ...address, clock, tuning });
};

// ── Simulation ──────────────────────────────────────────────────────────────

/** The wavelength at 2.4 GHz, in metres. */
const wavelengthM = 0.125;

const openSimulated = (options: QueryOptions, { clock, channel, trainingPattern }: SourceWorld): SampleSource => {
  const seed = options.number('seed', 0, Number.MAX_SAFE_INTEGER) ?? 1;
  const speed = options.number('speed', 0, 100) ?? 1;
  const frames = options.number('frames', 1, 1e9);
  const pilotIntervalMs = options.number('every', 0.05, 60_000);
  const isLive = options.text('live') !== undefined;
  const source = new SimulatedSource({
    channel: channel ?? createChannel({ seed, dopplerHz: speed / wavelengthM }).device,
    seed: seed + 1,
    snrDb: options.number('snr', -20, 100) ?? 25,
    cfoHz: options.number('cfo', -500e3, 500e3) ?? 0,
    ...(frames === undefined ? {} : { frames }),
    ...(pilotIntervalMs === undefined ? {} : { everyMs: pilotIntervalMs }),
    ...(trainingPattern === undefined ? {} : { trainingPattern }),
    clock: isLive ? clock : undefined,
  });
  options.rejectUnknown();
  return source;
};

/**
 * Opens a sample source, such as `recording.sigmf-meta`, `samples.dat?type=ci16_le&rate=20e6`, `-?type=ci8&rate=20e6`
 * (standard input), `rtl_tcp://host:1234?freq=2412e6` or `sim:?seed=7&snr=20`. Raw samples can also come from a named
 * pipe, a device or `tcp://host:port`.
 * @param detectedType the file type, if it has already been detected
 * @throws SourceError if an option is missing or invalid. A missing source is reported only by `open`.
 */
export const openSamples = (source: string, world: SourceWorld, detectedType?: SampleFile): SampleSource => {
  const { location, query } = splitSourceName(source);
  const options = new QueryOptions(query);
  if (location.startsWith('rtl_tcp:')) return openRtlTcp(location, options, world.clock);
  if (location === 'sim:') return openSimulated(options, world);
  if (location.startsWith('sim:')) throw invalidOptionError('address', `expected sim: or sim:?seed=7, got ${location}`);
  if (streamKindOf(location) !== undefined) return openRaw(location, options, world);
  const [scheme] = /^\w+:\/\//.exec(location) ?? [];
  if (scheme !== undefined)
    throw invalidOptionError('address', `${scheme} is not supported; send the samples to a named pipe or over tcp://`);
  if (detectedType === 'description' || /\.sigmf-(meta|data)$/.test(location))
    return openWithMetadata(options, () => loadSigmfMetadata(location));
  const fileType = options.has('type') ? undefined : (detectedType ?? fileTypeByExtension(location));
  if (fileType === 'archive') return openWithMetadata(options, () => loadArchiveMetadata(location));
  if (fileType === 'wav') return openWithMetadata(options, () => loadWavMetadata(location));
  return openRaw(location, options, world);
};
