/**
 * The commands for holders of secret shares: `isochron delivery key|request|confirm|check|print|combine`. A backup is
 * the set of shares of one secret.
 */

import { existsSync, realpathSync } from 'node:fs';
import { resolve } from 'node:path';
import { DeliveryClient, type DeliveryClientOptions } from '../../client/delivery/client.ts';
import { overGrpc, overRest } from '../../client/delivery/httpTransports.ts';
import {
  type DeliveryKey,
  isLockedKey,
  keyFromText,
  keyToText,
  publicKeyToLine,
  withSystemKey,
} from '../../client/delivery/key.ts';
import { createBusTransport } from '../../client/delivery/transport.ts';
import { FileError, UsageError } from '../../cluster/errors.ts';
import { readClusterFiles } from '../../cluster/files/clusterFiles.ts';
import { readText } from '../../cluster/files/read.ts';
import { secretFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { openCurve } from '../../protocol/delivery/curve.ts';
import { keyBytes, type Share } from '../../protocol/delivery/limits.ts';
import { combineShares, isIntact, shareSummary, sharesFromText, shareToText } from '../../protocol/delivery/share.ts';
import { fingerprintOf } from '../../protocol/delivery/signed.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { plain } from '../../protocol/text.ts';
import type { Arguments, Handler } from '../arguments.ts';
import type { Context } from '../context.ts';
import { exitCodes } from '../exitCodes.ts';
import { selectCaFile } from '../loginOptions.ts';
import { askNewPassphrase, askPassphrase } from '../passphrase.ts';
import { connectDeliveryService } from './connection.ts';
import { assertNotExists, isPipe, readAndParse, readSingleShare, requireOutputPath, writeSecret } from './files.ts';
import { parseBackupId, requiredOperand } from './operands.ts';
import { renderSharePage } from './paper.ts';

// ── The key ─────────────────────────────────────────────────────────────────

/** Generates a key, or prints the public key of an existing one. */
export const generateOrPrintKey: Handler<'delivery'> = async (context, args) => {
  const { output, random } = context;
  const announcePublicKey = (secret: Uint8Array): string => {
    const publicKey = openCurve().publicKey(secret);
    output.message(`fingerprint ${fingerprintOf(publicKey)}`);
    return publicKeyToLine(publicKey);
  };
  const [existingKey] = args.operands;
  if (existingKey !== undefined) {
    const file = resolve(context.cwd, existingKey);
    const line = announcePublicKey((await readKey(context, file)).secret);
    output.result({ key: line, file }, () => line);
    return exitCodes.ok;
  }
  const file = requireOutputPath(context, args);
  assertNotExists(file);
  const secret = random.bytes(keyBytes);
  const passphrase = await askNewPassphrase(context, file);
  const encryption =
    passphrase === undefined ? undefined : { passphrase, random: (length: number) => random.bytes(length) };
  writeSecret(file, keyToText({ clientId: '', cluster: '', secret, validators: [] }, encryption));
  const line = announcePublicKey(secret);
  output.result({ key: line, file }, () => line);
  output.message(
    'send this line to the operator who registers you, and compare the fingerprint over another channel, such as by phone',
  );
  output.message(`${file} is your key: keep it secret and back it up`);
  return exitCodes.ok;
};

/** @throws UsageError if `--as` is missing */
const requireKeyFile = (args: Arguments<'delivery'>): string => {
  if (args.as === undefined) throw new UsageError(`delivery ${args.action} needs --as <key>`);
  return args.as;
};

const readKey = async (context: Context, file: string): Promise<DeliveryKey> => {
  const passphrase = isLockedKey(readText(file)) ? await askPassphrase(context, file) : undefined;
  return readAndParse(file, (text) => keyFromText(text, 'key', passphrase));
};

// ── Online commands ─────────────────────────────────────────────────────────

/**
 * Connects with the key from `--as`, either to the endpoints given with `--server` or through the local cluster
 * directory.
 */
export const connectHolder = async (context: Context, args: Arguments<'delivery'>): Promise<DeliveryClient> => {
  const { clock, cwd, onExit, output, random } = context;
  const file = requireKeyFile(args);
  const servers = args.server;
  const holderKey = await readKey(context, resolve(cwd, file));
  const options: DeliveryClientOptions =
    servers.length === 0
      ? await clusterClientOptions(context, holderKey)
      : { key: holderKey, transport: endpointTransport(context, args, servers) };
  const systemKey = options.key.systemKey ?? args.systemKey;
  if (args.systemKey !== undefined && args.systemKey !== systemKey)
    output.warn(`--system-key has no effect, because this holder already trusts ${systemKey}`);
  const client = new DeliveryClient({
    ...options,
    key: { ...options.key, systemKey },
    clock,
    random,
    logLevel: 'warn',
    log: (_, message) => output.message(message),
  });
  onExit(() => client.close());
  return client;
};

/**
 * Returns client options for connecting through the cluster's bus. They use the current validator list, because
 * validators may have joined since the key was generated.
 */
const clusterClientOptions = async (context: Context, holderKey: DeliveryKey): Promise<DeliveryClientOptions> => {
  const { bus, dir, names, server } = await connectDeliveryService(context).catch((error: unknown) => {
    context.output.message('outside the cluster directory, specify a delivery endpoint: --server https://host:7410');
    throw error;
  });
  const { systemKey } = readClusterFiles(dir).config;
  return { key: { ...holderKey, validators: server.validators, systemKey }, transport: createBusTransport(bus, names) };
};

const endpointTransport = ({ cwd, globals }: Context, args: Arguments<'delivery'>, servers: readonly string[]) => {
  const caFile = selectCaFile(globals, args);
  const tlsOptions = caFile === undefined ? {} : { ca: readText(resolve(cwd, caFile)) };
  const [firstServer = ''] = servers;
  const isGrpc = firstServer.startsWith('grpc');
  for (const server of servers) {
    const { hostname = '', protocol = '' } = URL.canParse(server) ? new URL(server) : {};
    if (hostname === '' || !(isGrpc ? /^grpcs?:$/ : /^https?:$/).test(protocol))
      throw new UsageError(`--server: expected https://host:port, or grpcs://host:port for gRPC, got '${server}'`);
  }
  return isGrpc
    ? overGrpc(
        servers.map((server) => server.replace('grpc', 'http')),
        tlsOptions,
      )
    : overRest(servers, tlsOptions);
};

export const requestShare: Handler<'delivery'> = async (context, args) => {
  const { output, signal } = context;
  const backupId = parseBackupId(requiredOperand(args));
  const file = requireOutputPath(context, args);
  const savedShare = readSavedShare(file, backupId);
  if (savedShare === undefined) assertNotExists(file);
  const client = await connectHolder(context, args);
  const save = (share: Share): void => writeSecret(file, `${shareToText(share)}\n`);
  const { deliveryId, share } =
    savedShare === undefined
      ? await client.receive(backupId, save, signal)
      : { deliveryId: await client.prove(savedShare, signal), share: savedShare };
  saveSystemKey(context, args, client);
  output.result({ delivery_id: deliveryId, ...toShareJson(share), file }, () => `${file}: ${shareSummary(share)}`);
  return exitCodes.ok;
};

/** Saves the system key in the key file, so that `contribute` knows which administrators to trust. */
const saveSystemKey = ({ cwd, output }: Context, args: Arguments<'delivery'>, { systemKey }: DeliveryClient): void => {
  const file = resolve(cwd, requireKeyFile(args));
  if (systemKey === undefined || isPipe(file)) return;
  const text = readText(file);
  if (text.includes('"system_key"')) return;
  try {
    // Symbolic links are followed, because the key may be on a USB stick and must not be copied to this disk.
    writeFileAtomic(secretFile(realpathSync(file), withSystemKey(text, systemKey)));
  } catch (error) {
    output.message(`${file} cannot be written: add "system_key": "${systemKey}" to it (${errorText(error)})`);
  }
};

/**
 * Returns the share if it is already in the file. This happens when an earlier run saved the share but was interrupted
 * before it confirmed receipt.
 */
const readSavedShare = (file: string, backupId: string): Share | undefined => {
  if (!existsSync(file) || isPipe(file)) return undefined;
  try {
    return sharesFromText(readText(file))
      .filter(isIntact)
      .find((share) => share.backupId === backupId);
  } catch {
    // The file is not a readable share, so the caller will refuse to overwrite it.
    return undefined;
  }
};

const toShareJson = ({ backupId, index, threshold, total }: Share) => ({
  backup_id: backupId,
  share: index,
  threshold,
  total,
});

export const confirmShare: Handler<'delivery'> = async (context, args) => {
  const file = resolve(context.cwd, requiredOperand(args));
  const share = readSingleShare(context, file);
  const client = await connectHolder(context, args);
  const deliveryId = await client.prove(share, context.signal);
  const document = { delivery_id: deliveryId, ...toShareJson(share), file };
  context.output.confirmation(document, () => `confirmed to the server that ${file} is readable`);
  return exitCodes.ok;
};

// ── Offline commands ────────────────────────────────────────────────────────

interface NamedShare {
  readonly name: string;
  readonly share: Share;
}

/** Reads all share files. It continues after an error, so that every damaged share can be reported. */
const readShares = (cwd: string, names: readonly string[]) => {
  const shares: NamedShare[] = [];
  const failures: IsochronError[] = [];
  for (const name of names) {
    try {
      const file = resolve(cwd, name);
      const entries = sharesFromText(readText(file));
      for (const [index, shareOrError] of entries.entries()) {
        const location = entries.length === 1 ? '' : `entry ${index + 1} of ${entries.length}`;
        if (isIntact(shareOrError)) shares.push({ name, share: shareOrError });
        else failures.push(new FileError(file, location, shareOrError.message, shareOrError));
      }
    } catch (error) {
      if (!(error instanceof IsochronError)) throw error;
      failures.push(error);
    }
  }
  return { shares, failures };
};

/** Throws the last failure, if any, after printing the others as warnings. */
const throwLastFailure = (output: Context['output'], failures: readonly IsochronError[]): void => {
  for (const { message } of failures.slice(0, -1)) output.warn(message);
  const lastFailure = failures.at(-1);
  if (lastFailure !== undefined) throw lastFailure;
};

export const checkShares: Handler<'delivery'> = async ({ cwd, output }, args) => {
  const { failures, shares } = readShares(cwd, args.operands);
  for (const { name, share } of shares)
    output.result({ file: name, ...toShareJson(share) }, () => `${plain(name)}: ${shareSummary(share)}`);
  throwLastFailure(output, failures);
  return exitCodes.ok;
};

export const printShare: Handler<'delivery'> = async (context, args) => {
  const file = requireOutputPath(context, args);
  const name = requiredOperand(args);
  const share = readSingleShare(context, resolve(context.cwd, name));
  writeSecret(file, renderSharePage(share, `${shareToText(share)}\n`));
  context.output.confirmation({ ...toShareJson(share), file }, () => `open ${file} in a browser to print it`);
  context.output.message('this file contains the share, so delete it after printing');
  return exitCodes.ok;
};

/**
 * Groups the shares by secret, and returns the group that has enough distinct shares to recover its secret. Returns
 * undefined unless there is exactly one such group.
 */
const sufficientShares = (candidates: readonly NamedShare[]): readonly NamedShare[] | undefined => {
  const backups = new Map<string, Map<number, NamedShare>>();
  for (const candidate of candidates) {
    const { backupId, index } = candidate.share;
    const sharesByIndex = backups.get(backupId) ?? new Map<number, NamedShare>();
    if (!sharesByIndex.has(index)) backups.set(backupId, sharesByIndex.set(index, candidate));
  }
  const completeSets = [...backups.values()]
    .map((sharesByIndex) => [...sharesByIndex.values()])
    .filter((shares) => shares.every(({ share }) => shares.length >= share.threshold));
  return completeSets.length === 1 ? completeSets[0] : undefined;
};

/**
 * Recovers the secret from share files. Damaged, duplicate and unrelated shares are skipped with a warning if enough
 * others remain.
 */
export const combine: Handler<'delivery'> = async (context, args) => {
  const { cwd, output } = context;
  const file = requireOutputPath(context, args);
  const { failures, shares } = readShares(cwd, args.operands);
  const sufficientSet = sufficientShares(shares);
  if (sufficientSet === undefined) throwLastFailure(output, failures);
  const usedShares = sufficientSet ?? shares;
  const secret = await combineShares(
    usedShares.map(({ share }) => share),
    (index) => usedShares[index]?.name ?? '',
  );
  for (const { message } of failures) output.warn(`skipped ${message}`);
  for (const { name, share } of shares.filter((candidate) => !usedShares.includes(candidate))) {
    const isDuplicate = share.backupId === usedShares[0]?.share.backupId;
    output.warn(`skipped ${name}: ${isDuplicate ? 'it is a duplicate' : `it belongs to backup ${share.backupId}`}`);
  }
  writeSecret(file, secret);
  if (isPipe(file)) return exitCodes.ok;
  output.confirmation({ file, bytes: secret.length }, () => `the secret was written to ${file}`);
  return exitCodes.ok;
};
