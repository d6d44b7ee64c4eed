/**
 * Admission tokens (MATs): their IDs, their validation and the revocation set. A token is a short-lived proof, signed
 * by validators with the cluster's group key, that a device is admitted. It belongs to one epoch (a numbered interval
 * of cluster time), and names the device by a pseudonym that changes with each epoch.
 *
 * The first four bytes of `mat_id` identify the cluster. Without this prefix, a device that contacts the wrong cluster
 * would look like an attacker with a forged token. The other twelve bytes are random, which is enough for an ID that
 * lives for two epochs. Trade-off: a forger can choose between the results `wrong_cluster` and `bad_signature`. Both
 * reject the token, and a valid token is never rejected because of its prefix.
 */
import { concatBytes, fromBase64, toHex, utf8 } from '../bytes.ts';
import { equalBytes, sha256 } from '../crypto.ts';
import type { RandomBytes } from '../identity/identity.ts';
import type { Member } from '../membership/types.ts';
import type { Mat, Revocation } from '../messages.ts';
import { decodeMessage, verifyMessage } from '../wire.ts';
import { entryBytes, type RevocationEntry, sortById, withEntries } from './revocationList.ts';

/** The results of validation: `ok`, or the reason for rejection. */
export const matReasons = [
  'ok',
  'malformed',
  'wrong_cluster',
  'unknown_issuer',
  'bad_signature',
  'too_few_issuers',
  'expired',
  'epoch',
  'region',
  'revoked',
  'stale_view',
] as const;
export type MatReason = (typeof matReasons)[number];

/** The verifier state that validation depends on. */
export interface TokenVerifierState {
  readonly clusterId: string;
  /** When epoch 0 started, in Unix milliseconds. */
  readonly genesisMs: number;
  readonly members: { byMac(mac: string): Pick<Member, 'role'> | undefined };
  /** The accepted group keys: the current key, followed by a recently replaced one. */
  readonly groupKeys: readonly Uint8Array[];
  /** Number of validators that must have signed together. */
  readonly threshold: number;
  /** Cluster time, Unix ms. */
  readonly nowMs: number;
  /** The epochs whose tokens are accepted now. The list is empty until the verifier knows the cluster time. */
  readonly toleratedEpochs: readonly number[];
  readonly region: string;
  isRevoked(mat: Mat): boolean;
  /** Whether the verifier may have missed revocations, in which case it rejects all tokens. */
  readonly isStale: boolean;
}

/** How far in the future a token's issue time may be. */
const issueTimeSkewMs = 5_000;

/** Maximum length of a token in base64. Longer input is not decoded. */
const tokenCharsMax = 4_096;

/** Decodes a base64 token. Invalid text yields an empty array, which validation then reports as `malformed`. */
export const decodeTokenBase64 = (base64: string): Uint8Array => {
  try {
    return fromBase64(base64.length > tokenCharsMax ? '' : base64);
  } catch {
    return new Uint8Array();
  }
};

/** Decodes a token. Returns undefined for invalid bytes, which validation then reports as `malformed`. */
export const decodeToken = (token: Uint8Array): Mat | undefined => {
  try {
    const message = decodeMessage(token);
    return message.type === 'mat' ? message : undefined;
  } catch {
    return undefined;
  }
};

const tokenIdBytes = 16;
const prefixBytes = 4;

/** Returns the prefix of a cluster's token IDs. Clusters with the same name differ in their genesis time. */
const computeClusterPrefix = ({
  clusterId,
  genesisMs,
}: Pick<TokenVerifierState, 'clusterId' | 'genesisMs'>): Uint8Array =>
  sha256(utf8(`${clusterId}\0${genesisMs}`)).slice(0, prefixBytes);

/**
 * Generates a token ID. Its prefix is used only to distinguish a foreign token from a forged one when it is rejected.
 */
export const generateTokenId = (
  cluster: Pick<TokenVerifierState, 'clusterId' | 'genesisMs'>,
  random: RandomBytes,
): Uint8Array => concatBytes(computeClusterPrefix(cluster), random(tokenIdBytes - prefixBytes));

