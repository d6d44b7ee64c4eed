/**
 * Reads WAV files with I and Q as the left and right channels, as recorded by HDSDR, SDR#, SDR++ and SDRuno. HDSDR adds
 * an `auxi` chunk with the carrier frequency, and SDR Console adds one in XML. Files over 4 GB use RF64 (EBU Tech
 * 3306).
 */
import { type FileHandle, open } from 'node:fs/promises';
import { basename } from 'node:path';
import { SourceError } from '../ports.ts';
import { type Datatype, parseDatatypeName } from './datatypes.ts';
import { parseFileName } from './fileName.ts';
import type { RecordedFile } from './recording.ts';

export const isWav = (header: Buffer): boolean =>
  /^(RIFF|RF64|BW64)$/.test(header.toString('latin1', 0, 4)) && header.toString('latin1', 8, 12) === 'WAVE';

const riffHeaderBytes = 12;
const chunkHeaderBytes = 8;
/** Maximum number of bytes read from a metadata chunk. The rest is ignored. */
const metadataBytesMax = 4096;
const chunksMax = 64;

interface Chunk {
  readonly name: string;
  readonly offset: number;
  readonly bytes: number;
}

async function* readChunkHeaders(file: FileHandle, size: number): AsyncGenerator<Chunk, void> {
  const header = Buffer.alloc(chunkHeaderBytes);
  let offset = riffHeaderBytes;
  for (let remainingChunks = chunksMax; offset + chunkHeaderBytes <= size && remainingChunks > 0; remainingChunks--) {
    await file.read(header, 0, chunkHeaderBytes, offset);
    const bytes = header.readUInt32LE(4);
    yield { name: header.toString('latin1', 0, 4), offset: offset + chunkHeaderBytes, bytes };
    offset += chunkHeaderBytes + bytes + (bytes % 2);
  }
}

const pcmFormat = 1;
const floatFormat = 3;
/** WAVE_FORMAT_EXTENSIBLE: the actual format code comes later in the chunk. */
const extensibleFormat = 0xfffe;

const invalidWavError = (path: string, message: string): SourceError =>
  new SourceError('SAMPLES_UNREADABLE', `${path}: ${message}`, { file: path });

/** Returns the SigMF letter for a WAV sample format. PCM samples are unsigned only if they have 8 bits. */
const scalarPrefix = (formatCode: number, bits: number): string => {
  if (formatCode === floatFormat) return 'f';
  if (formatCode !== pcmFormat) return '';
  return bits === 8 ? 'u' : 'i';
};

const parseWavDatatype = (path: string, formatChunk: Buffer): Datatype => {
  const code = formatChunk.readUInt16LE(0);
  const channels = formatChunk.readUInt16LE(2);
  const bits = formatChunk.readUInt16LE(14);
  const formatCode = code === extensibleFormat && formatChunk.length >= 26 ? formatChunk.readUInt16LE(24) : code;
  if (channels !== 2)
    throw invalidWavError(
      path,
      `this is a sound recording with ${channels} channel(s), but IQ samples need two; record baseband (IQ) instead`,
    );
  const typePrefix = scalarPrefix(formatCode, bits);
  const type = parseDatatypeName(`c${typePrefix}${bits}${bits === 8 ? '' : '_le'}`);
  if (type === undefined)
    throw invalidWavError(
      path,
      `${bits}-bit samples in format ${formatCode} are not supported; convert the file: sox in.wav -b 32 out.wav`,
    );
  return type;
};

/** Offset of the carrier frequency (in Hz) in the `auxi` chunk. It follows the start and end times. */
const carrierOffset = 32;

/**
 * Returns the carrier frequency from an `auxi` chunk. SDR Console writes XML; other tools write 32 bits, which overflow
 * above 4.29 GHz.
 * @param fileNameHz the carrier frequency from the file name
 */
const parseCarrierHz = (chunk: Buffer, fileNameHz: number): number => {
  const [, xmlFrequency] = /RadioCenterFreq="(\d+)"/.exec(chunk.toString('latin1').replaceAll('\0', '')) ?? [];
  if (xmlFrequency !== undefined) return Number(xmlFrequency);
  const declaredHz = chunk.length < carrierOffset + 4 ? 0 : chunk.readUInt32LE(carrierOffset);
  return declaredHz === 0 || fileNameHz % 2 ** 32 === declaredHz ? fileNameHz : declaredHz;
};

const readChunk = async (file: FileHandle, { offset, bytes }: Chunk): Promise<Buffer> => {
  const content = Buffer.alloc(Math.min(bytes, metadataBytesMax));
  const { bytesRead } = await file.read(content, 0, content.length, offset);
  return content.subarray(0, bytesRead);
};

const readWavMetadata = async (path: string, file: FileHandle): Promise<RecordedFile> => {
  const { size } = await file.stat();
  let formatChunk: Buffer | undefined;
  const nameMetadata = parseFileName(basename(path));
  let centerHz = nameMetadata.centerHz ?? 0;
  let rf64Bytes = 0;
  for await (const chunk of readChunkHeaders(file, size)) {
    if (chunk.name === 'fmt ') formatChunk = await readChunk(file, chunk);
    if (chunk.name === 'ds64') rf64Bytes = Number((await readChunk(file, chunk)).readBigUInt64LE(8));
    if (chunk.name === 'auxi') centerHz = parseCarrierHz(await readChunk(file, chunk), centerHz);
    if (chunk.name !== 'data' || formatChunk === undefined || formatChunk.length < 16) continue;
    // If the declared length is invalid, read to the end of the file. It is 0 after an interrupted recording, and wrong
    // above 4 GB.
    const declaredBytes = rf64Bytes > 0 ? rf64Bytes : chunk.bytes;
    const isLengthValid = declaredBytes > 0 && declaredBytes < 2 ** 32 - 1 && chunk.offset + declaredBytes <= size;
    const bytes = isLengthValid || rf64Bytes > 0 ? Math.min(declaredBytes, size - chunk.offset) : size - chunk.offset;
    const recording = {
      datatype: parseWavDatatype(path, formatChunk),
      rateHz: formatChunk.readUInt32LE(4),
      channels: 1,
      segments: [{ start: 0, streamIndex: 0, headerBytes: 0, centerHz, unixUs: nameMetadata.unixUs }],
      trailingBytes: 0,
      sha512: undefined,
    };
    return { file: path, recording, part: { from: chunk.offset, bytes } };
  }
  throw invalidWavError(path, 'the WAV file has no samples');
};

/**
 * Reads the metadata of a WAV file.
 * @throws SourceError if it does not contain two-channel samples
 */
export const loadWavMetadata = async (path: string): Promise<RecordedFile> => {
  const file = await open(path, 'r');
  try {
    return await readWavMetadata(path, file);
  } finally {
    await file.close();
  }
};
