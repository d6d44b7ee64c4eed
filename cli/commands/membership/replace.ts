/**
 * `isochron replace` sets up a node on a new disk or machine, and `isochron move` changes the address of its server.
 */

import { isLoopback } from '../../../bus/nats/servers.ts';
import { commandText } from '../../../cluster/commandText.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { generateNodeKeys } from '../../../cluster/files/newNode.ts';
import { hasSystemKey } from '../../../cluster/files/nextMembership.ts';
import { tlsFiles } from '../../../cluster/files/nodeFiles.ts';
import { clearRestoreRecord, readRestoredRank } from '../../../cluster/files/restoreRecord.ts';
import { hostAndPort } from '../../../cluster/files/servers/addresses.ts';
import { prepareMovedServerFiles } from '../../../cluster/files/servers/movedServer.ts';
import { type Departure, hasSurvivor, mayHaveActors } from '../../../cluster/membership/departure.ts';
import { type Membership, openMembership } from '../../../cluster/membership/members.ts';
import { toPublicMember } from '../../../protocol/material.ts';
import { getMemberByName, withUpdatedMember } from '../../../protocol/membership/successor.ts';
import { validatorNamesOf } from '../../../protocol/membership/types.ts';
import { validatorsOf } from '../../../protocol/tokens/groupKey.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import type { ExitCode } from '../../exitCodes.ts';
import { assertKeepsData, observeDeparture } from './departure.ts';
import { signHandOver } from './handOver.ts';
import { recoverySteps } from './rebuild.ts';
import { explainMissingServer, prepareReplacedNodes, relocateServer } from './relocation.ts';
import { confirmAndApplyMembership, type MembershipChange } from './signedChange.ts';
import { loadAdministrator, planValidatorChange, signChange } from './signing.ts';

/** Checks whether this is the last validator to be replaced in a backup that no surviving validator has confirmed. */
const completesRebuild = ({ output }: Context, { files }: Membership, departure: Departure): boolean => {
  const { name, snapshot } = departure;
  const restoredRank = readRestoredRank(files.dir, snapshot);
  if (restoredRank === undefined) return false;
  if (hasSurvivor(departure, restoredRank)) {
    clearRestoreRecord(files.dir);
    return false;
  }
  if (validatorsOf(snapshot.members).some((other) => other.name !== name && (other.rank ?? 0) <= restoredRank))
    return false;
  if (!hasSystemKey(files))
    output.warn(
      'a device with a newer membership than the backup would undo this change; to prevent that, run isochron rebuild with keys/system.nk or --deputy files',
    );
  return hasSystemKey(files);
};

/**
 * Rebuilds a node's directory with new keys. Replacing a validator also gives every validator a new token key share.
 */
