/**
 * Reads and writes backups of durable actors: their records (with outboxes), histories and dead letters.
 *
 * Format: JSON lines. The header `{format: 'isochron-actors', version: 2, madeAtMs}` is followed by one line `{kind,
 * actor, name, data, dueMs}` for each item, with `data` in base64, and by the trailer `{end: <number of items>}`. The
 * format is the same for SQLite and NATS, so a backup of one can be restored into the other.
 *
 * Shard counts and the entries of `world.store` follow in an appendix. The trailer then has `continues: true`, and the
 * appendix ends with a trailer of its own. Releases up to 0.6 stop at the first trailer, and can restore the rest.
 */
import { createReadStream } from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { z } from 'zod';
import { fromBase64, toBase64 } from '../../../protocol/bytes.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { StoredItem } from '../../../storage/actorStorage.ts';
import { isRemnant } from '../record.ts';

const format = 'isochron-actors';
/** Version 2 adds the kind `singleton`. */
const version = 2;
/** Lines are buffered up to this many characters. */
const writeBufferChars = 1_000_000;

const appendixKinds = ['shards', 'store', 'entry'] as const;

const headerSchema = z.object({ format: z.literal(format), version: z.int(), madeAtMs: z.number() });
const itemSchema = z.object({
  kind: z.enum(['record', 'past', 'letter', 'singleton', ...appendixKinds]),
  actor: z.string(),
  name: z.string(),
  data: z.string(),
  // Releases up to 0.5 could store a due time that is not finite, which JSON turns into null.
  dueMs: z
    .number()
    .nullish()
    .transform((dueMs) => dueMs ?? undefined),
});
const trailerSchema = z.object({ end: z.int(), continues: z.boolean().optional() });

/** The file is not a backup of actors, or it is damaged or truncated. */
class BackupInvalidError extends IsochronError {
  constructor(file: string, line: number, reason: string) {
    super('BACKUP_INVALID', 422, `${file}:${line}: ${reason}`, { details: { file, line } });
  }
}

/** Whether the item is an actor's state, as opposed to its history, a dead letter or the remnant of a deleted actor. */
export const isActorState = ({ kind, data }: StoredItem): boolean =>
  (kind === 'record' && !isRemnant(data)) || kind === 'singleton';

/** Writes a backup and replaces the file atomically. Returns the number of actors in it. */
export const writeActorBackup = async (
  file: string,
  items: AsyncIterable<StoredItem>,
  madeAtMs: number,
  onDamage?: (item: StoredItem) => void,
): Promise<number> => {
  const temporaryFile = `${file}.new`;
  const handle = await open(temporaryFile, 'w', 0o600);
  let text = `${JSON.stringify({ format, version, madeAtMs })}\n`;
  let itemCount = 0;
  let actorCount = 0;
  let isInAppendix = false;
  try {
    for await (const item of items) {
      if (item.damage !== undefined) onDamage?.(item);
      if (!isInAppendix && appendixKinds.some((kind) => kind === item.kind)) {
        text += `${JSON.stringify({ end: itemCount, continues: true })}\n`;
        isInAppendix = true;
      }
      itemCount++;
      if (isActorState(item)) actorCount++;
      text += `${JSON.stringify({ ...item, data: toBase64(item.data) })}\n`;
      if (text.length < writeBufferChars) continue;
      await handle.writeFile(text);
      text = '';
    }
    await handle.writeFile(`${text}${JSON.stringify({ end: itemCount })}\n`);
    await handle.sync();
    await handle.close();
    await rename(temporaryFile, file);
    return actorCount;
  } catch (error) {
    // The original error is the one to report, even if closing fails too.
    await handle.close().catch(() => undefined);
    await rm(temporaryFile, { force: true });
    throw error;
  }
};

const headerPrefix = `{"format":"${format}"`;

/** Whether a file begins with the backup header. */
export const isBackup = async (file: string): Promise<boolean> => {
  const handle = await open(file, 'r');
  try {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(headerPrefix.length));
    return buffer.toString('latin1', 0, bytesRead) === headerPrefix;
  } finally {
    await handle.close();
  }
};

/** @throws BackupInvalidError at the first damaged line, or at the end if the file is truncated */
export async function* readBackup(file: string): AsyncGenerator<StoredItem> {
  let lineNumber = 0;
  let itemCount = 0;
  for await (const line of createInterface({ input: createReadStream(file), crlfDelay: Number.POSITIVE_INFINITY })) {
    const value = tryParseJson(line);
    lineNumber++;
    if (lineNumber === 1) {
      const { data } = headerSchema.safeParse(value);
      if (data === undefined) throw new BackupInvalidError(file, lineNumber, 'this is not a backup of actors');
      if (data.version > version)
        throw new BackupInvalidError(file, lineNumber, 'this backup was written by a later version of Isochron');
      continue;
    }
    const trailer = trailerSchema.safeParse(value).data;
    if (trailer !== undefined) {
      if (trailer.end !== itemCount) break;
      if (trailer.continues) continue;
      return;
    }
    const { data } = itemSchema.safeParse(value);
    if (data === undefined) throw new BackupInvalidError(file, lineNumber, 'this line is damaged');
    itemCount++;
    yield { ...data, data: fromBase64(data.data) };
  }
  throw new BackupInvalidError(file, lineNumber, 'the rest of the file is missing');
}

const tryParseJson = (line: string): unknown => {
  try {
    return JSON.parse(line);
  } catch {
    // The caller reports the invalid line with its number.
    return undefined;
  }
};
