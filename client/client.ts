/**
 * A NATS client for the synchronisation service. It requests epochs, configurations, keys and tokens from any ready
 * validator or from a specific node.
 *
 * A name in parentheses, such as `get_current_epoch`, is the equivalent method of a node's local HTTP API (service.ts).
 */
import type { Bus } from '../bus/bus.ts';
import { RemoteError } from '../bus/errors.ts';
import { downloadMembership } from '../bus/membershipTransfer.ts';
import { connectNats } from '../bus/nats/transport.ts';
import { fromBase64, fromHex, toBase64, toHex } from '../protocol/bytes.ts';
import { computeTokenRequestProof, type FeatureBits, pseudonymOf } from '../protocol/identity/featureKeys.ts';
import { MacError, parseMac } from '../protocol/identity/identity.ts';
import { type KeyRequester, requestKeys } from '../protocol/identity/keyTransport.ts';
import { type DeriveRequest, type KeyRequest, measurementField } from '../protocol/identity/verbs.ts';
import { clientCallOptions, clientOptions, tokenVerifierOptions } from '../protocol/libraryOptions.ts';
import type { FeatureConfig } from '../protocol/messages.ts';
import { refuseUnknownOptions } from '../protocol/optionNames.ts';
import { featureConfigFromJson } from '../protocol/time/featureConfig.ts';
import type { EpochReply } from '../protocol/time/verbs.ts';
import { type Verb, type VerbReply, type VerbRequest, verbs } from '../protocol/verbs.ts';
import { createClock } from '../runtime/clock/clock.ts';
import { createRandom } from '../runtime/world/random.ts';
import { watchEpoch } from './epochWatch.ts';
import { LoginError, ReplyError } from './errors.ts';
import { createKeyRequester } from './keyRequester.ts';
import { type ClientCredentials, readLogin, requireSystemKey } from './login.ts';
import { withServerFailover } from './serverFailover.ts';
import { askService } from './service.ts';
import { openTokenVerifier, type TokenVerifier } from './tokenVerifier.ts';

export type { ClientCredentials };

export interface ClientOptions {
  /**
   * The credentials to connect with, or a directory that contains them: a node directory (`nodes/<name>`), or a cluster
   * directory for its operator. A client that uses a node's credentials cannot send requests to that same node.
   */
  readonly login: string | ClientCredentials;
  /** The NATS server URL, if it differs from the one in the credentials. */
  readonly nats?: string;
  /** The node that receives requests unless a call specifies another. Default: `any`, meaning any ready validator. */
  readonly node?: string;
  /**
   * Lets `connectClient`, `tokenVerifier` and `watchEpoch` succeed while the cluster is down. The client then connects in the
   * background. Until it has, requests fail, and a verifier rejects every token as `stale_view`. Default: false.
   */
  readonly startOffline?: boolean;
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
  refuseUnknownOptions('connectClient', options, clientOptions);
  const { login, nats, node, startOffline = false } = options;
  // In JavaScript `login` may be undefined, for example from an unset environment variable.
  if (!login) throw new LoginError('login', 'expected either keys or a directory created by isochron init');
  const credentials = typeof login === 'string' ? readLogin(login) : login;
  const servers = nats ?? (await fetchCurrentServers(login, credentials));
  const clock = createClock();
  const bus = await connectNats({
    cluster: credentials.cluster,
    node: credentials.name,
    role: credentials.role,
    verbs,
    servers,
    seed: credentials.natsSeed,
    clock,
    random: createRandom(),
    whenAway: startOffline ? 'wait' : 'fail',
    validators: credentials.validators?.filter((name) => name !== credentials.name) ?? [],
    ...(credentials.tls === undefined ? {} : { tls: credentials.tls }),
  });
  return new Client(withServerFailover(bus, servers, clock), credentials, node, startOffline);
};

/** Timeout for querying the local node. A busy node replies within this time, and a stopped one fails immediately. */
const localNodeTimeoutMs = 1_000;

/**
 * Returns the current server addresses. The local node knows them even if they changed after its files were written.
 */
