/** Reads IQ samples from a file, with or without SigMF metadata. */
import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { toHex } from '../../protocol/bytes.ts';
import { createSha512 } from '../../protocol/crypto.ts';
import type { Hasher } from '../../protocol/cryptoTypes.ts';
import { type SampleBlock, type SampleSource, SourceError, type Tuning } from '../ports.ts';
import type { Datatype } from './datatypes.ts';

/** A part of the file with its own metadata. */
export interface RecordingSegment {
  /** Index of its first sample in the file, per channel. */
  readonly start: number;
  /** Index of the same sample in the recorded stream, including lost samples. */
  readonly streamIndex: number;
  /** Bytes before the segment that are not samples. */
  readonly headerBytes: number;
  /** Centre frequency, or 0 if unknown. */
  readonly centerHz: number;
  /** Unix time of its first sample, µs. */
  readonly unixUs?: number | undefined;
}

/** How to read a file of samples. */
export interface SampleRecording {
  readonly datatype: Datatype;
  readonly rateHz: number | undefined;
  /** Number of channels, whose samples are interleaved. */
  readonly channels: number;
  /** At least one segment, in ascending order. */
  readonly segments: readonly RecordingSegment[];
  readonly trailingBytes: number;
  /** Hash of the whole file, 128 lower-case hex digits. */
  readonly sha512: string | undefined;
}

/** Samples per block. This is 0.8 ms at 20 Msps, which fits in the CPU cache. */
const blockSamples = 16_384;
/** Number of blocks per read. Reads are batched because one read takes as long as processing a block. */
const blocksPerRead = 8;
const hashChunkBytes = 1024 * 1024;

interface SegmentByteRange {
  readonly segment: RecordingSegment;
  readonly from: number;
  readonly to: number;
}

const segmentByteRanges = (
  { segments, datatype, channels, trailingBytes }: SampleRecording,
  { path, size }: FileSlice,
): SegmentByteRange[] => {
  const strideBytes = datatype.bytesPerSample * channels;
  const end = size - trailingBytes;
  let totalHeaderBytes = 0;
  const starts = segments.map(({ start, headerBytes }) => {
    totalHeaderBytes += headerBytes;
    return start * strideBytes + totalHeaderBytes;
  });
  return segments.map((segment, i) => {
    const from = starts[i] ?? 0;
    const nextSegment = segments[i + 1];
    const to = Math.min(end, nextSegment === undefined ? end : (starts[i + 1] ?? 0) - nextSegment.headerBytes);
    if (from > end) {
      const details = { field: `captures.${i}.core:sample_start`, offset: from, size };
      throw new SourceError('SAMPLES_TRUNCATED', `${path} ends before the start of segment ${i}`, details);
    }
    return { segment, from, to: from + Math.floor((to - from) / strideBytes) * strideBytes };
  });
};

/** Extracts one of several interleaved channels. */
const extractChannel = (iq: Float32Array, channels: number, channel: number): Float32Array => {
  if (channels === 1) return iq;
  const channelSamples = new Float32Array(iq.length / channels);
  for (let n = 0; n < channelSamples.length; n += 2) {
    const index = n * channels + 2 * channel;
    channelSamples[n] = iq[index] as number;
    channelSamples[n + 1] = iq[index + 1] as number;
  }
  return channelSamples;
};

/** The part of a file with the samples and their headers: all of it, or one file in an archive. */
class FileSlice {
  readonly #file: FileHandle;
  readonly #startOffset: number;
  readonly path: string;
  readonly size: number;

  constructor(path: string, file: FileHandle, from: number, size: number) {
    this.path = path;
    this.#file = file;
    this.#startOffset = from;
    this.size = size;
  }

