/** `isochron enrol <file>` enrols a fleet of devices with every validator. */

import { askVerb } from '../../../bus/askVerb.ts';
import { callerName, connectOperator, type OperatorConnection, validatorNames } from '../../../cluster/connect.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { enrolDevicesMax } from '../../../protocol/identity/verbs.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodeOf, exitCodes } from '../../exitCodes.ts';
import { formatCount } from '../../render/text.ts';
import { type Device, type DeviceList, readDevices } from './fleetFile.ts';
import { removeDevices } from './removeDevices.ts';

export const run = async (context: Context, args: Arguments<'enrol'>): Promise<ExitCode | undefined> => {
  if (args.remove) return removeDevices(context, args.file);
  const { output } = context;
  const devices = await readDevices(context, args.file);
  const connection = await connectOperator(context);
  const validators = validatorNames(connection);
  // The validators are called in parallel, because each computes its own per-device secrets independently.
  const outcomes = await Promise.all(validators.map((name) => enrolWithValidator(connection, name, devices)));
  const rejections = new Map(outcomes.flatMap((outcome) => [...outcome.refused]));
  for (const reason of rejections.values()) output.warn(reason);
  const successfulValidators = validators.filter((_, i) => outcomes[i]?.error === undefined);
  const failedValidators = validators.filter((name) => !successfulValidators.includes(name));
  for (const [i, { error }] of outcomes.entries())
    if (error !== undefined) output.warn(`${validators[i]} has not enrolled all devices: ${error.message}`);
  const enrolledCount = successfulValidators.length === 0 ? 0 : devices.length - rejections.size;
  output.result(
    {
      devices: enrolledCount,
      validators: successfulValidators,
      failed: failedValidators,
      refused: [...rejections.keys()],
    },
    () =>
      enrolledCount === 0
        ? 'no devices were enrolled'
        : `${formatCount(enrolledCount, 'device')} enrolled with ${successfulValidators.join(', ')}`,
  );
  const unreachableValidators = validators.filter((_, i) => isTransientError(outcomes[i]?.error));
  if (unreachableValidators.length > 0)
    output.message(
      successfulValidators.length > 0
        ? `${unreachableValidators.join(', ')}: unreachable; will catch up from the other validators after reconnecting`
        : `run the command again when ${unreachableValidators.join(', ')} can be reached; enrolling a device twice is harmless`,
    );
  const isDone =
    successfulValidators.length > 0 &&
    failedValidators.length === unreachableValidators.length &&
    rejections.size === 0;
  return isDone ? exitCodes.ok : exitCodes.failure;
};

/** Enrols the devices with one validator. A rejected device does not prevent the others from being enrolled. */
const enrolWithValidator = async ({ bus }: OperatorConnection, validator: string, devices: DeviceList) => {
  /** Rejection reasons by MAC. */
  const rejections = new Map<string, string>();
  /** Enrols a batch. The request is all-or-nothing, so if a device is rejected, the batch is retried without it. */
  const enrolBatch = async (batch: readonly Device[]): Promise<void> => {
    try {
      if (batch.length > 0)
        await askVerb(bus, validator, 'keys.enrol', { devices: [...batch], by: callerName() }, batchRequestOptions);
    } catch (error) {
      const mac = error instanceof IsochronError ? error.details.deviceMac : undefined;
      const remainingDevices = batch.filter(({ deviceMac }) => deviceMac !== mac);
      if (typeof mac !== 'string' || remainingDevices.length === batch.length) throw error;
      rejections.set(mac, (error as IsochronError).message);
      await enrolBatch(remainingDevices);
    }
  };
  try {
    for (let start = 0; start < devices.length; start += enrolDevicesMax)
      await enrolBatch(devices.slice(start, start + enrolDevicesMax));
    return { refused: rejections };
  } catch (error) {
    if (error instanceof IsochronError) return { refused: rejections, error };
    throw error;
  }
};

/** Returns whether the validator was merely unreachable or busy, so that a retry may help. */
const isTransientError = (error: IsochronError | undefined): boolean => {
  const code = error === undefined ? exitCodes.ok : exitCodeOf(error);
  return code === exitCodes.unavailable || code === exitCodes.timeout;
};

/** The timeout for one batch, which allows the validator to compute and store a secret for each device. */
const batchRequestOptions = { timeoutMs: 10_000 };
