/**
 * The dealer shares secrets among holders from the admin workstation. Validators receive nothing that they can decrypt.
 * The workstation keeps no copy, because remote holders confirm without it, so it could not tell when to delete one.
 *
 * Splitting does not happen on a validator, because the secret would then remain on its disk, in its log, in backups
 * and in recorded traffic, next to the key. The sealed shares have the same format either way, so a holder cannot tell
 * who sealed them. Trade-off: a share cannot be resealed for a holder who lost their key, so the holders must reshare.
 *
 * To *seal* a share is to encrypt it for its holder's public key. A *dealing* is the set of shares from one split of a
 * secret.
 */
import { fromBase64, toBase64, toHex } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import type { Signer } from '../../protocol/cryptoTypes.ts';
import type { ClientKey } from '../../protocol/delivery/dealerVerbs.ts';
import { buildManifest, type DealtSecret, dealSecret, type ShareRecipient } from '../../protocol/delivery/dealing.ts';
import { DeliveryError, publicKeyBytes } from '../../protocol/delivery/limits.ts';
import {
  findApprovingAdmin,
  type Manifest,
  type SignedHolderSet,
  signDocument,
  verifyDocument,
} from '../../protocol/delivery/signed.ts';
import type { Envelope } from '../../protocol/membership/envelope.ts';
import type { AdminProof } from '../../protocol/membership/types.ts';
import type { GivenRequest, VerbReply } from '../../protocol/verbs.ts';
import type { Random } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';

type DealerMethod = 'delivery.keys' | 'delivery.deposit' | 'delivery.secret' | 'delivery.reshare';

export interface DealerOptions {
  /** Sends a request, as an operator, to the validator that stores the deliveries. */
  readonly ask: <V extends DealerMethod>(verb: V, message: GivenRequest<V>) => Promise<VerbReply<V>>;
  /** The cluster ID. */
  readonly cluster: string;
  /** The cluster's public system key (`U…`). */
  readonly systemKey: string;
  /** Signs with an administrator's or an operator's key. */
  readonly signer: Signer;
  /** The administrator's authorisation, or undefined for an operator. */
  readonly adminProof?: Envelope | undefined;
  /** Administrator authorisations that this machine has already verified. */
  readonly known?: readonly AdminProof[];
  /**
   * Rejects keys whose approval cannot be verified locally, because a malicious validator could substitute its own key.
   */
  readonly onlySigned?: boolean | undefined;
  /** Decides whether to accept unverified keys, before anything is sealed for them. By default they are accepted. */
  readonly believes?: ((keys: readonly HolderKey[]) => Promise<boolean>) | undefined;
  /** The clock that provides the timestamps. */
  readonly clock: Pick<Clock, 'now'>;
  /** The source of randomness for splitting and encrypting. */
  readonly random: Random;
  /** The caller's identity, for the audit log. */
  readonly by?: string;
}

/** A holder's key and its level of trust. */
export interface HolderKey extends ShareRecipient {
  /**
   * `signed`: an administrator's signature was verified locally. `claimed`: the validators report an approval but have
   * no signature, as in releases 0.2 and 0.3. `unsigned`: the key is not approved.
   */
  readonly standing: 'signed' | 'claimed' | 'unsigned';
}

/** The result of splitting a secret: its backup ID and the holders of its shares. */
export interface SharedSecret {
  /** The ID with which the holders request their shares. */
  readonly backupId: string;
  /** Each holder's key, and the ID of its delivery. */
  readonly holders: readonly (HolderKey & { readonly deliveryId: string })[];
}

/** The result of starting a resharing: the new holders and the validator's reply. */
export interface Reshared {
  /** The new holders and their keys. */
  readonly holders: readonly HolderKey[];
  /** The validator's reply, with the progress of the resharing. */
  readonly reply: VerbReply<'delivery.reshare'>;
}

/** Maximum size of the sealed shares in one request, so that it fits in a NATS message with base64 and the manifest. */
const batchBytesMax = 400_000;

