/**
 * Shamir's secret sharing over GF(256): any `threshold` shares recover the secret, and fewer reveal nothing. Combining
 * the wrong shares would silently give a wrong secret. To detect that, each share includes commitments to all shares of
 * its backup, and the backup ID is their digest (docs/wire.md).
 *
 * A backup is one secret with its set of shares. A holder stores its share as a line of base64 or as mnemonic words.
 */
import { combine, split } from 'shamir-secret-sharing';
import { concatBytes, fromBase64, fromHex, toBase64, toHex, utf8 } from '../bytes.ts';
import { aesGcmOpen, aesGcmSeal, equalBytes, sha256 } from '../crypto.ts';
import type { RandomBytes } from '../identity/identity.ts';
import { padBase64, splitLines, unwrapPastedText } from '../text.ts';
import { emitWarningOnce } from '../warnings.ts';
import { type Share, ShareError, secretBytesMax, sharesMax, sharesMin } from './limits.ts';
import { combineResharedShares, isResharedVersion, readResharedShare } from './reshare.ts';
import { fromWords, toWords } from './words.ts';

/** Version 1 splits the secret itself. Version 2 splits a key that encrypts it. */
type ShareVersion = 1 | 2;
/**
 * Maximum size of a secret that is split directly. Longer secrets are encrypted and their key is split, because
 * splitting 64 KiB among 255 clients would take half a minute.
 */
const directSplitBytesMax = 1_024;
const keyBytes = 32;
/** Length of the key share that precedes the encrypted secret: one byte per key byte, plus the x coordinate. */
const keyShareBytes = keyBytes + 1;
/** A zero nonce is safe because each key encrypts only one secret. */
const zeroNonce = new Uint8Array(12);
const saltBytes = 32;
const digestBytes = 32;
const headerBytes = 4 + saltBytes;
const idBytes = 16;

/** Computes the commitment to a share. The salt prevents holders of other shares from testing guesses of the secret. */
const computeCommitment = (version: ShareVersion, index: number, salt: Uint8Array, value: Uint8Array): Uint8Array =>
  sha256(utf8(`isochron/share/v${version}`), Uint8Array.of(index), salt, value);

const computeBackupId = (threshold: number, total: number, commitments: Uint8Array): string =>
  toHex(sha256(utf8('isochron/backup/v1'), Uint8Array.of(threshold, total), commitments).subarray(0, idBytes));

/**
 * Splits a secret into `total` shares, any `threshold` of which recover it.
 * @param salts the salt for each share; random by default
 * @throws ShareError if the secret or the threshold is out of range
 */
export const splitSecret = async (
  secret: Uint8Array,
  total: number,
  threshold: number,
  random: RandomBytes,
  salts: readonly Uint8Array[] = Array.from({ length: total }, () => random(saltBytes)),
): Promise<readonly Share[]> => {
  if (secret.length === 0 || secret.length > secretBytesMax)
    throw new ShareError('secret', `expected 1 to ${secretBytesMax} bytes, got ${secret.length}`);
  if (total < sharesMin || total > sharesMax)
    throw new ShareError('to', `expected ${sharesMin} to ${sharesMax} clients, got ${total}`);
  if (threshold < sharesMin || threshold > total)
    throw new ShareError('threshold', `expected ${sharesMin} to ${total} (the number of shares), got ${threshold}`);
  const version: ShareVersion = secret.length > directSplitBytesMax ? 2 : 1;
  const values =
    // The secret is copied into a plain `Uint8Array`, because the Shamir library rejects a Node.js `Buffer`.
    version === 1
      ? await split(new Uint8Array(secret), total, threshold)
      : await splitKey(secret, total, threshold, random);
  const commitments = concatBytes(
    ...values.map((value, i) => computeCommitment(version, i + 1, salts[i] ?? emptyBytes, value)),
  );
  return values.map((value, i) =>
    readShare(concatBytes(Uint8Array.of(version, threshold, total, i + 1), salts[i] ?? emptyBytes, commitments, value)),
  );
};

