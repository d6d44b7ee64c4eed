/** `isochron enrol <file>` enrols a fleet of devices with every validator. */
import { capacityProblem } from '../../../actors/identity/fleet.ts';
import { type Asker, askVerb } from '../../../bus/requester.ts';
import { callerName, connectOperator, type OperatorConnection, validatorNames } from '../../../cluster/connect.ts';
import { FileError } from '../../../cluster/errors.ts';
import { readInput } from '../../../cluster/files/read.ts';
import { formatNameList } from '../../../cluster/status/view.ts';
import { macWithColons, readMac, senderMacProblem } from '../../../protocol/bytes.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { enrolDevicesMax } from '../../../protocol/identity/verbs.ts';
import { wordsOf } from '../../../protocol/text.ts';
import type { VerbReply, VerbRequest } from '../../../protocol/verbs.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../command.ts';
import { type ExitCode, exitCodeOf, exitCodes } from '../../exitCodes.ts';
import { count } from '../../render/text.ts';

export const run = async (context: Context, args: Arguments<'enrol'>): Promise<ExitCode | undefined> => {
  const { output } = context;
  const devices = await readDevices(context, args.file);
  const connection = await connectOperator(context);
  const validators = validatorNames(connection);
  // The validators are called in parallel, because each one computes its own secrets.
  const outcomes = await Promise.all(validators.map((name) => enrolWith(connection, name, devices)));
  const refused = new Map(outcomes.flatMap((outcome) => [...outcome.refused]));
  for (const reason of refused.values()) output.warn(reason);
  const known = validators.filter((_, i) => outcomes[i]?.error === undefined);
  const failed = validators.filter((name) => !known.includes(name));
  for (const [i, { error }] of outcomes.entries())
    if (error !== undefined) output.warn(`${validators[i]} has not enrolled all devices: ${error.message}`);
  const enrolled = known.length === 0 ? 0 : devices.length - refused.size;
  output.result({ devices: enrolled, validators: known, failed, refused: [...refused.keys()] }, () =>
    enrolled === 0 ? 'no devices were enrolled' : `${count(enrolled, 'device')} enrolled with ${known.join(', ')}`,
  );
  await warnIfEpochTooShort(context, connection, known);
  const unreachable = validators.filter((_, i) => isTransientError(outcomes[i]?.error));
  if (unreachable.length > 0)
    output.message(
      known.length > 0
        ? `${unreachable.join(', ')}: unreachable; will catch up from the other validators after reconnecting`
        : `run the command again when ${unreachable.join(', ')} can be reached; enrolling a device twice is harmless`,
    );
  const isDone = known.length > 0 && failed.length === unreachable.length && refused.size === 0;
  return isDone ? exitCodes.ok : exitCodes.failure;
};

/** Enrols the devices with one validator. A rejected device does not prevent the others from being enrolled. */
const enrolWith = async ({ bus }: OperatorConnection, validator: string, devices: readonly Device[]) => {
  /** Rejection reasons by MAC. */
  const refused = new Map<string, string>();
  /** Enrols a batch. The request is all-or-nothing, so if a device is rejected, the batch is retried without it. */
  const enrol = async (batch: readonly Device[]): Promise<void> => {
    try {
      if (batch.length > 0)
        await askVerb(bus, validator, 'keys.enrol', { devices: [...batch], by: callerName() }, timeout);
    } catch (error) {
      const mac = error instanceof IsochronError ? error.details.deviceMac : undefined;
      const others = batch.filter(({ deviceMac }) => deviceMac !== mac);
      if (typeof mac !== 'string' || others.length === batch.length) throw error;
      refused.set(mac, (error as IsochronError).message);
      await enrol(others);
    }
  };
  try {
    for (let from = 0; from < devices.length; from += enrolDevicesMax)
      await enrol(devices.slice(from, from + enrolDevicesMax));
    return { refused };
  } catch (error) {
    if (error instanceof IsochronError) return { refused, error };
    throw error;
  }
};

/** Returns whether the validator was merely unreachable or busy, so that a retry may help. */
const isTransientError = (error: IsochronError | undefined): boolean => {
  const code = error === undefined ? exitCodes.ok : exitCodeOf(error);
  return code === exitCodes.unavailable || code === exitCodes.timeout;
};

