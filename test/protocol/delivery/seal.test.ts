/** Tests ECIES sealing and secret sharing with every curve implementation and with invalid input. */

import { randomBytes } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { fromHex, toHex, utf8 } from '../../../protocol/bytes.ts';
import { nodeCurve, openNativeCurve } from '../../../protocol/delivery/curve.ts';
import { openShare, type ShareContext, sealShare } from '../../../protocol/delivery/seal.ts';
import { combineShares, readShare, shareFromText, shareToText, splitSecret } from '../../../protocol/delivery/share.ts';
import { nobleCurve } from '../../support/protocol/nobleCurve.ts';

const native = openNativeCurve();
if (native === undefined) process.stderr.write('no compiled libsecp256k1 for this machine: not tested here\n');
const curves = [nodeCurve, nobleCurve, ...(native ? [native] : [])];
const random = (length: number) => new Uint8Array(randomBytes(length));
const context: ShareContext = {
  deliveryId: 'd',
  clientId: 'alice',
  backupId: 'b',
  share: 1,
  timestamp: 1_700_000_000_000,
};
const secret = fromHex('0b'.repeat(32));
const text = utf8('a share');

describe.each(curves)('the $name curve implementation', (curve) => {
  test('opens what every implementation seals', () => {
    for (const sealer of curves) {
      const sealed = sealShare(sealer, curve.publicKey(secret), text, context, random);
      expect(openShare(curve, secret, sealed, context)).toEqual(text);
    }
  });

  test('verifies signatures from every implementation and rejects wrong ones', () => {
    for (const signer of curves) {
      const signature = signer.sign(secret, text);
      expect(curve.verify(curve.publicKey(secret), text, signature)).toBe(true);
      expect(curve.verify(curve.publicKey(secret), utf8('another'), signature)).toBe(false);
      expect(curve.verify(curve.publicKey(fromHex('0c'.repeat(32))), text, signature)).toBe(false);
    }
  });

  test('accepts only compressed keys and low-S signatures', () => {
    const compressed = curve.publicKey(secret);
    const uncompressed = fromHex(`04${'00'.repeat(64)}`);
    for (const key of [uncompressed, compressed.subarray(1), fromHex(`02${'ff'.repeat(32)}`)]) {
      expect(() => curve.agree(secret, key)).toThrow('publicKey: expected');
      expect(curve.verify(key, text, curve.sign(secret, text))).toBe(false);
    }
    const order = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;
    const signature = curve.sign(secret, text);
    const s = order - BigInt(`0x${toHex(signature.subarray(32))}`);
    const other = new Uint8Array([...signature.subarray(0, 32), ...fromHex(s.toString(16).padStart(64, '0'))]);
    expect(curve.verify(compressed, text, other)).toBe(false);
    expect(curve.verify(compressed, text, signature.subarray(1))).toBe(false);
    for (const bad of [new Uint8Array(32), new Uint8Array(31), new Uint8Array(32).fill(255)])
      for (const use of [() => curve.publicKey(bad), () => curve.agree(bad, compressed), () => curve.sign(bad, text)])
        expect(use).toThrow(': expected');
  });
});

describe('a sealed share', () => {
  const curve = native ?? nodeCurve;
  const sealed = sealShare(curve, curve.publicKey(secret), text, context, random);

  test('opens only for its delivery, client, backup, index and time', () => {
    const others = [{ deliveryId: 'e' }, { clientId: 'bob' }, { backupId: 'c' }, { share: 2 }, { timestamp: 1 }];
    for (const other of others)
      expect(() => openShare(curve, secret, sealed, { ...context, ...other })).toThrow('cannot decrypt');
    expect(() => openShare(curve, fromHex('0c'.repeat(32)), sealed, context)).toThrow('cannot decrypt');
  });

  test('does not open if any bit is changed', () => {
    for (let bit = 0; bit < 8 * sealed.length; bit++) {
      const changed = sealed.slice();
      changed[bit >> 3]! ^= 1 << (bit & 7);
      expect(() => openShare(curve, secret, changed, context)).toThrow('cannot decrypt');
    }
  });
});

/**
 * Returns a share's backup ID, or undefined if it is invalid. Changing another share's commitment yields a different
 * ID.
 */
const idOf = (bytes: Uint8Array): string | undefined => {
  try {
    return readShare(bytes).backupId;
  } catch {
    return undefined;
  }
};

/** A long secret is encrypted, and its key is split instead. */
describe.each([
  ['a short secret', text],
  ['a long secret', random(1_500)],
])('shares of %s', (_, text) => {
  test('three of five shares recover the secret, and two do not', async () => {
    const shares = await splitSecret(text, 5, 3, random);
    for (const chosen of [
      [0, 1, 2],
      [4, 2, 0],
      [1, 3, 4, 0],
    ])
      expect(await combineShares(chosen.map((at) => shares[at]!))).toEqual(text);
    await expect(combineShares(shares.slice(0, 2))).rejects.toThrow('expected 3 shares of this backup, got 2');
    await expect(combineShares([shares[0]!, shares[1]!, shares[0]!])).rejects.toThrow('is the same share as');
  });

  test('a modified share and a share of another backup are rejected', async () => {
    const [first, second] = await splitSecret(text, 2, 2, random);
    const [foreign] = await splitSecret(text, 2, 2, random);
    await expect(combineShares([second!, foreign!])).rejects.toThrow(`share 2 belongs to backup ${foreign!.backupId}`);
    for (let at = 0; at < first!.bytes.length; at++) {
      const changed = first!.bytes.slice();
      changed[at]! ^= 1;
      expect(idOf(changed), `byte ${at}`).not.toBe(first!.backupId);
    }
    const other = Uint8Array.of(3 - first!.bytes[0]!, ...first!.bytes.subarray(1));
    expect(idOf(other), 'the other version').not.toBe(first!.backupId);
    expect(shareFromText(`${shareToText(first!)}\n`)).toEqual(first);
    expect(() => shareFromText(shareToText(first!).slice(0, -4))).toThrow('the share was changed');
    expect(() => shareFromText('hello')).toThrow('expected a line that begins with isochron-share-1:');
  });
});
