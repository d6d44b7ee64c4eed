/** Parses the device list of `isochron enrol`, which has a MAC address and an X25519 public key on each line. */
import { FileError } from '../../../cluster/errors.ts';
import { readInput } from '../../../cluster/files/read.ts';
import { macWithColons, readMac, validateSenderMac } from '../../../protocol/mac.ts';
import { splitLines, splitWords } from '../../../protocol/text.ts';
import type { VerbRequest } from '../../../protocol/verbs.ts';
import type { Context } from '../../context.ts';

export type Device = VerbRequest<'keys.enrol'>['devices'][number];

/** Maximum file size. It fits about 800,000 devices, which is more than a cluster can serve in one epoch. */
export const fleetBytesMax = 64 * 1_048_576;

type NumberedDevice = Device & { readonly line: number };

const macBytes = 6;
const keyBytes = 32;
/** A record holds a MAC, a key and a line number. */
const recordBytes = macBytes + keyBytes + 4;

/** Devices as binary records outside the JavaScript heap. As objects, the longest list would need 400 MB of heap. */
export class DeviceList {
  readonly #records: Buffer;
  length = 0;

  constructor(capacity: number) {
    this.#records = Buffer.alloc(capacity * recordBytes);
  }

  push({ deviceMac, kexKey, line }: NumberedDevice): void {
    const offset = recordBytes * this.length++;
    this.#records.write(deviceMac + kexKey, offset, 'hex');
    this.#records.writeUInt32BE(line, offset + macBytes + keyBytes);
  }

  at(index: number): NumberedDevice {
    const macOffset = recordBytes * index;
    const keyOffset = macOffset + macBytes;
    return {
      deviceMac: this.#records.toString('hex', macOffset, keyOffset),
      kexKey: this.#records.toString('hex', keyOffset, keyOffset + keyBytes),
      line: this.#records.readUInt32BE(keyOffset + keyBytes),
    };
  }

  slice(start: number, end: number): readonly Device[] {
    return Array.from({ length: Math.min(end, this.length) - start }, (_, i) => {
      const { deviceMac, kexKey } = this.at(start + i);
      return { deviceMac, kexKey };
    });
  }
}

/** Maximum number of duplicates that are reported individually. */
const listedDuplicatesMax = 10;

/**
 * Reads and validates the whole file before any device is enrolled.
 * @throws FileError that names the line
 */
export const readDevices = async (context: Context, file: string): Promise<DeviceList> => {
  const { source, text } = await readInput(context, file, fleetBytesMax);
  // Each device takes at least two hex digits for each of its bytes.
  const devices = new DeviceList(Math.ceil(text.length / (2 * (macBytes + keyBytes))));
  const indexByMac = new Map<number, number>();
  const duplicates: string[] = [];
  let duplicateCount = 0;
  for (const device of parseDevices(source, text)) {
    const mac = Number.parseInt(device.deviceMac, 16);
    const index = indexByMac.get(mac);
    const previousEntry = index === undefined ? undefined : devices.at(index);
    checkMac(source, device, previousEntry);
    if (previousEntry === undefined) {
      indexByMac.set(mac, devices.length);
      devices.push(device);
    } else if (duplicateCount++ < listedDuplicatesMax)
      duplicates.push(`line ${device.line} duplicates the device on line ${previousEntry.line}`);
  }
  if (devices.length === 0)
    throw new FileError(source, '', 'expected a MAC address and a public key on each line, found none');
  const omittedNote = duplicateCount > duplicates.length ? ` and ${duplicateCount - duplicates.length} more` : '';
  if (duplicateCount > 0) context.output.message(`${source}: ${duplicates.join(', ')}${omittedNote}`);
  return devices;
};

/**
 * Reads the MAC addresses of a device list. The keys are optional and ignored.
 * @throws FileError that names the line
 */
export const readMacs = async (context: Context, file: string): Promise<readonly string[]> => {
  const { source, text } = await readInput(context, file, fleetBytesMax);
  const macs = new Set<string>();
  for (const { deviceMac } of parseEntries(source, text)) macs.add(deviceMac);
  if (macs.size === 0) throw new FileError(source, '', 'expected a MAC address on each line, found none');
  return [...macs];
};

const isKey = (word: string): boolean => /^[0-9a-f]{64}$/i.test(word);

