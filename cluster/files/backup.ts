/**
 * Backs up a cluster directory to one file and restores it. A backup holds the keys, membership, configuration,
 * certificates and any other user files. Stores, logs and sockets are excluded, because nodes resync their data from
 * each other. Deployed validators' keys are included only in their sealed form.
 *
 * The format, added after 0.1, is gzipped JSON: `{format: "isochron-backup", version: 1, cluster, dir, madeAt, seq,
 * files}`. Each file is `{path, mode, content}` with base64 content, or `{path, mode, same}` with the path of an
 * earlier identical file. `last-backup.json` in the directory records the latest backup.
 *
 * A backup for recovery-key custodians (deputies) also has `sealed`: gzipped JSON `{dir, files}`, encrypted with HPKE
 * for the system key, in base64. A restored directory keeps it as `keys/for-deputies.sealed` until it is opened. With a
 * passphrase, the file is the line `isochron-backup-1 <hex SHA-256 of the rest>` followed by the encrypted data. The
 * checksum distinguishes corruption from a wrong passphrase.
 */

import { existsSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { z } from 'zod';
import { fromBase64, fromUtf8, toBase64, toHex, utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import type { Nkey } from '../../protocol/identity/identity.ts';
import { decryptWithSigningKey, encryptToSigningKey } from '../../protocol/identity/sealToSigner.ts';
import { decodeNkeyPublic, decodeNkeySeed } from '../../protocol/nkeys.ts';
import { decryptWithPassphrase, encryptWithPassphrase } from '../../protocol/passphrase.ts';
import { isUtf16 } from '../../protocol/textFile.ts';
import type { Random } from '../../runtime/world/world.ts';
import { FileError, TargetNotEmptyError } from '../errors.ts';
import {
  type ClusterFiles,
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
  resolveRealDir,
} from './clusterFiles.ts';
import { sealPlainKeys } from './plainKeys.ts';
import { readBytes, withFileErrors } from './read.ts';
import {
  jsonText,
  makeDirectory,
  type PendingFile,
  readableFile,
  secretFile,
  writeFileAtomic,
  writeFilesAtomic,
} from './write.ts';

const format = 'isochron-backup';
/** The maximum size of a file in a backup. No cluster file is this large, so larger files are skipped. */
const fileBytesMax = 4 * 1_048_576;
/** The maximum size of a decompressed backup, which guards against decompression bombs. */
const decompressedBytesMax = 1_024 * 1_048_576;

const relativePathSchema = z.string().refine((text) => !text.split('/').some((part) => ['', '.', '..'].includes(part)));
const fileSchema = z.object({
  path: relativePathSchema,
  mode: z.int().min(0).max(0o777),
  /** The content in base64. */
  content: z.string().optional(),
  /** The path of an earlier file with the same content, such as the membership that every node has. */
  same: relativePathSchema.optional(),
});
const backupSchema = z.object({
  format: z.literal(format),
  version: z.literal(1),
  cluster: z.string(),
  /** The absolute path of the original directory. */
  dir: z.string(),
  /** The time at which the backup was created. */
  madeAt: z.iso.datetime(),
  /** The sequence number of the membership. */
  seq: z.int(),
  files: z.array(fileSchema),
  /**
   * Custodian backups only: files encrypted for the system key, in base64. Reconstructing that key takes a quorum of
   * custodians.
   */
  sealed: z.base64().optional(),
});
export type Backup = z.infer<typeof backupSchema>;

// ── Selecting files ──

/** Matches excluded files: generated files, data that is resynced from other nodes, and undelivered secrets. */
const isExcluded = (file: string): boolean =>
  /^(logs|spare|jetstream[^/]*|\.isochron-change.*|(last-|membership\.)backup\.json|restored\.json|crashes\.json|keys\/dealings)$/.test(
    file,
  ) || /^nodes\/[^/]+\/(backups|jetstream[^/]*|nats\.conf|crashes\.json|[^/]*\.sqlite[^/]*|[^/]*\.new)$/.test(file);

interface CollectedFiles {
  readonly files: Backup['files'];
  /** Files that were skipped because they are too large or are backups themselves. */
  readonly leftOut: readonly string[];
}

const collectFiles = (dir: string, isIncluded: (file: string) => boolean): CollectedFiles => {
  const files: Backup['files'] = [];
  const skippedFiles: string[] = [];
  const firstPathByHash = new Map<string, string>();
  const addFolder = (folder: string): void => {
    for (const name of readdirSync(join(dir, folder)).sort()) {
      const file = folder === '' ? name : `${folder}/${name}`;
      if (isExcluded(file)) continue;
      const stats = statSync(join(dir, file), { throwIfNoEntry: false });
      if (stats?.isDirectory()) addFolder(file);
      if (stats?.isFile() !== true || !isIncluded(file)) continue;
      const bytes = stats.size > fileBytesMax ? undefined : readFileSync(join(dir, file));
      if (bytes === undefined || isBackup(bytes)) skippedFiles.push(file);
      else files.push(toDeduplicatedEntry(file, stats.mode & 0o777, bytes, firstPathByHash));
    }
  };
  addFolder('');
  return { files, leftOut: skippedFiles };
};

const toDeduplicatedEntry = (file: string, mode: number, bytes: Uint8Array, firstPathByHash: Map<string, string>) => {
  const key = `${mode} ${toHex(sha256(bytes))}`;
  const duplicatePath = firstPathByHash.get(key);
  if (duplicatePath !== undefined) return { path: file, mode, same: duplicatePath };
  firstPathByHash.set(key, file);
  return { path: file, mode, content: toBase64(bytes) };
};

// ── Backups for custodians ──

/** Public files that describe the cluster's members and addresses, and keys that are already sealed. */
const publicFilePattern =
  /^(isochron\.json|membership\.json|ca\.pem|dns\.txt|\.gitignore|exposed-keys\.txt|keys\/sealed\/.+)$/;
/**
 * Matches the files that a custodian backup encrypts: those needed to connect to the servers, add servers and change
 * the membership. Node keys are excluded, because `isochron replace` generates new ones.
 */
const sealedFilePattern =
  /^(nats\.conf|keys\/((operator|operator\.before|viewer|host)\.nk|ca\.key)|nodes\/[^/]+\/(isochron\.json|membership\.json|server\.json|nats\.nk|ca\.pem|cert\.pem))$/;

const sealContext = { info: utf8('isochron/deputies/v1') };

const collectCustodianFiles = (
  { config, dir }: ClusterFiles,
  isIncluded: (file: string) => boolean,
  random: Random,
) => {
  const { files } = collectFiles(dir, (file) => sealedFilePattern.test(file) && isIncluded(file));
  const plaintext = gzipSync(utf8(JSON.stringify({ dir, files })));
  const sealed = encryptToSigningKey(decodeNkeyPublic(config.systemKey), plaintext, sealContext, (length) =>
    random.bytes(length),
  );
  return { ...collectFiles(dir, (file) => publicFilePattern.test(file)), sealed: toBase64(sealed) };
};

const sealedFilesSchema = backupSchema.pick({ dir: true, files: true });

/**
 * Opens the sealed files of a custodian backup with the reconstructed system key. Existing files are not overwritten.
 * Returns the names of the new files.
 * @throws FileError
 */
export const unsealCustodianFiles = ({ dir }: Pick<ClusterFiles, 'dir'>, systemKey: Nkey): readonly string[] => {
  const file = clusterPaths(dir).sealed;
  if (!existsSync(file)) return [];
  const { dir: originalDir, files } = withFileErrors(file, () => {
    const plaintext = decryptWithSigningKey(
      decodeNkeySeed(systemKey.seed),
      readBytes(file, decompressedBytesMax),
      sealContext,
    );
    return sealedFilesSchema.parse(
      JSON.parse(fromUtf8(gunzipSync(plaintext, { maxOutputLength: decompressedBytesMax }))),
    );
  });
  const pendingFiles = prepareRestoredFiles(file, files, { originalDir, dir }).filter(
    (pendingFile) => !existsSync(pendingFile.file),
  );
  writeFilesAtomic(dir, pendingFiles);
  rmSync(file);
  return pendingFiles.map((pendingFile) => relative(dir, pendingFile.file));
};

// ── The backup file ──

const encryptedHeaderPattern = /^isochron-backup-1 ([0-9a-f]{64})\n/;
const encryptedHeaderBytes = 83;
const gzipMagic = [0x1f, 0x8b];

const matchEncryptedHeader = (bytes: Uint8Array): RegExpExecArray | null =>
  encryptedHeaderPattern.exec(Buffer.from(bytes.subarray(0, encryptedHeaderBytes)).toString('latin1'));

/** Detects earlier backups in the directory. Including them would double the size of each new backup. */
const isBackup = (bytes: Uint8Array): boolean => {
  if (matchEncryptedHeader(bytes) !== null) return true;
  if (!gzipMagic.every((byte, index) => bytes[index] === byte)) return false;
  try {
    return fromUtf8(gunzipSync(bytes, { maxOutputLength: decompressedBytesMax })).startsWith(`{"format":"${format}"`);
  } catch {
    // A file that cannot be decompressed is not a backup.
    return false;
  }
};

/** Whether a file is a custodian backup that has no passphrase. */
export const isCustodianBackup = (file: string): boolean => {
  const bytes = statSync(file, { throwIfNoEntry: false })?.isFile() && readBytes(file, decompressedBytesMax);
  if (!bytes || matchEncryptedHeader(bytes) !== null || !isBackup(bytes)) return false;
  return fromUtf8(gunzipSync(bytes)).includes('"sealed":"');
};

export interface BackupResult extends Pick<Backup, 'cluster' | 'madeAt' | 'seq'> {
  /** The absolute path of the backup file. */
  readonly file: string;
  readonly files: number;
  readonly leftOut: readonly string[];
}

interface BackupOptions {
  readonly file: string;
  readonly passphrase: string | undefined;
  /** Whether to write a custodian backup, from which no single custodian can extract a key. */
  readonly isForDeputies: boolean;
  readonly nowMs: number;
}

/**
 * Writes the backup atomically, replacing an earlier one.
 * @throws FileError; system errors
 */
export const writeBackup = (cluster: ClusterFiles, options: BackupOptions, random: Random): BackupResult => {
  const { dir, config } = cluster;
  const { file, isForDeputies: isForCustodians, nowMs, passphrase } = options;
  assertSafeToOverwrite(file);
  const plainKeyFiles = new Set(sealPlainKeys(cluster, random).map((key) => key.file));
  const isIncluded = (path: string): boolean => !plainKeyFiles.has(join(dir, path));
  const { leftOut: skippedFiles, ...content } = isForCustodians
    ? collectCustodianFiles(cluster, isIncluded, random)
    : collectFiles(dir, isIncluded);
  const { seq } = readClusterMembership(cluster).snapshot;
  const createdAt = new Date(nowMs).toISOString();
  const backup: Backup = { format, version: 1, cluster: config.cluster, dir, madeAt: createdAt, seq, ...content };
  const compressedBytes = gzipSync(utf8(JSON.stringify(backup)));
  writeFileAtomic(
    secretFile(file, passphrase === undefined ? compressedBytes : encryptBackup(passphrase, compressedBytes, random)),
  );
  recordBackup(dir, { file, madeAt: createdAt, seq, forDeputies: isForCustodians });
  return { file, cluster: config.cluster, madeAt: createdAt, seq, files: content.files.length, leftOut: skippedFiles };
};

const encryptBackup = (passphrase: string, compressedBytes: Uint8Array, random: Random): Uint8Array => {
  const bytes = encryptWithPassphrase(passphrase, compressedBytes, (length) => random.bytes(length));
  return Buffer.concat([utf8(`isochron-backup-1 ${toHex(sha256(bytes))}\n`), bytes]);
};

/** @throws FileError */
export const assertSafeToOverwrite = (file: string): void => {
  resolveRealDir(dirname(file));
  const stats = statSync(file, { throwIfNoEntry: false });
  if (stats === undefined) return;
  if (!stats.isFile() || !isBackup(readBytes(file, decompressedBytesMax)))
    throw new FileError(file, '', 'expected a new file, or an earlier backup to replace');
};

/**
 * @param askPassphrase called if the file is encrypted and intact
 * @throws FileError for a damaged or unrelated file; PassphraseError
 */
export const openBackup = async (file: string, askPassphrase: () => Promise<string>): Promise<Backup> => {
  const bytes = readBytes(file, decompressedBytesMax);
  const corruptBackupError = (cause?: unknown) =>
    new FileError(file, '', 'the backup is damaged or truncated: use another copy', cause);
  const header = matchEncryptedHeader(bytes);
  const body = header === null ? bytes : bytes.subarray(encryptedHeaderBytes);
  if (header !== null && toHex(sha256(body)) !== header[1]) throw corruptBackupError();
  const compressedBytes = header === null ? body : decryptWithPassphrase(await askPassphrase(), body);
  if (!gzipMagic.every((byte, index) => compressedBytes[index] === byte))
    throw invalidBackupError(file, describeForeignFile(bytes));
  let text: string;
  try {
    text = fromUtf8(gunzipSync(compressedBytes, { maxOutputLength: decompressedBytesMax }));
  } catch (error) {
    throw corruptBackupError(error);
  }
  return parseBackup(file, text);
};

const describeForeignFile = (bytes: Uint8Array): string | undefined => {
  if (bytes.length === 0) return 'an empty file';
  return isUtf16(bytes) ? 'text that was converted to UTF-16' : undefined;
};

const invalidBackupError = (file: string, found?: string): FileError =>
  new FileError(file, '', `expected a file written by isochron backup${found === undefined ? '' : `, found ${found}`}`);

const parseBackup = (file: string, text: string): Backup => {
  try {
    return backupSchema.parse(JSON.parse(text));
  } catch {
    throw invalidBackupError(file);
  }
};

// ── Recording the last backup ──

const lastBackupSchema = z.object({
  file: z.string(),
  madeAt: z.iso.datetime(),
  seq: z.int(),
  /** Releases up to 0.7 do not record this. */
  forDeputies: z.boolean().optional(),
});
type LastBackup = z.infer<typeof lastBackupSchema>;

const lastBackupPath = (dir: string): string => join(dir, 'last-backup.json');

const recordBackup = (dir: string, lastBackup: LastBackup): void => {
  try {
    writeFileAtomic(readableFile(lastBackupPath(dir), jsonText(lastBackup)));
  } catch {
    // Ignore the error, because the backup itself succeeded. The user just gets no reminder when it becomes outdated.
  }
};

/** Returns the last backup if the membership has changed since. Returns undefined if no backup was ever made. */
export const findOutdatedBackup = (dir: string, { seq }: { readonly seq: number }): LastBackup | undefined => {
  try {
    const lastBackup = lastBackupSchema.parse(JSON.parse(readFileSync(lastBackupPath(dir), 'utf8')));
    if (lastBackup.seq >= seq) return undefined;
    return { ...lastBackup, forDeputies: lastBackup.forDeputies ?? isCustodianBackup(lastBackup.file) };
  } catch {
    // Without a readable record of the last backup, there is nothing to compare.
    return undefined;
  }
};

// ── Restoring ──

/**
 * Restores the directory. For a custodian backup, `unsealCustodianFiles` adds the keys later.
 * @throws TargetNotEmptyError; FileError; system errors. Nothing is left behind on failure.
 */
export const restoreBackup = (file: string, { dir: originalDir, files, sealed }: Backup, dir: string): ClusterFiles => {
  const createdDir = makeDirectory(dir);
  if (readdirSync(dir).length > 0)
    throw new TargetNotEmptyError(dir, 'choose another directory, or move this one out of the way');
  try {
    makeDirectory(clusterPaths(dir).nodes);
    const sealedKeyFiles = sealed === undefined ? [] : [secretFile(clusterPaths(dir).sealed, fromBase64(sealed))];
    writeFilesAtomic(dir, [...prepareRestoredFiles(file, files, { originalDir, dir }), ...sealedKeyFiles]);
    const cluster = readClusterFiles(dir);
    readClusterMembership(cluster);
    return cluster;
  } catch (error) {
    for (const name of readdirSync(dir)) rmSync(join(dir, name), { recursive: true, force: true });
    if (createdDir !== undefined) rmSync(createdDir, { recursive: true, force: true });
    throw error;
  }
};

const prepareRestoredFiles = (
  file: string,
  files: Backup['files'],
  { originalDir, dir }: { readonly originalDir: string; readonly dir: string },
): readonly PendingFile[] => {
  const contents = new Map<string, Uint8Array>();
  return files.map(({ path: name, mode, content, same: duplicateOf }) => {
    const bytes = content === undefined ? contents.get(duplicateOf ?? '') : fromBase64(content);
    if (bytes === undefined) throw invalidBackupError(file);
    contents.set(name, bytes);
    const targetPath = join(dir, name);
    // Only `nats.conf` contains absolute paths, so rewrite them for the new directory.
    const isNatsConf = targetPath === clusterPaths(dir).natsConf;
    const relocatedBytes = isNatsConf ? utf8(fromUtf8(bytes).replaceAll(`"${originalDir}/`, `"${dir}/`)) : bytes;
    return { file: targetPath, content: relocatedBytes, mode, isShared: true };
  });
};
