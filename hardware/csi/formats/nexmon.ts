/**
 * Parses CSI from Broadcom chips running Nexmon firmware, which sends one UDP datagram to port 5500 for each core and
 * spatial stream. The layout is defined in github.com/seemoo-lab/nexmon_csi, src/csi_extractor.c, and the float format
 * of the 4358 and 4366c0 in utils/matlab/unpack_float.c. All firmware versions share one magic number, so the header
 * variant is identified by its length and fields.
 */
import { type CsiFrame, csiFrame } from '../../ports.ts';
import { readInt16 } from '../int16.ts';
import { type CaptureBytes, macAt } from '../records.ts';
import { fftOrder } from '../tones.ts';

const magic = 0x1111;
/** Before June 2020, and in other firmware, the magic number has four bytes. */
const longMagic = 0x11111111;

/** Format of a complex number in 32 bits: two int16, or two signed mantissas with one exponent. */
interface NumberFormat {
  readonly mantissaBits: number;
  readonly exponentBits: number;
}
const int16: NumberFormat = { mantissaBits: 16, exponentBits: 0 };
const float9: NumberFormat = { mantissaBits: 9, exponentBits: 5 };
const float12: NumberFormat = { mantissaBits: 12, exponentBits: 6 };

interface Chip {
  readonly name: string;
  readonly numberFormat: NumberFormat;
}

const chips: ReadonlyMap<number, Chip> = new Map([
  [0x0001, { name: '4339', numberFormat: int16 }],
  [0x0065, { name: '43455c0', numberFormat: int16 }],
  [0x0003, { name: '4358', numberFormat: float9 }],
  [0x006a, { name: '4366c0', numberFormat: float12 }],
]);

/** Number of words that firmware since June 2020 overwrites with receiver state. */
const receiverStateWords = 3;
/** Index of the first overwritten word: among the unused tones at 20 MHz, otherwise at the carrier. */
const receiverStateIndex = (chanspec: number): number => (bandwidthCodeOf(chanspec) === narrowestWidth ? 28 : 0);

/**
 * Counts the words that are invalid in each number format. An int16 value uses 14 bits and repeats its sign bit, and
 * the smaller float format leaves nine bits zero.
 */
const countInvalidWords = (view: DataView, offset: number, tones: number) => {
  let notInt16 = 0;
  let notFloat9 = 0;
  for (let i = 0; i < tones; i++) {
    const word = view.getUint32(offset + 4 * i, true);
    const low = (word << 16) >> 29;
    const high = word >> 29;
    if ((low !== 0 && low !== -1) || (high !== 0 && high !== -1)) notInt16++;
    if (word >>> 23 !== 0) notFloat9++;
  }
  return { notInt16, notFloat9 };
};

/** Guesses the number format of an unknown chip. */
const guessNumberFormat = (view: DataView, offset: number, tones: number): NumberFormat => {
  const { notInt16, notFloat9 } = countInvalidWords(view, offset, tones);
  if (notInt16 <= receiverStateWords) return int16;
  return notFloat9 <= receiverStateWords ? float9 : float12;
};

/** Whether most words are impossible in this format. Any word is a valid `float12`. */
const contradictsFormat = (numberFormat: NumberFormat, view: DataView, offset: number, tones: number): boolean => {
  const { notInt16, notFloat9 } = countInvalidWords(view, offset, tones);
  if (numberFormat === int16) return 2 * notInt16 > tones;
  return numberFormat === float9 && 2 * notFloat9 > tones;
};

const guessChip = (view: DataView, offset: number, tones: number, chip: number): Chip => {
  const numberFormat = guessNumberFormat(view, offset, tones);
  const name = chip === placeholderChipId && numberFormat === float9 ? '4358' : `0x${chip.toString(16)}`;
  return { name, numberFormat };
};

/** Bits of the largest value after scaling, as in the scripts of the Nexmon project. */
const scaledBits = 10;

const scaleMantissa = (mantissa: number, isNegative: boolean, shift: number): number => {
  // JavaScript takes shift counts modulo 32, so larger ones are clamped.
  const value = shift >= 0 ? mantissa << shift : mantissa >> Math.min(31, -shift);
  return isNegative ? -value : value;
};

/**
 * Reads floating-point values. The chip's exponents are arbitrary, so each frame is scaled relative to its largest
 * value.
 * @param stateIndex index of the first receiver-state word, or `undefined` if there is none. State words are read as 0.
 */
