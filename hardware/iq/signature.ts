/**
 * The signature that identifies a pilot's sender: two symbols after the cluster's training pattern, derived from that
 * pattern and the sender's MAC (docs/wire.md). It is appended rather than mixed into the pattern, so that every
 * receiver still recognises the cluster's pilots. It is public and authenticates nothing.
 */
import { fromHex, utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import type { CsiFrame } from '../ports.ts';
import { signatureBytes } from './preamble.ts';

const signatureLabel = utf8('isochron/pilot');

/** Returns the signature of the node with this 6-byte MAC address. */
export const pilotSignature = (trainingPattern: Uint8Array, mac: Uint8Array): Uint8Array =>
  sha256(signatureLabel, mac, trainingPattern).subarray(0, signatureBytes);

/**
 * Maximum number of wrong bits out of 104. A fading channel at the lowest usable SNR causes about 16, and another
 * node's signature comes this close once in five million times.
 */
const bitErrorsMax = 26;

const bitCounts = Uint8Array.from({ length: 256 }, (_, byte) => byte.toString(2).replaceAll('0', '').length);

const countBitErrors = (a: Uint8Array, b: Uint8Array): number => {
  let errors = 0;
  for (let i = 0; i < signatureBytes; i++) errors += bitCounts[(a[i] ?? 0) ^ (b[i] ?? 0)] ?? 0;
  return errors;
};

/** Whether a pilot has a signature. Pilot files that were written for no particular node have none. */
export const isSigned = ({ details }: CsiFrame): boolean => details.signature !== undefined;

/** Returns the key of the signature that is closest to that of a pilot, or undefined if none is close. */
export const findSigner = <Key>({ details }: CsiFrame, signatures: ReadonlyMap<Key, Uint8Array>): Key | undefined => {
  const text = String(details.signature);
  if (text.length !== 2 * signatureBytes) return undefined;
  const receivedBits = fromHex(text);
  let signer: Key | undefined;
  let errorsMin = bitErrorsMax + 1;
  for (const [key, signature] of signatures) {
    const errors = countBitErrors(receivedBits, signature);
    if (errors >= errorsMin) continue;
    signer = key;
    errorsMin = errors;
  }
  return signer;
};
