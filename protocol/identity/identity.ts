/**
 * Generates a node's keys and MAC address from random bytes. An nkey is an Ed25519 key in the text format of NATS, and
 * a kex key is an X25519 key for key exchange.
 */
import { fromHex, toHex } from '../bytes.ts';
import { createSigner, x25519Public } from '../crypto.ts';
import { IsochronError } from '../errors.ts';
import { encodeNkeyPublic, encodeNkeySeed } from '../nkeys.ts';

/** Returns `length` unpredictable bytes. */
export type RandomBytes = (length: number) => Uint8Array;

export interface Nkey {
  /** The secret seed (`SU…`). */
  readonly seed: string;
  /** The public key (`U…`). */
  readonly publicKey: string;
}

/** An X25519 key pair in lower-case hex. */
export interface KexKey {
  readonly secret: string;
  readonly publicKey: string;
}

/** Generates an Ed25519 nkey, for use as a member key that signs messages or as a NATS key that only authenticates. */
export const generateNkey = (random: RandomBytes): Nkey => nkeyOf(random(32));

/**
 * Derives the nkey from a 32-byte seed.
 * @throws NkeyError
 */
export const nkeyOf = (seed: Uint8Array): Nkey => ({
  seed: encodeNkeySeed(seed),
  publicKey: encodeNkeyPublic(createSigner(seed).publicKey),
});

export const generateKexKey = (random: RandomBytes): KexKey => {
  const secret = random(32);
  return { secret: toHex(secret), publicKey: toHex(x25519Public(secret)) };
};

/** A malformed MAC address. */
export class MacError extends IsochronError {
  constructor(field: string) {
    super('MAC_INVALID', 400, `${field}: expected a MAC address such as 02:00:00:00:00:01`, { details: { field } });
  }
}

/** Generates a random, locally administered unicast MAC address (IEEE 802: the first byte ends in the bits 10). */
export const generateMac = (random: RandomBytes): Uint8Array => {
  const mac = random(6).slice(0, 6);
  mac[0] = ((mac[0] ?? 0) & 0xfc) | 0x02;
  return mac;
};

/** Formats six bytes as `02:00:00:00:00:01`. @throws MacError */
export const macText = (mac: Uint8Array): string => {
  if (mac.length !== 6) throw new MacError('mac');
  return Array.from(mac, (byte) => byte.toString(16).padStart(2, '0')).join(':');
};

/**
 * Parses `02:00:00:00:00:01`, with or without colons, in either case.
 * @throws MacError
 */
export const parseMac = (text: string, field = 'mac'): Uint8Array => {
  if (!/^([0-9a-f]{2}(:[0-9a-f]{2}){5}|[0-9a-f]{12})$/i.test(text)) throw new MacError(field);
  return fromHex(text.replaceAll(':', '').toLowerCase(), 6, field);
};