const readFloats = (
  view: DataView,
  offset: number,
  csi: Float64Array,
  numberFormat: NumberFormat,
  stateIndex?: number,
): void => {
  const { mantissaBits, exponentBits } = numberFormat;
  const isStateWord = (i: number): boolean =>
    stateIndex !== undefined && i >= stateIndex && i < stateIndex + receiverStateWords;
  const mask = 2 ** (mantissaBits - 1) - 1;
  const exponentOf = (word: number): number => (word << (32 - exponentBits)) >> (32 - exponentBits);
  let largestExponent = -(2 ** (exponentBits - 1));
  for (let i = 0; i < csi.length / 2; i++) {
    if (isStateWord(i)) continue;
    const word = view.getUint32(offset + 4 * i, true);
    const bits = ((word >>> (exponentBits + mantissaBits)) | (word >>> exponentBits)) & mask;
    if (bits !== 0) largestExponent = Math.max(largestExponent, exponentOf(word) + 31 - Math.clz32(bits));
  }
  const sign = 2 ** (mantissaBits - 1);
  for (let i = 0; i < csi.length / 2; i++) {
    if (isStateWord(i)) continue;
    const word = view.getUint32(offset + 4 * i, true);
    const shift = exponentOf(word) + scaledBits - largestExponent;
    const real = word >>> (exponentBits + mantissaBits);
    const imaginary = word >>> exponentBits;
    csi[2 * i] = scaleMantissa(real & mask, (real & sign) !== 0, shift);
    csi[2 * i + 1] = scaleMantissa(imaginary & mask, (imaginary & sign) !== 0, shift);
  }
};

const fftSizes = [64, 128, 256];
const tonesByCount: ReadonlyMap<number, Int16Array> = new Map(fftSizes.map((count) => [count, fftOrder(count)]));

/** The valid bandwidth codes in a chanspec: 0 if the firmware does not report it, then 20, 40 and 80 MHz. */
const bandwidthCodes: readonly number[] = [0, 2, 3, 4];
const [, narrowestWidth] = bandwidthCodes;
const bandwidthCodeOf = (chanspec: number): number => (chanspec >> 11) & 7;

/**
 * Returns the number of tones in a datagram, ignoring trailing bytes. Returns 0 if there are too few for the channel
 * width.
 */
const countTones = (chanspec: number, words: number): number => {
  const width = bandwidthCodeOf(chanspec);
  const expected = width === 0 ? 64 : 16 << width;
  const availableTones = fftSizes.findLast((size) => size <= words) ?? 0;
  return availableTones >= expected ? availableTones : 0;
};

// ── Headers ─────────────────────────────────────────────────────────────────

interface HeaderLayout {
  readonly bytes: number;
  /**
   * Offset of the sender address. The last three header fields are always the core and stream, the channel, and the
   * chip ID.
   */
  readonly senderOffset: number;
  readonly sequenceOffset: number;
  readonly isImaginaryFirst: boolean;
}

const currentHeader: HeaderLayout = { bytes: 18, senderOffset: 4, sequenceOffset: 10, isImaginaryFirst: false };
/** The header used until June 2020. */
const legacyHeader: HeaderLayout = { ...currentHeader, isImaginaryFirst: true };
/** The "-plus" firmware for the Raspberry Pi: three addresses, frame control, sequence, RSSI, ten reserved bytes. */
const plusFirmwareHeader: HeaderLayout = { bytes: 44, senderOffset: 10, sequenceOffset: 24, isImaginaryFirst: false };
const plusRssiOffset = 26;

/** The header of the first Nexus 5 firmware (2018): sender and rate, followed by 255 tones for 80 MHz. */
const nexus5Header = { bytes: 14, sender: 4, tones: fftOrder(256).subarray(0, 255) };

/** Sent instead of the chip ID until October 2019. */
const placeholderChipId = 0xdead;

export const chipChangedReason = 'the chip ID changes';
export const chipMismatchReason = 'the chip ID does not match the values';
export const unknownCoreReason = 'unknown core or stream';
export const unknownHeaderReason = 'unknown header of Nexmon';

/** No supported chip has more cores or spatial streams. */
const chainsMax = 4;
/** After this many different invalid IDs, the field is assumed to hold something else, such as a counter. */
const invalidIdsMax = 2;

/**
 * Validates the chip IDs in a capture. The ID selects the number format, so a wrong ID silently garbles a frame, and
 * modified firmware uses the field for other data. A second ID is accepted only if it is known and matches the values,
 * as in a merged capture of two devices.
 */
export class ChipIdValidator {
  readonly #accepted = new Set<number>();
  readonly #invalid = new Set<number>();