export class Dealer {
  readonly #options: DealerOptions;

  constructor(options: DealerOptions) {
    this.#options = options;
  }

  /**
   * Returns the keys of these holders, in the same order.
   * @throws DeliveryError if a holder is not registered
   */
  async keysOf(names: readonly string[]): Promise<readonly HolderKey[]> {
    const { clients } = await this.#options.ask('delivery.keys', { clients: names });
    const keysByName = new Map(clients.map((entry) => [entry.client_id, entry]));
    const unknownNames = names.filter((name) => !keysByName.has(name));
    if (unknownNames.length > 0)
      throw new DeliveryError('CLIENT_UNKNOWN', `register these clients first: ${unknownNames.join(', ')}`, {
        clients: unknownNames,
      });
    const keys = names.flatMap((name) => {
      const clientKey = keysByName.get(name);
      return clientKey === undefined ? [] : [this.#verifyKey(clientKey)];
    });
    if (this.#options.onlySigned)
      rejectUnsignedKeys(keys.filter(({ standing: trustLevel }) => trustLevel !== 'signed'));
    return keys;
  }

  #verifyKey({ approved, client_id: clientId, public_key, signed }: ClientKey): HolderKey {
    const recipient = { clientId, publicKey: fromBase64(public_key) };
    const isSigned = signed !== undefined && findApprovingAdmin(this.#options, recipient, signed) !== undefined;
    if (signed !== undefined && !isSigned)
      throw new DeliveryError(
        'SIGNATURE_INVALID',
        `no administrator has signed the key that the server returned for '${clientId}'`,
      );
    if (isSigned) return { ...recipient, standing: 'signed' };
    return { ...recipient, standing: approved ? 'claimed' : 'unsigned' };
  }

  /**
   * Splits a secret, seals each share for its holder and deposits the shares with the validators.
   * @throws ShareError, DeliveryError, in which case nothing is shared
   */
  async share(secret: Uint8Array, threshold: number, to: readonly string[]): Promise<SharedSecret> {
    const { adminProof, clock, random, systemKey } = this.#options;
    const keys = await this.keysOf(to);
    if (adminProof !== undefined)
      rejectUnsignedKeys(keys.filter(({ standing: trustLevel }) => trustLevel === 'unsigned'));
    await this.#confirmUnverifiedKeys(keys);
    const options = { systemKey, now: Math.floor(clock.now()), random: (length: number) => random.bytes(length) };
    const dealing = await dealSecret(secret, threshold, keys, options);
    await this.#deposit(dealing);
    const holders = keys.map((key, index) => ({ ...key, deliveryId: dealing.deliveries[index]?.deliveryId ?? '' }));
    return { backupId: dealing.backupId, holders };
  }

  /** @throws DeliveryError when the caller does not accept the keys whose signature cannot be verified */
  async #confirmUnverifiedKeys(keys: readonly HolderKey[]): Promise<void> {
    const unverifiedKeys = keys.filter(({ standing: trustLevel }) => trustLevel !== 'signed');
    if (unverifiedKeys.length > 0 && (await this.#options.believes?.(unverifiedKeys)) === false)
      rejectUnsignedKeys(unverifiedKeys);
  }

  async #deposit(dealing: DealtSecret): Promise<void> {
    const { adminProof, ask, by: callerName, cluster, signer } = this.#options;
    const document = { ...buildManifest(dealing, cluster), ...(adminProof && { admin_proof: adminProof }) };
    const manifest = signDocument('manifest', document, signer);
    for (const { from, shares } of splitIntoBatches(dealing.deliveries.map(({ encryptedShare }) => encryptedShare))) {
      const part = { backup_id: dealing.backupId, from, shares: shares.map((share) => toBase64(share)) };
      await ask('delivery.deposit', {
        ...part,
        ...(from === 0 && { manifest }),
        ...(callerName !== undefined && { by: callerName }),
      });
    }
  }

  /**
   * Starts a resharing: signs the list of new holders and asks the current holders to contribute. If an operator left
   * an unsigned resharing in progress, this method signs it instead of starting another.
   * @throws DeliveryError
   */
  async reshare(backupId: string, threshold: number, to: readonly string[]): Promise<Reshared> {
    const { adminProof, ask, by: callerName, clock, cluster, random, signer } = this.#options;
    const secret = await ask('delivery.secret', { backup_id: backupId });
    const holders = await this.keysOf(to);
    // The server has no commitments for a replaced or outdated backup. Its refusal says which applies.
    if (secret.points === '') await ask('delivery.reshare', { backup_id: backupId, threshold, to });
    this.#verifySecretMetadata(secret);
    await this.#confirmUnverifiedKeys(holders);
    const document: SignedHolderSet = {
      cluster,
      backup_id: backupId,
      threshold,
      points: secret.points,
      sealed: secret.sealed,
      reshare_id: secret.reshare?.reshare_id ?? toHex(random.bytes(16)),
      to: holders.map(({ clientId, publicKey }) => ({ client_id: clientId, public_key: toBase64(publicKey) })),
      signed_at: Math.floor(clock.now()),
      ...(adminProof && { admin_proof: adminProof }),
    };
    const holderSet = signDocument('circle', document, signer);
    const request = {
      backup_id: backupId,
      threshold,
      to,
      circle: holderSet,
      ...(callerName !== undefined && { by: callerName }),
    };
    return { holders, reply: await ask('delivery.reshare', request) };
  }

  /**
   * Checks the server's data about a secret against what was signed when it was shared.
   * @throws DeliveryError
   */
  #verifySecretMetadata({ circle: holderSet, manifest, points, sealed }: VerbReply<'delivery.secret'>): void {
    const firstCommitment = (text: string): string => toHex(fromBase64(text).subarray(0, publicKeyBytes));
    const matchesSignatures =
      (manifest === undefined ||
        manifestMatchesSecret(verifyDocument('manifest', manifest, this.#options).document, points, sealed)) &&
      (holderSet === undefined ||
        holderSetMatchesSecret(
          verifyDocument('circle', holderSet, this.#options).document,
          firstCommitment(points),
          sealed,
        ));
    if (!matchesSignatures)
      throw new DeliveryError(
        'SIGNATURE_INVALID',
        'the server returned a different secret from the one that was signed',
      );
  }
}

/** @throws DeliveryError if `keys` is not empty */
const rejectUnsignedKeys = (keys: readonly HolderKey[]): void => {
  if (keys.length === 0) return;
  const clients = keys.map(({ clientId }) => clientId);
  const reason = `no administrator has signed the key of ${clients.join(', ')}: run isochron delivery register <name> on the machine that has keys/admin.nk`;
  throw new DeliveryError('APPROVAL_NEEDED', reason, { clients });
};

const manifestMatchesSecret = (manifest: Manifest, points: string, sealed: string): boolean =>
  manifest.points === points && toBase64(sha256(fromBase64(manifest.sealed))) === sealed;

/**
 * Checks that a signed holder set belongs to this secret. Resharing changes the commitments, but the first one must
 * stay the same.
 */
const holderSetMatchesSecret = (holderSet: SignedHolderSet, keyCommitment: string, sealed: string): boolean =>
  toHex(fromBase64(holderSet.points).subarray(0, publicKeyBytes)) === keyCommitment && holderSet.sealed === sealed;

/** Groups shares into batches that each fit in one message. */
const splitIntoBatches = (shares: readonly Uint8Array[]) => {
  const batches: { readonly from: number; readonly shares: Uint8Array[] }[] = [];
  let bytes = batchBytesMax;
  for (const [from, share] of shares.entries()) {
    if (bytes + share.length > batchBytesMax) {
      batches.push({ from, shares: [] });
      bytes = 0;
    }
    batches.at(-1)?.shares.push(share);
    bytes += share.length;
  }
  return batches;
};
