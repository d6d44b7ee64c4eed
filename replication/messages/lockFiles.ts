/**
 * The small files that office programs put beside a document while somebody has it open.
 *
 * LibreOffice writes `.~lock.NAME#`: one line of UTF-8 with name and login of the person, computer, time and profile, with `,`
 * between them, `;` at the end, and `\` before these letters in a text (svl/source/misc/lockfilecommon.cxx of its source).
 * Microsoft Office writes `~$NAME`, and Word leaves out the first two letters of a long name (Microsoft KB 313472): the length of
 * the person's name and the name itself in the code page of that computer, then both once more in UTF-16, from byte 54 on in Word
 * and from byte 55 on in Excel and PowerPoint (svl/source/misc/msodocumentlockfile.cxx, which has them from files).
 */
import { fromUtf8 } from '../../protocol/bytes.ts';

/** Those that are known have up to a few hundred. */
export const lockBytesMax = 1_024;

export const isLockFile = (name: string): boolean => /^(?:\.~lock\..+#|~\$.+)$/s.test(name);

/** How Word calls it. */
const wordName = (document: string): string => {
  const [, stem = '', end = ''] = /^(.*)(\.(?:docx?|docm|dotx?|rtf|odt))$/is.exec(document) ?? [];
  return `~$${stem.slice(Math.max(0, Math.min(2, stem.length - 6)))}${end}`;
};

/** Whether a document of that name may have this lock file. */
export const isLockOf = (lock: string, document: string): boolean =>
  [`.~lock.${document}#`, `~$${document}`].includes(lock) || (wordName(document) === lock && lock !== '~$');

export interface LockOwner {
  /** As the person is called in the program; empty where the file does not say so. */
  readonly by: string;
  /** The name of the computer; Microsoft Office does not say it. */
  readonly host?: string;
}

export const ownerIn = (lock: string, data: Uint8Array): LockOwner =>
  lock.startsWith('~$') ? { by: microsoftName(data) } : libreOfficeOwner(data);

const libreOfficeOwner = (data: Uint8Array): LockOwner => {
  const fields = lockText(data).match(/(?:\\.|[^\\,;])*[,;]/gs) ?? [];
  const [name = '', login = '', host = ''] = fields.map((one) => one.slice(0, -1).replace(/\\(.)/gs, '$1').trim());
  return { by: name || login, host };
};

/** Somebody may have damaged it. */
const lockText = (data: Uint8Array): string => {
  try {
    return fromUtf8(data);
  } catch {
    return '';
  }
};

const wordPlace = 54;
const nameCharsMax = 52;
const space = 0x20;

const microsoftName = (data: Uint8Array): string => {
  const first = data[wordPlace] ?? 0;
  // Excel and PowerPoint fill up with spaces to there, Word with zeros.
  const isWord = first !== space || (data[wordPlace - 1] === 0 && data[wordPlace - 2] === 0);
  const at = isWord ? wordPlace : wordPlace + 1;
  const length = data[at] ?? 0;
  if (length === 0 || length > nameCharsMax) return '';
  return new TextDecoder('utf-16le').decode(data.subarray(at + 2, at + 2 + 2 * length)).trim();
};