const emptyBytes = new Uint8Array();

const splitKey = async (secret: Uint8Array, total: number, threshold: number, random: RandomBytes) => {
  const key = random(keyBytes);
  const sealed = aesGcmSeal(key, zeroNonce, secret, emptyBytes);
  const values = await split(key, total, threshold);
  key.fill(0);
  return values.map((value) => concatBytes(value, sealed));
};

/**
 * Decodes a share and verifies it against its own commitment.
 * @throws ShareError
 */
export const readShare = (bytes: Uint8Array): Share => {
  const [version, threshold = 0, total = 0, index = 0] = bytes;
  if (isResharedVersion(version)) return readResharedShare(bytes);
  const valueOffset = headerBytes + total * digestBytes;
  if (
    (version !== 1 && version !== 2) ||
    bytes.length <= valueOffset + 1 ||
    index < 1 ||
    index > total ||
    threshold < sharesMin
  )
    throw new ShareError('share', 'this is not a backup share');
  const commitments = bytes.subarray(headerBytes, valueOffset);
  const value = bytes.subarray(valueOffset);
  const expected = commitments.subarray((index - 1) * digestBytes, index * digestBytes);
  if (!equalBytes(computeCommitment(version, index, bytes.subarray(4, headerBytes), value), expected))
    throw new ShareError('share', 'the share was changed');
  return { backupId: computeBackupId(threshold, total, commitments), threshold, total, index, value, bytes };
};

/**
 * Recovers the secret from at least `threshold` distinct shares of one backup.
 * @param nameOf returns the name of a share for error messages, such as its file name
 * @throws ShareError if there are too few shares, or if one belongs to another backup
 */
export const combineShares = async (
  shares: readonly Share[],
  nameOf: (position: number) => string = (position) => `share ${position + 1}`,
): Promise<Uint8Array> => {
  const [firstShare] = shares;
  if (firstShare === undefined) throw new ShareError('shares', 'expected shares, got none');
  for (const [position, { backupId, index }] of shares.entries()) {
    if (backupId !== firstShare.backupId)
      throw new ShareError(
        'shares',
        `${nameOf(position)} belongs to backup ${backupId}, but ${nameOf(0)} belongs to ${firstShare.backupId}`,
      );
    const firstIndex = shares.findIndex((candidate) => candidate.index === index);
    if (firstIndex < position)
      throw new ShareError('shares', `${nameOf(position)} is the same share as ${nameOf(firstIndex)}`);
  }
  if (shares.length < firstShare.threshold)
    throw new ShareError('shares', `expected ${firstShare.threshold} shares of this backup, got ${shares.length}`);
  if (firstShare.isReshared) return combineResharedShares(shares.slice(0, firstShare.threshold), nameOf);
  const values = shares.slice(0, firstShare.threshold).map(({ value }) => value);
  if (shares.every(({ bytes }) => bytes[0] !== 2)) return combine(values);
  const key = await combine(values.map((value) => value.subarray(0, keyShareBytes)));
  return aesGcmOpen(key, zeroNonce, firstShare.value.subarray(keyShareBytes), emptyBytes);
};

/** Describes a share in one human-readable line. */
export const shareSummary = ({ backupId, index, threshold, total }: Share): string =>
  `share ${index} of ${total} for backup ${backupId}; any ${threshold} of them recover the secret`;

// ── Text form ──

const sharePrefix = 'isochron-share-1:';

/**
 * Matches the prefix of a share, even if an email client has inserted a line break into it or capitalised its first
 * letter.
 */
const sharePrefixPattern = new RegExp([...sharePrefix].join('[\\s>]*'), 'i');

/** Maximum length of a share and the text after it, in characters, well above the longest share. */
const inputCharsMax = 200_000;

/** Encodes a share as one line of text for its holder to store. */
export const shareToText = (share: Share): string =>
  share.bytes.length === 0 ? (shareToWords(share) ?? []).join(' ') : `${sharePrefix}${toBase64(share.bytes)}`;

