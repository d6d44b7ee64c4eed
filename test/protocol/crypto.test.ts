/** Tests the cryptographic primitives against RFC vectors, and OpenSSL against noble on edge cases. */
import { ed25519 } from '@noble/curves/ed25519.js';
import { sha512 } from '@noble/hashes/sha2.js';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { concatBytes, fromHex, toHex, utf8 } from '../../protocol/bytes.ts';
import * as native from '../../protocol/crypto.ts';
import * as reference from '../../protocol/cryptoReference.ts';
import { KeyAgreementError, KeyLengthError } from '../../protocol/cryptoTypes.ts';
import { rfc7748, rfc8032 } from '../vectors/rfc.ts';

const implementations = [
  ['OpenSSL', native],
  ['noble', reference],
] as const satisfies readonly (readonly [string, typeof native])[];

describe.each(implementations)('%s', (_name, crypto) => {
  it('keeps its own copy of a secret that is passed as a Buffer', () => {
    const secret = Buffer.alloc(32, 7);
    const signer = crypto.createSigner(secret);
    const agreer = crypto.createKeyAgreement(secret);
    const useKeys = () => [signer.sign(utf8('abc')), agreer.agree(agreer.publicKey)];
    const expected = useKeys();
    secret.fill(0);
    expect(useKeys()).toEqual(expected);
  });

  it('matches a SHA-256 digest at an offset only if every byte is present and equal', () => {
    const message = utf8('abc');
    const digest = crypto.sha256(message);
    expect(crypto.matchesSha256(message, concatBytes(new Uint8Array(5), digest), 5)).toBe(true);
    expect(crypto.matchesSha256(message, digest.subarray(0, 31))).toBe(false);
    for (const [index, byte] of digest.entries())
      expect(crypto.matchesSha256(message, digest.with(index, byte ^ 1))).toBe(false);
  });

  it('computes the SHA-512 of "abc" incrementally (FIPS 180-4)', () => {
    const hash = crypto.createSha512();
    for (const part of ['a', '', 'bc']) hash.update(utf8(part));
    expect(toHex(hash.digest())).toBe(
      'ddaf35a193617abacc417349ae20413112e6fa4e89a97ea20a9eeee64b55d39a' +
        '2192992a274fc1a836ba3c23a3feebbd454d4423643ce80e2a9ac94fa54ca49f',
    );
  });

  it.each(rfc8032)(
    'signs and verifies the RFC 8032 §7.1 vector: $name',
    async ({ seed, publicKey, message, signature }) => {
      const signer = crypto.createSigner(fromHex(seed));
      expect(toHex(signer.publicKey)).toBe(publicKey);
      expect(toHex(crypto.ed25519Public(fromHex(seed)))).toBe(publicKey);
      expect(toHex(signer.sign(fromHex(message)))).toBe(signature);
      expect(toHex(await signer.signAside(fromHex(message)))).toBe(signature);
      expect(toHex(crypto.ed25519Sign(fromHex(seed), fromHex(message)))).toBe(signature);
      expect(crypto.ed25519Verify(fromHex(publicKey), fromHex(message), fromHex(signature))).toBe(true);
    },
  );

  it('verifies with a public key in a Buffer, and leaves the key unchanged', () => {
    const signer = crypto.createSigner(new Uint8Array(32).fill(2));
    const publicKey = Buffer.from(signer.publicKey);
    const message = utf8('abc');
    expect(publicKey[31], 'the sign bit must be set').toBeGreaterThanOrEqual(0x80);
    expect(crypto.ed25519Verify(publicKey, message, signer.sign(message))).toBe(true);
    expect(toHex(publicKey)).toBe(toHex(signer.publicKey));
  });

  it('computes the shared secret of RFC 7748 §6.1', () => {
    const { alice, alicePublic, bob, bobPublic, shared } = rfc7748;
    expect(toHex(crypto.x25519Public(fromHex(alice)))).toBe(alicePublic);
    expect(toHex(crypto.x25519Public(fromHex(bob)))).toBe(bobPublic);
    expect(toHex(crypto.x25519Agree(fromHex(alice), fromHex(bobPublic)))).toBe(shared);
    expect(toHex(crypto.x25519Agree(fromHex(bob), fromHex(alicePublic)))).toBe(shared);
  });

  it('hashes several parts as their concatenation', () => {
    const parts = ['iso', '', 'chron'].map(utf8);
    expect(crypto.sha256(...parts)).toEqual(crypto.sha256(utf8('isochron')));
    expect(crypto.hmacSha256(utf8('k'), ...parts)).toEqual(crypto.hmacSha256(utf8('k'), utf8('isochron')));
    expect(toHex(crypto.sha256())).toBe('e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855');
  });

  it('rejects a key of the wrong length', () => {
    const short = new Uint8Array(31);
    for (const run of [
      () => crypto.createSigner(short),
      () => crypto.ed25519Public(short),
      () => crypto.x25519Public(short),
      () => crypto.x25519Agree(short, new Uint8Array(32)),
      () => crypto.x25519Agree(new Uint8Array(32).fill(1), short),
    ]) {
      expect(run).toThrow(KeyLengthError);
    }
    expect(() => crypto.hkdfSha256(short, short, short, 255 * 32 + 1)).toThrow(RangeError);
  });

  it('returns false instead of throwing for malformed keys and signatures', () => {
    const message = utf8('m');
    for (const length of [0, 31, 33, 64]) {
      expect(crypto.ed25519Verify(new Uint8Array(length), message, new Uint8Array(64))).toBe(false);
      expect(crypto.ed25519Verify(new Uint8Array(32).fill(9), message, new Uint8Array(length))).toBe(false);
    }
  });

  it('compares bytes', () => {
    expect(crypto.equalBytes(utf8('same'), utf8('same'))).toBe(true);
    expect(crypto.equalBytes(utf8('same'), utf8('sama'))).toBe(false);
    expect(crypto.equalBytes(utf8('same'), utf8('longer'))).toBe(false);
  });

  it('still verifies correctly after the key cache overflows', { tags: 'slow' }, () => {
    if (crypto === reference) return;
    const message = utf8('m');
    const signer = native.createSigner(new Uint8Array(32).fill(3));
    const signature = signer.sign(message);
    for (let i = 0; i < 5000; i++) {
      const stranger = signer.publicKey.slice();
      new DataView(stranger.buffer).setUint32(4, i);
      native.ed25519Verify(stranger, message, signature);
    }
    expect(native.ed25519Verify(signer.publicKey, message, signature)).toBe(true);
  });
});

