/**
 * Corrects a single-bit difference between the key bits that the two ends of a radio link have measured. One end sends
 * a sketch (its bits XOR a random code word), with which the other corrects its own.
 *
 * It is a code-offset sketch (Juels & Wattenberg; Dodis et al., Fuzzy Extractors, §5) over single-error binary BCH
 * codes, which are Hamming codes (Lin & Costello, Error Control Coding, ch. 4 and 6). A word has up to 2ᵐ − 1 bits, one
 * per element, highest power first. Shorter words are treated as having leading zeros.
 *
 * A window is one measurement of the radio channel, and a mask marks the subcarriers at which an end has extracted a
 * bit (`quantise.ts`). With both ends' masks applied, measured links have no bit errors (docs/hardware.md), so a weak
 * code is enough. An eavesdropper learns the parity bits (5 for a word of up to 31 bits, 6 for 63, 7 for 127), and a
 * window has only a few bits of entropy. One code over four windows leaks 7 bits, whereas four codes leak about 20.
 * Unrelated channels can pass one window by chance, but not several together. Cascade leaks slightly less but needs
 * many round trips. A stronger code such as (127, 99, 4) leaks 28 bits to correct errors that do not occur.
 *
 * A window's entropy is estimated for an attacker who knows all earlier windows. The most-common-value estimate alone
 * would overstate it, because masks are public and a static room yields the same bits every time.
 *
 * Subcarriers are numbered by device antenna and then by validator antenna, independently of the antenna counts.
 *
 * Trade-off: a link far below 10 dB often fails to agree and keeps using keys from the link secret alone. The first
 * agreement waits for about seven windows, because an estimate from fewer is meaningless. Anyone who has the link
 * secret can test guesses against the device's proof, although mismatched keys would reveal the same. Radios of
 * different makes must order and scale subcarriers identically.
 */
import { unpackBits } from '../bytes.ts';
import type { RandomBytes } from '../identity/identity.ts';
import type { Bits } from './quantise.ts';

/** Primitive polynomials of degree 3 to 10 (Lin & Costello, Table 2.7): bit i is the coefficient of xⁱ. */
const polynomials = [0o13, 0o23, 0o45, 0o103, 0o211, 0o435, 0o1021, 0o2011] as const;

/** Maximum word length in bits. */
export const sketchBitsMax = 1_023;

const polynomialDegree = (polynomial: number): number => 31 - Math.clz32(polynomial);

/**
 * Returns the polynomial of the shortest code for `count` bits.
 * @throws RangeError if there is none
 */
const polynomialFor = (count: number): number => {
  const polynomial = polynomials.find((candidate) => 2 ** polynomialDegree(candidate) > count);
  if (polynomial === undefined)
    throw new RangeError(`${count} bits exceed the maximum codeword length of ${sketchBitsMax}`);
  return polynomial;
};

/** Computes the syndrome. It is zero for a code word, and xⁱ if the bit with that power is wrong. */
const computeSyndrome = (word: Bits, polynomial: number): number => {
  const fieldSize = 2 ** polynomialDegree(polynomial);
  let remainder = 0;
  for (const bit of word) {
    remainder = (remainder << 1) | bit;
    if (remainder >= fieldSize) remainder ^= polynomial;
  }
  return remainder;
};

/** Returns the number of bits that a sketch reveals, which is the parity length. */
export const leakedBitCount = (count: number): number => polynomialDegree(polynomialFor(count));

const xor = (a: Bits, b: Bits): Bits => a.map((bit, i) => bit ^ (b[i] ?? 0));

/** Hides the bits by XORing them with a random code word. */
export const makeSketch = (bits: Bits, random: RandomBytes): Bits => {
  const polynomial = polynomialFor(bits.length);
  const parityBits = polynomialDegree(polynomial);
  const messageBits = bits.length - parityBits;
  const word = new Uint8Array(bits.length);
  word.set(unpackBits(random(Math.ceil(messageBits / 8)), messageBits));
  const remainder = computeSyndrome(word, polynomial);
  for (let i = 0; i < parityBits; i++) word[messageBits + i] = (remainder >> (parityBits - 1 - i)) & 1;
  return xor(bits, word);
};

/**
 * Recovers the sketched bits from bits that differ in at most one position. Returns undefined if it detects more
 * errors.
 */
export const recoverFromSketch = (sketch: Bits, bits: Bits): Bits | undefined => {
  const polynomial = polynomialFor(bits.length);
  const remainder = computeSyndrome(xor(sketch, bits), polynomial);
  const correctedBits = bits.slice();
  if (remainder === 0) return correctedBits;
  const fieldSize = 2 ** polynomialDegree(polynomial);
  let power = 1;
  for (let bitIndex = bits.length - 1; bitIndex >= 0; bitIndex--) {
    if (power === remainder) return correctedBits.with(bitIndex, (correctedBits[bitIndex] ?? 0) ^ 1);
    power <<= 1;
    if (power >= fieldSize) power ^= polynomial;
  }
  return undefined;
};
