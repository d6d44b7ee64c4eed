/**
 * Creates, encodes and encrypts the shares of the group key (or token key), with which a cluster signs the tokens that
 * admit devices. `init` deals one share to each validator. With threshold 1, every validator has the seed and signs
 * alone with plain Ed25519. With a higher threshold, validators hold FROST(Ed25519, SHA-512) shares (RFC 9591, with the
 * trusted dealer of Appendix C), and their joint signature is a plain Ed25519 signature under the group key.
 *
 * The membership carries the shares, each encrypted for its validator. Replacing the key therefore needs no manual file
 * copies or restarts. If an operator forgot such a step, a removed validator could keep signing. Trade-off: anyone who
 * steals a validator's key-exchange key (`kex.key`) can read its share in any version of the membership.
 */
import type { FROST, FrostPublic, FrostSecret } from '@noble/curves/abstract/frost.js';
import { concatBytes, utf8 } from '../bytes.ts';
import { ed25519Public, equalBytes, sha256 } from '../crypto.ts';
import { IsochronError } from '../errors.ts';
import type { RandomBytes } from '../identity/identity.ts';
import { openSealed, type SealContext, type SealRecipient, sealFor } from '../identity/seal.ts';
import type { Member, SnapshotFields, TokenShares } from '../membership/types.ts';
import { keyRetentionEpochs, type Parameters } from '../parameters.ts';
import { loadFrost } from './frost.ts';

/** The options for a new group key are invalid, or a share is damaged. `details.field` identifies the field. */
export class GroupKeyError extends IsochronError {
  constructor(field: string, message: string, cause?: unknown) {
    super('GROUP_KEY_INVALID', 400, `${field}: ${message}`, { details: { field }, cause });
  }
}

// ── Dealing ──────────────────────────────────────────────────────────────────

/** Maximum number of validators, because validator ranks are stored in one byte. */
const validatorsMax = 255;

interface DealtGroupKey {
  readonly groupKey: Uint8Array;
  readonly threshold: number;
  /** Secret shares for `parseGroupShare`, one for each validator, index 1 first. */
  readonly shares: readonly Uint8Array[];
}

/**
 * Returns the default threshold, which is a majority for three or more validators. With fewer validators it is 1, so
 * that a single failure does not stop token issuance.
 */
export const defaultThreshold = (validators: number): number => (validators <= 2 ? 1 : majorityOf(validators));

const majorityOf = (validators: number): number => Math.floor(validators / 2) + 1;

/**
 * Returns the signing threshold for a new number of validators. A majority remains a majority, and the default of a pair
 * becomes one. A lower threshold in a larger cluster was chosen deliberately, so it is kept.
 */
export const adjustThreshold = (oldThreshold: number, validatorsBefore: number, validators: number): number => {
  if (oldThreshold === 1 && validatorsBefore <= 2) return defaultThreshold(validators);
  if (oldThreshold < majorityOf(validatorsBefore)) return Math.min(oldThreshold, validators);
  if (oldThreshold === majorityOf(validatorsBefore)) return majorityOf(validators);
  return Math.min(validators, Math.max(oldThreshold, majorityOf(validators)));
};

/**
 * Returns the number of epochs for which validators still accept the previous group key after it was replaced. By then,
 * its tokens have expired and all validators have restarted.
 */
export const groupKeyOverlapEpochs = (parameters: Pick<Parameters, 'epochTolerance'>): number =>
  1 + keyRetentionEpochs(parameters);

/**
 * Creates a new group key and its shares.
 * @throws GroupKeyError unless the threshold is in 1 … validators.
 */
export const dealGroupKey = async (options: {
  readonly validators: number;
  readonly threshold?: number;
  readonly random: RandomBytes;
}): Promise<DealtGroupKey> => {
  const { validators, random } = options;
  const threshold = options.threshold ?? defaultThreshold(validators);
  if (!(Number.isInteger(validators) && validators >= 1 && validators <= validatorsMax)) {
    throw new GroupKeyError('validators', `${validators} is not an integer in 1…${validatorsMax}`);
  }
  if (!(Number.isInteger(threshold) && threshold >= 1 && threshold <= validators)) {
    throw new GroupKeyError(
      'threshold',
      `${threshold} is not possible with ${validators} validators, expected 1 to ${validators}`,
    );
  }
  return threshold === 1
    ? dealSeedShares(validators, random)
    : dealFrostShares(await loadFrost(), validators, threshold, random);
};

