/**
 * Parses CSI from Broadcom chips running Nexmon firmware, which sends one UDP datagram to port 5500 for each core and
 * spatial stream. The layout is defined in github.com/seemoo-lab/nexmon_csi, src/csi_extractor.c, and the float format
 * of the 4358 and 4366c0 in utils/matlab/unpack_float.c. All firmware versions share one magic number, so the header
 * variant is identified by its length and fields.
 *
 * A *tone* is an OFDM subcarrier. The *chanspec* is Broadcom's 16-bit encoding of the channel and its width.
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
/** Returns the index of the first CSI value that the firmware overwrites with receiver state. */
const receiverStateIndex = (chanspec: number): number => (bandwidthCodeOf(chanspec) === bandwidthCode20Mhz ? 28 : 0);

/**
 * Counts the words that are invalid in each number format. An int16 value uses 14 bits and repeats its sign bit, and
 * the smaller float format leaves nine bits zero.
 */
const countInvalidWords = (view: DataView, offset: number, tones: number) => {
  let invalidAsInt16 = 0;
  let invalidAsFloat9 = 0;
  for (let i = 0; i < tones; i++) {
    const word = view.getUint32(offset + 4 * i, true);
    const low = (word << 16) >> 29;
    const high = word >> 29;
    if ((low !== 0 && low !== -1) || (high !== 0 && high !== -1)) invalidAsInt16++;
    if (word >>> 23 !== 0) invalidAsFloat9++;
  }
  return { invalidAsInt16, invalidAsFloat9 };
};

/** Guesses the number format of an unknown chip. */
const guessNumberFormat = (view: DataView, offset: number, tones: number): NumberFormat => {
  const { invalidAsInt16, invalidAsFloat9 } = countInvalidWords(view, offset, tones);
  if (invalidAsInt16 <= receiverStateWords) return int16;
  return invalidAsFloat9 <= receiverStateWords ? float9 : float12;
};

/** Whether most words are impossible in this format. Any word is a valid `float12`. */
const contradictsFormat = (numberFormat: NumberFormat, view: DataView, offset: number, tones: number): boolean => {
  const { invalidAsInt16, invalidAsFloat9 } = countInvalidWords(view, offset, tones);
  if (numberFormat === int16) return 2 * invalidAsInt16 > tones;
  return numberFormat === float9 && 2 * invalidAsFloat9 > tones;
};

const guessChip = (view: DataView, offset: number, tones: number, chipId: number): Chip => {
  const numberFormat = guessNumberFormat(view, offset, tones);
  const name = chipId === placeholderChipId && numberFormat === float9 ? '4358' : `0x${chipId.toString(16)}`;
  return { name, numberFormat };
};

/** Each frame is scaled so that its largest value has this many bits, as in Nexmon's own scripts. */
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
  const signBit = 2 ** (mantissaBits - 1);
  for (let i = 0; i < csi.length / 2; i++) {
    if (isStateWord(i)) continue;
    const word = view.getUint32(offset + 4 * i, true);
    const shift = exponentOf(word) + scaledBits - largestExponent;
    const real = word >>> (exponentBits + mantissaBits);
    const imaginary = word >>> exponentBits;
    csi[2 * i] = scaleMantissa(real & mask, (real & signBit) !== 0, shift);
    csi[2 * i + 1] = scaleMantissa(imaginary & mask, (imaginary & signBit) !== 0, shift);
  }
};

const fftSizes = [64, 128, 256];
const tonesByCount: ReadonlyMap<number, Int16Array> = new Map(fftSizes.map((count) => [count, fftOrder(count)]));

/** The valid bandwidth codes in a chanspec: 0 if the firmware does not report it, then 20, 40 and 80 MHz. */
const bandwidthCodes: readonly number[] = [0, 2, 3, 4];
const [, bandwidthCode20Mhz] = bandwidthCodes;
const bandwidthCodeOf = (chanspec: number): number => (chanspec >> 11) & 7;

/**
 * Returns the number of tones in a datagram, ignoring trailing bytes. Returns 0 if there are too few for the channel
 * width.
 */
