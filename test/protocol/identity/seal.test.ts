/** Tests HPKE sealing against the RFC 9180 vector, and that only the recipient can decrypt. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { fromHex, toHex, utf8 } from '../../../protocol/bytes.ts';
import { x25519Agree, x25519Public } from '../../../protocol/crypto.ts';
import { DecryptionError, KeyAgreementError } from '../../../protocol/cryptoTypes.ts';
import { openSealed, sealFor } from '../../../protocol/identity/seal.ts';
import { rfc9180, rfc9180Psk } from '../../vectors/rfc.ts';

const holder = (secret: Uint8Array) => ({
  publicKey: x25519Public(secret),
  agree: (publicKey: Uint8Array) => x25519Agree(secret, publicKey),
});
const alice = holder(new Uint8Array(32).fill(1));
const eve = holder(new Uint8Array(32).fill(2));
const info = utf8('isochron/keys/v1');
const random = (length: number): Uint8Array => new Uint8Array(length).fill(3);

describe('HPKE sealing', () => {
  it('matches RFC 9180, Appendix A.1.1', () => {
    const context = { info: fromHex(rfc9180.info), aad: fromHex(rfc9180.aad), aead: 'aes-128-gcm' } as const;
    const text = fromHex(rfc9180.text);
    const sealed = sealFor(fromHex(rfc9180.recipient), text, context, () => fromHex(rfc9180.ephemeralSecret));
    expect(toHex(sealed)).toBe(rfc9180.ephemeral + rfc9180.sealed);
    expect(openSealed(sealed, holder(fromHex(rfc9180.recipientSecret)), context)).toEqual(text);
  });

  it('matches RFC 9180, Appendix A.1.2, and does not open without the pre-shared key', () => {
    const baseContext = { info: fromHex(rfc9180.info), aad: fromHex(rfc9180.aad), aead: 'aes-128-gcm' } as const;
    const context = { ...baseContext, psk: { id: fromHex(rfc9180Psk.pskId), key: fromHex(rfc9180Psk.psk) } };
    const text = fromHex(rfc9180.text);
    const recipient = holder(fromHex(rfc9180Psk.recipientSecret));
    const sealed = sealFor(fromHex(rfc9180Psk.recipient), text, context, () => fromHex(rfc9180Psk.ephemeralSecret));
    expect(toHex(sealed.subarray(32))).toBe(rfc9180Psk.sealed);
    expect(openSealed(sealed, recipient, context)).toEqual(text);
    expect(() => openSealed(sealed, recipient, baseContext)).toThrow(DecryptionError);
  });

  it('round-trips for the recipient only', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), fc.uint8Array({ maxLength: 20 }), (text, aad) => {
        const sealed = sealFor(alice.publicKey, text, { info, aad }, random);
        expect(openSealed(sealed, alice, { info, aad })).toEqual(text);
        expect(() => openSealed(sealed, eve, { info, aad })).toThrow(DecryptionError);
      }),
    );
  });

  it('fails to open if any bit or the context is changed', () => {
    const sealed = sealFor(alice.publicKey, utf8('a key'), { info }, random);
    for (let bit = 0; bit < sealed.length * 8; bit++) {
      const other = sealed.slice();
      other[bit >> 3] = (other[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      expect(() => openSealed(other, alice, { info })).toThrow(DecryptionError);
    }
    for (let length = 0; length < sealed.length; length++)
      expect(() => openSealed(sealed.subarray(0, length), alice, { info })).toThrow(DecryptionError);
    expect(() => openSealed(sealed, alice, { info: utf8('isochron/keys/v2') })).toThrow(DecryptionError);
    expect(() => openSealed(sealed, alice, { info, aad: utf8('x') })).toThrow(DecryptionError);
  });

  it('rejects a small-order recipient key', () => {
    expect(() => sealFor(new Uint8Array(32), utf8('a key'), { info }, random)).toThrow(KeyAgreementError);
  });
});