  async read(bytes: Uint8Array, offset: number, length: number, position: number): Promise<number> {
    return (await this.#file.read(bytes, offset, length, this.#startOffset + position)).bytesRead;
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}

/** Hashes the whole file while its samples are read, so that no byte is read twice. */
class FileDigest {
  readonly #file: FileSlice;
  readonly #expectedHash: string;
  readonly #hash: Hasher = createSha512();
  #position = 0;

  constructor(file: FileSlice, expected: string) {
    this.#file = file;
    this.#expectedHash = expected;
  }

  /** Hashes the bytes at `offset`, after reading and hashing any bytes that were skipped before them. */
  async update(bytes: Uint8Array, offset: number): Promise<void> {
    await this.#skipTo(offset);
    this.#hash.update(bytes);
    this.#position += bytes.length;
  }

  /** @throws SourceError if the hash does not match the metadata */
  async verify(size: number): Promise<void> {
    await this.#skipTo(size);
    const actualHash = toHex(this.#hash.digest());
    if (actualHash !== this.#expectedHash) {
      throw new SourceError(
        'SAMPLES_DAMAGED',
        `${this.#file.path}: the samples do not match their metadata: core:sha512 differs`,
        {
          field: 'global.core:sha512',
          found: actualHash,
        },
      );
    }
  }

  async #skipTo(offset: number): Promise<void> {
    while (this.#position < offset) {
      const bytes = new Uint8Array(Math.min(hashChunkBytes, offset - this.#position));
      const bytesRead = await this.#file.read(bytes, 0, bytes.length, this.#position);
      if (bytesRead === 0) return;
      this.#hash.update(bytes.subarray(0, bytesRead));
      this.#position += bytesRead;
    }
  }
}

/** A file of samples and its metadata. */
export interface RecordedFile {
  readonly file: string;
  readonly recording: SampleRecording;
  /** Where the samples are, if the file also contains other data, as an archive or a WAV file does. */
  readonly part?: { readonly from: number; readonly bytes: number };
  /** Warnings about missing or invalid metadata, with the values that were assumed instead. */
  readonly remarks?: readonly string[];
}

const errorCodeOrText = (error: unknown): string =>
  error instanceof Error && 'code' in error ? String(error.code) : String(error);

export class RecordedSource implements SampleSource {
  readonly #loadMetadata: () => Promise<RecordedFile>;
  readonly #channel: number;
  #openFile: { file: FileSlice; recording: SampleRecording; rateHz: number } | undefined;
  remarks: readonly string[] = [];

  /**
   * @param loadMetadata reads the metadata when the file is opened
   * @param channel index of the channel, from 0
   */
  constructor(loadMetadata: () => Promise<RecordedFile>, channel = 0) {
    this.#loadMetadata = loadMetadata;
    this.#channel = channel;
  }

  async open(): Promise<Tuning> {
    this.#openFile ??= await this.#openRecording();
    const { recording, rateHz } = this.#openFile;
    return { centerHz: recording.segments[0]?.centerHz ?? 0, rateHz, gainDb: undefined };
  }

  async #openRecording() {
    const { file: path, recording, part, remarks = [] } = await this.#loadMetadata();
    this.remarks = remarks;
    const { rateHz, channels } = recording;
    if (rateHz === undefined) {
      throw new SourceError('RATE_UNKNOWN', `${path}: the sample rate is unknown; add ?rate=<samples per second>`, {
        field: 'rate',
      });
    }
    if (!(this.#channel < channels)) {
      throw new SourceError(
        'NO_SUCH_CHANNEL',
        `${path}: no channel ${this.#channel}; the recording has ${channels}, numbered from 0`,
        {
          field: 'channel',
        },
      );
    }
    const file = await openFile(path);
    const { from, bytes } = part ?? { from: 0, bytes: (await file.stat()).size };
    return { file: new FileSlice(path, file, from, bytes), recording, rateHz };
  }

  /** Has no effect, because the settings of a recording are fixed. */
  async tune(): Promise<Tuning> {
    return this.open();
  }

  /**
   * Closes the file when the stream ends, because newer Node.js versions terminate a process that leaks a file handle.
   */
  async *stream(signal: AbortSignal, mayReuseBuffer = false): AsyncGenerator<SampleBlock, void> {
    try {
      yield* this.#blocks(signal, mayReuseBuffer);
    } finally {
      await this.close();
    }
  }

  async *#blocks(signal: AbortSignal, mayReuseBuffer: boolean): AsyncGenerator<SampleBlock, void> {
    await this.open();
    if (this.#openFile === undefined) return;
    const { file, recording, rateHz } = this.#openFile;
    const digest = recording.sha512 === undefined ? undefined : new FileDigest(file, recording.sha512);
    const { datatype, channels } = recording;
    // Reuse one buffer for all blocks, to reduce garbage collection.
    const blockBytes = datatype.bytesPerSample * channels * Math.ceil(blockSamples / channels);
    const buffer = new Uint8Array(blocksPerRead * blockBytes);
    const samples = mayReuseBuffer ? new Float32Array((2 * blockBytes) / datatype.bytesPerSample) : undefined;
    let nextSample = recording.segments[0]?.streamIndex ?? 0;
    for (const { segment, from, to } of segmentByteRanges(recording, file)) {
      let droppedBefore = Math.max(0, segment.streamIndex - nextSample);
      nextSample += droppedBefore;
      for (let position = from; position < to; position += buffer.length) {
        if (signal.aborted) return;
        const bytes = buffer.subarray(0, Math.min(buffer.length, to - position));
        await readFully(bytes, file, position);
        await digest?.update(bytes, position);
        for (let part = 0; part < bytes.length; part += blockBytes) {
          const iq = extractChannel(
            datatype.decode(bytes.subarray(part, part + blockBytes), samples),
            channels,
            this.#channel,
          );
          const elapsedUs = (1e6 * (nextSample - segment.streamIndex)) / rateHz;
          const unixUs = segment.unixUs === undefined ? undefined : segment.unixUs + elapsedUs;
          yield { iq, centerHz: segment.centerHz, rateHz, firstSample: nextSample, droppedBefore, unixUs };
          nextSample += iq.length / 2;
          droppedBefore = 0;
        }
      }
    }
    await digest?.verify(file.size);
  }

  async close(): Promise<void> {
    const openedFile = this.#openFile;
    this.#openFile = undefined;
    await openedFile?.file.close();
  }
}

const openFile = async (path: string): Promise<FileHandle> => {
  let file: FileHandle;
  try {
    // Without this flag, opening a named pipe would block a thread until the pipe has a writer.
    file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  } catch (error) {
    throw new SourceError('NO_SUCH_SOURCE', `cannot read ${path}: ${errorCodeOrText(error)}`, { file: path });
  }
  if ((await file.stat()).isFile()) return file;
  await file.close();
  throw new SourceError('NO_SUCH_SOURCE', `${path} is not a file`, { file: path });
};

/** Reads until `bytes` is full. */
const readFully = async (bytes: Uint8Array, file: FileSlice, position: number): Promise<void> => {
  for (let filledBytes = 0; filledBytes < bytes.length; ) {
    const bytesRead = await file.read(bytes, filledBytes, bytes.length - filledBytes, position + filledBytes);
    if (bytesRead === 0)
      throw new SourceError('SAMPLES_TRUNCATED', `${file.path} was truncated while it was being read`, {
        offset: position + filledBytes,
      });
    filledBytes += bytesRead;
  }
};