const countTones = (chanspec: number, words: number): number => {
  const width = bandwidthCodeOf(chanspec);
  const expectedTones = width === 0 ? 64 : 16 << width;
  const availableTones = fftSizes.findLast((size) => size <= words) ?? 0;
  return availableTones >= expectedTones ? availableTones : 0;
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
const plusFirmwareRssiOffset = 26;

/** The header of the first Nexus 5 firmware (2018): sender and rate, followed by 255 tones for 80 MHz. */
const nexus5Header = { bytes: 14, sender: 4, tones: fftOrder(256).subarray(0, 255) };

/** The value that firmware from before October 2019 sends instead of a chip ID. */
const placeholderChipId = 0xdead;

export const chipChangedReason = 'the chip ID changes';
export const chipMismatchReason = 'the chip ID does not match the values';
export const unknownCoreReason = 'unknown core or stream';
export const unknownHeaderReason = 'unknown header of Nexmon';

/** Maximum number of radio cores, and of spatial streams, on any supported chip. */
const chainsMax = 4;
/** After this many different invalid IDs, the field is assumed to hold something else, such as a counter. */
const invalidIdsMax = 2;

/**
 * Validates the chip IDs in a capture. The ID selects the number format, so a wrong ID silently garbles a frame, and
 * modified firmware uses the field for other data. A second ID is accepted only if it is known and matches the values,
 * as in a merged capture of two devices.
 */
export class ChipIdValidator {
  readonly #acceptedIds = new Set<number>();
  readonly #invalidIds = new Set<number>();

  /**
   * Returns the reason why the frame whose values start at `offset` cannot come from this chip, or undefined if it can.
   */
  validate(chipId: number, view: DataView, offset: number, tones: number): string | undefined {
    if (this.#acceptedIds.has(chipId)) return undefined;
    if (this.#invalidIds.size >= invalidIdsMax) return chipChangedReason;
    const numberFormat = chips.get(chipId)?.numberFormat;
    const isFirst = this.#acceptedIds.size + this.#invalidIds.size === 0;
    const isMismatch = numberFormat !== undefined && contradictsFormat(numberFormat, view, offset, tones);
    const isKnown = chipId === placeholderChipId || numberFormat === guessNumberFormat(view, offset, tones);
    if (isMismatch || !(isFirst || isKnown)) {
      this.#invalidIds.add(chipId);
      return isMismatch ? chipMismatchReason : chipChangedReason;
    }
    this.#acceptedIds.add(chipId);
    return undefined;
  }
}

const matchesHeader = (view: DataView, offset: number, bytes: number, header: HeaderLayout): boolean => {
  if (bytes < header.bytes) return false;
  const chanspec = view.getUint16(offset + header.bytes - 4, true);
  const chipId = view.getUint16(offset + header.bytes - 2, true);
  return (chips.has(chipId) || chipId === placeholderChipId) && bandwidthCodes.includes(bandwidthCodeOf(chanspec));
};

const detectHeaderLayout = (view: DataView, offset: number, bytes: number): HeaderLayout | undefined => {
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
  if (header === plusFirmwareHeader) return view.getInt16(offset + plusFirmwareRssiOffset, true);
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
  const header = detectHeaderLayout(view, offset, bytes);
  if (header === undefined)
    return bytes === nexus5Header.bytes + 4 * nexus5Header.tones.length
      ? readNexus5Frame(buffer, view, offset, timeUs)
      : unknownHeaderReason;
  const start = offset + header.bytes;
  const fieldsOffset = offset + header.bytes - 6;
  const chanspec = view.getUint16(fieldsOffset + 2, true);
  // Validate the channel width, because modified firmware may put other data in this field.
  if (!bandwidthCodes.includes(bandwidthCodeOf(chanspec))) return 'unknown channel width';
  const tones = tonesByCount.get(countTones(chanspec, (bytes - header.bytes) >> 2));
  if (tones === undefined) return 'tones are missing';
  const chipId = view.getUint16(fieldsOffset + 4, true);
  const problem = chipIds.validate(chipId, view, start, tones.length);
  if (problem !== undefined) return problem;
  // The core and stream are in one of these two bytes, depending on the firmware. The other byte is zero.
  const coreAndStream = view.getUint8(fieldsOffset) | view.getUint8(fieldsOffset + 1);
  const core = coreAndStream & 7;
  const stream = (coreAndStream >> 3) & 7;
  if (core >= chainsMax || stream >= chainsMax) return unknownCoreReason;
  const { name, numberFormat } = chips.get(chipId) ?? guessChip(view, start, tones.length, chipId);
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
