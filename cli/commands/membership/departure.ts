/** Protects the stored data when a validator leaves: refuses to destroy the only copy, and waits for the handover. */
import { existsSync } from 'node:fs';
import { evacuationVersionMin } from '../../../bus/nats/versions.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../../cluster/files/nodeFiles.ts';
import { configuredServerNames } from '../../../cluster/files/servers/serverFile.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import { type Departure, findLoss } from '../../../cluster/membership/departure.ts';
import type { Membership } from '../../../cluster/membership/members.ts';
import { fetchValidatorChecks, waitForPlacement } from '../../../cluster/membership/placement.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { validatorsWithServer } from '../../../protocol/membership/servers.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import type { Context } from '../../context.ts';
import type { ChangeOutcome } from './signedChange.ts';

export const observeDeparture = async (
  context: Context,
  { connection, currentMembership: { snapshot }, files }: Membership,
  action: Departure['action'],
  name: string,
): Promise<Departure> => ({
  action,
  name,
  snapshot,
  configuredNames: configuredServerNames(files),
  checks: connection === undefined ? [] : await fetchValidatorChecks(context, connection.bus, snapshot),
  isLocal: existsSync(nodePaths(clusterPaths(files.dir).node(name)).store),
});

/** @throws IsochronError with the code `ONLY_COPY`, unless the operator accepts the loss */
export const assertKeepsData = ({ output }: Context, departure: Departure, acceptsLoss: boolean): void => {
  const loss = findLoss(departure);
  if (loss === undefined) return;
  const risk = `${departure.name} may have the only copy of ${loss.data}`;
  if (!acceptsLoss)
    throw new IsochronError(
      'ONLY_COPY',
      409,
      `${risk}; nothing was changed. ${loss.remedy}. To continue and risk losing that data, add --accept-loss`,
    );
  output.warn(risk);
};

/** Whether the command can watch a handover. `up` needs no watching, because it stops the server itself. */
export const canWatchHandover = ({ checks, isLocal }: Departure): boolean =>
  checks.some(({ placement, reporter }) => placement !== undefined && !(reporter === 'host' && isLocal));

/** @throws UsageError if the one remaining server could never take over */
export const assertCanShrink = ({ checks, configuredNames, name, snapshot }: Departure): void => {
  const isPair = validatorsWithServer(snapshot, configuredNames).length === 2;
  if (isPair && checks.some(({ placement }) => placement?.canRunAlone === false))
    throw new UsageError(
      `a single nats-server cannot continue without ${name} before version ${evacuationVersionMin}. First upgrade nats-server or add another validator; if the machine has failed, use isochron replace`,
    );
};

/** Waits until the members of `snapshot` have all data of a removed validator. */
export const watchHandover = async (
  context: Context,
  { connection, files }: Membership,
  snapshot: Snapshot,
  name: string,
): Promise<ChangeOutcome> => {
  context.output.message(`Moving the stored data to the other validators; keep ${name} running.`);
  const obstacle = connection ? await waitForPlacement(context, connection.bus, snapshot) : 'no validator is reachable';
  if (obstacle === undefined)
    return { isComplete: true, text: `The other validators have all stored data, so ${name} may be switched off.` };
  const command = commandFor(context, files.dir, ['status', '--check']);
  return {
    isComplete: false,
    text: `The handover is not complete: ${obstacle}. It continues by itself. Start any validator that is down, and keep ${name} running until this command succeeds: ${command}`,
  };
};