describe('OpenSSL and noble', () => {
  const bytes = (length: number) => fc.uint8Array({ minLength: length, maxLength: length });
  const both = (publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean => {
    const [a, b] = implementations.map(([, crypto]) => crypto.ed25519Verify(publicKey, message, signature));
    expect({ publicKey: toHex(publicKey), signature: toHex(signature), openssl: a }).toEqual({
      publicKey: toHex(publicKey),
      signature: toHex(signature),
      openssl: b,
    });
    return a === true;
  };

  it('give the same keys, signatures, secrets and hashes', { tags: 'slow' }, () => {
    fc.assert(
      fc.property(bytes(32), bytes(32), fc.uint8Array({ maxLength: 200 }), (seed, other, message) => {
        expect(native.ed25519Sign(seed, message)).toEqual(reference.ed25519Sign(seed, message));
        expect(native.x25519Public(seed)).toEqual(reference.x25519Public(seed));
        const peer = native.x25519Public(other);
        expect(native.x25519Agree(seed, peer)).toEqual(reference.x25519Agree(seed, peer));
        const [ours, theirs] = [native.createKeyAgreement(seed), reference.createKeyAgreement(seed)];
        expect([ours.publicKey, ours.agree(peer)]).toEqual([theirs.publicKey, theirs.agree(peer)]);
        expect(native.sha256(message)).toEqual(reference.sha256(message));
        expect(native.hmacSha256(seed, message)).toEqual(reference.hmacSha256(seed, message));
        expect(native.hkdfSha256(seed, other, message, 77)).toEqual(reference.hkdfSha256(seed, other, message, 77));
      }),
      { numRuns: 60 },
    );
  });

  it('accept and reject the same damaged signatures', { tags: 'slow' }, () => {
    const damage = fc.record({ at: fc.nat(95), bit: fc.nat(7), damaged: fc.boolean() });
    fc.assert(
      fc.property(bytes(32), fc.uint8Array({ maxLength: 40 }), damage, (seed, message, { at, bit, damaged }) => {
        const signer = native.createSigner(seed);
        const joined = concatBytes(signer.sign(message), signer.publicKey);
        if (damaged) joined[at] = (joined[at] ?? 0) ^ (1 << bit);
        expect(both(joined.subarray(64), message, joined.subarray(0, 64))).toBe(!damaged);
      }),
      { numRuns: 150 },
    );
  });

  const { Point } = ed25519;
  const order = Point.Fn.ORDER;
  const scalar = (value: bigint): Uint8Array =>
    Uint8Array.from({ length: 32 }, (_, i) => Number((value >> BigInt(8 * i)) & 0xffn));
  const challenge = (...parts: Uint8Array[]): bigint =>
    sha512(concatBytes(...parts)).reduceRight((value, byte) => (value << 8n) | BigInt(byte), 0n) % order;
  /** A point of order 8 (RFC 8032 encoding). */
  const torsion = Point.fromHex('c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a');

  it('reject signatures that only the cofactored equation accepts', () => {
    const message = utf8('mixed order');
    const a = 12345n;
    const r = 67890n;
    // R carries a torsion component: [8](R + kA − SB) = 0 although R + kA ≠ SB.
    const A = Point.BASE.multiply(a).toBytes();
    const R = Point.BASE.multiply(r).add(torsion).toBytes();
    const s = (r + challenge(R, A, message) * a) % order;
    const signature = concatBytes(R, scalar(s));
    expect(ed25519.verify(signature, message, A, { zip215: false })).toBe(true);
    expect(both(A, message, signature)).toBe(false);
    // The key may have a torsion component too.
    const mixed = Point.BASE.multiply(a).add(torsion).toBytes();
    const plainR = Point.BASE.multiply(r).toBytes();
    const mixedS = (r + challenge(plainR, mixed, message) * a) % order;
    both(mixed, message, concatBytes(plainR, scalar(mixedS)));
  });

  it('reject every encoding of every small-order key', () => {
    const message = utf8('small order');
    let point = Point.ZERO;
    for (let i = 0; i < 8; i++, point = point.add(torsion)) {
      for (const sign of [0, 0x80]) {
        const key = point.toBytes();
        key[31] = (key[31] ?? 0) ^ sign;
        // R = [S]B, so that with k·A = 0 the equation would hold.
        const signature = concatBytes(Point.BASE.multiply(5n).toBytes(), scalar(5n));
        expect(both(key, message, signature)).toBe(false);
      }
    }
  });

  it('reject non-canonical keys, points and scalars', () => {
    const message = utf8('canonical');
    const signer = native.createSigner(new Uint8Array(32).fill(5));
    const signature = signer.sign(message);
    const s = signature.subarray(32).reduceRight((value, byte) => (value << 8n) | BigInt(byte), 0n);
    expect(both(signer.publicKey, message, signature)).toBe(true);
    expect(both(signer.publicKey, message, concatBytes(signature.subarray(0, 32), scalar(s + order)))).toBe(false);
    for (let low = 0xed; low <= 0xff; low++) {
      const encoding = new Uint8Array(32).fill(0xff);
      encoding[0] = low;
      for (const top of [0x7f, 0xff]) {
        encoding[31] = top;
        expect(both(encoding, message, signature)).toBe(false);
        expect(both(signer.publicKey, message, concatBytes(encoding, signature.subarray(32)))).toBe(false);
      }
    }
  });

  it('reject key agreement with a small-order point', () => {
    for (const point of [
      '00'.repeat(32),
      `01${'00'.repeat(31)}`,
      'e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800',
    ]) {
      for (const [, crypto] of implementations) {
        expect(() => crypto.x25519Agree(new Uint8Array(32).fill(1), fromHex(point))).toThrow(KeyAgreementError);
      }
    }
  });
});