const fetchCurrentServers = async (
  login: string | ClientCredentials,
  { name, nats, role, servers = [nats] }: ClientCredentials,
) => {
  // Only a node directory has a local node to query. Operators and viewers are named after their role.
  if (typeof login !== 'string' || name === role) return servers;
  // If the local node is not running, fall back to the addresses in its configuration files.
  const reply = await askService(login, 'get_servers', {}, { timeoutMs: localNodeTimeoutMs }).catch(() => undefined);
  const [scheme] = nats.split('://');
  return [...new Set([...(reply?.servers ?? []).map((server) => `${scheme}://${server}`), ...servers])];
};

/** A cluster client. Create one with `connectClient`. */
export class Client {
  readonly #bus: Bus;
  readonly #credentials: ClientCredentials;
  readonly #node: string;
  readonly #startOffline: boolean;
  #keyRequester: KeyRequester | undefined;

  constructor(bus: Bus, login: ClientCredentials, node = 'any', startOffline = false) {
    this.#bus = bus;
    this.#credentials = login;
    this.#node = node;
    this.#startOffline = startOffline;
  }

  /** Returns the current epoch, its start time, the tolerated epochs and the leader (`get_current_epoch`). */
  epoch(options?: CallOptions): Promise<EpochReply> {
    return this.#request('epoch.get', {}, options);
  }