const dealSeedShares = (validators: number, random: RandomBytes): DealtGroupKey => {
  const seed = random(32);
  const groupKey = ed25519Public(seed);
  const encodeShare = (index: number) =>
    withChecksum(concatBytes(encodeShareHeader({ threshold: 1, validators, index, groupKey }), seed));
  return { groupKey, threshold: 1, shares: shareIndexes(validators).map(encodeShare) };
};

const dealFrostShares = (frost: FROST, validators: number, threshold: number, random: RandomBytes): DealtGroupKey => {
  const toIdentifier = (index: number): string => frost.Identifier.fromNumber(index);
  const identifiers = shareIndexes(validators).map(toIdentifier);
  const rng = (length = 32) => Uint8Array.from(random(length));
  const dealing = frost.trustedDealer({ min: threshold, max: validators }, identifiers, undefined, rng);
  const commitments = dealing.public.commitments;
  const groupKey = requireField(commitments[0], 'commitments');
  const verifyingShares = identifiers.map((identifier) =>
    requireField(dealing.public.verifyingShares[identifier], 'verifyingShares'),
  );
  const encodeShare = (index: number) => {
    const secret = requireField(dealing.secretShares[toIdentifier(index)]?.signingShare, 'signingShare');
    return withChecksum(
      concatBytes(
        encodeShareHeader({ threshold, validators, index, groupKey }),
        secret,
        ...commitments,
        ...verifyingShares,
      ),
    );
  };
  return { groupKey, threshold, shares: shareIndexes(validators).map(encodeShare) };
};

const requireField = <T>(value: T | undefined, field: string): T => {
  if (value === undefined) throw new GroupKeyError(field, 'missing');
  return value;
};

const shareIndexes = (validators: number): number[] => Array.from({ length: validators }, (_, i) => i + 1);

// ── Share encoding ──

const magicBytes = utf8('ISOCHRON-MAT-SHARE');
const formatVersion = 1;
/** Length of the truncated SHA-256 checksum that detects a damaged share file. */
const checksumBytes = 8;

/** The size of an Ed25519 point or scalar. */
const elementBytes = 32;
const secretBytes = elementBytes;
/** The group key follows the magic bytes and one byte each for the version, threshold, validator count and index. */
const keysOffset = magicBytes.length + 4;
/** The byte offset of the index within a share. */
const indexOffset = keysOffset - 1;
/** The byte offset of the secret within a share. */
const secretOffset = keysOffset + elementBytes;

interface ShareHeader {
  /** Number of validators that must sign together. */
  readonly threshold: number;
  readonly validators: number;
  /** The share's index, from 1 to `validators`. */
  readonly index: number;
  /** The 32-byte Ed25519 group key. */
  readonly groupKey: Uint8Array;
}

/** The share of one validator. */
export type GroupShare =
  | (ShareHeader & { readonly scheme: 'ed25519'; readonly seed: Uint8Array })
  | (ShareHeader & { readonly scheme: 'frost'; readonly secret: FrostSecret; readonly public: FrostPublic });

const encodeShareHeader = ({ threshold, validators, index, groupKey }: ShareHeader): Uint8Array =>
  concatBytes(magicBytes, Uint8Array.of(formatVersion, threshold, validators, index), groupKey);

const withChecksum = (bytes: Uint8Array): Uint8Array => concatBytes(bytes, sha256(bytes).subarray(0, checksumBytes));

/**
 * Reads only the public header of a share, which is much faster than `parseGroupShare`.
 * @throws GroupKeyError
 */
