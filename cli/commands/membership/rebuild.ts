/**
 * `isochron rebuild` replaces all validators in one membership, after all of them were lost. A backup cannot show which
 * of its keys were revoked later, so every key is replaced except the system key and those of the devices.
 */

import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { BusDeniedError } from '../../../bus/errors.ts';
import { commandText } from '../../../cluster/commandText.ts';
import { UsageError } from '../../../cluster/errors.ts';
import {
  type ClusterFiles,
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
} from '../../../cluster/files/clusterFiles.ts';
import { generateNodeKeys } from '../../../cluster/files/newNode.ts';
import { loadSystemKey } from '../../../cluster/files/nextMembership.ts';
import { listOrRecreateServers } from '../../../cluster/files/servers/newServer.ts';
import { commandFor, findCluster } from '../../../cluster/findCluster.ts';
import {
  isConfirmedByNodes,
  type Membership,
  openMembership,
  saveNewestMembership,
} from '../../../cluster/membership/members.ts';
import { readSurvivingMemberships } from '../../../cluster/membership/survivingMemberships.ts';
import { runsFromDirectory } from '../../../cluster/membership/undelivered.ts';
import { toPublicMember } from '../../../protocol/material.ts';
import { withUpdatedMember } from '../../../protocol/membership/successor.ts';
import { type Snapshot, validatorNamesOf } from '../../../protocol/membership/types.ts';
import { validatorsOf } from '../../../protocol/tokens/groupKey.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import type { ExitCode } from '../../exitCodes.ts';
import { withRecoveredSystemKey } from './deputies.ts';
import { explainMissingServer, prepareReplacedNodes, type ReplacedNode, relocateServer } from './relocation.ts';
import { confirmAndApplyMembership } from './signedChange.ts';
import { prepareChange } from './signing.ts';

const hasRemoteDevices = (files: ClusterFiles, snapshot: Snapshot): boolean =>
  snapshot.members.some(({ role }) => role === 'device') && !runsFromDirectory(files, snapshot);

/** Looks for a machine that is still running at a validator's address. */
const findSurvivor = async (context: Context) => {
  try {
    return (await isConfirmedByNodes(await openMembership(context))) ? 'validator' : undefined;
  } catch (error) {
    if (error instanceof BusDeniedError) return 'server';
    throw error;
  }
};

/** @throws UsageError */
const parseAddresses = (options: readonly string[], snapshot: Snapshot): ReadonlyMap<string, string> => {
  const names = validatorNamesOf(snapshot);
  const addresses = new Map<string, string>();
  for (const option of options) {
    const [, name = '', address = ''] = /^([^=]+)=(.+)$/.exec(option) ?? [];
    if (!names.includes(name) || addresses.has(name))
      throw new UsageError(
        `--server: expected NAME=ADDRESS, at most once for each of ${names.join(', ')}; got '${option}'`,
      );
    addresses.set(name, address);
  }
  return addresses;
};

/** Gives each validator new keys, a new rank and its server. @throws UsageError */
const replaceValidators = async (
  context: Context,
  membership: Membership,
  base: Snapshot,
  addresses: ReadonlyMap<string, string>,
) => {
  const { files } = membership;
  const servers = listOrRecreateServers(files, context.random);
  const nodes: ReplacedNode[] = [];
  let next = base;
  for (const member of base.members.filter(({ role }) => role === 'validator')) {
    const { mac, name } = member;
    const keys = generateNodeKeys(next, { name, role: 'validator', mac }, context.random);
    const relocation = await relocateServer(context, membership, member, addresses.get(name), servers);
    if (relocation === undefined && addresses.has(name))
      throw new UsageError(`--server: ${explainMissingServer(member, files.config)}`);
    const entry = { ...toPublicMember(keys), addresses: relocation?.server.addresses ?? member.addresses };
    next = { ...next, ...withUpdatedMember(next, entry) };
    nodes.push({ keys, relocation });
  }
  return { validators: validatorsOf(next.members), nodes };
};