/**
 * Parses the output of `shareToText` or `shareToWords`. The share may be wrapped, quoted or surrounded by other text,
 * as in an email. If the text contains several shares, it returns the first and emits a warning.
 * @throws ShareError
 */
export const shareFromText = (text: string): Share =>
  parseFirstShare(text, (problem) => emitWarningOnce('ISOCHRON_SEVERAL_SHARES', 'shareFromText: the text', problem));

/**
 * Returns the first share in a text, and calls `warn` if there are others.
 * @throws ShareError
 */
export const parseFirstShare = (text: string, warn: (problem: string) => void): Share => {
  const [firstShare, ...otherShares] = sharesFromText(text);
  if (!isIntact(firstShare)) throw firstShare;
  if (otherShares.length > 0) warn(`contains ${otherShares.length + 1} shares, and only the first is used`);
  return firstShare;
};

/** A share, or the reason why it cannot be read. */
export type ParsedShare = Share | ShareError;

export const isIntact = (parsed: ParsedShare | undefined): parsed is Share =>
  parsed !== undefined && !(parsed instanceof ShareError);

/** Parses every share in a text. A share that appears repeatedly, as in a quoted reply, is returned once. */
export const sharesFromText = (text: string): readonly [ParsedShare, ...ParsedShare[]] => {
  const prefixedShares = parsePrefixedShares(text);
  const distinctShares = new Map<unknown, ParsedShare>();
  const mnemonicShares = parseMnemonicShares(splitLines(text).join('\n'), prefixedShares.length > 0);
  for (const parsed of [...prefixedShares, ...mnemonicShares]) {
    const key = isIntact(parsed) ? shareSummary(parsed) : parsed;
    if (!distinctShares.has(key)) distinctShares.set(key, parsed);
  }
  const shares = [...distinctShares.values()];
  // The encoding of an email garbles an intact share, so an error in its source says nothing about the share.
  const isEncoded = encodedEmailPattern.test(text) && (shares.length === 0 || !shares.every(isIntact));
  const [firstShare, ...otherShares] = isEncoded
    ? [...shares.filter(isIntact), new ShareError('share', encodedEmailMessage)]
    : shares;
  const expected =
    text.length > inputCharsMax
      ? tooLongMessage
      : `expected a line that begins with ${sharePrefix}, or the words of a printed share`;
  return [firstShare ?? new ShareError('share', expected), ...otherShares];
};

const encodedEmailPattern = /^Content-Transfer-Encoding:\s*(?:quoted-printable|base64)/im;
const encodedEmailMessage =
  'this is a saved email: open it in a mail program, and copy the share or save its attachment';

const tooLongMessage = `expected at most ${inputCharsMax} characters`;

const catchShareError = <T>(parse: () => T): T | ShareError => {
  try {
    return parse();
  } catch (error) {
    if (error instanceof ShareError) return error;
    throw error;
  }
};

/** This many leading characters identify a share, because they include its index and random bytes. */
const uniquePrefixLength = 24;

const parsePrefixedShares = (text: string): readonly ParsedShare[] => {
  const mentionedBackupIds = findBackupIds(text);
  const sections = text
    .split(sharePrefixPattern)
    .slice(1)
    .map((section) => ({
      start: unwrapPastedText(section).slice(0, uniquePrefixLength),
      parsed: catchShareError(() => shareFromLines(section, mentionedBackupIds)),
    }));
  // Ignore a garbled share if it also appears intact, because the HTML part of an email often contains such a copy.
  const validSharePrefixes = new Set(sections.filter(({ parsed }) => isIntact(parsed)).map(({ start }) => start));
  return sections
    .filter(({ parsed, start }) => isIntact(parsed) || !validSharePrefixes.has(start))
    .map(({ parsed }) => parsed);
};

/** The length of the shortest mnemonic share. Text with fewer words is not parsed. */
const mnemonicWordsMin = 20;

/**
 * Parses shares written as mnemonic words. It tries the whole text as one share, then each paragraph, and then each
 * line.
 */
