/**
 * Parses the lock files that office applications create next to an open document.
 *
 * LibreOffice writes `.~lock.NAME#`, a single UTF-8 line with the user's name, user ID, host, time and profile. Fields
 * are separated by `,`, terminated by `;` and escaped with `\` (svl/source/misc/lockfilecommon.cxx in the LibreOffice
 * source).
 *
 * Microsoft Office writes `~$NAME`, and Word drops the first two characters of a long name (Microsoft KB 313472). The
 * file holds the length-prefixed user name in the local code page, then again in UTF-16, starting at byte 54 in Word
 * and byte 55 in Excel and PowerPoint (svl/source/misc/msodocumentlockfile.cxx, which derived this from sample files).
 */
import { fromUtf8 } from '../../protocol/bytes.ts';

/** Maximum lock file size. Known formats need a few hundred bytes. */
export const lockBytesMax = 1_024;

export const isLockFile = (name: string): boolean => /^(?:\.~lock\..+#|~\$.+)$/s.test(name);

/** Returns the name of the lock file that Word creates for a document. */
const wordLockFileName = (documentName: string): string => {
  const [, stem = '', extension = ''] = /^(.*)(\.(?:docx?|docm|dotx?|rtf|odt))$/is.exec(documentName) ?? [];
  // Word drops one leading character from a name of seven characters, and two from a longer name.
  const droppedChars = Math.max(0, Math.min(2, stem.length - 6));
  return `~$${stem.slice(droppedChars)}${extension}`;
};

/** Whether a lock file name can belong to this document name. */
export const isLockForDocument = (lockName: string, documentName: string): boolean =>
  [`.~lock.${documentName}#`, `~$${documentName}`].includes(lockName) ||
  (wordLockFileName(documentName) === lockName && lockName !== '~$');

export interface LockOwner {
  /** The user name configured in the application, or empty if the file has none. */
  readonly userName: string;
  /** The host name. Microsoft Office does not record it. */
  readonly host?: string;
}

export const parseLockOwner = (lockName: string, data: Uint8Array): LockOwner =>
  lockName.startsWith('~$') ? { userName: parseMicrosoftOwnerName(data) } : parseLibreOfficeOwner(data);

const parseLibreOfficeOwner = (data: Uint8Array): LockOwner => {
  const fields = decodeLockText(data).match(/(?:\\.|[^\\,;])*[,;]/gs) ?? [];
  const [name = '', login = '', host = ''] = fields.map((field) => field.slice(0, -1).replace(/\\(.)/gs, '$1').trim());
  return { userName: name || login, host };
};

/** Decodes a lock file, or returns an empty string if it is corrupt. */
const decodeLockText = (data: Uint8Array): string => {
  try {
    return fromUtf8(data);
  } catch {
    // Invalid UTF-8 only means that the lock's owner is unknown.
    return '';
  }
};

const wordNameOffset = 54;
const nameCharsMax = 52;
const spaceByte = 0x20;

const parseMicrosoftOwnerName = (data: Uint8Array): string => {
  const firstByte = data[wordNameOffset] ?? 0;
  // The name is stored twice. Excel and PowerPoint pad its first copy with spaces, and Word with zeros.
  const isWord = firstByte !== spaceByte || (data[wordNameOffset - 1] === 0 && data[wordNameOffset - 2] === 0);
  const lengthOffset = isWord ? wordNameOffset : wordNameOffset + 1;
  const length = data[lengthOffset] ?? 0;
  if (length === 0 || length > nameCharsMax) return '';
  return new TextDecoder('utf-16le').decode(data.subarray(lengthOffset + 2, lengthOffset + 2 + 2 * length)).trim();
};
