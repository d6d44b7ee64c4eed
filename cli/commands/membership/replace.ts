/**
 * `isochron replace` sets up a node on a new disk or machine, and `isochron move` changes the address of its server.
 */

import { commandText } from '../../../cluster/commandText.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { generateNodeKeys } from '../../../cluster/files/newNode.ts';
import { tlsFiles } from '../../../cluster/files/nodeFiles.ts';
import { prepareMovedServerFiles } from '../../../cluster/files/servers/movedServer.ts';
import { type Membership, openMembership } from '../../../cluster/membership/members.ts';
import { readSite } from '../../../cluster/membership/undelivered.ts';
import { toPublicMember } from '../../../protocol/material.ts';
import { envelopeSchema } from '../../../protocol/membership/envelope.ts';
import { isUnchangedError } from '../../../protocol/membership/plan.ts';
import { getMemberByName } from '../../../protocol/membership/successor.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import type { ExitCode } from '../../exitCodes.ts';
import { recoverySteps } from './rebuild.ts';
import { explainMissingServer, prepareReplacedNodes, relocateServer } from './relocation.ts';
import { confirmAndApplyMembership, type MembershipChange } from './signedChange.ts';
import { prepareChange } from './signing.ts';

/**
 * Rebuilds a node's directory with new keys. Replacing a validator also gives every validator a new token key share.
 */
export const replaceNode = async (context: Context, args: Arguments<'replace'>): Promise<ExitCode> => {
  if (args.revoke && args.noRevoke) throw new UsageError('pass only one of --revoke and --no-revoke');
  const membership = await openMembership(context);
  const { files, currentMembership } = membership;
  const { snapshot } = currentMembership;
  const member = getMemberByName(snapshot, args.node);
  const { addresses, mac, name, role } = member;
  if (role === 'client') throw new UsageError(`${name} is a client application, not a node`);
  if (args.wait && role !== 'validator') throw new UsageError('--wait applies only when you replace a validator');
  const nodeKeys = generateNodeKeys(snapshot, { name, role, mac }, context.random);
  const relocation = await relocateServer(context, membership, member, args.server);
  if (relocation === undefined && args.server !== undefined)
    context.output.warn(`--server has no effect: ${explainMissingServer(member, files.config)}`);
  const updatedMember = { ...toPublicMember(nodeKeys), addresses: relocation?.server.addresses ?? addresses };
  const intent = {
    type: 'edit',
    edits: [{ kind: 'replace', member: updatedMember }],
    acceptsLoss: args.acceptLoss,
    isDiskDestroyed: args.noRevoke,
    servers: relocation && [relocation.server],
  } as const;
  const signed = await prepareChange(context, membership, intent, args);
  const dir = clusterPaths(files.dir).node(name);
  return confirmAndApplyMembership(context, membership, {
    ...signed,
    drafts: prepareReplacedNodes(files, [{ keys: nodeKeys, relocation }], signed, context.clock.now()),
    // If the validators are lost, none is left to receive the change, and all are replaced before any can start.
    mayBeUndelivered: role === 'validator' && args.acceptLoss && !args.revoke,
    ...(role === 'validator' && {
      newValidator: name,
      replacement: { name, rank: nodeKeys.rank ?? 0 },
      waits: args.wait,
    }),
    ...nextSteps(
      membership,
      name,
      `copy ${dir}/ to ${name}'s machine, replacing its old directory; add machine-specific settings, such as health ports, to its isochron.json`,
      signed.plan.isRebuild ? recoverySteps(context, files, signed.snapshot) : [],
    ),
  });
};

/** Changes the address of a validator's nats-server. */
export const moveServer = async (context: Context, args: Arguments<'move'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const { files, currentMembership } = membership;
  const member = getMemberByName(currentMembership.snapshot, args.node);
  const relocation = await relocateServer(context, membership, member, args.address);
  if (relocation === undefined) throw new UsageError(explainMissingServer(member, files.config));
  const edit = { kind: 'change', name: member.name, fields: { addresses: relocation.server.addresses } } as const;
  const intent = { type: 'edit', edits: [edit], servers: [relocation.server] } as const;
  // Repeating an interrupted move sends the saved membership again.
  const signedMembership = await prepareChange(context, membership, intent, args).catch((error: unknown) => {
    if (!isUnchangedError(error)) throw error;
    return { ...currentMembership, envelope: envelopeSchema.parse(currentMembership.envelope), drafts: [] };
  });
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
  if (connection?.record !== undefined) return { closingLine: `${name} is restarting now.` };
  if (connection === undefined && readSite(files).isLoopback)
    return { next: [commandText(['up', files.dir]), ...furtherSteps] };
  return {
    next: [
      copyInstruction,
      `restart it there: sudo systemctl restart isochron@${name}, or isochron node ${name}`,
      ...furtherSteps,
    ],
  };
};
