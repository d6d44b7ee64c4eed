/**
 * Maps an ESP32's CSI values to tones. A frame has up to three consecutive training fields, each covering the tones
 * common to the channel and the packet. See ESP-IDF, docs/en/api-guides/wifi-driver/wifi-vendor-features.rst. For the
 * tone order and null tones of the ESP32-C5 and -C6, see esp-csi, csi_sub_carrier_table.c.
 *
 * A *tone* is an OFDM subcarrier, numbered from the carrier (0). *Narrow* means 20 MHz, and *wide* means 40 MHz.
 */
import { fftOrder, toneRanges, usedTonesForCount } from '../tones.ts';

type ToneRange = readonly [from: number, to: number, step?: number];
type TonesByCount = ReadonlyMap<number, Int16Array>;

/** Values of `secondary_channel`. */
const secondaryChannelAbove = 1;
const secondaryChannelBelow = 2;

const indexByToneCount = (layouts: readonly Int16Array[]): TonesByCount =>
  new Map(layouts.map((tones) => [tones.length, tones]));
const concatTones = (...fields: readonly Int16Array[]): Int16Array =>
  Int16Array.from(fields.flatMap((field) => [...field]));

// ── Chips up to Wi-Fi 4 ─────────────────────────────────────────────────────

const upperTones: ToneRange = [0, 63];
const lowerTones: ToneRange = [-64, -1];
const fullRanges: readonly ToneRange[] = [upperTones, lowerTones];
const stbcRanges: readonly ToneRange[] = [
  [0, 60],
  [-60, -1],
];

/**
 * Returns the subcarrier layouts of esp-csi's radar tool, which omits the unused subcarriers. A 20 MHz frame has a
 * legacy training field and up to two high-throughput (HT) training fields.
 */
const layoutsWithoutNullTones = (legacy: Int16Array, highThroughput: Int16Array): readonly Int16Array[] => [
  legacy,
  concatTones(legacy, highThroughput),
  concatTones(legacy, highThroughput, highThroughput),
];
const usedTones40Mhz = toneRanges([2, 29], [31, 58], [-58, -31], [-29, -2]);
const usedToneCount40Mhz = 164;

/** Returns the possible tone layouts in a 40 MHz channel, by their total number of tones. */
const build40MhzLayouts = (legacy: ToneRange, stbc: ToneRange): TonesByCount => {
  const [from] = legacy;
  const usedLegacyTones = toneRanges([from + 6, from + 31], [from + 33, from + 58]);
  return indexByToneCount([
    ...layoutsWithoutNullTones(usedLegacyTones, toneRanges([from + 2, from + 29], [from + 31, from + 58])),
    concatTones(usedLegacyTones, usedTones40Mhz, usedTones40Mhz),
    ...[
      [legacy],
      [legacy, legacy],
      [legacy, stbc, stbc],
      [legacy, ...fullRanges],
      [legacy, ...stbcRanges, ...stbcRanges],
    ].map((ranges) => toneRanges(...ranges)),
  ]);
};

const ht40MinusLayouts = build40MhzLayouts(upperTones, [0, 62]);
const ht40PlusLayouts = build40MhzLayouts(lowerTones, [-62, -1]);
const singleFieldTones40Mhz = toneRanges(...fullRanges);
const ht40MinusUsedTones = concatTones(toneRanges([6, 31], [33, 58]), usedTones40Mhz);
const ht40PlusUsedTones = concatTones(toneRanges([-58, -33], [-31, -6]), usedTones40Mhz);

const repeatTones = (tones: Int16Array, times: number): Int16Array =>
  concatTones(...Array.from({ length: times }, () => tones));

const layouts20Mhz = indexByToneCount([
  ...layoutsWithoutNullTones(toneRanges([1, 26], [-26, -1]), toneRanges([1, 28], [-28, -1])),
  ...[1, 2, 3].map((times) => repeatTones(fftOrder(64), times)),
]);

// ── ESP32-C5 and -C6 ────────────────────────────────────────────────────────

/**
 * Returns the tones from −`outermostTone` to `outermostTone` in ascending order. A C5 omits the band edges, whereas a
 * C6 writes zeros there.
 */
const centredTones = (outermostTone: number): Int16Array => toneRanges([-outermostTone, outermostTone]);
const ascendingLayouts = indexByToneCount([
  // With 12-bit numbers, a C5 reports only every second tone of the legacy field.
  toneRanges([-26, -2, 2], [2, 26, 2]),
  usedTonesForCount(52),
  usedTonesForCount(56),
  ...[26, 28, 58, 122].map(centredTones),
  ...[28, 58].map((outermostTone) => repeatTones(centredTones(outermostTone), 2)),
  toneRanges([-32, 31]),
  toneRanges([-64, 63]),
  toneRanges([-128, 127]),
]);
const twoFieldTones20Mhz = repeatTones(toneRanges([-32, 31]), 2);
const twoFieldTones40Mhz = repeatTones(toneRanges([-64, 63]), 2);

const isZero = (csi: Float64Array, index: number): boolean => csi[2 * index] === 0 && csi[2 * index + 1] === 0;
const areZero = (csi: Float64Array, indices: readonly number[]): boolean =>
  indices.every((index) => isZero(csi, index));

/**
 * Layouts of frames with two training fields. They are recognised by zeros around the centre of each field and between
 * the fields.
 */
const twoFieldLayouts = new Map([
  [128, { zeroIndices: [32, 61, 62, 66, 67, 96], tones: twoFieldTones20Mhz }],
  [256, { zeroIndices: [63, 64, 65, 191, 192, 193], tones: twoFieldTones40Mhz }],
]);

