/**
 * `.isochron/region.json` holds a folder's identity: its replica name (`region`), its sync group (`share`) and its
 * keys.
 */
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { z } from 'zod';
import { splitServerUrls, withoutCredentials } from '../../bus/nats/servers.ts';
import { FileError, UsageError } from '../../cluster/errors.ts';
import { readValidatedJson } from '../../cluster/files/read.ts';
import { secretFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { toHex } from '../../protocol/bytes.ts';
import type { Random } from '../../runtime/world/world.ts';
import { StoreError } from '../../storage/errors.ts';
import { withPort } from '../host/addresses.ts';
import { replicaNamePattern } from '../messages/change.ts';
import { generateGroupKey, isLegacyKey } from '../messages/groupKey.ts';
import { toTlsUrls } from '../messages/hosting.ts';
import { privateDirName } from '../messages/paths.ts';

const replicaConfigSchema = z.object({
  region: z.string().regex(replicaNamePattern),
  share: z.string().regex(replicaNamePattern),
  /** Seed of the replica's Ed25519 key, in hex. */
  key: z.string().regex(/^[0-9a-f]{64}$/),
  /** The key of an encrypted sync group, in hex. All its replicas have the same one. */
  shareKey: z
    .string()
    .regex(/^[0-9a-f]{64}$/)
    .optional(),
  /** Previous share keys, newest first. The key is rotated when a member is removed. */
  oldKeys: z.array(z.string().regex(/^[0-9a-f]{64}$/)).optional(),
  /** The signed entry that distributed the current key (server/keyring.ts). It lists the remaining members. */
  rotation: z.string().optional(),
  /** The server URLs, without credentials. Absent if the folder was set up without a key or an invitation. */
  nats: z.string().optional(),
  /**
   * The last value of `--nats`, without credentials, for a folder that has no `nats`. It replaces only the default URL,
   * because such a folder has always followed the environment variables.
   */
  lastNats: z.string().optional(),
  /**
   * The pinned CA key (`extractCompressedPublicKey`) of an `isochron replicate serve` server, in hex. The replica
   * authenticates there with its own key.
   */
  authority: z
    .string()
    .regex(/^[0-9a-f]{66}$/)
    .optional(),
});
export type ReplicaConfig = z.infer<typeof replicaConfigSchema>;

/** Whether `isochron replicate serve` generated the group's current key, or chose its recipients. */
export const needsKeyRotation = ({ authority: caKeyHex, shareKey }: ReplicaConfig): boolean =>
  caKeyHex !== undefined && shareKey !== undefined && isLegacyKey(shareKey);

export const syncGroupNameDefault = 'files';
const seedBytes = 32;

export const databasePathIn =
  (folder: string) =>
  (name: string): string =>
    join(folder, privateDirName, `${name}.sqlite`);

/**
 * Opens the folder's database.
 * @throws StoreError that names the folder if another process is already syncing it
 */
export const openExclusive = <T>(folder: string, open: () => T): T => {
  try {
    return open();
  } catch (error) {
    if (!(error instanceof StoreError) || error.code !== 'STORE_LOCKED') throw error;
    const hint = 'another process is already replicating this folder; see: isochron replicate status';
    throw new StoreError(error.code, folder, hint, error);
  }
};

export const replicaConfigPath = (folder: string): string => join(folder, privateDirName, 'region.json');
export const isReplicated = (folder: string): boolean => existsSync(replicaConfigPath(folder));

/** Converts an absolute path to its replicated path. */
export const toReplicatedPath = (folder: string, file: string): string =>
  relative(folder, file).split(sep).join('/').normalize('NFC');

/** Returns the synced folder that contains a path, if any. */
export const findReplicatedFolder = (path: string): string | undefined => {
  const parent = dirname(path);
  if (isReplicated(parent)) return parent;
  return parent === path ? undefined : findReplicatedFolder(parent);
};

/** @throws FileError if the folder is not replicated or its replica configuration is damaged */
export const readReplicaConfig = (folder: string): ReplicaConfig => {
  const file = replicaConfigPath(folder);
  if (!existsSync(folder)) throw new FileError(folder, '', 'expected a synced folder, but the path does not exist');
  if (!isReplicated(folder))
    throw new FileError(folder, '', 'expected a synced folder; set one up with: isochron replicate');
  return readValidatedJson(file, replicaConfigSchema);
};

/** Settings that are required on the first run and stored in the folder afterwards. */
export interface ReplicaSettings {
  readonly region: string | undefined;
  readonly share: string | undefined;
  /** Whether to generate a key for a new sync group. */
  readonly isEncrypted?: boolean;
  /** The value of `--nats`. */
  readonly nats?: string | undefined;
}

/** Resolves `--nats` for a hosted server. A new address without a port keeps the previous port. */
export const resolveHostedServers = (
  nats: string,
  { authority: caKeyHex, nats: storedUrls }: Pick<ReplicaConfig, 'authority' | 'nats'>,
): string => {
  const port = /:(\d+)(?:,|$)/.exec(storedUrls ?? '')?.[1];
  if (caKeyHex === undefined || port === undefined) return nats;
  return toTlsUrls(splitServerUrls(nats).map((url) => withPort(url.replace(/^\w+:\/\//, ''), Number(port))));
};

/**
 * Returns the folder's replica configuration, or a new, unsaved one if it has none.
 * @throws UsageError, FileError
 */
export const readOrBuildReplicaConfig = (folder: string, settings: ReplicaSettings, random: Random): ReplicaConfig => {
  const { isEncrypted = false, nats, region, share } = settings;
  const lastUrls = nats === undefined ? {} : { lastNats: splitServerUrls(nats).map(withoutCredentials).join(',') };
  if (isReplicated(folder)) {
    const existingFile = readReplicaConfig(folder);
    if (region !== undefined && region !== existingFile.region)
      throw new UsageError(
        `--region: this folder is already named '${existingFile.region}', not '${region}'; to join under a new name, move .isochron/ out of it`,
      );
    if (share !== undefined && share !== existingFile.share)
      throw new UsageError(`--share: this folder already belongs to '${existingFile.share}', not to '${share}'`);
    if (isEncrypted && existingFile.shareKey === undefined)
      throw new UsageError(
        `--encrypt: '${existingFile.share}' was created without encryption; for a new sync group, move .isochron/ out of this folder and choose another --share`,
      );
    if (existingFile.nats === undefined) return { ...existingFile, ...lastUrls };
    return nats === undefined ? existingFile : { ...existingFile, nats: resolveHostedServers(nats, existingFile) };
  }
  if (region === undefined) throw new UsageError('--region: give this folder a name, for example --region eu');
  const replicaConfig = {
    region,
    share: share ?? syncGroupNameDefault,
    key: toHex(random.bytes(seedBytes)),
    ...(isEncrypted ? { shareKey: generateGroupKey(random), nats } : lastUrls),
  };
  for (const option of ['region', 'share'] as const) checkNameOption(option, replicaConfig[option]);
  return replicaConfig;
};

/** @throws UsageError */
export const checkNameOption = (option: 'region' | 'share', name: string): void => {
  if (!replicaNamePattern.test(name))
    throw new UsageError(`--${option}: expected up to 32 lower-case letters, digits or dashes, got '${name}'`);
};

/**
 * Like `readOrBuildReplicaConfig`, but also saves the result.
 * @throws UsageError, FileError
 */
export const ensureReplicaConfig = (folder: string, settings: ReplicaSettings, random: Random): ReplicaConfig => {
  const replicaConfig = readOrBuildReplicaConfig(folder, settings, random);
  const stored = isReplicated(folder) ? readReplicaConfig(folder) : undefined;
  if (stored === undefined || replicaConfig.nats !== stored.nats || replicaConfig.lastNats !== stored.lastNats)
    writeReplicaConfig(folder, replicaConfig);
  return replicaConfig;
};

/** Number of server addresses to remember. A server's address depends on the client's network and may change. */
const addressesMax = 6;

export const saveAddresses = (folder: string, addresses: readonly string[]): void => {
  const replicaConfig = readReplicaConfig(folder);
  const storedUrls = (replicaConfig.nats ?? '').split(',');
  const currentUrls = toTlsUrls(addresses).split(',');
  const nats = [...new Set([...currentUrls, ...storedUrls])].slice(0, addressesMax).join(',');
  if (currentUrls.some((url) => !storedUrls.includes(url))) writeReplicaConfig(folder, { ...replicaConfig, nats });
};

/** Saves the keys of an encrypted sync group, current key first. */
export const saveShareKeys = (folder: string, [shareKey, ...oldKeys]: readonly string[], rotation: string): void =>
  writeReplicaConfig(folder, { ...readReplicaConfig(folder), shareKey, oldKeys, rotation });

/** Removes the replica configuration after a failed join. */
export const removeReplicaConfig = (folder: string): void => rmSync(replicaConfigPath(folder), { force: true });

export const writeReplicaConfig = (folder: string, replicaConfig: ReplicaConfig): void => {
  mkdirSync(join(folder, privateDirName), { recursive: true });
  writeFileAtomic(secretFile(replicaConfigPath(folder), `${JSON.stringify(replicaConfig)}\n`));
};
