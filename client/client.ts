/**
 * A NATS client for the synchronisation service. It requests epochs, configurations, keys and tokens from any ready
 * validator or from a specific node.
 */
import { join } from 'node:path';
import { z } from 'zod';
import type { Bus } from '../bus/bus.ts';
import { RemoteError } from '../bus/errors.ts';
import type { BusTls } from '../bus/nats/servers.ts';
import { connectNats } from '../bus/nats/transport.ts';
import { FileError } from '../cluster/errors.ts';
import { readMembership, resolveTlsFiles } from '../cluster/files/clusterFiles.ts';
import { readText, readValidatedJson } from '../cluster/files/read.ts';
import { fromBase64, fromHex, toBase64, toHex } from '../protocol/bytes.ts';
import { x25519Agree, x25519Public } from '../protocol/crypto.ts';
import { type FeatureBits, matProof, pseudonymOf } from '../protocol/identity/featureKeys.ts';
import { MacError, parseMac } from '../protocol/identity/identity.ts';
import { openKeys } from '../protocol/identity/seal.ts';
import { clientCallOptions, clientOptions } from '../protocol/libraryOptions.ts';
import { validatorNamesOf } from '../protocol/membership/types.ts';
import type { FeatureConfig } from '../protocol/messages.ts';
import { warnAboutUnknownOptions } from '../protocol/optionNames.ts';
import { type Role, roles } from '../protocol/roles.ts';
import { featureConfigFromJson } from '../protocol/time/featureConfig.ts';
import type { EpochReply } from '../protocol/time/verbs.ts';
import { type Verb, type VerbReply, type VerbRequest, verbs } from '../protocol/verbs.ts';
import { createClock } from '../runtime/clock/clock.ts';
import { createRandom } from '../runtime/world/random.ts';
import { LoginError, NoSealKeyError, ReplyError } from './errors.ts';
import { askService } from './service.ts';

export interface ClientOptions {
  /**
   * A node directory (`nodes/<name>`), a cluster directory (to connect as its operator), or explicit credentials. A
   * node does not receive its own requests, so use other credentials to address it by name.
   */
  readonly login: string | ClientLogin;
  /** The NATS server URL, if it differs from the one in the credentials. */
  readonly nats?: string;
  /** The node that receives requests unless a call specifies another. Default: `any`, meaning any ready validator. */
  readonly node?: string;
}

/**
 * Connects to a cluster.
 *
 * ```js
 * const client = await connectClient({ login: 'lab/nodes/device-1' });
 * const { epoch } = await client.epoch();
 * ```
 * @throws LoginError, BusUnavailableError, BusDeniedError, TlsRequiredError
 */
export const connectClient = async (options: ClientOptions): Promise<Client> => {
  warnAboutUnknownOptions('connectClient', options, clientOptions);
  const { login, nats, node } = options;
  // In JavaScript `login` may be undefined, for example from an unset environment variable.
  if (!login) throw new LoginError('login', 'expected either keys or a directory created by isochron init');
  const credentials = typeof login === 'string' ? readLogin(login) : login;
  const bus = await connectNats({
    cluster: credentials.cluster,
    node: credentials.name,
    role: credentials.role,
    servers: nats ?? (await fetchCurrentServers(login, credentials)),
    seed: credentials.natsSeed,
    clock: createClock(),
    random: createRandom(),
    validators: credentials.validators?.filter((name) => name !== credentials.name) ?? [],
    ...(credentials.tls === undefined ? {} : { tls: credentials.tls }),
  });
  return new Client(bus, credentials, node);
};

/** Timeout for querying the local node. A busy node replies within this time, and a stopped one fails immediately. */
const localNodeTimeoutMs = 1_000;

/**
 * Returns the current server addresses. The local node knows them even if they changed after its files were written.
 */
const fetchCurrentServers = async (
  login: string | ClientLogin,
  { name, nats, role, servers = [nats] }: ClientLogin,
) => {
  if (typeof login !== 'string' || name === role) return servers;
  const reply = await askService(login, 'get_servers', {}, { timeoutMs: localNodeTimeoutMs }).catch(() => undefined);
  const [scheme] = nats.split('://');
  return [...new Set([...(reply?.servers ?? []).map((server) => `${scheme}://${server}`), ...servers])];
};

