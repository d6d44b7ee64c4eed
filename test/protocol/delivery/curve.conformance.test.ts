/** Compares ECDH in every secp256k1 implementation with Node's crypto, for seeded and malformed input. */

import { createECDH } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { fromHex, toHex } from '../../../protocol/bytes.ts';
import { CurveKeyError, nodeCurve, openCurve } from '../../../protocol/delivery/curve.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { nobleCurve } from '../../support/protocol/nobleCurve.ts';

const random = createSeededRandom(1);
const fieldPrime = 2n ** 256n - 2n ** 32n - 977n;
const order = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;
const bytesOf = (value: bigint): Uint8Array => fromHex(value.toString(16).padStart(64, '0'));
const pointAt = (x: bigint, prefix = 2): Uint8Array => Uint8Array.of(prefix, ...bytesOf(x));

const agreeInNode = (secret: Uint8Array, point: Uint8Array): string => {
  const ecdh = createECDH('secp256k1');
  ecdh.setPrivateKey(secret);
  return toHex(ecdh.computeSecret(point));
};

describe.each([...new Set([nodeCurve, nobleCurve, openCurve()])])('$name', (curve) => {
  test.each([
    ['the smallest secret, whose result has leading zeros', bytesOf(1n), pointAt(1n)],
    ['the largest secret', bytesOf(order - 1n), pointAt(2n, 3)],
    ...[1, 2, 3, 4].map((i): [string, Uint8Array, Uint8Array] => [
      `seeded keys ${i}`,
      random.bytes(32),
      nodeCurve.publicKey(random.bytes(32)),
    ]),
  ])('matches Node for %s', (_, secret, point) => {
    expect(toHex(curve.agree(secret, point))).toBe(agreeInNode(secret, point));
  });

  test.each([
    ['the point at infinity', 7n, Uint8Array.of(0)],
    ['x = 0', 7n, pointAt(0n)],
    ['a point on the twist', 7n, pointAt(5n)],
    ['an unreduced coordinate', 7n, pointAt(fieldPrime + 1n)],
    ['an unknown prefix', 7n, pointAt(1n, 5)],
    ['a trailing byte', 7n, Uint8Array.of(...pointAt(1n), 0)],
    ['the secret 0', 0n, pointAt(1n)],
    ['a secret equal to the group order', order, pointAt(1n)],
  ])('rejects %s, as Node does', (_, secret, point) => {
    expect(() => agreeInNode(bytesOf(secret), point)).toThrow();
    expect(() => curve.agree(bytesOf(secret), point)).toThrow(CurveKeyError);
  });
});
