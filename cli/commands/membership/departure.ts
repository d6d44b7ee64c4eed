/** Protects the stored data when a validator leaves: refuses to destroy the only copy, and waits for the handover. */
import { existsSync } from 'node:fs';
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../../cluster/files/nodeFiles.ts';
import { configuredServerNames } from '../../../cluster/files/servers/serverFile.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import { nodeKeyNotice } from '../../../cluster/membership/adminCredentials.ts';
import { type Departure, findLoss } from '../../../cluster/membership/departure.ts';
import type { Membership } from '../../../cluster/membership/members.ts';
import { fetchValidatorChecks, waitForPlacement } from '../../../cluster/membership/placement.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { pollUntil } from '../../../timing/waiting.ts';
import type { Context } from '../../context.ts';

const observeOnce = async (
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

/** Validators can take this long to reconnect and report after a machine has failed. */
const reportPolling = { intervalMs: 1_000, timeoutMs: 30_000 };

/** Observes the cluster, and again for a while if only the lack of a report would make the command refuse. */
export const observeDeparture: typeof observeOnce = async (context, membership, action, name) => {
  const { connection, files } = membership;
  const observe = () => observeOnce(context, membership, action, name);
  if (connection?.usesNodeKey) context.output.warn(nodeKeyNotice);
  if (connection === undefined || connection.usesNodeKey || files.config.nats.servers === undefined) return observe();
  const observeConclusively = async (): Promise<Departure | undefined> => {
    const departure = await observe();
    return departure.checks.some(({ placement }) => placement) || findLoss(departure) === undefined
      ? departure
      : undefined;
  };
  return (
    (await pollUntil(context.clock, observeConclusively, { ...reportPolling, signal: context.signal })) ?? observe()
  );
};

/** @throws IsochronError with the code `ONLY_COPY`, unless the operator accepts the loss */
export const assertKeepsData = ({ output }: Context, departure: Departure, acceptsLoss: boolean): void => {
  const loss = findLoss(departure);
  if (loss === undefined && departure.checks.length === 0 && !departure.isLocal && departure.action === 'replace')
    output.warn(
      `no validator is reachable, so it is unknown whether others have the data of ${departure.name}; keep its old directory, if it still exists. If every validator is lost, use isochron rebuild`,
    );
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

/** Waits until the current members have all data of the removed validators, and returns whether they do. */
export const watchHandover = async (
  context: Context,
  { connection, currentMembership: { snapshot }, files }: Membership,
  names: string,
): Promise<boolean> => {
  context.output.message(`Moving the stored data to the other validators; keep ${names} running.`);
  const obstacle = connection ? await waitForPlacement(context, connection.bus, snapshot) : 'no validator is reachable';
  if (obstacle === undefined) return true;
  const command = commandFor(context, files.dir, ['membership', 'apply']);
  context.output.warn(
    `The handover is not complete: ${obstacle}. It continues by itself. Start any validator that is down, and keep ${names} running until this command succeeds: ${command}`,
  );
  return false;
};
