/** `isochron replicate serve` runs a server for synced folders, and prints the invitation for joining it. */

import { existsSync, readdirSync, rmSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { commandText, shellQuote } from '../../cluster/commandText.ts';
import { UsageError } from '../../cluster/errors.ts';
import { secretFile } from '../../cluster/files/write.ts';
import { isPortFree } from '../../cluster/host/servers/ports.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { ownValue } from '../../protocol/ownValue.ts';
import { listeningAddress } from '../../replication/host/addresses.ts';
import { addressesOf, connectHost, FolderHost } from '../../replication/host/folderHost.ts';
import { type Host, handleInvite } from '../../replication/host/handlers.ts';
import {
  createHostDirectory,
  type HostFile,
  hostFilePath,
  isHostDirectory,
  readCaPublicKey,
  readHostFile,
  writeHostFile,
} from '../../replication/host/hostFile.ts';
import { invitationCredentials } from '../../replication/messages/hosting.ts';
import { serverFolder } from '../../replication/messages/paths.ts';
import { encodeInvitation, joinCommand, secretBytes } from '../../replication/process/invitation.ts';
import { checkNameOption, findReplicatedFolder } from '../../replication/process/regionFile.ts';
import type { Clock } from '../../timing/clock.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import type { ExitCode } from '../exitCodes.ts';
import { exitCodes } from '../exitCodes.ts';
import { bytesText } from '../render/text.ts';
import { isService } from '../systemd/isService.ts';
import { connectionArguments, outputArguments } from '../systemd/serviceCommand.ts';
import { UserService } from '../systemd/userService.ts';
import { waitForAbort } from '../terminal.ts';
import { dateMinuteText } from '../times.ts';
import { defaultHostedGroup } from './hostedGroup.ts';
import { rememberFile } from './settingsChange.ts';

const portDefault = 4222;
const portAttemptsMax = 20;
const mbPerGb = 1_024;

const serverDirectory = (): string => join(homedir(), serverFolder);

/**
 * Rejects a directory that contains user files, because syncing it would also share the server's keys.
 * @throws UsageError
 */
const checkServerDirectory = (dir: string): void => {
  if (existsSync(dir) && !statSync(dir).isDirectory())
    throw new UsageError(`${dir} is a file, but a server needs a directory`);
  if (existsSync(dir) && readdirSync(dir).length > 0)
    throw new UsageError(
      `${dir} is not empty, and a server needs its own directory. Run serve without a directory, then sync your files with the command that it prints`,
    );
  const syncedFolder = basename(dir) === serverFolder ? undefined : findReplicatedFolder(dir);
  if (syncedFolder !== undefined)
    throw new UsageError(
      `${dir} is inside the synced folder ${syncedFolder}, which would expose the server's keys; choose another directory`,
    );
};

/** @throws UsageError if the sync group is already in use without encryption */
const checkCanEncrypt = ({ shares }: HostFile, syncGroup: string): void => {
  const { isEncrypted = false, people = {} } = ownValue(shares, syncGroup) ?? {};
  if (!isEncrypted && Object.keys(people).length > 0)
    throw new UsageError(
      `--encrypt: '${syncGroup}' was created without encryption; omit the option, or choose another --share for a new sync group`,
    );
};

/** Searches for a free port, because Debian's nats-server package runs its own server on the default one. */
const findFreePort = async (): Promise<number> => {
  for (let port = portDefault; port < portDefault + portAttemptsMax; port++)
    if (await isPortFree(port, listeningAddress())) return port;
  throw new UsageError(`ports ${portDefault} to ${portDefault + portAttemptsMax - 1} are all in use`);
};

/** These options could be mistaken for the server's directory, address and certificates. */
const refuseGlobalOptions = (context: Context, dir: string): void => {
  const options = connectionArguments(context).filter((word) => word.startsWith('--'));
  if (options.length > 0)
    throw new UsageError(
      `${options.join(', ')} cannot be used with replicate serve, which keeps its own settings in ${dir}`,
    );
};

export const serve = async (context: Context, args: Arguments<'replicate'>): Promise<ExitCode> => {
  const { clock, cwd, output, random, signal } = context;
  const dir = resolve(cwd, args.paths[0] ?? serverDirectory());
  const service = args.systemd ? new UserService(context, { kind: 'server', directory: dir }) : undefined;
  const syncGroup = args.share ?? service?.installedValueOf('share') ?? defaultHostedGroup(context, dir, args.encrypt);
  checkNameOption('share', syncGroup);
  refuseGlobalOptions(context, dir);
  const checkDirectory = (): void => {
    if (!isHostDirectory(dir)) checkServerDirectory(dir);
    else if (args.encrypt) checkCanEncrypt(readHostFile(dir), syncGroup);
  };
  checkDirectory();
  let invitation: FirstInvitation;
  let undo = (): void => undefined;
  const save = async (): Promise<void> => {
    const oldFile = isHostDirectory(dir) ? readHostFile(dir) : undefined;
    if (oldFile !== undefined && (await isAlreadyServing(dir, oldFile)))
      throw new UsageError(
        `${dir} is already being served. To invite another folder, run: isochron replicate invite ${shellQuote(dir)}. To change its options, stop it first`,
      );
    const port = oldFile?.port ?? (await findFreePort());
    // A replica may have joined before the service stopped.
    checkDirectory();
    undo = oldFile === undefined ? rememberEmptyDirectory(dir) : rememberFile(hostFilePath(dir), secretFile);
    const file = applyHostOptions(oldFile ?? createHostDirectory(dir, { port }, random), args);
    invitation = ensureFirstInvitation(new UnstartedSyncServer(dir, file, clock), syncGroup, args.encrypt, context);
  };
  if (service !== undefined) {
    // The other options are saved in the directory, while the server is stopped and cannot overwrite them.
    const words = ['replicate', 'serve', service.directory, '--share', syncGroup, ...outputArguments(context)];
    await service.install(words, { optionNames: [], save, undo: async () => undo() });
    output.message(`systemd is now running the server; check it with: systemctl --user status ${service.name}`);
    printServerInfo(context, dir, syncGroup, invitation);
    return exitCodes.ok;
  }
  const report = (text: string, isWarning: boolean): void => (isWarning ? output.warn(text) : output.message(text));
  let host: FolderHost;
  try {
    await save();
    const file = readHostFile(dir);
    host = await FolderHost.start({ dir, file, clock, addresses: () => addressesOf(file), report });
  } catch (error) {
    undo();
    throw error;
  }
  try {
    output.message(`serving synced folders from ${dir}, with ${bytesText(host.freeSpace.freeBytes)} available`);
    printServerInfo(context, dir, syncGroup, invitation);
    await waitForAbort(signal);
    return exitCodes.ok;
  } finally {
    await host.stop();
  }
};

/** Returns a function that removes whatever has been created since in a missing or empty directory. */
const rememberEmptyDirectory = (dir: string): (() => void) => {
  if (!existsSync(dirname(dir))) return rememberEmptyDirectory(dirname(dir));
  const existed = existsSync(dir);
  return () => {
    const paths = existed ? readdirSync(dir).map((name) => join(dir, name)) : [dir];
    for (const path of paths.filter(existsSync)) rmSync(path, { recursive: true, force: true });
  };
};

/**
 * Returns whether another process is already serving this directory. That process would overwrite any change made here.
 */
const isAlreadyServing = async (dir: string, { port }: HostFile): Promise<boolean> => {
  if (await isPortFree(port, listeningAddress())) return false;
  // If the connection fails, the port belongs to an unrelated process.
  const connection = await connectHost(dir).catch(() => undefined);
  await connection?.close();
  return connection !== undefined;
};

/** The server's state before it starts, which is enough to create the first invitation. */
class UnstartedSyncServer implements Host {
  readonly dir: string;
  readonly clock: Clock;
  readonly freeSpace = { freeBytes: 0, isNearlyFull: false, isDiskFull: false };
  file: HostFile;

  constructor(dir: string, file: HostFile, clock: Clock) {
    this.dir = dir;
    this.clock = clock;
    this.file = file;
    this.reconfigure(file);
  }

  readonly addresses = (): readonly string[] => addressesOf(this.file);

  reconfigure(updatedFile: HostFile): void {
    writeHostFile(this.dir, updatedFile);
    this.file = updatedFile;
  }
}

type FirstInvitation = ReturnType<typeof ensureFirstInvitation>;

const printServerInfo = (
  { output }: Context,
  dir: string,
  syncGroup: string,
  initialInvitation: FirstInvitation,
): void => {
  const file = readHostFile(dir);
  const serverAddresses = addressesOf(file);
  output.message(
    `others can reach it at ${serverAddresses.join(', ')}; the firewall must allow incoming TCP port ${file.port}`,
  );
  if (initialInvitation === undefined) {
    output.message(`replicas of '${syncGroup}': ${replicasText(file, dir, syncGroup)}`);
    return;
  }
  const { line: invitationLine, untilMs: expiresAtMs } = initialInvitation;
  const command = joinCommand(syncGroup, invitationLine);
  const expiryText = dateMinuteText(expiresAtMs);
  output.message(
    `\nRun this command on each machine to sync ~/${syncGroup}. It is valid until ${expiryText}; treat it like a password:\n`,
  );
  output.result(
    { share: syncGroup, line: invitationLine, command, untilMs: expiresAtMs, addresses: serverAddresses },
    () => command,
  );
  if (ownValue(file.shares, syncGroup)?.isEncrypted)
    output.message(
      "\nThis invitation unlocks the group's first key. If others can read this machine's output, join with empty folders, and then run: isochron replicate rotate-key <folder>",
    );
};

const applyHostOptions = (file: HostFile, args: Arguments<'replicate'>): HostFile => {
  const addressOptions = args.address;
  const limitGb = args.room;
  return {
    ...file,
    ...(addressOptions.length === 0 ? {} : { addresses: [...addressOptions] }),
    ...(limitGb === undefined ? {} : { roomMb: limitGb * mbPerGb }),
  };
};

const replicasText = ({ shares }: HostFile, dir: string, syncGroup: string): string => {
  const { isEncrypted, people = {} } = ownValue(shares, syncGroup) ?? {};
  const names = Object.entries(people).flatMap(([name, { isRemoved }]) => (isRemoved ? [] : [name]));
  if (names.length > 0)
    return `${names.join(', ')}; to add another, run this on one of them: isochron replicate invite <folder>`;
  const words = isEncrypted ? ['serve', dir, '--systemd'] : ['invite', dir];
  return `none; for an invitation, run: ${commandText(['replicate', ...words, '--share', syncGroup])}`;
};

/**
 * Returns the initial invitation for a sync group. It is reused until it expires, and is renewed only if no replica has
 * joined yet. A service gets none, because its output is stored in a log that others may read.
 */
const ensureFirstInvitation = (
  host: UnstartedSyncServer,
  syncGroup: string,
  isEncrypted: boolean,
  context: Context,
) => {
  const { clock, random } = context;
  const invitationFields = { share: syncGroup, nats: host.addresses().join(','), authority: readCaPublicKey(host.dir) };
  const existingGroup = ownValue(host.file.shares, syncGroup);
  const usesEncryption = isEncrypted || existingGroup?.isEncrypted === true;
  const resetGroup = (): void => {
    const group = { people: {}, invitations: [], ...(usesEncryption && { isEncrypted: true }) };
    host.reconfigure({ ...host.file, shares: { ...host.file.shares, [syncGroup]: group } });
  };
  // An unused sync group without encryption is replaced if the operator now asks for encryption.
  const isSuitable = existingGroup !== undefined && (existingGroup.isEncrypted === true || !isEncrypted);
  if (isService(context)) {
    if (!isSuitable) resetGroup();
    return undefined;
  }
  if (isSuitable) {
    const secret = fromHex(existingGroup.secret ?? '');
    const { untilMs: expiresAtMs = 0 } =
      existingGroup.invitations.find(({ key }) => key === invitationCredentials(secret).publicKey) ?? {};
    if (expiresAtMs > clock.now())
      return { line: encodeInvitation({ ...invitationFields, secret }), untilMs: expiresAtMs };
    if (Object.keys(existingGroup.people).length > 0) return undefined;
  }
  resetGroup();
  const secret = random.bytes(secretBytes);
  const invitation = { key: invitationCredentials(secret).publicKey, may: 'write', isForAll: true } as const;
  // The first member seals the group key with this secret, so the server of an encrypted group must not keep it.
  const { untilMs: expiresAtMs } = handleInvite(
    host,
    syncGroup,
    invitation,
    usesEncryption ? {} : { secret: toHex(secret) },
  );
  return { line: encodeInvitation({ ...invitationFields, secret, isEncrypted: usesEncryption }), untilMs: expiresAtMs };
};
