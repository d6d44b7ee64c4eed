/**
 * Reads and writes backups of durable actors: their records (with outboxes), histories and dead letters.
 *
 * Format: JSON lines. The header `{format: 'isochron-actors', version: 2, madeAtMs}` is followed by one line `{kind,
 * actor, name, data, dueMs}` for each item, with `data` in base64, and by the trailer `{end: <number of items>}`. The
 * format is the same for SQLite and NATS, so a backup of one can be restored into the other. A record's line may have
 * `pages`, a list of `[slot, data]` with its archived request ids, which release 0.11 ignores.
 *
 * Shard counts and the entries of `world.store` follow in an appendix. The trailer then has `continues: true`, and the
 * appendix ends with a trailer of its own.
 *
 * The header has `checksum: 'sha512'`, and the last trailer has `sha512`: the hash of all lines before it, each ended by
 * LF. Either field marks the backup as one that has a checksum, so damage to one of them cannot disable the check.
 * Releases up to 0.9 did not write these fields.
 */
import { createReadStream, existsSync } from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { z } from 'zod';
import { fromBase64, toBase64, toHex, utf8 } from '../../../protocol/bytes.ts';
import { createSha512 } from '../../../protocol/crypto.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { StoredItem } from '../../../storage/actorStorage.ts';
import { syncFolder } from '../../../storage/sqlite/bulkFile.ts';
import { isLaneRecord } from '../keyed/laneKeys.ts';
import { isRemnant } from '../record.ts';
import { findDamage } from './itemDamage.ts';

const format = 'isochron-actors';
/** Version 2 adds the kind `singleton`. */
const version = 2;
/** Lines are buffered up to this many characters. */
const writeBufferChars = 1_000_000;

/** A valid line has less than 7.6 MB, because a record has about 1 MB at most, and its pages 4.6 MB. */
const lineBytesMax = 8_000_000;

const appendixKinds = ['shards', 'store', 'entry'] as const;

const headerSchema = z.object({
  format: z.literal(format),
  version: z.int(),
  madeAtMs: z.number(),
  checksum: z.string().optional(),
});
const itemSchema = z.object({
  kind: z.enum(['record', 'past', 'letter', 'singleton', ...appendixKinds]),
  actor: z.string(),
  name: z.string(),
  data: z.string(),
  pages: z.array(z.tuple([z.int().nonnegative(), z.base64().transform((text) => fromBase64(text))])).optional(),
  damage: z.string().optional(),
  // Releases up to 0.5 could store a due time that is not finite, which JSON turns into null.
  dueMs: z
    .number()
    .nullish()
    .transform((dueMs) => dueMs ?? undefined),
});
const trailerSchema = z.object({ end: z.int(), continues: z.boolean().optional(), sha512: z.string().optional() });

/** The file is not a backup of actors, or it is damaged or truncated. */
export class BackupInvalidError extends IsochronError {
  constructor(file: string, line: number | undefined, reason: string) {
    const location = line === undefined ? file : `${file}:${line}`;
    super('BACKUP_INVALID', 422, `${location}: ${reason}`, { details: { file, ...(line !== undefined && { line }) } });
  }
}

/** Whether the item is an actor's state, as opposed to its history, a dead letter or the remnant of a deleted actor. */
export const isActorState = ({ kind, data }: StoredItem): boolean =>
  (kind === 'record' && !isRemnant(data)) || kind === 'singleton';

/** Whether summaries count the item as an actor or a job. A lane record is restored like one, but is neither. */
export const isCountedActor = (item: StoredItem): boolean => isActorState(item) && !isLaneRecord(item.name);

/** What a backup holds, in ascending order of value. Other data is histories, dead letters and `world.store` entries. */
const contentRanks = { nothing: 0, otherData: 1, actors: 2 } as const;

const contentRankOf = (item: StoredItem): number => {
  if (isActorState(item)) return contentRanks.actors;
  return ['past', 'letter', 'entry'].includes(item.kind) ? contentRanks.otherData : contentRanks.nothing;
};

