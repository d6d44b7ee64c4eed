/** `isochron enrol --remove` removes enrolled devices, which revokes their keys and tokens. */
import { askVerb } from '../../../bus/askVerb.ts';
import { callerName, connectOperator, type OperatorConnection, validatorNames } from '../../../cluster/connect.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { enrolDevicesMax, removedDeviceKey } from '../../../protocol/identity/verbs.ts';
import { macWithColons, readMac } from '../../../protocol/mac.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { formatCount } from '../../render/text.ts';
import { readMacs } from './fleetFile.ts';

const batchRequestOptions = { timeoutMs: 10_000 };

interface RemovalOutcome {
  readonly validator: string;
  /** The devices that were not enrolled with this validator. */
  readonly unknown: ReadonlySet<string>;
  readonly error?: IsochronError;
}

/** @throws UsageError if a device is a member */
const removeFromValidator = async (
  { bus }: OperatorConnection,
  validator: string,
  macs: readonly string[],
): Promise<RemovalOutcome> => {
  const outcome = { validator, unknown: new Set<string>() };
  try {
    for (let start = 0; start < macs.length; start += enrolDevicesMax) {
      const devices = macs
        .slice(start, start + enrolDevicesMax)
        .map((deviceMac) => ({ deviceMac, kexKey: removedDeviceKey }));
      const { unknown } = await askVerb(
        bus,
        validator,
        'keys.enrol',
        { devices, by: callerName() },
        batchRequestOptions,
      );
      for (const mac of unknown ?? []) outcome.unknown.add(mac);
    }
    return outcome;
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    if (error.code !== 'DEVICE_IS_MEMBER') return { ...outcome, error };
    const { deviceMac, name } = error.details;
    throw new UsageError(`${deviceMac} is the member ${name}; lock it out with isochron membership revoke ${name}`);
  }
};

/**
 * Exits 1 if a device was not enrolled, which may be a typing error, or if a validator did not confirm the removal.
 * @param operand a MAC address, or a file that lists them
 */
export const removeDevices = async (context: Context, operand: string): Promise<ExitCode> => {
  const { output } = context;
  const singleMac = readMac(operand);
  const macs = singleMac === undefined ? await readMacs(context, operand) : [singleMac];
  const connection = await connectOperator(context);
  const outcomes = await Promise.all(
    validatorNames(connection).map((name) => removeFromValidator(connection, name, macs)),
  );
  const confirmations = outcomes.filter(({ error }) => error === undefined);
  const validators = confirmations.map(({ validator }) => validator);
  const failed = outcomes.flatMap(({ error, validator }) => (error === undefined ? [] : [validator]));
  const isConfirmed = confirmations.length > 0;
  const refused = macs.filter((mac) => isConfirmed && confirmations.every(({ unknown }) => unknown.has(mac)));
  for (const mac of refused) output.warn(`${macWithColons(mac)} is not enrolled`);
  const remedy = isConfirmed ? 'it serves them until it has caught up with the others' : 'run the command again';
  for (const { error, validator } of outcomes)
    if (error !== undefined) output.warn(`${validator} has not removed the devices (${error.message}); ${remedy}`);
  const removedCount = isConfirmed ? macs.length - refused.length : 0;
  output.result({ devices: removedCount, validators, failed, refused }, () =>
    removedCount === 0
      ? 'no devices were removed'
      : `${formatCount(removedCount, 'device')} removed from ${validators.join(', ')}`,
  );
  return failed.length === 0 && refused.length === 0 ? exitCodes.ok : exitCodes.failure;
};
