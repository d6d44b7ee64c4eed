/**
 * The client for share holders. It requests a share, verifies its origin, decrypts it and proves that it could read it.
 *
 * A holder needs no cluster key. The backup ID is a digest of the shares, so a share is self-authenticating. It is
 * sealed for its holder, and a confirmation reveals nothing about it. A malicious server can therefore only withhold a
 * share. A holder that generated its own key learns its name and cluster from the first rejection. If the key lists
 * validators, only those are trusted. Trade-off: the holder must get the backup ID from a trusted source.
 *
 * Resharing needs more protection, because a server that could choose the new holders could collect the secret. Holders
 * therefore accept only a holder set signed by an administrator. They learn the system key with their first share, from
 * an HMAC that requires knowledge of the share, so a server cannot substitute another key. Trade-off: a holder without
 * an earlier share learns the system key from the old holders, whose parts carry a similar HMAC.
 *
 * Terms: a *backup* is one secret that was split into shares, and a *holder* is the client who keeps one share. To
 * *seal* is to encrypt for a holder's public key. In a *resharing*, each old holder splits its share into *parts*
 * (sub-shares) for the new holders. The *system key* is the cluster's root key, which authorises administrators.
 */
import { concatBytes, fromBase64, toBase64 } from '../../protocol/bytes.ts';
import { ed25519Verify, equalBytes } from '../../protocol/crypto.ts';
import { type Curve, openCurve } from '../../protocol/delivery/curve.ts';
import { computeSystemKeyTag } from '../../protocol/delivery/dealing.ts';
import {
  type HolderSet,
  readReshareInvitation,
  signShareEvidence,
  systemKeyMac,
  verifyResharedShare,
} from '../../protocol/delivery/holderSet.ts';
import { DeliveryError, reasonCharsMax, type Share, ShareError } from '../../protocol/delivery/limits.ts';
import { assembleShare, decodeSubShareBundle, isSubShareBundle, splitShare } from '../../protocol/delivery/reshare.ts';
import {
  confirmationProof,
  openShare,
  replySigningInput,
  requestSigningInput,
  type ShareContext,
  type SignedRequestKind,
  serverKeySigningInput,
} from '../../protocol/delivery/seal.ts';
import { readShare } from '../../protocol/delivery/share.ts';
import type { ContributionReply, DeliveryRecord, ShareReply } from '../../protocol/delivery/verbs.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { deliveryClientOptions } from '../../protocol/libraryOptions.ts';
import { decodeNkeyPublic } from '../../protocol/nkeys.ts';
import { refuseUnknownOptions } from '../../protocol/optionNames.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import type { Random } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { type DeliveryKey, DeliveryKeyError, publicKeyToLine } from './key.ts';
import { type CallLimits, type DeliveryTransport, type RetryOptions, retryDefaults, withRetries } from './transport.ts';

/** The levels that `logLevel` accepts, from the most to the least verbose. */
const logLevels = ['debug', 'info', 'warn', 'silent'] as const;

export type DeliveryLogLevel = 'debug' | 'info' | 'warn' | 'silent';

export interface DeliveryClientOptions extends Partial<RetryOptions> {
  /** The holder's key, which signs the requests and decrypts the shares. */
  readonly key: DeliveryKey;
  /** The connection to the delivery server. */
  readonly transport: DeliveryTransport;
  /** Timeout for one request in milliseconds. Default: 10 s. */
  readonly timeoutMs?: number;
  /** Receives one log line per step. The lines never contain secrets. */
  readonly log?: (level: DeliveryLogLevel, message: string) => void;
  /** The minimum level passed to `log`. Default: `info`. */
  readonly logLevel?: DeliveryLogLevel;
  /** Replaces the clock, for tests in virtual time. */
  readonly clock?: Clock;
  /** Replaces the source of randomness, for repeatable tests. */
  readonly random?: Random;
}