/** Checks whether the ID has this cluster's prefix. */
export const hasClusterPrefix = (
  cluster: Pick<TokenVerifierState, 'clusterId' | 'genesisMs'>,
  matId: Uint8Array,
): boolean => equalBytes(matId.subarray(0, prefixBytes), computeClusterPrefix(cluster));

/** Validates a token and returns the first reason that applies, in the order of `matReasons`. */
export const validateToken = (mat: Mat | undefined, verifier: TokenVerifierState): MatReason => {
  if (mat === undefined) return 'malformed';
  const isSigned = verifier.groupKeys.some((key) => verifyMessage(mat, verifier.clusterId, key));
  if (!isSigned && !hasClusterPrefix(verifier, mat.matId)) return 'wrong_cluster';
  if (!mat.issuers.every((mac) => verifier.members.byMac(toHex(mac))?.role === 'validator')) return 'unknown_issuer';
  if (!isSigned) return 'bad_signature';
  return mat.issuers.length < verifier.threshold ? 'too_few_issuers' : checkValidNow(mat, verifier);
};

/** Checks whether a correctly signed token is currently valid. */
const checkValidNow = (mat: Mat, verifier: TokenVerifierState): MatReason => {
  const { isStale, nowMs, region, toleratedEpochs } = verifier;
  // Reject the token if the verifier does not know the time, because it can check neither the epoch nor the expiry.
  if (toleratedEpochs.length === 0) return 'stale_view';
  if (nowMs > mat.issuedAtMs + mat.ttlMs || mat.issuedAtMs > nowMs + issueTimeSkewMs) return 'expired';
  if (!toleratedEpochs.includes(mat.epoch)) return 'epoch';
  if (mat.region !== region) return 'region';
  if (verifier.isRevoked(mat)) return 'revoked';
  return isStale ? 'stale_view' : 'ok';
};

// ── Revocations ──────────────────────────────────────────────────────────────

/** Limit for local revocations, far above what a cluster revokes in a few epochs. */
export const revocationsMax = 100_000;
/**
 * Maximum number of revocations, including those received from other validators. Each side of a network partition may
 * reach the local limit. Without space for both sets, the two sides would never converge and would resend everything in
 * every round.
 */
const mergedRevocationsMax = 2 * revocationsMax;
/** Minimum number of recent changes that are remembered, so that a peer or verifier can be sent only those. */
const recentChangesMin = 8_192;

/**
 * Revocations are retained for one extra epoch, so that hashes can still be compared with a validator that is one epoch
 * behind.
 */
const extraRetentionEpochs = 1;

/** Returns the oldest epoch whose revocations are relevant in `epoch`. */
const oldestRelevantEpoch = (epoch: number, tolerance: number): number => Math.max(0, epoch - tolerance - 1);

/** Returns the oldest epoch whose revocations are retained in `epoch`. */
export const oldestRetainedEpoch = (epoch: number, tolerance: number): number =>
  Math.max(0, oldestRelevantEpoch(epoch, tolerance) - extraRetentionEpochs);

/** The ID prefix of a cutoff, which is an entry that revokes all of a pseudonym's tokens issued before a given time. */
const cutoffMarker = 'ffff';
const cutoffHashBytes = 8;
const cutoffTimeDigits = 12;

const computeCutoffPrefix = (pseudonym: Uint8Array): string =>
  cutoffMarker + toHex(sha256(pseudonym).subarray(0, cutoffHashBytes));

/**
 * Returns the ID, in hex, of a *cutoff*: an entry that revokes all tokens issued to a pseudonym before a cluster time.
 * It has the size of a token ID, so it is stored and spread like one.
 */
export const cutoffId = (pseudonym: Uint8Array, beforeMs: number): string =>
  computeCutoffPrefix(pseudonym) + Math.floor(beforeMs).toString(16).padStart(cutoffTimeDigits, '0');

/** Returns the ID of a *ban*: a cutoff that also covers the pseudonym's future tokens. */
export const banId = (pseudonym: Uint8Array): string => cutoffId(pseudonym, 16 ** cutoffTimeDigits - 1);