  /**
   * Calls `listener` with the current epoch, and again whenever the epoch, the leader or `synchronized` changes.
   * `synchronized` is also false while the cluster is unreachable. Resolves with a function that unsubscribes.
   */
  watchEpoch(listener: (epoch: EpochReply) => void): Promise<() => void> {
    const source = { bus: this.#bus, clock: createClock(), startOffline: this.#startOffline };
    return watchEpoch({ ...source, fetchEpoch: () => this.epoch() }, listener);
  }

  /** Checks whether an epoch is within tolerance (`is_epoch_valid`). */
  async isEpochValid(epoch: number, options?: CallOptions): Promise<boolean> {
    return (await this.#request('epoch.valid', { epoch }, options)).valid;
  }

  /** Returns the current feature configuration (`get_feature_config`). */
  async featureConfig(options?: CallOptions): Promise<FeatureConfig> {
    return featureConfigFromJson(await this.#request('config.get', {}, options));
  }

  /**
   * Returns a device's keys, or undefined if there are none (`get_key_material`). A device may read only its own keys,
   * and a validator may read those of any device.
   * @throws NoSealKeyError if the credentials have no `kexSecret`
   */
  async keys(query: DeviceKeysQuery, options?: CallOptions): Promise<ClientKeys | undefined> {
    return this.#findKeys(this.#keyRequest(query), options);
  }

  /**
   * Returns the keys of a pseudonym, even if newer keys have replaced them, or undefined if they are unknown or have
   * expired. A validator's application uses this method to get exactly the keys that a device is using.
   * @param pseudonym 12 bytes, or hex
   * @throws NoSealKeyError if the credentials have no `kexSecret`
   */
  async keysByPseudonym(pseudonym: Uint8Array | string, options?: CallOptions): Promise<ClientKeys | undefined> {
    return this.#findKeys({ pseudonym: asHex(pseudonym) }, options);
  }

  async #findKeys(request: VerbRequest<'keys.get'>, options?: CallOptions): Promise<ClientKeys | undefined> {
    try {
      return await this.#requestKeys('keys.get', request, options);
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
    { nonce, features, featureVector, ...query }: DeriveKeysRequest,
    options?: CallOptions,
  ): Promise<ClientKeys> {
    const request = {
      ...this.#keyRequest(query),
      ...(nonce === undefined ? {} : { nonce: toHex(nonce) }),
      ...(features === undefined ? {} : { features: { count: features.count, bits: toBase64(features.packed) } }),
      ...(featureVector === undefined ? {} : { featureVector: Array.from(featureVector) }),
    };
    return this.#requestKeys('keys.derive', request, options);
  }

  /** Issues a token to the owner of these keys (`issue_mat_token`). Only a proof is sent, never the keys. */
  async issueToken({ featureKey, pseudonym, epoch, deviceMac }: ProvableKeys, options?: CallOptions): Promise<Token> {
    const proof = toHex(computeTokenRequestProof(asBytes(featureKey), epoch, asBytes(pseudonym)));
    const request = {
      devicePseudonym: asHex(pseudonym),
      epoch,
      proof,
      // The MAC address lets a validator find keys that another validator derived.
      ...(deviceMac === undefined ? {} : { deviceMac: asHex(deviceMac) }),
    };
    return toToken(await this.#request('mat.issue', request, options));
  }

  /** Checks whether a token is currently valid, and returns the reason if it is not (`verify_mat_token`). */
  verifyToken(
    token: Uint8Array | Pick<Token, 'bytes'> | ServiceToken,
    options?: CallOptions,
  ): Promise<TokenVerification> {
    const tokenObject = ArrayBuffer.isView(token) ? { bytes: token } : token;
    return this.#request(
      'mat.verify',
      { token: 'bytes' in tokenObject ? toBase64(tokenObject.bytes) : tokenObject.token },
      options,
    );
  }

  /**
   * Creates an offline token verifier, which follows key changes and revocations in the background. It rejects all
   * tokens once it may have missed revocations for `maxAgeMs`, which defaults to half of the token lifetime.
   */
  tokenVerifier(options: { readonly maxAgeMs?: number } = {}): Promise<TokenVerifier> {
    refuseUnknownOptions('tokenVerifier', options, tokenVerifierOptions);
    const random = createRandom();
    return openTokenVerifier(this.#bus, {
      clock: createClock(),
      random: (length) => random.bytes(length),
      maxAgeMs: options.maxAgeMs,
      startOffline: this.#startOffline,
      systemKey: requireSystemKey(this.#credentials),
      membership: this.#credentials.membership,
    });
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
    return (await this.#request('mat.revoke', { matId: asHex(toTokenId(token)) }, options)).revoked;
  }

  /** Waits for pending replies, then disconnects. */
  close(): Promise<void> {
    return this.#bus.drain();
  }

  async #request<V extends Verb>(
    verb: V,
    request: VerbRequest<V>,
    { node = this.#node, ...options }: CallOptions = {},
  ): Promise<VerbReply<V>> {
    refuseUnknownOptions('Client', options, clientCallOptions);
    const reply = verbs[verb].reply.safeParse(await this.#bus.ask(node, verb, request, options));
    if (!reply.success) throw new ReplyError(verb, reply.error.issues[0]?.message ?? 'invalid', reply.error);
    return reply.data as VerbReply<V>;
  }

  #requireKeyRequester(): KeyRequester {
    const fetchMembership = () => downloadMembership({ bus: this.#bus, clock: createClock() }, this.#node);
    this.#keyRequester ??= createKeyRequester(this.#credentials, fetchMembership);
    return this.#keyRequester;
  }

  #keyRequest({ epoch, deviceMac = this.#credentials.mac }: DeviceKeysQuery): KeyRequest {
    this.#requireKeyRequester();
    if (deviceMac === undefined) throw new MacError('deviceMac');
    const mac = typeof deviceMac === 'string' ? parseMac(deviceMac, 'deviceMac') : deviceMac;
    return { epoch, deviceMac: toHex(mac) };
  }

  /**
   * Requests keys and checks them against the pseudonym, which is derived from the feature key, the epoch and the
   * counter.
   */
  async #requestKeys(
    verb: 'keys.get' | 'keys.derive',
    request: VerbRequest<'keys.get'> & Pick<DeriveRequest, 'features' | 'featureVector'>,
    options?: CallOptions,
  ): Promise<ClientKeys> {
    const reply = await requestKeys(this.#requireKeyRequester(), request, (sent) => this.#request(verb, sent, options));
    const { featureKey, nonce, sessionKey } = reply.secrets;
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
      nonce,
      digest: fromHex(reply.digest),
      ...measurementField(request, reply),
    };
  }
}

export interface CallOptions {
  /** The node to send the request to, or `any` for any ready validator. Default: the client's `node`. */
  readonly node?: string;
  /** Request timeout in milliseconds. Default: 5,000. Maximum: 55,000. */
  readonly timeoutMs?: number;
  /** Cancels the call. */
  readonly signal?: AbortSignal;
}

export interface DeviceKeysQuery {
  /** The epoch that the keys belong to. */
  readonly epoch: number;
  /** The device's MAC address, as 6 bytes or as text such as `02:01:00:00:00:01`. Default: this device. */
  readonly deviceMac?: Uint8Array | string;
}

export interface DeriveKeysRequest extends DeviceKeysQuery {
  /**
   * A fresh 16-byte nonce. Default: the validator generates one. A member's keys always get a secret nonce from the
   * validator, so for a member this one only detects replays.
   */
  readonly nonce?: Uint8Array;
  /** Bits that both ends have derived from their radio channel. */
  readonly features?: FeatureBits;
  /** An alternative to `features`: one raw value per subcarrier, which the validator quantises. */
  readonly featureVector?: ArrayLike<number>;
}

/** A device's decrypted keys for one epoch. */
export interface ClientKeys {
  /** The epoch that the keys belong to. */
  readonly epoch: number;
  /** The device's 6-byte MAC address. */
  readonly deviceMac: Uint8Array;
  /** The validator that derived the keys. */
  readonly validator: string;
  /** The 16-byte nonce from which the keys were derived. Keep it as secret as the keys. */
  readonly nonce: Uint8Array;
  /** How many times keys were already derived for this device in this epoch. */
  readonly counter: number;
  /** The 32-byte feature key (K). */
  readonly featureKey: Uint8Array;
  /** The 32-byte session key (Ks). */
  readonly sessionKey: Uint8Array;
  /** The device's 12-byte pseudonym for this epoch. */
  readonly pseudonym: Uint8Array;
  /** A digest that both ends can compare to confirm that they have the same keys. */
  readonly digest: Uint8Array;
  /** The start of the keys' validity, in Unix milliseconds of cluster time. */
  readonly validFromMs: number;
  /** The end of the keys' validity, in Unix milliseconds of cluster time. */
  readonly validUntilMs: number;
  /**
   * Where the radio measurements that are mixed into the keys came from. With `test`, they are public values, so the
   * keys are protected only by the secret that the device and the validator share.
   */
  readonly channel: VerbReply<'keys.get'>['channel'];
  /** Whether the keys were derived from the call's `features` or `featureVector`. Absent if it had neither. */
  readonly measurement?: 'used' | 'ignored' | 'unknown';
}

/** The keys that entitle their owner to a token, as bytes or hex. A device may omit `deviceMac`. */
export interface ProvableKeys {
  /** The 32-byte feature key (K), with which the caller proves that it owns the pseudonym. */
  readonly featureKey: Uint8Array | string;
  /** The device's 12-byte pseudonym for the epoch. */
  readonly pseudonym: Uint8Array | string;
  /** The epoch that the keys belong to. */
  readonly epoch: number;
  /** The device's MAC address. Default: this device. */
  readonly deviceMac?: Uint8Array | string;
}

/** A token as returned by `askService`. */
export type ServiceToken = VerbReply<'mat.issue'>;

const asBytes = (value: Uint8Array | string): Uint8Array => (typeof value === 'string' ? fromHex(value) : value);
const asHex = (value: Uint8Array | string): string => (typeof value === 'string' ? value : toHex(value));

const toTokenId = (token: Parameters<Client['revokeToken']>[0]): Uint8Array | string => {
  if (typeof token === 'string' || ArrayBuffer.isView(token)) return token;
  return 'matId' in token ? token.matId : token.mat.matId;
};

/** An admission token (MAT). */
export interface Token {
  /** The encoded token (docs/wire.md). */
  readonly bytes: Uint8Array;
  /** The 16-byte token ID, which `revokeToken` accepts. */
  readonly matId: Uint8Array;
  /** The epoch for which the token was issued. */
  readonly epoch: number;
  /** When the token expires, in Unix milliseconds of cluster time. */
  readonly expiresAtMs: number;
  /** The region in which the token is valid. */
  readonly region: string;
  /** The validators that signed the token. */
  readonly issuers: readonly string[];
}

export type TokenVerification = VerbReply<'mat.verify'>;

/**
 * Returns true if the error means that the keys do not exist. UNKNOWN_VERB is excluded, although it also has status
 * 404.
 */
const isNotFound = (error: unknown): boolean =>
  error instanceof RemoteError && error.status === 404 && error.code !== 'UNKNOWN_VERB';

const toToken = ({ mat, token }: VerbReply<'mat.issue'>): Token => ({
  bytes: fromBase64(token),
  matId: fromHex(mat.matId),
  epoch: mat.epoch,
  expiresAtMs: mat.issuedAtMs + mat.ttlMs,
  region: mat.region,
  issuers: mat.issuers,
});
