/** `isochron replicate invite` and `join` add a folder on another machine to a sync group. */

import { existsSync, readdirSync, rmdirSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { checkServers, isLoopback } from '../../bus/nats/servers.ts';
import { UsageError } from '../../cluster/errors.ts';
import { readInput } from '../../cluster/files/read.ts';
import { makeDirectory } from '../../cluster/files/write.ts';
import { toHex } from '../../protocol/bytes.ts';
import { ownValue } from '../../protocol/ownValue.ts';
import { hostRequestSubject } from '../../replication/host/hostConfig.ts';
import { isHostDirectory, readCaPublicKey, readHostFile } from '../../replication/host/hostFile.ts';
import { privateDirName } from '../../replication/messages/paths.ts';
import {
  createShareCoordinator,
  formatServerAddresses,
  serverUrlsWithoutCredentials,
} from '../../replication/process/credentials.ts';
import {
  createHostedInvitation,
  createInvitation,
  type Invitation,
  isIncomplete,
  joinCommand,
  looksLikeInvitation,
  parseInvitation,
} from '../../replication/process/invitation.ts';
import { type PreparedJoin, prepareJoin } from '../../replication/process/joining.ts';
import { checkFolder } from '../../replication/process/region.ts';
import { checkNameOption, readReplicaConfig } from '../../replication/process/regionFile.ts';
import type { ConflictStrategy } from '../../replication/replica/context.ts';
import { askHost } from '../../replication/server/hostLink.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { dateMinuteText } from '../times.ts';
import { defaultHostedGroup } from './hostedGroup.ts';

/** Prints an invitation with which another folder can join. */
export const printInvitation = async (context: Context, args: Arguments<'replicate'>): Promise<undefined> => {
  const { cwd, globals, output, random } = context;
  const folder = resolve(cwd, args.paths[0] ?? '.');
  const { region: replicaName } = args;
  if (replicaName !== undefined) checkNameOption('region', replicaName);
  if (isHostDirectory(folder)) return inviteFromServer(context, args, folder);
  const replicaConfig = readReplicaConfig(folder);
  if (args.share !== undefined && args.share !== replicaConfig.share)
    throw new UsageError(`--share: this folder belongs to '${replicaConfig.share}', not to '${args.share}'`);
  const coordinator = createShareCoordinator(context, replicaConfig);
  context.onExit(() => coordinator.close());
  const usesBuiltInServer = replicaConfig.authority !== undefined;
  const nats = usesBuiltInServer
    ? formatServerAddresses(replicaConfig.nats)
    : serverUrlsWithoutCredentials(context, replicaConfig);
  const access = args.readOnly ? 'read' : 'write';
  const { line, untilMs: expiresAtMs } = await createInvitation(
    coordinator,
    replicaConfig,
    { nats, region: replicaName, may: access },
    random,
  );
  const command = joinCommand(replicaConfig.share, line);
  output.result(
    {
      line,
      share: replicaConfig.share,
      nats,
      region: replicaName,
      untilMs: expiresAtMs,
      ...(usesBuiltInServer && { command, may: access }),
    },
    () => (usesBuiltInServer ? command : line),
  );
  output.message(
    expiresAtMs === undefined
      ? `'${replicaConfig.share}' is not encrypted: anyone who can log in to ${nats} can join and read it, even without this invitation`
      : validityText(expiresAtMs),
  );
  if (usesBuiltInServer) return;
  const isCluster = globals.dir !== undefined;
  const joinHint = `isochron replicate join <folder>${isCluster ? ' --dir <cluster>' : ''}`;
  output.message(`on the other machine, run ${joinHint} and paste the invitation`);
  if (!isCluster && isLoopbackOnly(nats))
    output.warn(`other machines cannot reach ${nats}; when joining, use --nats with an address that they can reach`);
};

const validityText = (expiresAtMs: number): string => `valid for one folder, until ${dateMinuteText(expiresAtMs)}`;

/**
 * Creates an invitation on the server's machine, for example after all replicas were lost.
 * @param dir the directory of `isochron replicate serve`
 */
const inviteFromServer = async (context: Context, args: Arguments<'replicate'>, dir: string): Promise<undefined> => {
  const { output, random } = context;
  const syncGroup = args.share ?? defaultHostedGroup(context, dir);
  const { isEncrypted } = ownValue(readHostFile(dir).shares, syncGroup) ?? {};
  if (isEncrypted)
    throw new UsageError(
      `the server cannot read the encrypted sync group '${syncGroup}'; invite from a folder that has already joined it`,
    );
  const { addressesOf, connectHost } = await import('../../replication/host/folderHost.ts');
  const connection = await connectHost(dir);
  context.onExit(() => connection.close());
  const replicaConfig = { share: syncGroup, authority: toHex(readCaPublicKey(dir)) };
  const invitationOptions = { nats: addressesOf(readHostFile(dir)).join(','), region: args.region };
  const { line, untilMs: expiresAtMs } = await createHostedInvitation(
    (request) => askHost(connection, request, hostRequestSubject(syncGroup, 'write')),
    replicaConfig,
    { ...invitationOptions, may: args.readOnly ? 'read' : 'write' },
    random,
  );
  const command = joinCommand(syncGroup, line);
  output.result({ line, share: syncGroup, untilMs: expiresAtMs, command }, () => command);
  output.message(validityText(expiresAtMs));
};

const isLoopbackOnly = (nats: string): boolean =>
  checkServers({ servers: nats, insecure: true }).servers.every((host) => isLoopback(host.replace(/:\d+$/, '')));

/** Reads an invitation and prepares the folder to join. Returns undefined if the command was interrupted. */
export const readInvitation = async (
  context: Context,
  args: Arguments<'replicate'>,
  strategy: ConflictStrategy,
): Promise<(PreparedJoin & { readonly folder: string }) | undefined> => {
  const { clock, cwd, globals, random, signal } = context;
  const [folderArgument = '', ...words] = args.paths;
  if (looksLikeInvitation(folderArgument))
    throw new UsageError('the folder must come first: isochron replicate join <folder> <invitation>');
  const folder = resolve(cwd, folderArgument);
  const text = words.length > 0 ? words.join(' ') : await promptForInvitation(context);
  // Replace the process title, so that other users cannot read the invitation in the process list.
  if (words.length > 0) process.title = 'isochron replicate';
  if (signal.aborted) return undefined;
  if (text.trim() === '') throw new UsageError('no invitation was given; create one with: isochron replicate invite');
  const invitation = parseInvitation(text);
  checkOptions(args, invitation);
  // A failed join leaves these directories empty, and must not leave them behind.
  const newDirs: string[] = [];
  for (let dir = join(folder, privateDirName); !existsSync(dir); dir = dirname(dir)) newDirs.push(dir);
  context.onExit(() => {
    for (const dir of newDirs) if (existsSync(dir) && readdirSync(dir).length === 0) rmdirSync(dir);
  });
  // A user who has only the invitation should not need to create the folder first.
  if (!existsSync(folder) && !args.dryRun) makeDirectory(folder, 0o777);
  if (existsSync(folder)) checkFolder(folder);
  const preparedJoin = await prepareJoin({
    folder,
    invitation,
    strategy,
    clock,
    random,
    region: args.region,
    nats: globals.nats,
    coordinator: (replicaConfig) => {
      const coordinator = createShareCoordinator(context, replicaConfig);
      context.onExit(() => coordinator.close());
      return coordinator;
    },
  });
  return { folder, ...preparedJoin };
};

const checkOptions = (
  args: Arguments<'replicate'>,
  { authority: caPublicKey, secret, share: syncGroup }: Invitation,
): void => {
  if (caPublicKey !== undefined && args.dryRun)
    throw new UsageError(
      '--dry-run is unavailable: on this server, a folder must join a sync group before it can read it',
    );
  const requestedSyncGroup = args.share ?? syncGroup;
  if (requestedSyncGroup !== syncGroup)
    throw new UsageError(`--share: this invitation is for '${syncGroup}', not for '${requestedSyncGroup}'`);
  if (args.encrypt && secret === undefined) throw new UsageError(`--encrypt: '${syncGroup}' is not encrypted`);
};

/** Reads the invitation from a prompt or a pipe, because other users of a machine can read command lines. */
const promptForInvitation = async (context: Context): Promise<string> => {
  const { signal, stdin } = context;
  // Piped input is read to its end, because the invitation may be anywhere in a pasted email.
  if (stdin.isTTY !== true) return (await readInput(context, '-')).text;
  const lines = createInterface({ input: stdin, output: process.stderr });
  lines.on('SIGINT', () => process.kill(process.pid, 'SIGINT'));
  signal.addEventListener('abort', () => lines.close(), { once: true });
  lines.setPrompt('Paste the invitation: ');
  lines.prompt();
  let text = '';
  for await (const line of lines) {
    text += `${line}\n`;
    if (!isIncomplete(text)) break;
  }
  lines.close();
  return text;
};