/** A share that has been received and verified, but not confirmed yet. */
export interface ReceivedShare {
  /** The ID of the delivery, which `status` and `reject` accept. */
  readonly deliveryId: string;
  /** The decrypted and verified share. */
  readonly share: Share;
}

/** A reply is not from a server of this cluster, or does not belong to this request. */
export class ServerUntrustedError extends IsochronError {
  constructor(reason: string) {
    super('SERVER_UNTRUSTED', 502, `the reply is not from a validator of this cluster: ${reason}`);
  }
}

/** The key file, written by release 0.2 or 0.3, lacks the system key that is needed to verify administrators. */
export class SystemKeyUnknownError extends IsochronError {
  constructor() {
    const location = "systemKey in the cluster directory's isochron.json";
    super(
      'SYSTEM_KEY_UNKNOWN',
      403,
      `this key does not include the cluster's system key, so the list of new holders cannot be verified: ask an administrator for it (${location}), and pass it with --system-key`,
    );
  }
}

/**
 * Extracts an ID from the error that the server returns for an already confirmed share.
 * @throws the same error if it lacks the ID
 */
const extractIdFromError = (error: unknown, name: 'delivery_id' | 'reshare_id'): string => {
  const detail = error instanceof IsochronError && error.code === 'WRONG_STATE' && error.details[name];
  if (typeof detail === 'string') return detail;
  if (detail === undefined && name === 'reshare_id')
    throw new DeliveryError('WRONG_STATE', 'no resharing of this backup is in progress');
  throw error;
};

/** @throws ServerUntrustedError */
const checkShareBackupId = (backupId: string, share: Share): Share => {
  if (share.backupId === backupId) return share;
  throw new ServerUntrustedError('it contains a share from a different backup');
};

/** Returns the temporary name, derived from the public key, that a holder uses until it learns its registered name. */
const provisionalClientId = (publicKey: Uint8Array): string => Buffer.from(publicKey).toString('base64url');

/** A confirmation has a proof if the share was received, and a reason if it was not. */
interface ConfirmationOutcome {
  readonly proof?: Uint8Array;
  readonly evidence?: Uint8Array | undefined;
  readonly reason?: string;
}

const defaultTimeoutMs = 10_000;
const nonceBytes = 16;

export class DeliveryClient {
  readonly #options: DeliveryClientOptions;
  readonly #curve: Curve = openCurve();
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #publicKey: Uint8Array;
  /** The holder's key. A missing client name and cluster ID are filled in from the server's `CLIENT_UNKNOWN` error. */
  #key: DeliveryKey;
  /** The server's clock offset, learned from a `REQUEST_EXPIRED` error. */
  #clockOffsetMs = 0;
  /** The most recently verified server key, with its expiry and proof. */
  #verifiedServerKey = '';

  constructor(options: DeliveryClientOptions) {
    refuseUnknownOptions('DeliveryClient', options, deliveryClientOptions);
    this.#options = options;
    this.#clock = options.clock ?? createClock();
    this.#random = options.random ?? createRandom();
    this.#key = options.key;
    this.#publicKey = this.#curve.publicKey(options.key.secret);
  }

  /**
   * Fetches this holder's share of a backup. Store the share and then call `confirm`, which makes the server delete its
   * copy.
   * @throws ServerUntrustedError, DecryptionError, ShareError, and server errors with their `code`
   */
  async request(backupId: string, signal?: AbortSignal): Promise<ReceivedShare> {
    const { nonce, reply } = await this.#requestShare(backupId, signal);
    return this.#verifyAndDecrypt(backupId, reply, nonce, signal);
  }