/**
 * Indices of the unused band edges, whose zeros reveal the subcarrier order. In ascending order, the edges are at both
 * ends of the list. Chips up to Wi-Fi 4 and some ESP32-C6 firmware start with the centre subcarrier, which puts the
 * edges in the middle.
 */
const ascendingEdgeIndices = [1, 2, 3, 61, 62, 63];
const carrierFirstEdgeIndices = [29, 30, 31, 33, 34, 35];
const startsWithDcSubcarrier = (csi: Float64Array): boolean =>
  csi.length % 128 === 0 &&
  csi.length <= 384 &&
  ascendingEdgeIndices.filter((index) => isZero(csi, index)).length < 3 &&
  (areZero(csi, carrierFirstEdgeIndices) || (csi.length === 128 && isZero(csi, 0)));

/**
 * Number of 16-bit words in the legacy training field of an ESP32-C5 that reports 12-bit values. The last word is
 * unused.
 */
const legacyWordCount = 53;
const nibbleMax = 15;

/**
 * Whether each pair of numbers is the two bytes of a 16-bit word, rather than a complex value. A word's high byte is
 * never negative, whereas real parts often are.
 */
const has16BitWords = (csi: Float64Array): boolean => {
  if (csi.length !== 2 * legacyWordCount) return false;
  for (let i = 0; i < csi.length; i += 2) if ((csi[i] ?? -1) < 0) return false;
  return csi.some((value) => value !== 0);
};

/** Whether the 16-bit words can be decoded. Firmware with gain compensation corrupts them by scaling each byte. */
const areWordsIntact = (csi: Float64Array): boolean =>
  csi.every((value, i) => (i % 2 === 0 ? value <= nibbleMax : value >= -128 && value <= 255));

/**
 * Whether neighbouring values are similar, as they are in a channel response. The raw bytes of 16-bit words are not.
 */
const isSmooth = (csi: Float64Array): boolean => {
  let differencePower = 0;
  let power = 0;
  for (let i = 2; i < csi.length; i++) {
    differencePower += ((csi[i] ?? 0) - (csi[i - 2] ?? 0)) ** 2;
    power += (csi[i] ?? 0) ** 2;
  }
  return differencePower < power / 2;
};

/** Decodes one word. Its high byte is stored as the real part and its low byte as the imaginary part. */
const wordAt = (csi: Float64Array, pair: number): number =>
  ((((csi[2 * pair] ?? 0) << 8) | ((csi[2 * pair + 1] ?? 0) & 0xff)) << 20) >> 20;

const decode16BitWords = (csi: Float64Array): Float64Array =>
  Float64Array.from({ length: legacyWordCount - 1 }, (_, i) => wordAt(csi, i % 2 === 0 ? i + 1 : i - 1));

// ── All chips

export interface ReceptionInfo {
  /** The position of the secondary channel, or undefined if the chip does not report it, as on the ESP32-C5 and -C6. */
  readonly secondary: number | undefined;
  readonly isWide: boolean;
  /** Whether the chip supports only Wi-Fi 4 or earlier. */
  readonly isPreWifi6: boolean;
}

export interface MappedTones {
  readonly tones: Int16Array;
  readonly csi: Float64Array;
  /** Whether the number of tones shows that the packet was 40 MHz wide. */
  readonly isWide?: boolean;
}

/** Tone counts that indicate 40 MHz on an ESP32-C5 or -C6. 256 is excluded, because 802.11ax also uses it at 20 MHz. */
const toneCounts40Mhz: readonly number[] = [117, 128, 234];

const unknownToneCountReason = 'unknown number of tones';

const toMappedTones = (csi: Float64Array, tones: Int16Array | undefined, isWide = false): MappedTones | string =>
  tones === undefined ? unknownToneCountReason : { tones, csi, isWide };

const mapAscendingTones = (csi: Float64Array): MappedTones | string => {
  if (has16BitWords(csi) && areWordsIntact(csi)) return mapAscendingTones(decode16BitWords(csi));
  if (has16BitWords(csi) && !isSmooth(csi)) return 'numbers are damaged';
  const toneCount = csi.length / 2;
  if (startsWithDcSubcarrier(csi)) return toMappedTones(csi, layouts20Mhz.get(toneCount));
  const layout = twoFieldLayouts.get(toneCount);
  if (layout !== undefined && areZero(csi, layout.zeroIndices))
    return toMappedTones(csi, layout.tones, layout.tones === twoFieldTones40Mhz);
  return toMappedTones(csi, ascendingLayouts.get(toneCount), toneCounts40Mhz.includes(toneCount));
};

/** Maps the values to tones. Returns the reason as a string if the layout is unknown. */
export const mapEsp32Tones = (
  csi: Float64Array,
  { secondary, isWide, isPreWifi6 }: ReceptionInfo,
): MappedTones | string => {
  const toneCount = csi.length / 2;
  if (secondary === undefined) {
    // On older chips, multiple fields can be distinguished only if the secondary channel is known.
    const isLayoutKnown = !isPreWifi6 || toneCount === 64 || startsWithDcSubcarrier(csi) || toneCount === 52;
    return isLayoutKnown ? mapAscendingTones(csi) : 'the secondary channel is missing';
  }
  if (isWide && secondary !== 0 && toneCount === singleFieldTones40Mhz.length)
    return toMappedTones(csi, singleFieldTones40Mhz);
  if (isWide && secondary !== 0 && toneCount === usedToneCount40Mhz)
    return toMappedTones(csi, secondary === secondaryChannelBelow ? ht40MinusUsedTones : ht40PlusUsedTones);
  if (secondary === secondaryChannelBelow) return toMappedTones(csi, ht40MinusLayouts.get(toneCount));
  if (secondary === secondaryChannelAbove) return toMappedTones(csi, ht40PlusLayouts.get(toneCount));
  return toMappedTones(csi, layouts20Mhz.get(toneCount));
};