const holdsMoreThan = async (file: string, contentRank: number): Promise<boolean> => {
  if (contentRank === contentRanks.actors || !existsSync(file)) return false;
  try {
    for await (const item of readBackup(file)) if (contentRankOf(item) > contentRank) return true;
    return false;
  } catch (error) {
    // The unreadable part may hold the only copy of some actors.
    if (error instanceof BackupInvalidError) return true;
    throw error;
  }
};

/** A store without actors has often just lost them, which is when the earlier backup is needed. Returns its new name. */
const keepEarlierBackup = async (file: string, atMs: number): Promise<string> => {
  const keptFile = `${file}.before-${new Date(atMs).toISOString().replaceAll(':', '')}`;
  await rename(file, keptFile);
  return keptFile;
};

/**
 * Writes a backup and replaces the file atomically and durably. Returns the number of actors in it.
 * @param onEarlierKept is called if the file was renamed instead, because it has actors or data and the new backup has none
 */
export const writeActorBackup = async (
  file: string,
  items: AsyncIterable<StoredItem>,
  madeAtMs: number,
  onDamage?: (item: StoredItem) => void,
  onEarlierKept: (keptFile: string) => void = () => {},
): Promise<number> => {
  const temporaryFile = `${file}.new`;
  const handle = await open(temporaryFile, 'w', 0o600);
  let text = `${JSON.stringify({ format, version, madeAtMs, checksum: 'sha512' })}\n`;
  const hash = createSha512();
  let itemCount = 0;
  let actorCount = 0;
  let contentRank: number = contentRanks.nothing;
  let isInAppendix = false;
  try {
    for await (const sourceItem of items) {
      const damage = sourceItem.damage ?? findDamage(sourceItem);
      const item = damage === undefined ? sourceItem : { ...sourceItem, damage };
      if (damage !== undefined) onDamage?.(item);
      if (!isInAppendix && appendixKinds.some((kind) => kind === item.kind)) {
        text += `${JSON.stringify({ end: itemCount, continues: true })}\n`;
        isInAppendix = true;
      }
      itemCount++;
      if (isCountedActor(item)) actorCount++;
      contentRank = Math.max(contentRank, contentRankOf(item));
      const pages = item.pages?.map(([slot, page]) => [slot, toBase64(page)]);
      text += `${JSON.stringify({ ...item, data: toBase64(item.data), pages })}\n`;
      if (text.length < writeBufferChars) continue;
      hash.update(utf8(text));
      await handle.writeFile(text);
      text = '';
    }
    hash.update(utf8(text));
    const trailer = { end: itemCount, sha512: toHex(hash.digest()) };
    await handle.writeFile(`${text}${JSON.stringify(trailer)}\n`);
    await handle.sync();
    await handle.close();
    if (await holdsMoreThan(file, contentRank)) onEarlierKept(await keepEarlierBackup(file, madeAtMs));
    await rename(temporaryFile, file);
    syncFolder(dirname(file));
    return actorCount;
  } catch (error) {
    // The original error is the one to report, even if closing fails too.
    await handle.close().catch(() => undefined);
    await rm(temporaryFile, { force: true });
    throw error;
  }
};

const headerPrefix = `{"format":"${format}"`;

/** Some editors add a byte-order mark when they save a file. The checksum does not cover it. */
const withoutByteOrderMark = (text: string): string => text.replace(/^\uFEFF/, '');
const byteOrderMarkBytes = 3;

/** Whether a file begins with the backup header. */
export const isBackup = async (file: string): Promise<boolean> => {
  const handle = await open(file, 'r');
  try {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(byteOrderMarkBytes + headerPrefix.length));
    return withoutByteOrderMark(buffer.toString('utf8', 0, bytesRead)).startsWith(headerPrefix);
  } finally {
    await handle.close();
  }
};

export interface ReadBackupOptions {
  /** Called at the end with the result of the checksum. If it is given, a mismatch is not an error. */
  readonly onChecksum?: (result: 'matches' | 'differs' | 'absent') => void;
  /** Called for an item that was already damaged in the store, before the item is yielded. */
  readonly onKnownDamage?: (item: StoredItem, damage: string) => void;
}