const parseMnemonicShares = (
  text: string,
  hasPrefix: boolean,
  separators = [/\n\s*\n/, /\n/],
): readonly ParsedShare[] => {
  const bytes = hasPrefix ? undefined : catchShareError(() => fromWords(text));
  if (bytes instanceof Uint8Array) return [shareFromWords(bytes)];
  const [separator, ...finerSeparators] = separators;
  const parts = (separator === undefined ? [] : text.split(separator))
    .filter((part) => (part.match(/[a-z]{4,}/gi) ?? []).length >= mnemonicWordsMin)
    .flatMap((part) => parseMnemonicShares(part, sharePrefixPattern.test(part), finerSeparators));
  return bytes === undefined || parts.some(isIntact) ? parts : [bytes];
};

/** Maximum number of trailing lines to drop, such as an email signature. */
const trailingLinesMax = 20;

/** Matches the backup ID in a `shareSummary` line that was copied along with the share. */
const backupIdPattern = /backup((?:[\s>]*[0-9a-f]){32})/gi;

const findBackupIds = (text: string): readonly string[] =>
  Array.from(text.matchAll(backupIdPattern), ([, id = '']) => unwrapPastedText(id).toLowerCase());

/**
 * Parses a share from wrapped lines. Text below the share can look like base64, so trailing lines are dropped until the
 * share verifies.
 * @param mentionedBackupIds the backup IDs in the whole input, because a summary below this share may be the next one's
 * heading
 */
const shareFromLines = (text: string, mentionedBackupIds: readonly string[]): Share => {
  if (text.length > inputCharsMax) throw new ShareError('share', tooLongMessage);
  const lines = splitLines(text).map(unwrapPastedText);
  const hasSummary = findBackupIds(text).length > 0;
  const lastLineIndex = lines.findIndex((line) => !/^[\w+/]*$/.test(line));
  // Keep only the base64 at the start of each line, because the last line may end with a quotation mark or a full stop.
  const base64Lines = lines.slice(0, lastLineIndex + 1 || lines.length).map((line) => /^[\w+/]*/.exec(line)?.[0] ?? '');
  for (
    let lineCount = base64Lines.length;
    lineCount > 0 && lineCount >= base64Lines.length - trailingLinesMax;
    lineCount--
  ) {
    try {
      const share = readShare(fromBase64(padBase64(base64Lines.slice(0, lineCount).join('')), 'share'));
      if (hasSummary && !mentionedBackupIds.includes(share.backupId)) break;
      return share;
    } catch {
      // This is not a valid share, so retry with one line fewer.
    }
  }
  throw new ShareError('share', 'the share was changed, or a part of it is missing: copy the whole share again');
};

/**
 * The first byte of a mnemonic share that was created by resharing. Other mnemonic shares start with their threshold,
 * which is at least 2.
 */
const resharedMarker = 1;

/**
 * Maximum size in bytes of a share that can be written as a mnemonic phrase. A longer one would take an hour to type.
 */
const mnemonicBytesMax = 255;

/**
 * Encodes a share as words, without the commitments. A 32-byte key takes 45 words. Returns undefined if the secret is
 * too long.
 */
export const shareToWords = ({
  backupId,
  bytes,
  index,
  isReshared,
  threshold,
  total,
  value,
}: Share): readonly string[] | undefined => {
  if (bytes[0] === 2 || value.length > mnemonicBytesMax) return undefined;
  const header = Uint8Array.of(...(isReshared ? [resharedMarker] : []), threshold, total, index);
  return toWords(concatBytes(header, fromHex(backupId), value));
};

const shareFromWords = (decodedBytes: Uint8Array): Share => {
  const isReshared = decodedBytes[0] === resharedMarker;
  const body = decodedBytes.subarray(isReshared ? 1 : 0);
  const [threshold = 0, total = 0, index = 0] = body;
  const backupId = toHex(body.subarray(3, 3 + idBytes));
  const share = { backupId, threshold, total, index, value: body.subarray(3 + idBytes), bytes: emptyBytes };
  return isReshared ? { ...share, isReshared } : share;
};
