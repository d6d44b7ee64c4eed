/**
 * The secp256k1 operations (ECDH and ECDSA) with which the shares of a secret are delivered to their holders. They use
 * libsecp256k1 if it is available, and otherwise Node's OpenSSL, which gives the same results but is ten times slower.
 */
import { createECDH, createPrivateKey, createPublicKey, ECDH, type KeyObject, sign, verify } from 'node:crypto';
import { createRequire } from 'node:module';
import { concatBytes, fromHex, toHex } from '../bytes.ts';
import { sha256 } from '../crypto.ts';
import { IsochronError } from '../errors.ts';
import { curveSignatureBytes, keyBytes, publicKeyBytes } from './limits.ts';

export interface Curve {
  /** `native` or `node`, as reported by a metric and by `isochron doctor`. */
  readonly name: string;
  /**
   * Derives the 33-byte public key.
   * @throws CurveKeyError unless the secret is in the range 1 … n − 1
   */
  publicKey(secret: Uint8Array): Uint8Array;
  /**
   * Performs ECDH in constant time and returns the 32-byte x coordinate of the shared point.
   * @throws CurveKeyError
   */
  agree(secret: Uint8Array, publicKey: Uint8Array): Uint8Array;
  /** Returns a 64-byte ECDSA signature over SHA-256, normalised to low S. */
  sign(secret: Uint8Array, message: Uint8Array): Uint8Array;
  /** Verifies an ECDSA signature. High-S signatures are rejected, to prevent signature malleability. */
  verify(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean;
}

/** A key is not a compressed secp256k1 point or a valid secp256k1 secret. */
export class CurveKeyError extends IsochronError {
  constructor(field: 'publicKey' | 'secret', cause?: unknown) {
    const expected = field === 'secret' ? '32 bytes between 1 and n − 1' : 'a 33-byte compressed point';
    super('KEY_INVALID', 400, `${field}: expected ${expected} (secp256k1)`, { cause, details: { field } });
  }
}

let selectedCurve: Curve | undefined;

/** Returns the fastest implementation available on this machine. */
export const openCurve = (): Curve => {
  selectedCurve ??= openNativeCurve() ?? nodeCurve;
  return selectedCurve;
};

/**
 * Checks that a public key is in compressed form. OpenSSL also accepts the uncompressed and hybrid forms, but each key
 * must have exactly one encoding.
 * @throws CurveKeyError
 */
export const checkPublicKey = (key: Uint8Array): Uint8Array => {
  if (key.length !== publicKeyBytes || (key[0] !== 2 && key[0] !== 3)) throw new CurveKeyError('publicKey');
  return key;
};

// ── libsecp256k1 ────────────────────────────────────────────────────────────

interface Secp256k1Binding {
  publicKeyCreate(secret: Uint8Array, compressed: boolean): Uint8Array;
  ecdh(
    publicKey: Uint8Array,
    secret: Uint8Array,
    options: { hashfn: (x: Uint8Array) => Uint8Array },
    output: Uint8Array,
  ): Uint8Array;
  ecdsaSign(digest: Uint8Array, secret: Uint8Array): { readonly signature: Uint8Array };
  ecdsaVerify(signature: Uint8Array, digest: Uint8Array, publicKey: Uint8Array): boolean;
}

const xCoordinateOnly = { hashfn: (x: Uint8Array): Uint8Array => x };

/**
 * Loads libsecp256k1. Returns undefined if the package has no compiled library, because its JavaScript fallback is too
 * slow.
 */
export const openNativeCurve = (): Curve | undefined => {
  const requireModule = createRequire(import.meta.url);
  let binding: Secp256k1Binding;
  try {
    binding = requireModule('secp256k1/bindings.js') as Secp256k1Binding;
  } catch {
    return undefined;
  }
  const withKeyErrors = <T>(field: 'publicKey' | 'secret', work: () => T): T => {
    try {
      return work();
    } catch (cause) {
      throw new CurveKeyError(field, cause);
    }
  };
  return {
    name: 'native',
    publicKey: (secret) => withKeyErrors('secret', () => binding.publicKeyCreate(secret, /* compressed */ true)),
    agree: (secret, publicKey) => {
      if (secret.length !== keyBytes) throw new CurveKeyError('secret');
      checkPublicKey(publicKey);
      return withKeyErrors('publicKey', () => binding.ecdh(publicKey, secret, xCoordinateOnly, new Uint8Array(32)));
    },
    sign: (secret, message) => withKeyErrors('secret', () => binding.ecdsaSign(sha256(message), secret).signature),
    verify: (publicKey, message, signature) => {
      if (signature.length !== curveSignatureBytes) return false;
      try {
        return binding.ecdsaVerify(signature, sha256(message), checkPublicKey(publicKey));
      } catch {
        // A malformed key or signature is simply invalid.
        return false;
      }
    },
  };
};

// ── OpenSSL ─────────────────────────────────────────────────────────────────

const curveName = 'secp256k1';

const toUint8Array = (bytes: Buffer): Uint8Array => new Uint8Array(bytes);

const base64Url = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64url');

const createEcdh = (secret: Uint8Array) => {
  if (secret.length !== keyBytes) throw new CurveKeyError('secret');
  const ecdh = createECDH(curveName);
  try {
    ecdh.setPrivateKey(secret);
  } catch (cause) {
    throw new CurveKeyError('secret', cause);
  }
  return ecdh;
};

/**
 * Decompresses a public key into its coordinates.
 * @throws CurveKeyError
 */
const decompressPoint = (publicKey: Uint8Array): { readonly x: string; readonly y: string } => {
  checkPublicKey(publicKey);
  try {
    const point = ECDH.convertKey(publicKey, curveName, undefined, undefined, 'uncompressed') as Buffer;
    return { x: base64Url(point.subarray(1, 33)), y: base64Url(point.subarray(33)) };
  } catch (cause) {
    throw new CurveKeyError('publicKey', cause);
  }
};

const toJwk = (publicKey: Uint8Array) => ({ kty: 'EC', crv: curveName, ...decompressPoint(publicKey) });

const toPrivateKeyObject = (secret: Uint8Array): KeyObject => {
  const publicKey = toUint8Array(createEcdh(secret).getPublicKey(null, 'compressed'));
  return createPrivateKey({ key: { ...toJwk(publicKey), d: base64Url(secret) }, format: 'jwk' });
};

const signatureEncoding = { dsaEncoding: 'ieee-p1363' } as const;

export const nodeCurve: Curve = {
  name: 'node',
  publicKey: (secret) => toUint8Array(createEcdh(secret).getPublicKey(null, 'compressed')),
  agree: (secret, publicKey) => {
    const ecdh = createEcdh(secret);
    checkPublicKey(publicKey);
    try {
      return toUint8Array(ecdh.computeSecret(publicKey));
    } catch (cause) {
      throw new CurveKeyError('publicKey', cause);
    }
  },
  sign: (secret, message) =>
    withLowS(toUint8Array(sign('sha256', message, { key: toPrivateKeyObject(secret), ...signatureEncoding }))),
  verify: (publicKey, message, signature) => {
    if (signature.length !== curveSignatureBytes || !hasLowS(signature)) return false;
    try {
      const key = createPublicKey({ key: toJwk(publicKey), format: 'jwk' });
      return verify('sha256', message, { key, ...signatureEncoding }, signature);
    } catch {
      // A malformed key or signature is simply invalid.
      return false;
    }
  },
};

/** Half the curve order. */
const halfOrder = 0x7fffffffffffffffffffffffffffffff5d576e7357a4501ddfe92f46681b20a0n;

const curveOrder = 2n * halfOrder + 1n;

const signatureS = (signature: Uint8Array): bigint => BigInt(`0x${toHex(signature.subarray(32))}`);

const hasLowS = (signature: Uint8Array): boolean => signatureS(signature) <= halfOrder;

/** Normalises a signature to low S. */
const withLowS = (signature: Uint8Array): Uint8Array => {
  const s = signatureS(signature);
  if (s <= halfOrder) return signature;
  return concatBytes(signature.subarray(0, 32), fromHex((curveOrder - s).toString(16).padStart(64, '0')));
};
