/** Decides which data a membership change may destroy by taking validators' disks out of the cluster. */
import { validatorsOf } from '../tokens/groupKey.ts';
import { configuredNamesOf, type Observation } from './observation.ts';
import { validatorsWithServer } from './servers.ts';
import { type Member, type SnapshotFields, validatorNamesOf } from './types.ts';

export interface Loss {
  /** The validators that may have the only copy. */
  readonly names: readonly string[];
  readonly risk: string;
  /** How to avoid the loss. Without a remedy, the change is not refused, and its plan only lists the risk. */
  readonly remedy?: string;
}

export interface Transition {
  readonly current: SnapshotFields;
  readonly next: SnapshotFields;
  /** The validators whose keys are not in the next membership. */
  readonly departing: readonly Member[];
  /** The removed validators that keep their routes until they have handed over their data. */
  readonly draining: readonly string[];
}

const onlyCopy = (name: string, data: string, remedy: string): Loss => ({
  names: [name],
  risk: `${name} may have the only copy of ${data}`,
  remedy,
});

const streamData = 'JetStream data, such as keyed actors and singletons';

const findStreamLoss = (name: string, transition: Transition, observation: Observation): Loss | undefined => {
  const { current, departing, draining, next } = transition;
  const { isHosted, localNames, storage } = observation;
  const isLocal = localNames.includes(name);
  // A local replacement takes over the directory, and `up` runs a departed server until it has handed over its data.
  if (isLocal && (isHosted || validatorNamesOf(next).includes(name))) return undefined;
  // The reports say what each validator holds alone, but not what several hold together.
  if (storage !== undefined && departing.length === 1) {
    const canHandOver = draining.includes(name) && storage.connected.includes(name);
    if (canHandOver || !storage.soleHolders.includes(name)) return undefined;
    const remedy = storage.working.includes(name)
      ? 'First start the other validators or add one with --server, and wait until isochron status shows the data on two machines'
      : `If its disk is readable, first start ${name}`;
    return onlyCopy(name, streamData, remedy);
  }
  // Without a report, nothing shows that an added validator has ever received data.
  const configuredNames = configuredNamesOf(observation);
  const servers = validatorsWithServer(current, configuredNames).map((member) => member.name);
  const [holder = servers[0], ...others] = servers.filter((server) => configuredNames.includes(server));
  const remedy = 'First start all validators with this version, so that they can report where the data is';
  if (holder === name && others.length === 0) return onlyCopy(name, streamData, remedy);
  const risk = `it is unknown whether others have the data of ${name}; keep its old directory, if it still exists. If every validator is lost, use isochron rebuild`;
  return isLocal || !servers.includes(name) ? undefined : { names: [name], risk };
};

const findSoleValidatorLoss = (name: string, { localNames, responding }: Observation): Loss => {
  const remedy = 'To keep them, move its directory to the new machine, or first add a second validator';
  const risk = `${name} has the only copy of the ledger and of any shared secrets; without its data.sqlite, it starts a new ledger`;
  return responding?.includes(name) && !localNames.includes(name)
    ? onlyCopy(name, 'the ledger, the enrolled devices and the stored data', remedy)
    : { names: [name], risk };
};

export const findLosses = (transition: Transition, observation: Observation): readonly Loss[] => {
  const { current, departing, next } = transition;
  const [first, ...others] = validatorsOf(current.members);
  if (first === undefined) return [];
  const { name, peerId } = first;
  if (others.length === 0 && departing.length > 0) return [findSoleValidatorLoss(name, observation)];
  if (observation.configuredServers.length > 0 && !observation.sharesServer)
    return departing.flatMap((member) => findStreamLoss(member.name, transition, observation) ?? []);
  // With a shared server, only the validator with the lowest rank stores the secret shares.
  if (validatorsOf(next.members)[0]?.peerId === peerId || observation.withoutSecrets?.includes(name)) return [];
  const remedy = `It has not reported that it stores none. To keep them, restore its backups on the next primary afterwards with isochron delivery restore`;
  return [onlyCopy(name, 'the shared secrets and their holders', remedy)];
};

/** A rebuild abandons all data, which is a loss only if a validator has survived. */
export const findRebuildLosses = (current: SnapshotFields, { localNames, survivor }: Observation): readonly Loss[] => {
  const names = validatorNamesOf(current);
  const localName = names.find((name) => localNames.includes(name));
  if (localName === undefined && survivor === undefined) return [];
  const running =
    survivor === 'server' ? "a server is still running at a validator's address" : 'a validator is still running';
  const evidence = localName === undefined ? running : `${localName} still has its data in this directory`;
  const risk = `${evidence}, and a rebuild abandons its data; switch the old validators off before you start the new ones`;
  return [{ names, risk, remedy: 'To keep that data, run isochron replace for each lost validator' }];
};

/** A new route secret cuts off the removed validators, which may not have handed over their data yet. */
export const findInterruptedHandovers = ({ tokenShares }: SnapshotFields, { isSettled }: Observation): Loss[] => {
  const names = tokenShares?.formerHolders ?? [];
  const risk = `the new route secret cuts off the removed ${names.join(', ')}, whose data may not have moved yet; to let it move, first run isochron membership apply`;
  return names.length === 0 || isSettled ? [] : [{ names, risk }];
};