export const checksumMismatchText = 'the backup is damaged, because its checksum does not match';

/**
 * Yields the items before the checksum is known, so a caller must read to the end before it acts on them.
 * @throws BackupInvalidError at the first damaged line, or at the end if the file is truncated or has changed
 */
export async function* readBackup(file: string, options: ReadBackupOptions = {}): AsyncGenerator<StoredItem> {
  const hash = createSha512();
  let header: z.infer<typeof headerSchema> | undefined;
  let lastTrailer: z.infer<typeof trailerSchema> | undefined;
  let lineNumber = 0;
  let itemCount = 0;
  for await (const text of readLines(file)) {
    const line = lineNumber === 0 ? withoutByteOrderMark(text) : text;
    const value = tryParseJson(line);
    lineNumber++;
    const trailer = trailerSchema.safeParse(value).data;
    if (lastTrailer !== undefined) {
      // A damaged `continues` would otherwise hide the appendix of a backup that has no checksum.
      if (itemSchema.safeParse(value).success)
        throw new BackupInvalidError(file, lineNumber, 'the backup continues after its last line');
      continue;
    }
    if (header === undefined) header = parseHeader(file, value);
    else if (trailer !== undefined) {
      if (trailer.end !== itemCount) break;
      if (!trailer.continues) lastTrailer = trailer;
    } else {
      const { item, damage } = parseItem(file, lineNumber, value);
      itemCount++;
      if (damage !== undefined) options.onKnownDamage?.(item, damage);
      yield item;
    }
    if (lastTrailer === undefined) hash.update(utf8(`${line}\n`));
  }
  if (lastTrailer === undefined) throw new BackupInvalidError(file, lineNumber, 'the rest of the file is missing');
  const hasChecksum = (header?.checksum ?? lastTrailer.sha512) !== undefined;
  const result = lastTrailer.sha512 === toHex(hash.digest()) ? 'matches' : 'differs';
  if (options.onChecksum !== undefined) options.onChecksum(hasChecksum ? result : 'absent');
  else if (hasChecksum && result === 'differs') throw new BackupInvalidError(file, undefined, checksumMismatchText);
}

/** Ends within an overlong line, such as the zeros of an unfinished download, so that the line is found to be damaged. */
async function* readUpToLongLine(file: string): AsyncGenerator<Buffer> {
  let lineBytes = 0;
  for await (const chunk of createReadStream(file) as AsyncIterable<Buffer>) {
    yield chunk;
    lineBytes = chunk.includes('\n') || chunk.includes('\r') ? 0 : lineBytes + chunk.length;
    if (lineBytes > lineBytesMax) return;
  }
}

async function* readLines(file: string): AsyncGenerator<string> {
  const input = Readable.from(readUpToLongLine(file));
  try {
    yield* createInterface({ input, crlfDelay: Number.POSITIVE_INFINITY });
  } finally {
    // A caller may stop early, and readline does not close its input.
    input.destroy();
  }
}

const parseHeader = (file: string, value: unknown): z.infer<typeof headerSchema> => {
  const { data } = headerSchema.safeParse(value);
  if (data === undefined) throw new BackupInvalidError(file, 1, 'this is not a backup of actors');
  if (data.version > version)
    throw new BackupInvalidError(file, 1, 'this backup was written by a later version of Isochron');
  return data;
};

const parseItem = (file: string, lineNumber: number, value: unknown) => {
  const { data: fields } = itemSchema.safeParse(value);
  const data = fields && tryDecodeBase64(fields.data);
  if (fields === undefined || data === undefined)
    throw new BackupInvalidError(file, lineNumber, 'this line is damaged');
  const { damage, ...item } = fields;
  return { item: { ...item, data }, damage };
};

const tryDecodeBase64 = (text: string): Uint8Array | undefined => {
  try {
    return fromBase64(text);
  } catch {
    // The caller reports the invalid line with its number.
    return undefined;
  }
};

const tryParseJson = (line: string): unknown => {
  try {
    return JSON.parse(line);
  } catch {
    // The caller reports the invalid line with its number.
    return undefined;
  }
};