export const readShareHeader = (bytes: Uint8Array): ShareHeader => {
  const start = magicBytes.length;
  if (bytes.length < secretOffset + secretBytes || !equalBytes(bytes.subarray(0, start), magicBytes))
    throw new GroupKeyError('share', 'not a group key share');
  const [version = 0, threshold = 0, validators = 0, index = 0] = bytes.subarray(start, start + 4);
  if (version !== formatVersion) throw new GroupKeyError('version', `${version}, expected ${formatVersion}`);
  if (threshold < 1 || threshold > validators) throw new GroupKeyError('threshold', `${threshold} of ${validators}`);
  if (index < 1 || index > validators) throw new GroupKeyError('index', `${index} of ${validators}`);
  const frostPublicBytes = threshold === 1 ? 0 : elementBytes * (threshold + validators);
  const expected = secretOffset + secretBytes + frostPublicBytes + checksumBytes;
  if (bytes.length !== expected) throw new GroupKeyError('share', `${bytes.length} bytes, expected ${expected}`);
  if (!equalBytes(bytes, withChecksum(bytes.subarray(0, -checksumBytes))))
    throw new GroupKeyError('checksum', 'the share is damaged');
  return { threshold, validators, index, groupKey: bytes.slice(keysOffset, keysOffset + elementBytes) };
};

/** noble requires bytes that are not backed by shared memory. */
type Bytes = Uint8Array<ArrayBuffer>;

/**
 * Decodes a share and checks that it belongs to its group key. The layout is `ISOCHRON-MAT-SHARE`, version 1, threshold
 * u8, validators u8, index u8, group key 32, secret 32. For a threshold of 2 or more, the dealer's commitments
 * (threshold × 32) and the verifying shares (validators × 32, index 1 first) follow. The last 8 bytes are the truncated
 * SHA-256 of everything before them.
 * @throws GroupKeyError
 */
export const parseGroupShare = async (bytes: Uint8Array): Promise<GroupShare> => {
  const parsedHeader = readShareHeader(bytes);
  const readElement = (position: number): Bytes =>
    bytes.slice(keysOffset + elementBytes * position, keysOffset + elementBytes * (position + 1));
  return parsedHeader.threshold === 1
    ? parseSeedShare(parsedHeader, readElement(1))
    : parseFrostShare(await loadFrost(), parsedHeader, readElement);
};

const parseSeedShare = (parsedHeader: ShareHeader, seed: Uint8Array): GroupShare => {
  if (!equalBytes(ed25519Public(seed), parsedHeader.groupKey))
    throw new GroupKeyError('seed', 'does not belong to this group key');
  return { ...parsedHeader, scheme: 'ed25519', seed };
};

const parseFrostShare = (
  frost: FROST,
  parsedHeader: ShareHeader,
  readElement: (position: number) => Bytes,
): GroupShare => {
  const { threshold, validators, index, groupKey } = parsedHeader;
  const toIdentifier = (shareIndex: number): string => frost.Identifier.fromNumber(shareIndex);
  const commitments = Array.from({ length: threshold }, (_, i) => readElement(2 + i));
  const verifyingShares = Object.fromEntries(
    shareIndexes(validators).map((i) => [toIdentifier(i), readElement(1 + threshold + i)] as const),
  );
  const frostPublic = { signers: { min: threshold, max: validators }, commitments, verifyingShares };
  const secret = { identifier: toIdentifier(index), signingShare: readElement(1) };
  if (!equalBytes(requireField(commitments[0], 'commitments'), groupKey))
    throw new GroupKeyError('commitments', 'do not belong to this group key');
  try {
    frost.validateSecret(secret, frostPublic);
  } catch (cause) {
    throw new GroupKeyError('secret', 'does not match the commitments', cause);
  }
  return { ...parsedHeader, scheme: 'frost', secret, public: frostPublic };
};

// ── Sealing shares for validators ──

/**
 * Returns the HPKE context for encrypting a key share. It includes the bytes that all shares have in common, which
 * binds the ciphertext to this group key.
 */
const shareSealContext = (template: Uint8Array): SealContext => ({
  info: utf8('isochron/token-share/v1'),
  aad: sha256(template),
});

export interface DealtTokenKey extends Pick<SnapshotFields, 'groupKey'> {
  /** The public data about the shares, which is recorded in the membership. */
  readonly tokenShares: TokenShares;
  /** The number of validators needed to sign a token. */
  readonly threshold: number;
  /** The content of `mat.share`, by validator name. */
  readonly shares: ReadonlyMap<string, Uint8Array>;
}

/** Returns the validators in share order. */
export const validatorsOf = (members: readonly Member[]): readonly Member[] =>
  members.filter(({ role }) => role === 'validator').sort((a, b) => (a.rank ?? 0) - (b.rank ?? 0));

