/** Checks both implementations of the primitives against RFC vectors, and against Node's crypto with seeded input. */

import * as node from 'node:crypto';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { concatBytes, fromHex, toHex } from '../../protocol/bytes.ts';
import * as openssl from '../../protocol/crypto.ts';
import * as noble from '../../protocol/cryptoReference.ts';
import { DecryptionError, KeyAgreementError } from '../../protocol/cryptoTypes.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import { rfc4231, rfc5869, rfc7714, rfc7748Products } from '../vectors/rfc.ts';

const random = createSeededRandom(1);
const bytes = (minLength: number, maxLength = minLength) => fc.uint8Array({ minLength, maxLength, size: 'max' });
const nodePublicKey = (crv: string, key: Uint8Array) =>
  node.createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv, x: Buffer.from(key).toString('base64url') } });
const flipBit = (input: Uint8Array, bit: number): Uint8Array =>
  input.with(bit >> 3, input[bit >> 3]! ^ (1 << (bit & 7)));
/** The PKCS #8 encoding of an X25519 key starts with these bytes. */
const x25519Prefix = fromHex('302e020100300506032b656e04220420');

describe.each([
  ['OpenSSL', openssl],
  ['noble', noble],
])('%s', (_, crypto) => {
  test.each(rfc4231)('HMAC matches RFC 4231, section $section', ({ key, data, tag }) => {
    expect(toHex(crypto.hmacSha256(fromHex(key), fromHex(data)))).toBe(tag);
  });

  test.each(rfc5869)('HKDF matches RFC 5869, appendix $section', ({ ikm, salt, info, okm }) => {
    expect(toHex(crypto.hkdfSha256(fromHex(ikm), fromHex(salt), fromHex(info), okm.length / 2))).toBe(okm);
  });

  test.each(rfc7748Products)('X25519 matches RFC 7748 §5.2, vector %#', ({ scalar, point, product }) => {
    expect(toHex(crypto.x25519Agree(fromHex(scalar), fromHex(point)))).toBe(product);
  });

  test('HMAC and SHA-256 match Node around the block size and the limit of the fast path', () => {
    for (const keyLength of [0, 1, 63, 64, 65]) {
      for (const length of [0, 55, 56, 64, 447, 448, 449, 513]) {
        const key = random.bytes(keyLength);
        const data = random.bytes(length);
        expect(toHex(crypto.hmacSha256(key, data))).toBe(node.createHmac('sha256', key).update(data).digest('hex'));
        expect(toHex(crypto.sha256(key, data))).toBe(node.createHash('sha256').update(key).update(data).digest('hex'));
      }
    }
  });

  test.each([1, 31, 32, 33, 255 * 32])('HKDF matches Node for %i bytes of output', (length) => {
    const matches = fc.property(bytes(1, 80), bytes(0, 80), bytes(0, 500), (ikm, salt, info) => {
      const expected = new Uint8Array(node.hkdfSync('sha256', ikm, salt, info, length));
      expect(toHex(crypto.hkdfSha256(ikm, salt, info, length))).toBe(toHex(expected));
    });
    fc.assert(matches, { numRuns: 2 });
  });

  test('X25519 matches Node for arbitrary and non-canonical points', () => {
    const nonCanonical = [`ef${'ff'.repeat(30)}7f`, 'ff'.repeat(32)].map((point) => fromHex(point));
    for (const point of [...nonCanonical, ...Array.from({ length: 8 }, () => random.bytes(32))]) {
      const secret = random.bytes(32);
      const privateKey = node.createPrivateKey({
        key: Buffer.concat([x25519Prefix, secret]),
        format: 'der',
        type: 'pkcs8',
      });
      const expected = node.diffieHellman({ privateKey, publicKey: nodePublicKey('X25519', point) });
      expect(toHex(crypto.x25519Agree(secret, point))).toBe(toHex(expected));
    }
  });

  test.each([
    ['p − 1', 'ec'],
    ['p', 'ed'],
    ['p + 1', 'ee'],
  ])('X25519 rejects the small-order point %s', (_name, low) => {
    expect(() => crypto.x25519Agree(random.bytes(32), fromHex(`${low}${'ff'.repeat(30)}7f`))).toThrow(
      KeyAgreementError,
    );
  });

  test('Ed25519 agrees with Node on valid, damaged, truncated and padded signatures', () => {
    const agrees = fc.property(bytes(32), bytes(0, 100), fc.nat(511), (seed, message, bit) => {
      const { publicKey, sign } = crypto.createSigner(seed);
      const valid = sign(message);
      for (const signature of [valid, flipBit(valid, bit), valid.subarray(0, 63), Uint8Array.of(...valid, 0)]) {
        expect(node.verify(null, message, nodePublicKey('Ed25519', publicKey), signature)).toBe(signature === valid);
        expect(crypto.ed25519Verify(publicKey, message, signature)).toBe(signature === valid);
      }
    });
    fc.assert(agrees, { numRuns: 5 });
  });

  test('AES-256-GCM matches Node', () => {
    const matches = fc.property(bytes(32), bytes(12), bytes(0, 70), bytes(0, 40), (key, nonce, text, aad) => {
      const cipher = node.createCipheriv('aes-256-gcm', key, nonce).setAAD(aad);
      const sealed = concatBytes(cipher.update(text), cipher.final(), cipher.getAuthTag());
      expect(toHex(crypto.aesGcmSeal(key, nonce, text, aad))).toBe(toHex(sealed));
      expect(toHex(crypto.aesGcmOpen(key, nonce, sealed, aad))).toBe(toHex(text));
    });
    fc.assert(matches, {
      numRuns: 20,
      examples: [[random.bytes(32), random.bytes(12), new Uint8Array(), new Uint8Array()]] as never,
    });
  });

  test('AES-256-GCM matches RFC 7714 §16.2.1, and rejects changed or truncated input', () => {
    const key = fromHex(rfc7714.key);
    const nonce = fromHex(rfc7714.nonce);
    const aad = fromHex(rfc7714.aad);
    const sealed = crypto.aesGcmSeal(key, nonce, fromHex(rfc7714.text), aad);
    expect(toHex(sealed)).toBe(rfc7714.sealed);
    expect(toHex(crypto.aesGcmOpen(key, nonce, sealed, aad))).toBe(rfc7714.text);
    expect(() => crypto.aesGcmOpen(key, flipBit(nonce, 0), sealed, aad)).toThrow(DecryptionError);
    expect(() => crypto.aesGcmOpen(key, nonce, sealed, flipBit(aad, 0))).toThrow(DecryptionError);
    for (const at of sealed.keys()) {
      expect(() => crypto.aesGcmOpen(key, nonce, flipBit(sealed, 8 * at), aad)).toThrow(DecryptionError);
      expect(() => crypto.aesGcmOpen(key, nonce, sealed.subarray(0, at), aad)).toThrow(DecryptionError);
    }
  });
});