/** A quoted cell may contain line breaks (RFC 4180), unless it is in a comment. */
const cellPattern = /(?:(?:"[^"]*")+(?=[,;\t\r\n]|$)|[^,;\t\r\n]*)/.source;
const rowPattern = new RegExp(`(#[^\\r\\n]*|${cellPattern}(?:[,;\\t]${cellPattern})*)(?:\\r\\n?|\\n|$)`, 'g');
/** A spreadsheet's error values, such as `#N/A` and `#REF!`, begin like a comment but take the place of an address. */
const commentPattern = /^#(?!N\/A$|[A-Z/0]+[!?]$)/;
/** Matches a row with a cell such as `MAC` or `Device MAC address`. */
const columnTitlesPattern = /(^|[,;|\t])["\s>]*(device[ _-]?)?mac([ _-]?add?r\w*)?["\s]*($|[,;|\t])/i;
/** Matches the numbers that a title may have: a date, a time of day, a year, and the name of the curve. */
const titleNumberPattern =
  /(?<![\w:.-])(\d{4}([./-]\d\d?){2}|(\d\d?[./-]){2}\d{4}|\d\d?(:\d\d){1,2}|20\d\d)(?![\w:.-])|25519/g;
/** Matches a part of an address or key, one with short or mistyped groups, or a spreadsheet's number like `6E+10`. */
const damagedEntryPattern = /([0-9a-f]{2}[:.-]?){4}|\b(\w\w?[:. -]){4}\w|\dE\+\d|(\d[ .]?){5}/i;

/** Returns whether a line is plain text, rather than an address, a key or a device name such as `pump-7`. */
const isText = (words: readonly string[]): boolean => {
  const text = words.join(' ').replace(titleNumberPattern, '');
  const isDeviceName = words.length === 1 && /\d/.test(text);
  return /[^\P{L}a-f]/iu.test(text) && !damagedEntryPattern.test(text) && !isDeviceName;
};

/**
 * Yields the lines that are neither blank, comments nor headings, without holding all lines in memory. Below the column
 * titles or the first device, other text may be a device without its address. A heading must then be a row of column
 * titles or repeat an earlier heading, as in concatenated lists.
 */
function* entryLines(text: string) {
  const headings = new Set<string>();
  let isInTable = false;
  let nextLine = 1;
  for (const [, content = ''] of text.matchAll(rowPattern)) {
    const line = nextLine;
    nextLine += splitLines(content).length;
    const words = splitWords(content);
    if (!/[\p{L}\p{N}]/u.test(content) || commentPattern.test(words[0] ?? '')) continue;
    const macs = words.flatMap((word) => readMac(word) ?? []);
    if (macs.length === 0 && isText(words)) {
      const heading = words.join(' ').toLowerCase();
      const hasColumnTitles = columnTitlesPattern.test(content);
      if (hasColumnTitles || !isInTable) headings.add(heading);
      isInTable ||= hasColumnTitles;
      if (headings.has(heading)) continue;
    }
    isInTable = true;
    yield { line, macs, keys: words.filter(isKey), isOneCell: words.length === 1 && !/[,;\t]/.test(content) };
  }
}

/**
 * Parses one MAC per line, and the keys that go with it. It tolerates the extra columns of a spreadsheet, and a key that
 * an email client has wrapped onto the next line.
 * @throws FileError that names the line
 */
function* parseEntries(source: string, text: string) {
  let entry: { readonly deviceMac: string; readonly keys: string[]; readonly line: number } | undefined;
  for (const { isOneCell, keys, line, macs } of entryLines(text)) {
    if (isOneCell && keys.length === 1 && entry?.keys.length === 0) {
      entry.keys.push(...keys);
      continue;
    }
    if (entry !== undefined) yield entry;
    const [deviceMac] = macs;
    if (deviceMac === undefined) throw new FileError(source, `line ${line}`, missingMacMessage);
    if (macs.length > 1)
      throw new FileError(
        source,
        `line ${line}`,
        `expected a MAC in one column, but ${macs.join(' and ')} could be one`,
      );
    entry = { deviceMac, keys, line };
  }
  if (entry !== undefined) yield entry;
}

const missingMacMessage =
  'expected a MAC of 12 hex digits with its leading zeros, such as 06:00:0c:1b:00:02; in a spreadsheet, format that column as text, and begin a comment with #';

/** Parses the devices to enrol, each of which needs a key. @throws FileError that names the line */
export function* parseDevices(source: string, text: string): Generator<NumberedDevice> {
  for (const { deviceMac, keys, line } of parseEntries(source, text)) {
    const [kexKey] = keys;
    if (kexKey === undefined || keys.length > 1)
      throw new FileError(source, `line ${line}`, 'expected a MAC and one X25519 key of 64 hex digits');
    yield { deviceMac, kexKey: kexKey.toLowerCase(), line };
  }
}

/**
 * Checks that a MAC is valid and is not listed with two different keys.
 * @param previousEntry the earlier entry with this MAC, if any
 * @throws FileError
 */
const checkMac = (
  source: string,
  { deviceMac, kexKey, line }: NumberedDevice,
  previousEntry?: NumberedDevice,
): void => {
  const mac = macWithColons(deviceMac);
  const problem = validateSenderMac(deviceMac);
  if (problem !== undefined)
    throw new FileError(source, `line ${line}`, `expected a unicast MAC address, got ${problem} ${mac}`);
  if (previousEntry === undefined || previousEntry.kexKey === kexKey) return;
  throw new FileError(source, `line ${line}`, `the key for ${mac} differs from the one on line ${previousEntry.line}`);
};