export const replaceNode = async (context: Context, args: Arguments<'replace'>): Promise<ExitCode> => {
  if (args.revoke && args.noRevoke) throw new UsageError('pass only one of --revoke and --no-revoke');
  const membership = await openMembership(context);
  const { files, currentMembership } = membership;
  const { snapshot } = currentMembership;
  const admin = loadAdministrator(context, args, membership);
  const member = getMemberByName(snapshot, args.node);
  const { addresses, mac, name, role } = member;
  if (role === 'client') throw new UsageError(`${name} is a client application, not a node`);
  if (args.wait && role !== 'validator') throw new UsageError('--wait applies only when you replace a validator');
  const nodeKeys = generateNodeKeys(snapshot, { name, role, mac }, context.random);
  const relocation = await relocateServer(context, membership, member, args.server);
  if (relocation === undefined && args.server !== undefined)
    context.output.warn(`--server has no effect: ${explainMissingServer(member, files.config)}`);
  const departure = role === 'validator' ? await observeDeparture(context, membership, 'replace', name) : undefined;
  if (departure !== undefined) assertKeepsData(context, departure, args.acceptLoss);
  if (args.noRevoke && departure?.isLocal === false && departure.checks.some(({ reporter }) => reporter === name))
    throw new UsageError(`${name} is still running, so its disk is not destroyed; omit --no-revoke`);
  const updatedMember = { ...toPublicMember(nodeKeys), addresses: relocation?.server.addresses ?? addresses };
  const change = {
    ...withUpdatedMember(snapshot, updatedMember),
    ...(args.noRevoke && { revoked: snapshot.revoked ?? [] }),
  };
  const isRebuild = departure !== undefined && completesRebuild(context, membership, departure);
  const servers = relocation ? [relocation.server] : [];
  const signReplacement = async () => {
    const { plan, tokenKey } = role === 'validator' ? await planValidatorChange(context, membership, change) : {};
    const options = { servers, tokenKey, areOldKeysDestroyed: args.noRevoke };
    return { ...signChange(context, membership, admin, change, options), admin, plan, tokenKey };
  };
  const { plan, tokenKey, ...signed } = isRebuild
    ? await signHandOver(context, membership, change, { isRebuild, servers })
    : await signReplacement();
  const drafts = prepareReplacedNodes(files, [{ keys: nodeKeys, relocation }], {
    drafts: signed.drafts,
    tokenKey,
    expectsActors: departure !== undefined && mayHaveActors(departure),
    nowMs: context.clock.now(),
  });
  const replacement = { name, rank: nodeKeys.rank ?? 0 };
  const dir = clusterPaths(files.dir).node(name);
  if (role === 'validator' && validatorNamesOf(snapshot).length === 1)
    context.output.warn(`${name} has the only copy of the ledger; without its data.sqlite, it starts a new ledger`);
  return confirmAndApplyMembership(context, membership, {
    ...signed,
    drafts,
    // If the validators are lost, none is left to receive the change, and all are replaced before any can start.
    mayBeUndelivered: role === 'validator' && args.acceptLoss && !args.revoke,
    followUp: plan && { admin: signed.admin, plan, newValidator: name, replacement, waits: args.wait },
    ...nextSteps(
      membership,
      name,
      `copy ${dir}/ to ${name}'s machine, replacing its old directory; add machine-specific settings, such as health ports, to its isochron.json`,
      isRebuild ? recoverySteps(context, files, signed.snapshot) : [],
    ),
  });
};

/** Changes the address of a validator's nats-server. */
export const moveServer = async (context: Context, args: Arguments<'move'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const { files, currentMembership } = membership;
  const admin = loadAdministrator(context, args, membership);
  const member = getMemberByName(currentMembership.snapshot, args.node);
  const relocation = await relocateServer(context, membership, member, args.address);
  if (relocation === undefined) throw new UsageError(explainMissingServer(member, files.config));
  const { addresses } = relocation.server;
  const signedMembership = signChange(
    context,
    membership,
    admin,
    withUpdatedMember(currentMembership.snapshot, { ...member, addresses }),
    { servers: [relocation.server] },
  );
  const dir = clusterPaths(files.dir).node(member.name);
  const pendingFiles = [...signedMembership.drafts, ...relocation.server.drafts];
  // `server.json` has the current route secret, so a validator that has missed a CA change needs `ca.pem` with it.
  return confirmAndApplyMembership(context, membership, {
    ...signedMembership,
    drafts: [...pendingFiles, ...prepareMovedServerFiles(files, relocation.moves, pendingFiles)],
    ...nextSteps(
      membership,
      member.name,
      `copy server.json${relocation.server.tls === undefined ? '' : `, ${tlsFiles.caFile}, ${tlsFiles.certFile} and ${tlsFiles.keyFile}`} from ${dir}/ into ${member.name}'s directory on its machine; keep its isochron.json, which has that machine's settings`,
    ),
  });
};

/**
 * Returns the remaining steps. `up` restarts the node automatically, but for a remote node the operator must copy
 * files.
 */
const nextSteps = (
  { connection, files }: Membership,
  name: string,
  copyInstruction: string,
  furtherSteps: readonly string[] = [],
): Partial<MembershipChange> => {
  const { config, dir } = files;
  const isLocal = (config.nats.servers ?? [config.nats.url]).every((url) => isLoopback(hostAndPort(url).host));
  if (connection?.record !== undefined) return { closingLine: `${name} is restarting now.` };
  if (connection === undefined && isLocal) return { next: [commandText(['up', dir]), ...furtherSteps] };
  return {
    next: [
      copyInstruction,
      `restart it there: sudo systemctl restart isochron@${name}, or isochron node ${name}`,
      ...furtherSteps,
    ],
  };
};
