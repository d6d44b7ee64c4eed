/** Parses the device list of `isochron enrol`, which has a MAC address and an X25519 public key on each line. */
import { FileError } from '../../../cluster/errors.ts';
import { readInput } from '../../../cluster/files/read.ts';
import { macWithColons, readMac, validateSenderMac } from '../../../protocol/mac.ts';
import { splitWords } from '../../../protocol/text.ts';
import type { VerbRequest } from '../../../protocol/verbs.ts';
import type { Context } from '../../context.ts';

export type Device = VerbRequest<'keys.enrol'>['devices'][number];

/** Maximum file size. It fits about 800,000 devices, which is more than a cluster can serve in one epoch. */
export const fleetBytesMax = 64 * 1_048_576;

const invalidLineMessage = 'expected a MAC of 12 hex digits and an X25519 key of 64 hex digits';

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
  for (const { lineNumber, words } of wordsByLine(text)) {
    if (words[0]?.startsWith('#') || !words.some((word) => looksLikeMacOrKey(word) && !isKey(word))) continue;
    const [mac, ...otherMacs] = words.flatMap((word) => readMac(word) ?? []);
    if (mac === undefined || otherMacs.length > 0)
      throw new FileError(source, `line ${lineNumber}`, 'expected one MAC of 12 hex digits');
    macs.add(mac);
  }
  if (macs.size === 0) throw new FileError(source, '', 'expected a MAC address on each line, found none');
  return [...macs];
};

const isKey = (word: string): boolean => /^[0-9a-f]{64}$/i.test(word);

/** Yields each line as its words, without holding all lines in memory. */
function* wordsByLine(text: string): Generator<{ readonly lineNumber: number; readonly words: readonly string[] }> {
  let lineNumber = 0;
  for (const [, line = ''] of text.matchAll(/([^\r\n]*)(?:\r\n?|\n|$)/g))
    yield { lineNumber: ++lineNumber, words: splitWords(line) };
}

/**
 * Returns whether a word looks like part of a MAC or key, even a damaged one. Lines without such a word are headings or
 * labels.
 */
const looksLikeMacOrKey = (word: string): boolean => /(?:[0-9a-f]{2}[:.-]?){4}/i.test(word);

/**
 * Parses one MAC and key per line. It tolerates the extra columns and headings of a spreadsheet, and a key that an
 * email client has wrapped onto the next line.
 */
export function* parseDevices(source: string, text: string): Generator<NumberedDevice> {
  let incompleteEntry: { readonly macs: readonly string[]; readonly line: number } | undefined;
  const invalidLineError = (line: number): FileError => new FileError(source, `line ${line}`, invalidLineMessage);
  for (const { lineNumber, words } of wordsByLine(text)) {
    if (words[0]?.startsWith('#') || !words.some(looksLikeMacOrKey)) continue;
    const line = incompleteEntry?.line ?? lineNumber;
    const macs = [...(incompleteEntry?.macs ?? []), ...words.flatMap((word) => readMac(word) ?? [])];
    const [kexKey, ...extraKeys] = words.filter(isKey);
    const [deviceMac] = macs;
    if (deviceMac === undefined || macs.length > 1 || extraKeys.length > 0) throw invalidLineError(line);
    incompleteEntry = kexKey === undefined ? { macs, line } : undefined;
    if (kexKey !== undefined) yield { deviceMac, kexKey: kexKey.toLowerCase(), line };
  }
  if (incompleteEntry !== undefined) throw invalidLineError(incompleteEntry.line);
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