/**
 * Deals a new token key to the validators among these members.
 * @param threshold the number of validators that must sign together; see `defaultThreshold` for the default
 * @throws GroupKeyError for an impossible threshold
 */
export const dealTokenKey = async (
  members: readonly Member[],
  random: RandomBytes,
  threshold?: number,
  /** Authenticates routes between NATS servers. Default: a new secret, which removed validators do not know. */
  routeSecret = random(secretBytes),
): Promise<DealtTokenKey> => {
  const validators = validatorsOf(members);
  const dealing = await dealGroupKey({
    validators: validators.length,
    random,
    ...(threshold === undefined ? {} : { threshold }),
  });
  return sealShares(validators, dealing, random, routeSecret);
};

export type TokenKeyDealer = (members: readonly Member[], random: RandomBytes, threshold: number) => DealtTokenKey;

/** Returns a synchronous `dealTokenKey` for the simulator, whose faults cannot wait for a module to load. */
export const loadTokenKeyDealer = async (initialThreshold: number): Promise<TokenKeyDealer> => {
  const frost = initialThreshold === 1 ? undefined : await loadFrost();
  return (members, random, threshold) => {
    const validators = validatorsOf(members);
    const { length: count } = validators;
    const dealing =
      frost === undefined || threshold === 1
        ? dealSeedShares(count, random)
        : dealFrostShares(frost, count, threshold, random);
    return sealShares(validators, dealing, random, random(secretBytes));
  };
};

const sealShares = (
  validators: readonly Member[],
  dealing: DealtGroupKey,
  random: RandomBytes,
  routeSecret: Uint8Array,
): DealtTokenKey => {
  const shares = new Map(validators.map(({ name }, index) => [name, dealing.shares[index] ?? new Uint8Array()]));
  // The template holds the bytes that all shares have in common, so only each index and secret needs to be encrypted.
  const template = Uint8Array.from(dealing.shares[0] ?? []).subarray(0, -checksumBytes);
  template[indexOffset] = 0;
  template.fill(0, secretOffset, secretOffset + secretBytes);
  const seal = ({ kexKey, name }: Member): readonly [string, Uint8Array] => {
    const share = shares.get(name) ?? new Uint8Array();
    const indexAndSecret = concatBytes(
      share.subarray(indexOffset, indexOffset + 1),
      share.subarray(secretOffset, secretOffset + secretBytes),
    );
    return [name, sealFor(kexKey, indexAndSecret, shareSealContext(template), random)];
  };
  const { groupKey } = dealing;
  const routes = new Map(
    validators.map(({ kexKey, name }) => [name, sealFor(kexKey, routeSecret, routeSecretSealContext, random)]),
  );
  return {
    groupKey,
    threshold: dealing.threshold,
    shares,
    tokenShares: { template, sealed: new Map(validators.map(seal)), routes },
  };
};

/** Returns the threshold of the key whose shares a membership carries. */
export const thresholdOfShares = ({ template }: TokenShares): number => template[magicBytes.length + 1] ?? 1;

const routeSecretSealContext: SealContext = { info: utf8('isochron/route-secret/v1') };

/**
 * Decrypts the NATS route secret. Returns undefined if the membership has none for this validator.
 * @throws DecryptionError
 */
export const openRouteSecret = (
  { routes }: TokenShares,
  name: string,
  recipient: SealRecipient,
): Uint8Array | undefined => {
  const sealedSecret = routes?.get(name);
  return sealedSecret && openSealed(sealedSecret, recipient, routeSecretSealContext);
};

/**
 * Decrypts a validator's `mat.share` content. Returns undefined if the membership has none for it.
 * @throws DecryptionError
 */
export const openTokenShare = (
  { sealed, template }: TokenShares,
  name: string,
  recipient: SealRecipient,
): Uint8Array | undefined => {
  const sealedSecret = sealed.get(name);
  if (sealedSecret === undefined) return undefined;
  const indexAndSecret = openSealed(sealedSecret, recipient, shareSealContext(template));
  const share = Uint8Array.from(template);
  share.set(indexAndSecret.subarray(0, 1), indexOffset);
  share.set(indexAndSecret.subarray(1), secretOffset);
  return withChecksum(share);
};