const warnAboutLaterChanges = ({ output }: Context, { files, stored }: Membership, hasSurvivingCopy: boolean): void => {
  if (!hasSurvivingCopy && hasRemoteDevices(files, stored))
    output.warn(
      `without --membership, changes after membership version ${stored.seq} are undone. A device that was revoked later is a member again until a device that knows of the revocation connects`,
    );
  const { parameters } = stored.settings ?? files.config;
  if (!stored.settings?.hasBindingParameters && !isDeepStrictEqual(parameters, files.config.parameters))
    output.warn(
      `the new validators use the parameters in ${clusterPaths(files.dir).config} instead of those of the membership, which are ${JSON.stringify(parameters)}`,
    );
};

const startSteps = (files: ClusterFiles, snapshot: Snapshot): readonly string[] => {
  const { natsConf, node } = clusterPaths(files.dir);
  if (runsFromDirectory(files, snapshot)) return [commandText(['up', files.dir])];
  return [
    ...(files.config.nats.servers === undefined
      ? [`copy ${natsConf} to the server's machine, and restart the server`]
      : []),
    ...validatorNamesOf(snapshot).map(
      (name) => `copy ${node(name)}/ to ${name}'s machine, replacing any old directory`,
    ),
    'add machine-specific settings, such as actors and health ports, to each isochron.json, and start every validator',
  ];
};

/** Lists what remains to be done once every validator is running on an empty disk. */
export const recoverySteps = (context: Context, files: ClusterFiles, snapshot: Snapshot): readonly string[] => [
  ...(hasRemoteDevices(files, snapshot)
    ? [
        `if a device knows none of the addresses, copy ${clusterPaths(files.dir).membership} into its directory, and restart it`,
      ]
    : []),
  'when isochron status reports lost actors, run isochron restore with their backup, or isochron accept-loss',
  'restore the shared secrets, and enrol the enrolled devices again (docs/disasters.md)',
  `back up this directory, which has new keys, and check the result with ${commandFor(context, files.dir, ['status'])}`,
];

export const rebuildCluster = async (baseContext: Context, args: Arguments<'rebuild'>): Promise<ExitCode> => {
  const context = await withRecoveredSystemKey(baseContext, args);
  const clusterFiles = readClusterFiles(findCluster(context).dir);
  const system = loadSystemKey({ ...clusterFiles, system: context.system });
  const copies = args.membership.flatMap((path) => readSurvivingMemberships(clusterFiles, resolve(context.cwd, path)));
  const snapshots = [readClusterMembership(clusterFiles), ...copies].map(({ snapshot }) => snapshot);
  // The newest copy is saved first, so that the search for a surviving validator uses its addresses and certificates.
  for (const copy of copies)
    if (saveNewestMembership({ files: clusterFiles, currentMembership: copy }))
      context.output.message(`Updated the directory to membership version ${copy.snapshot.seq}.`);
  // The parameters in `isochron.json` have followed the saved membership.
  const files = { ...readClusterFiles(clusterFiles.dir), system };
  const currentMembership = readClusterMembership(files);
  const { snapshot } = currentMembership;
  // The change is sent to no node, because any that is still running may be in the wrong hands.
  const membership = { files, currentMembership, stored: snapshot, connection: undefined, time: undefined };
  const addresses = parseAddresses(args.server, snapshot);
  const { nodes, validators } = await replaceValidators(context, membership, snapshot, addresses);
  const servers = nodes.flatMap(({ relocation }) => relocation?.server ?? []);
  const intent = { type: 'rebuild', validators, copies: snapshots, servers, acceptsLoss: args.acceptLoss } as const;
  const signed = await prepareChange(context, membership, intent, { survivor: await findSurvivor(context) });
  warnAboutLaterChanges(context, membership, copies.length > 0);
  return confirmAndApplyMembership(context, membership, {
    ...signed,
    drafts: prepareReplacedNodes(files, nodes, signed, context.clock.now()),
    notes: ['The validators start a new ledger.'],
    next: [...startSteps(files, snapshot), ...recoverySteps(context, files, signed.snapshot)],
  });
};