const parseCutoff = (id: string) => ({
  prefix: id.slice(0, -cutoffTimeDigits),
  beforeMs: Number.parseInt(id.slice(-cutoffTimeDigits), 16),
});

interface EncodedList {
  readonly version: number;
  readonly bytes: Uint8Array;
  hash?: Uint8Array;
}

/**
 * The revoked tokens, as a grow-only set that validators can merge in any order without a leader. An entry is deleted
 * once no verifier accepts its epoch.
 */
export class Revocations {
  readonly #epochTolerance: number;
  /** The epoch of each token, keyed by its ID in hex. */
  readonly #epochByTokenId = new Map<string, number>();
  /** For each revoked pseudonym, keyed by its hash prefix, the time before which all of its tokens are revoked. */
  readonly #cutoffMsByPrefix = new Map<string, number>();
  #version = 0;
  /** A lower bound for the epochs of all entries. */
  #oldestEntryEpoch = 0;
  /** The IDs of the latest changes, one for each increment of `version`. */
  readonly #recentIds: string[] = [];
  /** The encoded lists by their oldest epoch. There can be two, because a peer may be in another epoch. */
  readonly #encodedLists = new Map<number, EncodedList>();

  /** @param tolerance the number of neighbouring epochs whose tokens are accepted */
  constructor(tolerance: number, entries: Iterable<readonly [matId: string, epoch: number]> = []) {
    this.#epochTolerance = tolerance;
    for (const [matId, epoch] of entries) this.#set(matId, epoch);
  }

