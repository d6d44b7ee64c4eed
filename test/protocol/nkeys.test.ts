/** Tests that nkeys match the NATS library, have one text form, and never appear in error messages. */
import { fromSeed } from '@nats-io/nkeys';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { utf8 } from '../../protocol/bytes.ts';
import { ed25519Verify } from '../../protocol/crypto.ts';
import {
  generateKexKey,
  generateMac,
  generateNkey,
  MacError,
  macText,
  nkeyOf,
  parseMac,
} from '../../protocol/identity/identity.ts';
import {
  decodeNkeyPublic,
  decodeNkeySeed,
  encodeNkeyPublic,
  encodeNkeySeed,
  isNkeyPublic,
  NkeyError,
  nkeySigner,
} from '../../protocol/nkeys.ts';

const bytes32 = fc.uint8Array({ minLength: 32, maxLength: 32 });

describe('an nkey', () => {
  it('matches the one that the NATS library derives from the same seed', { tags: 'slow' }, () => {
    fc.assert(
      fc.property(bytes32, fc.uint8Array({ maxLength: 40 }), (seed, message) => {
        const own = nkeyOf(seed);
        const theirs = fromSeed(utf8(own.seed));
        expect(own.publicKey).toBe(theirs.getPublicKey());
        expect(decodeNkeySeed(`  ${own.seed}\n`)).toEqual(seed);
        expect(nkeySigner(own.seed).sign(message)).toEqual(new Uint8Array(theirs.sign(message)));
        expect(ed25519Verify(decodeNkeyPublic(own.publicKey), message, theirs.sign(message))).toBe(true);
      }),
      { numRuns: 30 },
    );
  });

  it('is rejected if any one character is changed', () => {
    const { seed, publicKey } = nkeyOf(new Uint8Array(32).fill(5));
    for (const [text, decode] of [
      [publicKey, decodeNkeyPublic],
      [seed, decodeNkeySeed],
    ] as const) {
      for (let i = 0; i < text.length; i++) {
        for (const character of ['A', '7', 'a', '1', ' ', 'é']) {
          if (text[i] === character) continue;
          const changed = text.slice(0, i) + character + text.slice(i + 1);
          if (changed.trim() === text) continue;
          expect(() => decode(changed)).toThrow(NkeyError);
        }
      }
    }
  });

  it('is rejected if it is empty, truncated or of another kind', () => {
    const { seed, publicKey } = nkeyOf(new Uint8Array(32).fill(6));
    for (const text of [
      '',
      'U',
      publicKey.slice(0, -1),
      `${publicKey}A`,
      seed,
      publicKey.toLowerCase(),
      `A${publicKey.slice(1)}`,
    ]) {
      expect(isNkeyPublic(text)).toBe(false);
      expect(() => decodeNkeyPublic(text, 'peer_id')).toThrow(/^peer_id: /);
    }
    for (const text of ['', publicKey, seed.slice(1)]) expect(() => decodeNkeySeed(text)).toThrow(NkeyError);
    expect(() => encodeNkeyPublic(new Uint8Array(31))).toThrow(NkeyError);
    expect(() => encodeNkeySeed(new Uint8Array(33))).toThrow(NkeyError);
  });

  it('never appears in an error, because it may be a seed', () => {
    const { seed } = nkeyOf(new Uint8Array(32).fill(8));
    const damaged = `${seed.slice(0, -1)}${seed.endsWith('A') ? 'B' : 'A'}`;
    try {
      decodeNkeySeed(damaged, 'member.nk');
    } catch (error) {
      expect(JSON.stringify([String(error), (error as NkeyError).details])).not.toContain(damaged.slice(4, 20));
    }
  });
});

describe('node key material', () => {
  let next = 0;
  const random = (length: number): Uint8Array => Uint8Array.from({ length }, () => next++ & 0xff);

  it('depends only on the random bytes', () => {
    const ones = (length: number) => new Uint8Array(length).fill(1);
    expect(generateNkey(ones)).toEqual(nkeyOf(new Uint8Array(32).fill(1)));
    expect(generateNkey(random)).not.toEqual(generateNkey(random));
    expect(generateKexKey(ones)).toEqual(generateKexKey(ones));
  });

  it('includes a locally administered unicast MAC address', () => {
    for (let i = 0; i < 100; i++) expect((generateMac(random)[0] ?? 0) & 0x03).toBe(0x02);
  });

  it('formats and parses MAC addresses', () => {
    fc.assert(
      fc.property(fc.uint8Array({ minLength: 6, maxLength: 6 }), (mac) => {
        expect(parseMac(macText(mac))).toEqual(mac);
        expect(parseMac(macText(mac).toUpperCase().replaceAll(':', ''))).toEqual(mac);
      }),
    );
    expect(macText(Uint8Array.of(2, 0, 0, 0, 0, 1))).toBe('02:00:00:00:00:01');
    for (const text of [
      '',
      '02:00:00:00:00',
      '02:00:00:00:00:0g',
      '02-00-00-00-00-01',
      '02:00:00:00:0001',
      '0200000000010',
    ]) {
      expect(() => parseMac(text, 'members.0.mac')).toThrow(MacError);
    }
    expect(() => macText(new Uint8Array(5))).toThrow(MacError);
  });
});