/** A cluster client. Create one with `connectClient`. */
export class Client {
  readonly #bus: Bus;
  readonly #credentials: ClientLogin;
  readonly #node: string;

  constructor(bus: Bus, login: ClientLogin, node = 'any') {
    this.#bus = bus;
    this.#credentials = login;
    this.#node = node;
  }

  /** Returns the current epoch, its start time, the tolerated epochs and the leader (`get_current_epoch`). */
  epoch(options?: CallOptions): Promise<EpochReply> {
    return this.#ask('epoch.get', {}, options);
  }

  /** Checks whether an epoch is within tolerance (`is_epoch_valid`). */
  async isEpochValid(epoch: number, options?: CallOptions): Promise<boolean> {
    return (await this.#ask('epoch.valid', { epoch }, options)).valid;
  }

  /** Returns the current feature configuration (`get_feature_config`). */
  async featureConfig(options?: CallOptions): Promise<FeatureConfig> {
    return featureConfigFromJson(await this.#ask('config.get', {}, options));
  }

  /**
   * Returns a device's keys, or undefined if there are none (`get_key_material`). A device may read only its own keys,
   * and a validator may read those of any device.
   * @throws NoSealKeyError if the credentials have no `kexSecret`
   */
  async keys(query: KeyQuestion, options?: CallOptions): Promise<ClientKeys | undefined> {
    const request = this.#keyRequest(query);
    try {
      return this.#decryptKeys('keys.get', await this.#ask('keys.get', request, options));
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  }

  /**
   * Returns a device's keys, deriving them if they do not exist (`generate_or_get_key_material`).
   * @throws NoSealKeyError if the credentials have no `kexSecret`
   */
  async deriveKeys(
    { nonce, features, featureVector, ...query }: DeriveQuestion,
    options?: CallOptions,
  ): Promise<ClientKeys> {
    const request = {
      ...this.#keyRequest(query),
      ...(nonce === undefined ? {} : { nonce: toHex(nonce) }),
      ...(features === undefined ? {} : { features: { count: features.count, bits: toBase64(features.packed) } }),
      ...(featureVector === undefined ? {} : { featureVector: Array.from(featureVector) }),
    };
    return this.#decryptKeys('keys.derive', await this.#ask('keys.derive', request, options));
  }

  /** Issues a token to the owner of these keys (`issue_mat_token`). Only a proof is sent, never the keys. */
  async issueToken({ featureKey, pseudonym, epoch, deviceMac }: ProvableKeys, options?: CallOptions): Promise<Token> {
    const proof = toHex(matProof(bytesOf(featureKey), epoch, bytesOf(pseudonym)));
    const request = {
      devicePseudonym: hexOf(pseudonym),
      epoch,
      proof,
      // The MAC address lets a validator find keys that another validator derived.
      ...(deviceMac === undefined ? {} : { deviceMac: hexOf(deviceMac) }),
    };
    return tokenOf(await this.#ask('mat.issue', request, options));
  }

  /** Checks whether a token is currently valid, and returns the reason if it is not (`verify_mat_token`). */
  verifyToken(token: Uint8Array | Pick<Token, 'bytes'> | ServiceToken, options?: CallOptions): Promise<Verdict> {
    const tokenObject = ArrayBuffer.isView(token) ? { bytes: token } : token;
    return this.#ask(
      'mat.verify',
      { token: 'bytes' in tokenObject ? toBase64(tokenObject.bytes) : tokenObject.token },
      options,
    );
  }

  /**
   * Revokes a token on all validators (`revoke_mat_token`). Returns false if no validator knows a valid token with that
   * ID. Only validators and operators may call this.
   * @param token the token or its `matId`
   */
  async revokeToken(
    token: Uint8Array | string | Pick<Token, 'matId'> | ServiceToken,
    options?: CallOptions,
  ): Promise<boolean> {
    const isId = typeof token === 'string' || ArrayBuffer.isView(token);
    const matId = isId ? token : 'matId' in token ? token.matId : token.mat.matId;
    return (await this.#ask('mat.revoke', { matId: hexOf(matId) }, options)).revoked;
  }

  /** Waits for pending replies, then disconnects. */
  close(): Promise<void> {
    return this.#bus.drain();
  }

  async #ask<V extends Verb>(
    verb: V,
    request: VerbRequest<V>,
    { node = this.#node, ...options }: CallOptions = {},
  ): Promise<VerbReply<V>> {
    warnAboutUnknownOptions('Client', options, clientCallOptions);
    const reply = verbs[verb].reply.safeParse(await this.#bus.ask(node, verb, request, options));
    if (!reply.success) throw new ReplyError(verb, reply.error.issues[0]?.message ?? 'invalid', reply.error);
    return reply.data as VerbReply<V>;
  }

  #keyRequest({ epoch, deviceMac = this.#credentials.mac }: KeyQuestion): VerbRequest<'keys.get'> {
    if (this.#credentials.kexSecret === undefined) throw new NoSealKeyError(this.#credentials.name);
    if (deviceMac === undefined) throw new MacError('deviceMac');
    const mac = typeof deviceMac === 'string' ? parseMac(deviceMac, 'deviceMac') : deviceMac;
    return { epoch, deviceMac: toHex(mac) };
  }

  /** Decrypts the keys and checks them against the pseudonym, which is derived from K, the epoch and Ci. */
  #decryptKeys(verb: Verb, reply: VerbReply<'keys.get'>): ClientKeys {
    const secret = fromHex(this.#credentials.kexSecret ?? '', 32, 'kexSecret');
    const agree = (publicKey: Uint8Array) => x25519Agree(secret, publicKey);
    const { featureKey, sessionKey } = openKeys(fromBase64(reply.sealed), { publicKey: x25519Public(secret), agree });
    const { epoch, counter, validator, validFromMs, validUntilMs, channel } = reply;
    const pseudonym = pseudonymOf(featureKey, epoch, counter);
    if (toHex(pseudonym) !== reply.pseudonym) throw new ReplyError(verb, 'the keys do not match their pseudonym');
    return {
      epoch,
      counter,
      validator,
      validFromMs,
      validUntilMs,
      channel,
      featureKey,
      sessionKey,
      pseudonym,
      deviceMac: fromHex(reply.deviceMac),
      nonce: fromHex(reply.nonce),
      digest: fromHex(reply.digest),
    };
  }
}

export interface CallOptions {
  /** The node to send the request to, or `any` for any ready validator. Default: the client's `node`. */
  readonly node?: string;
  /** Request timeout in milliseconds. Default: 5,000. Maximum: 55,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

export interface KeyQuestion {
  readonly epoch: number;
  /** The device's MAC address, as 6 bytes or as text such as `02:01:00:00:00:01`. Default: this device. */
  readonly deviceMac?: Uint8Array | string;
}

export interface DeriveQuestion extends KeyQuestion {
  /** A fresh 16-byte nonce. Default: the validator generates one. */
  readonly nonce?: Uint8Array;
  /** Bits that both ends have derived from their radio channel. */
  readonly features?: FeatureBits;
  /** An alternative to `features`: one raw value per subcarrier, which the validator quantises. */
  readonly featureVector?: ArrayLike<number>;
}

/** A device's decrypted keys for one epoch. */
export interface ClientKeys {
  readonly epoch: number;
  readonly deviceMac: Uint8Array;
  /** The validator that derived the keys. */
  readonly validator: string;
  readonly nonce: Uint8Array;
  /** Ci: the number of earlier derivations for this device in this epoch. */
  readonly counter: number;
  /** K: the 32-byte feature key. */
  readonly featureKey: Uint8Array;
  /** Ks: the 32-byte session key. */
  readonly sessionKey: Uint8Array;
  /** The device's 12-byte pseudonym for this epoch. */
  readonly pseudonym: Uint8Array;
  /** A digest that both ends can compare to confirm that they have the same keys. */
  readonly digest: Uint8Array;
  /** Cluster time, Unix ms. */
  readonly validFromMs: number;
  readonly validUntilMs: number;
  /** Source of the channel bits. The `test` bits are public, so such keys depend only on the link secret. */
  readonly channel: VerbReply<'keys.get'>['channel'];
}

/** The keys that entitle their owner to a token, as bytes or hex. A device may omit `deviceMac`. */
export interface ProvableKeys {
  readonly featureKey: Uint8Array | string;
  readonly pseudonym: Uint8Array | string;
  readonly epoch: number;
  readonly deviceMac?: Uint8Array | string;
}

/** A token as returned by `askService`. */
export type ServiceToken = VerbReply<'mat.issue'>;

const bytesOf = (value: Uint8Array | string): Uint8Array => (typeof value === 'string' ? fromHex(value) : value);
const hexOf = (value: Uint8Array | string): string => (typeof value === 'string' ? value : toHex(value));

/** An admission token (MAT). */
export interface Token {
  /** The encoded token (docs/wire.md). */
  readonly bytes: Uint8Array;
  /** The 16-byte token ID, which `revokeToken` accepts. */
  readonly matId: Uint8Array;
  readonly epoch: number;
  /** Cluster time, Unix ms. */
  readonly expiresAtMs: number;
  readonly region: string;
  /** The validators that signed the token. */
  readonly issuers: readonly string[];
}

export type Verdict = VerbReply<'mat.verify'>;

/**
 * Returns true if the error means that the keys do not exist. UNKNOWN_VERB is excluded, although it also has status
 * 404.
 */
const isNotFound = (error: unknown): boolean =>
  error instanceof RemoteError && error.status === 404 && error.code !== 'UNKNOWN_VERB';

const tokenOf = ({ mat, token }: VerbReply<'mat.issue'>): Token => ({
  bytes: fromBase64(token),
  matId: fromHex(mat.matId),
  epoch: mat.epoch,
  expiresAtMs: mat.issuedAtMs + mat.ttlMs,
  region: mat.region,
  issuers: mat.issuers,
});

// ── Credentials ──

/** The credentials of a member, or of `operator` or `viewer`, which have no `kexSecret` or MAC address. */
export interface ClientLogin {
  readonly cluster: string;
  /** The member name. For `operator` and `viewer`, it equals the role. */
  readonly name: string;
  readonly role: Role;
  /** The server URL, `nats://host:port`. A remote server requires `tls://` or certificates. */
  readonly nats: string;
  /** All of the cluster's servers, in the order to try them. Default: only `nats`. */
  readonly servers?: readonly string[] | undefined;
  /** The validator names. If a request gets no reply, it is sent to each of them in turn. */
  readonly validators?: readonly string[] | undefined;
  /** The nkey seed (`SU…`) for NATS authentication, as in `nats.nk`. */
  readonly natsSeed: string;
  /** The X25519 secret in hex, as in `kex.key`. It decrypts device keys. */
  readonly kexSecret?: string | undefined;
  /** The 6-byte MAC address, used as the default `deviceMac` in key requests. */
  readonly mac?: Uint8Array | undefined;
  readonly tls?: BusTls | undefined;
}

/**
 * Reads a node's credentials from its directory (`nodes/<name>`), or the operator's from the cluster directory.
 * @throws LoginError
 */
export const readLogin = (directory: string): ClientLogin => {
  try {
    return readCredentials(directory);
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    const { file, field, expected } = error.details;
    const reason = field === '' ? expected : `${field}: ${expected}`;
    throw new LoginError(`${file}`, `expected a file in a directory created by isochron init (${reason})`, error);
  }
};

const readCredentials = (directory: string): ClientLogin => {
  const config = readValidatedJson(join(directory, 'isochron.json'), configSchema);
  const { cluster, name, role, nats } = config;
  const common = { cluster, role, nats: nats.url, servers: nats.servers, tls: resolveTlsFiles(directory, nats.tls) };
  const membership = join(directory, 'membership.json');
  if (name === undefined) {
    const natsSeed = readKey(directory, 'keys', `${role}.nk`);
    return { ...common, name: role, natsSeed, validators: readValidatorNames(membership, config) };
  }
  const { snapshot } = readMembership(membership, config);
  return {
    ...common,
    validators: validatorNamesOf(snapshot),
    name,
    natsSeed: readKey(directory, 'nats.nk'),
    kexSecret: readKey(directory, 'kex.key'),
    mac: snapshot.members.find((member) => member.name === name)?.mac,
  };
};

/**
 * Returns the validator names, or none if the membership is missing or invalid. Operators can connect without them,
 * because they are used only to retry unanswered requests.
 */
const readValidatorNames = (...membership: Parameters<typeof readMembership>): readonly string[] => {
  try {
    return validatorNamesOf(readMembership(...membership).snapshot);
  } catch {
    return [];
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
