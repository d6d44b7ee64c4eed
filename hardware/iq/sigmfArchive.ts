/**
 * Reads SigMF archives (`.sigmf`), which are tar files (POSIX.1-2017, pax). The samples are read in place, without
 * unpacking the archive.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { SourceError } from '../ports.ts';
import type { RecordedFile } from './recording.ts';
import { parseSigmfFile, sigmfBytesMax, withCorrectedDatatype } from './sigmf.ts';

const tarBlockBytes = 512;
/** Maximum number of tar headers to read, including long-name headers. */
const tarHeadersMax = 20_000;

interface TarEntry {
  readonly name: string;
  readonly from: number;
  readonly bytes: number;
}

const textAt = (block: Buffer, from: number, bytes: number): string =>
  block.toString('utf8', from, from + bytes).split('\0', 1)[0] ?? '';

/**
 * Returns the size of a tar member. It is stored as octal digits or, for large files, as a binary number that starts
 * with 0x80.
 */
const tarEntrySize = (block: Buffer): number =>
  ((block[124] ?? 0) & 0x80) !== 0
    ? Number(block.readBigUInt64BE(128))
    : Number.parseInt(textAt(block, 124, 12), 8) || 0;

/** Returns a field of a pax extended header, whose records look like `27 path=walk.sigmf-data`. */
const paxField = (text: string, field: string): string | undefined =>
  new RegExp(`^\\d+ ${field}=(.*)$`, 'm').exec(text)?.[1];

const archiveError = (path: string, message: string): SourceError =>
  new SourceError('SIGMF_INVALID', `${path}: ${message}`, { file: path });

const readAt = async (file: FileHandle, { from, bytes }: Pick<TarEntry, 'from' | 'bytes'>): Promise<Buffer> => {
  const content = Buffer.alloc(bytes);
  const { bytesRead } = await file.read(content, 0, bytes, from);
  return content.subarray(0, bytesRead);
};

/** @throws SourceError */
const readTarEntries = async (path: string, file: FileHandle): Promise<readonly TarEntry[]> => {
  const { size } = await file.stat();
  const members: TarEntry[] = [];
  let extendedHeader = '';
  let offset = 0;
  for (let blocks = 0; offset + tarBlockBytes <= size && blocks < tarHeadersMax; blocks++) {
    const block = await readAt(file, { from: offset, bytes: tarBlockBytes });
    if (block[0] === 0) break;
    const typeFlag = String.fromCharCode(block[156] ?? 0);
    const bytes = Number(paxField(extendedHeader, 'size') ?? tarEntrySize(block));
    if (!Number.isSafeInteger(bytes) || bytes < 0) throw archiveError(path, `the archive is damaged at byte ${offset}`);
    const from = offset + tarBlockBytes;
    const isExtension = typeFlag === 'x' || typeFlag === 'L';
    if (typeFlag === '0' || typeFlag === '\0') {
      const prefix = textAt(block, 345, 155);
      const name = paxField(extendedHeader, 'path') ?? `${prefix === '' ? '' : `${prefix}/`}${textAt(block, 0, 100)}`;
      members.push({ name, from, bytes: Math.min(bytes, size - from) });
    }
    const content = isExtension ? await readAt(file, { from, bytes: Math.min(bytes, 65_536) }) : undefined;
    // GNU tar stores a long name as the content of a separate member.
    if (content !== undefined && typeFlag === 'L') extendedHeader = `0 path=${textAt(content, 0, content.length)}\n`;
    else extendedHeader = content?.toString() ?? '';
    offset = from + Math.ceil(bytes / tarBlockBytes) * tarBlockBytes;
  }
  return members;
};

const readArchiveMetadata = async (path: string, file: FileHandle): Promise<RecordedFile> => {
  const members = await readTarEntries(path, file);
  const metadataFiles = members.filter(({ name }) => name.endsWith('.sigmf-meta'));
  const [metadata] = metadataFiles;
  if (metadata === undefined)
    throw archiveError(path, 'the archive contains no SigMF recording; unpack it with tar xf');
  if (metadataFiles.length > 1) {
    const names = metadataFiles.slice(0, 5).map(({ name }) => name);
    throw archiveError(
      path,
      `the archive contains ${metadataFiles.length} recordings (${names.join(', ')}); unpack it with tar xf`,
    );
  }
  if (metadata.bytes > sigmfBytesMax)
    throw archiveError(path, `${metadata.name} is too large (${metadata.bytes} bytes)`);
  const sigmf = parseSigmfFile(`${path} (${metadata.name})`, await readAt(file, metadata));
  const { dataset } = sigmf;
  const dataFileName =
    dataset === undefined ? metadata.name.replace(/-meta$/, '-data') : metadata.name.replace(/[^/]*$/, dataset);
  const data = members.find(({ name }) => name === dataFileName);
  if (data === undefined) throw archiveError(path, `the archive has no ${dataFileName}`);
  return { file: path, ...withCorrectedDatatype(sigmf, data.bytes), part: data };
};

/** @throws SourceError unless the archive has exactly one recording */
export const loadArchiveMetadata = async (path: string): Promise<RecordedFile> => {
  const file = await open(path, 'r');
  try {
    return await readArchiveMetadata(path, file);
  } finally {
    await file.close();
  }
};