  #set(id: string, epoch: number): void {
    this.#epochByTokenId.set(id, epoch);
    this.#oldestEntryEpoch = Math.min(this.#oldestEntryEpoch, epoch);
    if (!id.startsWith(cutoffMarker)) return;
    const { prefix, beforeMs } = parseCutoff(id);
    this.#cutoffMsByPrefix.set(prefix, Math.max(beforeMs, this.#cutoffMsByPrefix.get(prefix) ?? 0));
  }

  #delete(id: string): void {
    this.#epochByTokenId.delete(id);
    const { prefix, beforeMs } = parseCutoff(id);
    if (this.#cutoffMsByPrefix.get(prefix) === beforeMs) this.#cutoffMsByPrefix.delete(prefix);
  }

  /** Checks whether a token is revoked, either by its ID or together with all earlier tokens of its pseudonym. */
  covers({ devicePseudonym, issuedAtMs, matId }: Pick<Mat, 'devicePseudonym' | 'issuedAtMs' | 'matId'>): boolean {
    if (this.has(matId)) return true;
    return (
      this.#cutoffMsByPrefix.size > 0 &&
      issuedAtMs < (this.#cutoffMsByPrefix.get(computeCutoffPrefix(devicePseudonym)) ?? 0)
    );
  }

  /** A counter that increases whenever `merge` changes an entry. */
  get version(): number {
    return this.#version;
  }

  get size(): number {
    return this.#epochByTokenId.size;
  }

  has(matId: Uint8Array | string): boolean {
    return this.#epochByTokenId.has(typeof matId === 'string' ? matId : toHex(matId));
  }

  /**
   * Adds the entries that are relevant in `epoch`. If an entry is known with a different epoch, the later one wins.
   * @returns the entries that changed the set
   */
  merge(entries: readonly Revocation[], epoch: number): readonly Revocation[] {
    const oldestEpoch = oldestRelevantEpoch(epoch, this.#epochTolerance);
    // Ignore entries for far-future epochs, which are implausible and would not expire for a long time.
    const newestEpoch = epoch + this.#epochTolerance + extraRetentionEpochs;
    return entries.filter((entry) => {
      const storedEpoch = this.#epochByTokenId.get(toHex(entry.matId));
      if (
        entry.epoch < oldestEpoch ||
        entry.epoch > newestEpoch ||
        (storedEpoch !== undefined && storedEpoch >= entry.epoch)
      )
        return false;
      if (storedEpoch === undefined && this.#epochByTokenId.size >= mergedRevocationsMax) return false;
      this.#set(toHex(entry.matId), entry.epoch);
      this.#version++;
      if (this.#recentIds.push(toHex(entry.matId)) > 2 * recentChangesMin) this.#recentIds.splice(0, recentChangesMin);
      return true;
    });
  }

  /** Deletes the entries of expired tokens and returns whether there were any. */
  forget(epoch: number): boolean {
    const oldestEpoch = oldestRetainedEpoch(epoch, this.#epochTolerance);
    // A verifier calls this after every refresh, so the entries are scanned only if any can have expired.
    if (oldestEpoch <= this.#oldestEntryEpoch) return false;
    this.#oldestEntryEpoch = oldestEpoch;
    const sizeBefore = this.#epochByTokenId.size;
    for (const [matId, entryEpoch] of this.#epochByTokenId) if (entryEpoch < oldestEpoch) this.#delete(matId);
    for (const listEpoch of this.#encodedLists.keys())
      if (listEpoch < oldestEpoch) this.#encodedLists.delete(listEpoch);
    return this.#epochByTokenId.size < sizeBefore;
  }

  /** Returns the IDs of the entries that are relevant for the last time in `epoch`, or no longer. */
  expiringIds(epoch: number): readonly string[] {
    const nextOldestEpoch = oldestRelevantEpoch(epoch + 1, this.#epochTolerance);
    const ids: string[] = [];
    for (const [id, entryEpoch] of this.#epochByTokenId) if (entryEpoch < nextOldestEpoch) ids.push(id);
    return ids;
  }

  /** Counts the entries that are relevant in `epoch`. */
  count(epoch: number): number {
    return this.#encode(epoch).bytes.length / entryBytes;
  }

  /** Returns the entries that are relevant in `epoch`, sorted by ID. */
  entries(epoch: number): readonly RevocationEntry[] {
    return sortById(this.#relevant([...this.#epochByTokenId], epoch));
  }

  /**
   * Returns the entries that have changed since this set had `version`, and are relevant in `epoch`. Returns undefined
   * if that version is unknown or too old.
   */
  changesSince(version: number, epoch: number): readonly RevocationEntry[] | undefined {
    const count = this.#version - version;
    if (count < 0 || count > this.#recentIds.length) return undefined;
    const ids = new Set(this.#recentIds.slice(this.#recentIds.length - count));
    return this.#relevant(
      [...ids].map((id) => [id, this.#epochByTokenId.get(id) ?? -1]),
      epoch,
    );
  }

  #relevant(entries: readonly RevocationEntry[], epoch: number): readonly RevocationEntry[] {
    const oldestEpoch = oldestRelevantEpoch(epoch, this.#epochTolerance);
    return entries.filter(([, entryEpoch]) => entryEpoch >= oldestEpoch);
  }

  /** Brings the encoded list of an epoch up to date, by merging in the changes if they are still known. */
  #encode(epoch: number): EncodedList {
    const oldestEpoch = oldestRelevantEpoch(epoch, this.#epochTolerance);
    const cached = this.#encodedLists.get(oldestEpoch);
    if (cached?.version === this.#version) return cached;
    const changes = cached && this.changesSince(cached.version, epoch);
    const bytes =
      cached && changes ? withEntries(cached.bytes, changes) : withEntries(new Uint8Array(), this.entries(epoch));
    const list = { version: this.#version, bytes };
    this.#encodedLists.delete(oldestEpoch);
    for (const staleEpoch of [...this.#encodedLists.keys()].slice(0, -1)) this.#encodedLists.delete(staleEpoch);
    this.#encodedLists.set(oldestEpoch, list);
    return list;
  }

  /**
   * Hashes the entries that are relevant in `epoch`. Because the epoch is a parameter, validators can compare hashes
   * even if their current epochs differ.
   */
  hash(epoch: number): Uint8Array {
    const list = this.#encode(epoch);
    list.hash ??= sha256(list.bytes);
    return list.hash;
  }
}

/** Computes the SHA-256 of the entries in GOSSIP encoding (ID, epoch), sorted by ID. */
export const revocationsHash = (entries: readonly RevocationEntry[]): Uint8Array =>
  sha256(withEntries(new Uint8Array(), entries));
