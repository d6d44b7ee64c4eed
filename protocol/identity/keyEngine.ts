/**
 * A key engine is an application's own function for deriving a device's keys, in place of the default one
 * (`featureKeys.ts`). This file declares its interface and validates its results.
 *
 * A device and a validator each call the engine with the same features (bits extracted from their radio channel), and
 * must get the same keys. They do so for each epoch, which is a numbered interval of cluster time.
 */
import { unpackBits } from '../bytes.ts';
import { equalBytes } from '../crypto.ts';
import { errorText, IsochronError } from '../errors.ts';
import { type DeriveKeys, derivationVersion } from './featureKeys.ts';

/** The keys that an engine returns, 32 bytes each. */
export interface EngineKeys {
  /** A stable, high-entropy string derived from the features. */
  readonly S: Uint8Array;
  /** A salt that is unique to this derivation. */
  readonly L: Uint8Array;
  /** The feature key, from which the device's pseudonym is derived. */
  readonly K: Uint8Array;
  /** The session key. */
  readonly Ks: Uint8Array;
  /**
   * A value that is equal at both ends if they derived the same keys. It is sent in the clear, so it must not reveal
   * the keys.
   */
  readonly digest: Uint8Array;
}

/** Further inputs of the derivation, which are the same at both ends of the radio link except for `featureVector`. */
export interface EngineLink {
  /**
   * The 32-byte secret that the device and the validator share. An engine should mix it into `K` and `Ks`, because
   * radio measurements alone are easy to guess.
   */
  readonly secret: Uint8Array;
  /** The 32-byte digest of the current feature configuration. */
  readonly configDigest: Uint8Array;
  /**
   * This node's raw measurement, from which `features` was quantised: the `featureVector` of a request, or the
   * sampler's amplitudes at the selected subcarriers, window after window. It is absent if the node has none. The two
   * ends measure different noise, so an engine that uses it must correct the differences itself.
   */
  readonly featureVector?: Float64Array;
}

export interface KeyEngine {
  /**
   * Derives a device's keys for one epoch. It must be synchronous and deterministic.
   * @param features the quantised radio measurements, with one element (0 or 1) per bit
   * @param sourceMac the device's 6-byte MAC address
   * @param destinationMac the validator's 6-byte MAC address
   * @param domain the cluster name
   * @param version the derivation version, currently 1
   * @param nonce a 16-byte nonce
   * @param counter Ci: the number of times keys were already derived for the device in this epoch
   */
  deriveKeys(
    features: Uint8Array,
    sourceMac: Uint8Array,
    destinationMac: Uint8Array,
    domain: string,
    version: number,
    epoch: number,
    nonce: Uint8Array,
    counter: number,
    link: EngineLink,
  ): EngineKeys;
}

/** A key engine threw an error or returned invalid keys. */
export class KeyEngineError extends IsochronError {
  constructor(message: string, cause?: unknown) {
    super('KEY_ENGINE_FAILED', 500, `the key engine's deriveKeys ${message}`, { cause });
  }
}

const keyBytes = 32;
const keyNames = ['S', 'L', 'K', 'Ks', 'digest'] as const;

/** @throws KeyEngineError */
const validateKeys = (keys: unknown): EngineKeys => {
  if (keys instanceof Promise) {
    // The error below reports the mistake, so the promise must not also cause an unhandled rejection.
    keys.catch(() => undefined);
    throw new KeyEngineError('returned a promise, but must return the keys synchronously');
  }
  const candidateKeys = (typeof keys === 'object' && keys !== null ? keys : {}) as Partial<EngineKeys>;
  for (const name of keyNames) {
    const key: unknown = candidateKeys[name];
    if (key instanceof Uint8Array && key.length === keyBytes) continue;
    const typeName = key === undefined ? 'nothing' : typeof key;
    const actual = key instanceof Uint8Array ? `${key.length} bytes` : typeName;
    throw new KeyEngineError(`returned ${actual} for ${name}, expected a Uint8Array of ${keyBytes} bytes`);
  }
  return candidateKeys as EngineKeys;
};

/** Wraps an engine in a derivation that validates its results and throws `KeyEngineError` on failure. */
export const wrapKeyEngine =
  (engine: KeyEngine): DeriveKeys =>
  (secret, { count, packed, vector }, context) => {
    const { deviceMac, validatorMac, domain, epoch, nonce, counter, planDigest } = context;
    const features = unpackBits(packed, count);
    const link = { secret, configDigest: planDigest, ...(vector && { featureVector: Float64Array.from(vector) }) };
    let keys: unknown;
    try {
      keys = engine.deriveKeys(
        features,
        deviceMac,
        validatorMac,
        domain,
        derivationVersion,
        epoch,
        nonce,
        counter,
        link,
      );
    } catch (cause) {
      throw new KeyEngineError(`threw: ${errorText(cause)}`, cause);
    }
    const { S, L, K, Ks, digest } = validateKeys(keys);
    // Copy the keys because an engine may reuse its buffers.
    const copy = (bytes: Uint8Array) => new Uint8Array(bytes);
    return { features: copy(S), salt: copy(L), featureKey: copy(K), sessionKey: copy(Ks), digest: copy(digest) };
  };

/**
 * Runs the derivation on sample input to detect a broken engine before a cluster depends on it.
 * @throws KeyEngineError
 */
export const selfTestDerivation = (derive: DeriveKeys): void => {
  const bytes = (length: number, value: number): Uint8Array => new Uint8Array(length).fill(value);
  const deriveSample = () =>
    derive(
      bytes(keyBytes, 1),
      { count: 64, packed: bytes(8, 0x5a) },
      {
        domain: 'example',
        epoch: 1,
        nonce: bytes(16, 2),
        counter: 0,
        deviceMac: bytes(6, 3),
        validatorMac: bytes(6, 4),
        planDigest: bytes(32, 5),
      },
    );
  const firstKeys = deriveSample();
  const secondKeys = deriveSample();
  for (const name of ['featureKey', 'sessionKey', 'digest'] as const)
    if (!equalBytes(firstKeys[name], secondKeys[name]))
      throw new KeyEngineError(
        'returned different keys for the same arguments; it must be deterministic because both ends call it',
      );
};