  /**
   * Returns the reason why the frame whose values start at `offset` cannot come from this chip, or undefined if it can.
   */
  validate(chip: number, view: DataView, offset: number, tones: number): string | undefined {
    if (this.#accepted.has(chip)) return undefined;
    if (this.#invalid.size >= invalidIdsMax) return chipChangedReason;
    const numberFormat = chips.get(chip)?.numberFormat;
    const isFirst = this.#accepted.size + this.#invalid.size === 0;
    const isMismatch = numberFormat !== undefined && contradictsFormat(numberFormat, view, offset, tones);
    const isKnown = chip === placeholderChipId || numberFormat === guessNumberFormat(view, offset, tones);
    if (isMismatch || !(isFirst || isKnown)) {
      this.#invalid.add(chip);
      return isMismatch ? chipMismatchReason : chipChangedReason;
    }
    this.#accepted.add(chip);
    return undefined;
  }
}

const matchesHeader = (view: DataView, offset: number, bytes: number, header: HeaderLayout): boolean => {
  if (bytes < header.bytes) return false;
  const chanspec = view.getUint16(offset + header.bytes - 4, true);
  const chip = view.getUint16(offset + header.bytes - 2, true);
  return (chips.has(chip) || chip === placeholderChipId) && bandwidthCodes.includes(bandwidthCodeOf(chanspec));
};

const headerLayoutOf = (view: DataView, offset: number, bytes: number): HeaderLayout | undefined => {
  if (view.getUint32(offset, true) !== longMagic) return currentHeader;
  return [legacyHeader, plusFirmwareHeader].find((header) => matchesHeader(view, offset, bytes, header));
};

/** Whether a datagram starts with the Nexmon magic number. */
export const isNexmon = (view: DataView, offset: number, bytes: number): boolean =>
  bytes >= currentHeader.bytes && view.getUint16(offset, true) === magic;

const readNexus5Frame = (buffer: Buffer, view: DataView, offset: number, timeUs: number | undefined): CsiFrame => {
  const csi = new Float64Array(2 * nexus5Header.tones.length);
  readInt16(buffer, offset + nexus5Header.bytes, csi, true);
  return csiFrame({
    format: 'nexmon',
    timeUs,
    sender: macAt(buffer, offset + nexus5Header.sender),
    bandwidthMhz: 80,
    tones: nexus5Header.tones,
    csi,
    details: { chip: '4339', rate: view.getUint32(offset + 10, true) },
  });
};

const readRssi = (view: DataView, offset: number, header: HeaderLayout): number | undefined => {
  if (header === plusFirmwareHeader) return view.getInt16(offset + plusRssiOffset, true);
  return header === currentHeader ? view.getInt8(offset + 2) : undefined;
};

/** Reads the datagram of `bytes` bytes at `offset`. Returns a frame, or the reason why it is invalid. */
export const readNexmon = (
  { buffer, view }: CaptureBytes,
  offset: number,
  bytes: number,
  timeUs: number | undefined,
  chipIds: ChipIdValidator,
) => {
  const header = headerLayoutOf(view, offset, bytes);
  if (header === undefined)
    return bytes === nexus5Header.bytes + 4 * nexus5Header.tones.length
      ? readNexus5Frame(buffer, view, offset, timeUs)
      : unknownHeaderReason;
  const start = offset + header.bytes;
  const fieldsOffset = offset + header.bytes - 6;
  const chanspec = view.getUint16(fieldsOffset + 2, true);
  // Modified firmware may send other fields.
  if (!bandwidthCodes.includes(bandwidthCodeOf(chanspec))) return 'unknown channel width';
  const tones = tonesByCount.get(countTones(chanspec, (bytes - header.bytes) >> 2));
  if (tones === undefined) return 'tones are missing';
  const chip = view.getUint16(fieldsOffset + 4, true);
  const problem = chipIds.validate(chip, view, start, tones.length);
  if (problem !== undefined) return problem;
  // Only one of these two bytes is used. Router firmware swaps them, so they are combined.
  const csiconf = view.getUint8(fieldsOffset) | view.getUint8(fieldsOffset + 1);
  const core = csiconf & 7;
  const stream = (csiconf >> 3) & 7;
  if (core >= chainsMax || stream >= chainsMax) return unknownCoreReason;
  const { name, numberFormat } = chips.get(chip) ?? guessChip(view, start, tones.length, chip);
  const csi = new Float64Array(2 * tones.length);
  if (numberFormat === int16) readInt16(buffer, start, csi, header.isImaginaryFirst);
  else readFloats(view, start, csi, numberFormat, header === currentHeader ? receiverStateIndex(chanspec) : undefined);
  return csiFrame({
    format: 'nexmon',
    timeUs,
    sender: macAt(buffer, offset + header.senderOffset),
    rssiDbm: readRssi(view, offset, header),
    channel: chanspec & 0xff,
    bandwidthMhz: (tones.length / 64) * 20,
    tones,
    csi,
    details: {
      chip: name,
      core,
      stream,
      sequence: view.getUint16(offset + header.sequenceOffset, true),
      chanspec,
      ...(header === currentHeader ? { frameControl: view.getUint8(offset + 3) } : {}),
    },
  });
};
