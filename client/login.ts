/** Reads a client's credentials from a node directory or a cluster directory. */
import { join } from 'node:path';
import { z } from 'zod';
import type { BusTls } from '../bus/nats/servers.ts';
import { FileError } from '../cluster/errors.ts';
import { readMembership, resolveTlsFiles } from '../cluster/files/clusterFiles.ts';
import { readText, readValidatedJson } from '../cluster/files/read.ts';
import { currentNodeServers, readCurrentServers } from '../cluster/files/servers/currentServers.ts';
import { validatorNamesOf } from '../protocol/membership/types.ts';
import { type Role, roles } from '../protocol/roles.ts';
import { LoginError } from './errors.ts';

/** The credentials of a member, or of `operator` or `viewer`, which have no `kexSecret` or MAC address. */
export interface ClientCredentials {
  readonly cluster: string;
  /** The member name. For `operator` and `viewer`, it equals the role. */
  readonly name: string;
  readonly role: Role;
  /** The server URL, `nats://host:port`. A remote server requires `tls://` or certificates. */
  readonly nats: string;
  /** All of the cluster's servers, in the order to try them. Default: only `nats`. */
  readonly servers?: readonly string[] | undefined;
  /** The validator names. If one of them does not respond, a request is sent to the next. */
  readonly validators?: readonly string[] | undefined;
  /** The nkey seed (`SU…`) for NATS authentication, as in `nats.nk`. */
  readonly natsSeed: string;
  /** The X25519 secret in hex, as in `kex.key`. It decrypts device keys. */
  readonly kexSecret?: string | undefined;
  /** The 6-byte MAC address, used as the default `deviceMac` in key requests. */
  readonly mac?: Uint8Array | undefined;
  readonly tls?: BusTls | undefined;
  /**
   * The cluster's public system key (`U…`), with which the client authenticates the validators. Token verifiers
   * and requests for device keys need it.
   */
  readonly systemKey?: string | undefined;
  /** The content of `membership.json`. With it, a token verifier knows from its start which validators are revoked. */
  readonly membership?: unknown;
}

/** @throws LoginError */
export const requireSystemKey = ({ systemKey }: ClientCredentials): string => {
  if (systemKey !== undefined) return systemKey;
  throw new LoginError(
    'login.systemKey',
    "expected the systemKey of the cluster's isochron.json, to verify the validators",
  );
};

/**
 * Reads a node's credentials from its directory (`nodes/<name>`), or the operator's from the cluster directory.
 * @throws LoginError
 */
export const readLogin = (directory: string): ClientCredentials => {
  try {
    return readCredentials(directory);
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    const { file, field, expected } = error.details;
    const reason = field === '' ? expected : `${field}: ${expected}`;
    throw new LoginError(`${file}`, `expected a file in a directory created by isochron init (${reason})`, error);
  }
};

const readCredentials = (directory: string): ClientCredentials => {
  const config = readValidatedJson(join(directory, 'isochron.json'), configSchema);
  const { cluster, name, role, nats } = config;
  const commonFields = {
    cluster,
    role,
    systemKey: config.systemKey,
    tls: resolveTlsFiles(directory, nats.tls),
  };
  const membership = join(directory, 'membership.json');
  if (name === undefined) {
    const natsSeed = readKey(directory, 'keys', `${role}.nk`);
    const { servers, url } = readCurrentServers({ config, dir: directory });
    const addresses = { nats: url, servers };
    return { ...commonFields, ...addresses, name: role, natsSeed, ...readOptionalMembership(membership, config) };
  }
  const { envelope, snapshot } = readMembership(membership, config);
  const { servers, url } = currentNodeServers(config, snapshot);
  return {
    ...commonFields,
    nats: url,
    servers,
    validators: validatorNamesOf(snapshot),
    membership: envelope,
    name,
    natsSeed: readKey(directory, 'nats.nk'),
    kexSecret: readKey(directory, 'kex.key'),
    mac: snapshot.members.find((member) => member.name === name)?.mac,
  };
};

/**
 * Returns the membership and the validator names, or no names if the membership is missing or invalid. An operator can
 * connect without them.
 */
const readOptionalMembership = (
  ...file: Parameters<typeof readMembership>
): Pick<ClientCredentials, 'membership' | 'validators'> => {
  try {
    const { envelope, snapshot } = readMembership(...file);
    return { membership: envelope, validators: validatorNamesOf(snapshot) };
  } catch {
    return { validators: [] };
  }
};

const readKey = (directory: string, ...names: readonly string[]): string => readText(join(directory, ...names)).trim();

const optionalPathSchema = z.string().optional();

/**
 * The `isochron.json` fields that a client needs. A cluster's file has no name or role. Unknown fields are ignored
 * because a newer version may have written the file.
 */
const configSchema = z.object({
  cluster: z.string(),
  name: z.string().optional(),
  role: z.enum(roles).default('operator'),
  systemKey: z.string(),
  nats: z.object({
    url: z.string(),
    servers: z.array(z.string()).optional(),
    tls: z.object({ caFile: optionalPathSchema, certFile: optionalPathSchema, keyFile: optionalPathSchema }).optional(),
  }),
});
