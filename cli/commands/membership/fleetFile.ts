/** Parses the device list of `isochron enrol`, which has a MAC address and an X25519 public key on each line. */
import { FileError } from '../../../cluster/errors.ts';
import { readInput } from '../../../cluster/files/read.ts';
import { formatNameList } from '../../../cluster/status/view.ts';
import { macWithColons, readMac, validateSenderMac } from '../../../protocol/bytes.ts';
import { splitWords } from '../../../protocol/text.ts';
import type { VerbRequest } from '../../../protocol/verbs.ts';
import type { Context } from '../../context.ts';

export type Device = VerbRequest<'keys.enrol'>['devices'][number];

/** Maximum file size. It fits about 800,000 devices, which is more than a cluster can serve in one epoch. */
export const fleetBytesMax = 64 * 1_048_576;

const invalidLineMessage = 'expected a MAC of 12 hex digits and an X25519 key of 64 hex digits';

type NumberedDevice = Device & { readonly line: number };

/**
 * Reads and validates the whole file before any device is enrolled.
 * @throws FileError that names the line
 */
export const readDevices = async (context: Context, file: string): Promise<readonly Device[]> => {
  const { source, text } = await readInput(context, file, fleetBytesMax);
  const devicesByMac = new Map<string, NumberedDevice>();
  const duplicates: string[] = [];
  for (const device of parseDevices(source, text)) {
    const previousEntry = devicesByMac.get(device.deviceMac);
    checkMac(source, device, previousEntry);
    if (previousEntry === undefined) devicesByMac.set(device.deviceMac, device);
    else duplicates.push(`line ${device.line} duplicates the device on line ${previousEntry.line}`);
  }
  if (devicesByMac.size === 0)
    throw new FileError(source, '', 'expected a MAC address and a public key on each line, found none');
  if (duplicates.length > 0) context.output.message(`${source}: ${formatNameList(duplicates)}`);
  return [...devicesByMac.values()].map(({ deviceMac, kexKey }) => ({ deviceMac, kexKey }));
};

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
  for (const [index, words] of text
    .split(/\r\n?|\n/)
    .map(splitWords)
    .entries()) {
    if (words[0]?.startsWith('#') || !words.some(looksLikeMacOrKey)) continue;
    const line = incompleteEntry?.line ?? index + 1;
    const macs = [...(incompleteEntry?.macs ?? []), ...words.flatMap((word) => readMac(word) ?? [])];
    const [kexKey, ...extraKeys] = words.filter((word) => /^[0-9a-f]{64}$/i.test(word));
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