/** A validator computes and stores a secret for each device, which takes a moment. */
const timeout = { timeoutMs: 10_000 };

type Device = VerbRequest<'keys.enrol'>['devices'][number];

// ── Reading the file ────────────────────────────────────────────────────────

/** Maximum file size. It fits about 800,000 devices, which is more than a cluster can serve in one epoch. */
export const fleetBytesMax = 64 * 1_048_576;

const deviceExpected = 'expected a MAC of 12 hex digits and an X25519 key of 64 hex digits';

type NumberedDevice = Device & { readonly line: number };

/**
 * Reads and validates the whole file before any device is enrolled.
 * @throws FileError that names the line
 */
const readDevices = async (context: Context, file: string): Promise<readonly Device[]> => {
  const { source, text } = await readInput(context, file, fleetBytesMax);
  const known = new Map<string, NumberedDevice>();
  const duplicates: string[] = [];
  for (const device of parseDevices(source, text)) {
    const previous = known.get(device.deviceMac);
    checkMac(source, device, previous);
    if (previous === undefined) known.set(device.deviceMac, device);
    else duplicates.push(`line ${device.line} duplicates the device on line ${previous.line}`);
  }
  if (known.size === 0)
    throw new FileError(source, '', 'expected a MAC address and a public key on each line, found none');
  if (duplicates.length > 0) context.output.message(`${source}: ${formatNameList(duplicates)}`);
  return [...known.values()].map(({ deviceMac, kexKey }) => ({ deviceMac, kexKey }));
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
  let pending: { readonly macs: readonly string[]; readonly line: number } | undefined;
  const fault = (line: number): FileError => new FileError(source, `line ${line}`, deviceExpected);
  for (const [at, words] of text
    .split(/\r\n?|\n/)
    .map(wordsOf)
    .entries()) {
    if (words[0]?.startsWith('#') || !words.some(looksLikeMacOrKey)) continue;
    const line = pending?.line ?? at + 1;
    const macs = [...(pending?.macs ?? []), ...words.flatMap((word) => readMac(word) ?? [])];
    const [kexKey, ...others] = words.filter((word) => /^[0-9a-f]{64}$/i.test(word));
    const [deviceMac] = macs;
    if (deviceMac === undefined || macs.length > 1 || others.length > 0) throw fault(line);
    pending = kexKey === undefined ? { macs, line } : undefined;
    if (kexKey !== undefined) yield { deviceMac, kexKey: kexKey.toLowerCase(), line };
  }
  if (pending !== undefined) throw fault(pending.line);
}

/**
 * Checks that a MAC is valid and is not listed with two different keys.
 * @param previous the earlier entry with this MAC, if any
 * @throws FileError
 */
const checkMac = (source: string, { deviceMac, kexKey, line }: NumberedDevice, previous?: NumberedDevice): void => {
  const mac = macWithColons(deviceMac);
  const fault = senderMacProblem(deviceMac);
  if (fault !== undefined)
    throw new FileError(source, `line ${line}`, `expected a unicast MAC address, got ${fault} ${mac}`);
  if (previous === undefined || previous.kexKey === kexKey) return;
  throw new FileError(source, `line ${line}`, `the key for ${mac} differs from the one on line ${previous.line}`);
};

// ── Checking the epoch length ───────────────────────────────────────────────

/**
 * Warns if an epoch is too short for the fleet. The devices stay enrolled, because the epoch length can be increased.
 */
const warnIfEpochTooShort = async ({ output }: Context, { bus }: OperatorConnection, validators: readonly string[]) => {
  for (const [i, fleet] of (await fetchFleetStats(bus, validators)).entries()) {
    const problem = fleet && capacityProblem(fleet);
    if (problem !== undefined) output.warn(`${validators[i]}: ${problem}`);
  }
};

const fleetTimeout = { timeoutMs: 1_500 };

/** Returns each validator's fleet statistics, or undefined if it does not respond or predates `keys.fleet`. */
const fetchFleetStats = (
  bus: Asker,
  validators: readonly string[],
): Promise<readonly (VerbReply<'keys.fleet'> | undefined)[]> =>
  Promise.all(validators.map((name) => askVerb(bus, name, 'keys.fleet', {}, fleetTimeout).catch(() => undefined)));