  #requestShare(id: string, signal?: AbortSignal): Promise<{ readonly nonce: string; readonly reply: ShareReply }> {
    const client_public_key = toBase64(this.#publicKey);
    return this.#callWithRetries(signal, async (limits) => {
      const signedFields = this.#sign('request', [id, this.#publicKey]);
      const message = { ...signedFields, backup_id: id, client_public_key };
      return { nonce: signedFields.nonce, reply: await this.#options.transport.request(message, limits) };
    });
  }

  /**
   * Fetches the shares of up to 50 backups, in one request unless they are large. Rejected backups are omitted from the
   * result; call `request` for the reason. Each share must be confirmed separately.
   */
  async requestAll(backupIds: readonly string[], signal?: AbortSignal): Promise<readonly ReceivedShare[]> {
    const client_public_key = toBase64(this.#publicKey);
    const { nonce, reply } = await this.#callWithRetries(signal, async (limits) => {
      const signedFields = this.#sign('batch', [this.#publicKey, ...backupIds]);
      const message = { ...signedFields, backup_ids: [...backupIds], client_public_key };
      return { nonce: signedFields.nonce, reply: await this.#options.transport.requestBatch(message, limits) };
    });
    // A backup ID authenticates a share only if the holder has supplied it. A server could invent a secret and its ID.
    if ([...reply.shares, ...reply.refused].some(({ backup_id }) => !backupIds.includes(backup_id)))
      throw new ServerUntrustedError('it names a backup that was not requested');
    const remainingIds = reply.refused.filter(({ code }) => code === 'BATCH_FULL').map(({ backup_id }) => backup_id);
    for (const { backup_id, code, message } of reply.refused)
      if (code !== 'BATCH_FULL') this.#log('warn', `${backup_id}: ${code}: ${message}`);
    const receivedShares = await Promise.all(
      reply.shares.map((share) => this.#verifyAndDecrypt(share.backup_id, share, nonce, signal)),
    );
    return remainingIds.length === 0
      ? receivedShares
      : [...receivedShares, ...(await this.requestAll(remainingIds, signal))];
  }

  /** @throws ServerUntrustedError, DecryptionError, ShareError */
  async #verifyAndDecrypt(
    backupId: string,
    reply: ShareReply,
    nonce: string,
    signal?: AbortSignal,
  ): Promise<ReceivedShare> {
    this.#log('info', `received a share of ${backupId}`);
    const ciphertext = fromBase64(reply.encrypted_share);
    if (this.#key.validators.length > 0) this.#verifyReply(backupId, reply, nonce, ciphertext);
    try {
      return this.#openShare(backupId, reply, ciphertext);
    } catch (error) {
      await this.reject(reply.delivery_id, error instanceof Error ? error.message : 'unreadable', signal);
      throw error;
    }
  }

  /**
   * Decrypts a reply that was received earlier, for example from a queue. The share is authentic regardless of the
   * sender, because the backup ID is a digest of the shares. Pass the ID that you expect, never one from the reply.
   * @throws DecryptionError, ShareError, DeliveryKeyError
   */
  open(backupId: string, reply: ShareReply): ReceivedShare {
    if (this.#key.clientId === '') throw new DeliveryKeyError('cannot decrypt the reply: the key has no clientId');
    return this.#openShare(backupId, reply, fromBase64(reply.encrypted_share));
  }

  /** @throws DecryptionError, ShareError, DeliveryError */
  #openShare(backupId: string, reply: ShareReply, ciphertext: Uint8Array): ReceivedShare {
    const bytes = this.#decrypt(backupId, reply, ciphertext);
    const share = isSubShareBundle(bytes)
      ? this.#assembleResharedShare(backupId, bytes)
      : checkShareBackupId(backupId, readShare(bytes));
    const { delivery_id: deliveryId, system_key: systemKey = '', system_key_proof: proof = '' } = reply;
    if (equalBytes(computeSystemKeyTag(share.bytes, deliveryId, systemKey), fromBase64(proof)))
      this.#learnSystemKey(systemKey);
    return { deliveryId, share };
  }

  /** Assembles a share from the old holders' parts, and verifies it against the signed holder set if there is one. */
  #assembleResharedShare(backupId: string, bytes: Uint8Array): Share {
    const contributions = decodeSubShareBundle(bytes);
    const { clientId, cluster, secret } = this.#key;
    const { share: assembledShare, values } = assembleShare(contributions, clientId, secret);
    // Verify the backup ID before trusting the system key in this reply. Otherwise, a malicious server could get its
    // own key trusted by sending valid sub-shares of a different secret.
    const share = checkShareBackupId(backupId, assembledShare);
    const { circle: holderSet, parts, system_key: systemKey } = contributions;
    if (holderSet === undefined || systemKey === undefined) {
      this.#log(
        'warn',
        `no administrator has signed the holder list for ${backupId}, so it may not contain the original secret`,
      );
      return share;
    }
    const hasValidMacs = parts.every(({ mark: mac }, index) => {
      const value = values[index];
      return mac !== undefined && value !== undefined && equalBytes(mac, systemKeyMac(value, systemKey));
    });
    if (hasValidMacs) this.#learnSystemKey(systemKey);
    if (this.#key.systemKey === undefined)
      this.#log(
        'warn',
        `the signer of the holder list for ${backupId} cannot be verified as the cluster's administrator`,
      );
    const trustedSystemKey = this.#key.systemKey ?? systemKey;
    verifyResharedShare(JSON.parse(holderSet), share, this.#publicKey, { cluster, systemKey: trustedSystemKey });
    return share;
  }

  /** Stores the cluster's system key on first use. A stored key is never replaced. */
  #learnSystemKey(systemKey: string): void {
    if (this.#key.systemKey === undefined) this.#key = { ...this.#key, systemKey };
  }

  /** The cluster's public system key, once it is known from the key file or from a share. Store it with the key. */
  get systemKey(): string | undefined {
    return this.#key.systemKey;
  }

  /** @throws DecryptionError */
  #decrypt(id: string, reply: ShareReply, ciphertext: Uint8Array): Uint8Array {
    return openShare(this.#curve, this.#key.secret, ciphertext, this.#shareContext(id, reply), this.#publicKey);
  }

  #shareContext(backupId: string, { delivery_id: deliveryId, share, timestamp }: ShareReply): ShareContext {
    return { deliveryId, clientId: this.#key.clientId, backupId, share, timestamp };
  }

  /** Proves that the share was read. Store the share first, because the server then deletes it. */
  async confirm({ deliveryId, share }: ReceivedShare, signal?: AbortSignal): Promise<void> {
    const evidence = share.isReshared && signShareEvidence(share, deliveryId);
    await this.#confirm(deliveryId, { proof: confirmationProof(share.bytes, deliveryId), evidence }, signal);
    this.#log('info', `delivery ${deliveryId} confirmed`);
  }

  /**
   * Proves that a stored share can still be read, in case the server missed the confirmation or has asked for a new
   * proof. Returns the delivery ID.
   */
  async prove(share: Share, signal?: AbortSignal): Promise<string> {
    if (share.bytes.length === 0)
      throw new ShareError(
        'share',
        'the word list can recover the secret but is not enough for this proof: use the file or the QR code',
      );
    const deliveryId = await this.request(share.backupId, signal).then(
      (receivedShare) => receivedShare.deliveryId,
      (error: unknown) => extractIdFromError(error, 'delivery_id'),
    );
    await this.confirm({ deliveryId, share }, signal);
    return deliveryId;
  }

  /**
   * Contributes to a resharing by splitting this share among the new holders, without revealing the secret. `approve`
   * is first called with the new holders' verified names and keys. If it returns a falsy value, nothing is sent and the
   * result is undefined.
   * @throws the errors of `request`; WRONG_STATE if this backup is not being reshared; APPROVAL_NEEDED if no
   * administrator has signed the holder set; SYSTEM_KEY_UNKNOWN if the key lacks the system key
   */
  async contribute(
    share: Share,
    approve: (circle: HolderSet) => unknown,
    signal?: AbortSignal,
  ): Promise<ContributionReply | undefined> {
    const { transport } = this.#options;
    const send = transport.contribute?.bind(transport);
    if (send === undefined) throw new TypeError('this transport cannot send parts of a share');
    // Prove possession of the share first. Only then does the server reply to a share request with the resharing
    // invitation.
    await this.prove(share, signal);
    const id = await this.#requestShare(share.backupId, signal).then(
      ({ reply }) => reply.delivery_id,
      (error: unknown) => extractIdFromError(error, 'reshare_id'),
    );
    const { nonce, reply } = await this.#requestShare(id, signal);
    const ciphertext = fromBase64(reply.encrypted_share);
    if (this.#key.validators.length > 0) this.#verifyReply(id, reply, nonce, ciphertext);
    const { cluster, systemKey } = this.#key;
    if (systemKey === undefined) throw new SystemKeyUnknownError();
    const trust = { cluster, systemKey, nowMs: this.#clock.now() };
    const holderSet = readReshareInvitation(this.#decrypt(id, reply, ciphertext), share, trust);
    if (!(await approve(holderSet))) return undefined;
    const { points, parts, values } = splitShare(share, holderSet, (length) => this.#random.bytes(length));
    const systemKeyMacs = toBase64(concatBytes(...values.map((value) => systemKeyMac(value, systemKey))));
    return this.#callWithRetries(signal, async (limits) => {
      const signedFields = this.#sign('contribute', [id, points, ...parts]);
      const message = {
        ...signedFields,
        reshare_id: id,
        points: toBase64(points),
        parts: parts.map(toBase64),
        marks: systemKeyMacs,
      };
      return send(message, limits);
    });
  }

  /** Reports that a share could not be read or stored, so that the next request starts a new attempt. */
  async reject(deliveryId: string, reason: string, signal?: AbortSignal): Promise<void> {
    await this.#confirm(deliveryId, { reason: reason.slice(0, reasonCharsMax) }, signal);
    this.#log('warn', `delivery ${deliveryId} rejected: ${reason}`);
  }

  /** Fetches a share, passes it to `save`, and confirms it if `save` succeeds. */
  async receive(backupId: string, save: (share: Share) => unknown, signal?: AbortSignal): Promise<ReceivedShare> {
    const receivedShare = await this.request(backupId, signal);
    try {
      await save(receivedShare.share);
    } catch (error) {
      await this.reject(receivedShare.deliveryId, 'the client could not store it', signal);
      throw error;
    }
    await this.confirm(receivedShare, signal);
    return receivedShare;
  }

  /** Returns the server's record of one of this holder's deliveries. */
  async status(deliveryId: string, signal?: AbortSignal): Promise<DeliveryRecord> {
    return this.#callWithRetries(signal, (limits) =>
      this.#options.transport.status({ ...this.#sign('status', [deliveryId]), delivery_id: deliveryId }, limits),
    );
  }

  /** Closes the transport. */
  close(): Promise<void> {
    return this.#options.transport.close();
  }

  async #confirm(
    deliveryId: string,
    { evidence, proof, reason = '' }: ConfirmationOutcome,
    signal?: AbortSignal,
  ): Promise<void> {
    const isReceived = proof !== undefined;
    await this.#callWithRetries(signal, (limits) => {
      const signedValues = [deliveryId, Uint8Array.of(isReceived ? 1 : 0), proof ?? new Uint8Array(), reason];
      const message = {
        ...this.#sign('confirm', signedValues),
        delivery_id: deliveryId,
        received_successfully: isReceived,
        ...(isReceived ? { proof: toBase64(proof) } : { reason }),
        ...(evidence === undefined ? {} : { evidence: toBase64(evidence) }),
      };
      return this.#options.transport.confirm(message, limits);
    });
  }

  /**
   * Signs a request with a fresh nonce. Call it for every attempt, because the server accepts each signed request only
   * once.
   */
  #sign(kind: SignedRequestKind, signedValues: readonly (string | Uint8Array)[]) {
    const { clientId, cluster, secret } = this.#key;
    const fields = {
      client_id: clientId || provisionalClientId(this.#publicKey),
      nonce: toBase64(this.#random.bytes(nonceBytes)),
      timestamp: Math.floor(this.#clock.now() + this.#clockOffsetMs),
    };
    return {
      ...fields,
      signature: toBase64(this.#curve.sign(secret, requestSigningInput(cluster, kind, fields, signedValues))),
    };
  }

  #callWithRetries<T>(signal: AbortSignal | undefined, run: (limits: CallLimits) => Promise<T>): Promise<T> {
    const { timeoutMs = defaultTimeoutMs, ...policy } = { ...retryDefaults, ...this.#options };
    const onRetry = (error: unknown, waitMs: number): void => {
      const isStale = error instanceof IsochronError && error.code === 'REQUEST_EXPIRED';
      if (isStale) this.#clockOffsetMs = Number(error.details.now) - this.#clock.now() || 0;
      this.#log(isStale ? 'info' : 'warn', `retrying in ${Math.round(waitMs)} ms: ${errorText(error)}`);
    };
    const retryContext = { ...policy, clock: this.#clock, random: this.#random, signal, onRetry };
    const call = (): Promise<T> => run({ timeoutMs, signal });
    const retryWithRegisteredName = (error: unknown): Promise<T> => {
      this.#adoptClientIdFromError(error);
      return call();
    };
    return withRetries(() => call().catch(retryWithRegisteredName), retryContext);
  }

  /**
   * Learns the client name and cluster from a `CLIENT_UNKNOWN` error.
   * @throws the same error if it is of another kind, or DeliveryError if the key is not registered
   */
  #adoptClientIdFromError(error: unknown): void {
    if (this.#key.clientId !== '' || !(error instanceof IsochronError) || error.code !== 'CLIENT_UNKNOWN') throw error;
    const { client_id: clientId, cluster } = error.details;
    if (typeof clientId !== 'string' || typeof cluster !== 'string') {
      const hint = `isochron delivery register <name> --key ${publicKeyToLine(this.#publicKey)}`;
      throw new DeliveryError('CLIENT_UNKNOWN', `this key is not registered yet; ask an administrator to run: ${hint}`);
    }
    this.#key = { ...this.#key, clientId, cluster };
  }

  /** @throws ServerUntrustedError */
  #verifyReply(backupId: string, reply: ShareReply, nonce: string, ciphertext: Uint8Array): void {
    const serverKey = fromBase64(reply.server_key);
    this.#verifyServerKey(reply, serverKey);
    if (reply.server_key_until < this.#clock.now() + this.#clockOffsetMs)
      throw new ServerUntrustedError('its key has expired');
    const context = this.#shareContext(backupId, reply);
    const signedBytes = replySigningInput(this.#key.cluster, context, nonce, ciphertext);
    if (!ed25519Verify(serverKey, signedBytes, fromBase64(reply.signature)))
      throw new ServerUntrustedError('its signature is invalid');
  }

  /**
   * Checks that a validator signed the server key. The result is cached for each key, which lasts a month.
   * @throws ServerUntrustedError
   */
  #verifyServerKey({ server_key, server_key_until, server_key_proof }: ShareReply, serverKey: Uint8Array): void {
    const cacheKey = `${server_key} ${server_key_until} ${server_key_proof}`;
    if (cacheKey === this.#verifiedServerKey) return;
    const { cluster, validators } = this.#key;
    const signedKey = serverKeySigningInput(cluster, serverKey, server_key_until);
    const proof = fromBase64(server_key_proof);
    if (!validators.some((validator) => ed25519Verify(decodeNkeyPublic(validator), signedKey, proof)))
      throw new ServerUntrustedError('its key is not signed by any validator listed in this key file');
    this.#verifiedServerKey = cacheKey;
  }

  #log(level: DeliveryLogLevel, message: string): void {
    const { log, logLevel = 'info' } = this.#options;
    if (logLevels.indexOf(level) >= logLevels.indexOf(logLevel)) log?.(level, message);
  }
}
