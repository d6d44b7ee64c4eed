/** Decides whether taking a validator's disk out of the cluster would destroy the only copy of any data. */
import { evacuationVersionMin } from '../../bus/nats/versions.ts';
import { validatorsWithServer } from '../../protocol/membership/servers.ts';
import { type Snapshot, validatorNamesOf } from '../../protocol/membership/types.ts';
import type { ValidatorCheck } from './nextStep.ts';

export interface Departure {
  readonly action: 'remove' | 'revoke' | 'replace';
  readonly name: string;
  /** The membership before the change. */
  readonly snapshot: Snapshot;
  readonly configuredNames: readonly string[];
  /** The checks of the validators that respond, and of `host`. */
  readonly checks: readonly ValidatorCheck[];
  /** Whether the validator runs from the cluster directory, which keeps its files. */
  readonly isLocal: boolean;
}

export interface Loss {
  readonly data: string;
  /** How to avoid the loss. */
  readonly remedy: string;
}

const streamData = 'JetStream data, such as keyed actors and singletons';
const addValidatorRemedy =
  'First start the other validators or add one with --server, and wait until isochron status shows the data on two machines';

const findStreamLoss = ({ action, checks, configuredNames, name, snapshot }: Departure): Loss | undefined => {
  const placements = checks.flatMap(({ placement }) => placement ?? []);
  if (placements.length === 0) {
    // Without a report, nothing shows that an added validator has ever received data.
    const [oldest] = validatorsWithServer(snapshot, configuredNames);
    const [holder = oldest?.name, ...others] = validatorNamesOf(snapshot).filter((validator) =>
      configuredNames.includes(validator),
    );
    const isLast = configuredNames.length > 0 && holder === name && others.length === 0;
    const remedy = 'First start all validators with this version, so that they can report where the data is';
    return isLast ? { data: streamData, remedy } : undefined;
  }
  // A validator that is cut off sees too few copies, so one report of another copy is enough.
  if (!placements.every(({ soleHolders }) => soleHolders.includes(name))) return undefined;
  const isWorking = placements.some(({ working }) => working.includes(name));
  const canHandOver = isWorking && placements.some(({ working }) => working.length > 1);
  if (action === 'remove' && canHandOver) return undefined;
  return { data: streamData, remedy: isWorking ? addValidatorRemedy : `If its disk is readable, first start ${name}` };
};

export const findLoss = (departure: Departure): Loss | undefined => {
  const { action, checks, isLocal, name, snapshot } = departure;
  const isOnlyValidator = validatorNamesOf(snapshot).length === 1;
  if (isOnlyValidator) {
    const isDiskInUse = !isLocal && checks.some(({ reporter }) => reporter === name);
    const remedy = 'To keep them, move its directory to the new machine, or first add a second validator';
    return isDiskInUse ? { data: 'the ledger, the enrolled devices and the stored data', remedy } : undefined;
  }
  if (checks.some(({ sharesServer }) => sharesServer)) {
    const isPrimary = checks.some((check) => check.name === 'deliveries' && check.detail === `served by ${name}`);
    const remedy = 'To keep them, restore its backups on the next primary afterwards with isochron delivery restore';
    return isPrimary ? { data: 'the shared secrets and their holders', remedy } : undefined;
  }
  // `up` runs a departed validator's server until it has handed over its data.
  const isHosted = checks.some(({ reporter }) => reporter === 'host');
  return isLocal && (isHosted || action === 'replace') ? undefined : findStreamLoss(departure);
};

/** Whether a handover can be watched. `up` needs no watching, because it stops the server itself. */
export const canWatchHandover = ({ checks, isLocal }: Departure): boolean =>
  checks.some(({ placement, reporter }) => placement !== undefined && !(reporter === 'host' && isLocal));

/** Returns why the one remaining server could never take over from a removed validator, if that is so. */
export const findShrinkObstacle = (departure: Departure): string | undefined => {
  const { action, checks, configuredNames, name, snapshot } = departure;
  const servers = validatorsWithServer(snapshot, configuredNames);
  const shrinksPair = action === 'remove' && servers.length === 2 && servers.some((member) => member.name === name);
  return shrinksPair && canWatchHandover(departure) && checks.some(({ placement }) => placement?.canRunAlone === false)
    ? `a single nats-server cannot continue without ${name} before version ${evacuationVersionMin}. First upgrade nats-server or add another validator; if the machine has failed, use isochron replace`
    : undefined;
};

const hasWorkingStorage = (checks: readonly ValidatorCheck[]): boolean =>
  checks.some(({ placement }) => placement?.isSettled || (placement?.working.length ?? 0) > 1);

/** Only a working cluster can show that it runs no application, and therefore has no actors to lose. */
export const mayHaveActors = ({ checks, isLocal }: Departure): boolean =>
  !isLocal && (!hasWorkingStorage(checks) || checks.some(({ name }) => name === 'application'));

/** Checks whether the cluster has outlived a backup whose highest rank was `restoredRank`. */
export const hasSurvivor = ({ checks, isLocal, snapshot }: Departure, restoredRank: number): boolean =>
  isLocal ||
  hasWorkingStorage(checks) ||
  snapshot.members.some(
    ({ name, rank = 0 }) => rank <= restoredRank && checks.some(({ reporter }) => reporter === name),
  );
