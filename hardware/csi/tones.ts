/**
 * Positions of tones (OFDM subcarriers) in the spectrum, counted from the carrier: IEEE 802.11-2020, 17.3.5.10
 * (legacy), 19.3.11.7 (HT), 21.3.7 (VHT), and 802.11ax 27.3.10 (HE). Frames share these arrays, so never write to them.
 * The abbreviations HT, VHT and HE stand for Wi-Fi 4, 5 and 6.
 */

/** Concatenates inclusive tone ranges. */
export const toneRanges = (...ranges: readonly (readonly [from: number, to: number, step?: number])[]): Int16Array =>
  Int16Array.from(
    ranges.flatMap(([from, to, step = 1]) =>
      Array.from({ length: Math.floor((to - from) / step) + 1 }, (_, i) => from + i * step),
    ),
  );

/** FFT order: the carrier first, negative tones last. If `toneCount` is odd, there is one more positive tone. */
export const fftOrder = (toneCount: number): Int16Array =>
  toneRanges([0, Math.ceil(toneCount / 2) - 1], [-Math.floor(toneCount / 2), -1]);

/** Returns the tones in these positive ranges, together with their negative counterparts. */
const mirroredTones = (...positiveRanges: readonly (readonly [from: number, to: number])[]): Int16Array =>
  toneRanges(...positiveRanges.map(([from, to]) => [-to, -from] as const).reverse(), ...positiveRanges);

const vht160MhzTones = mirroredTones([6, 126], [130, 250]);

/** The used tones, by tone count. 80 MHz VHT and 20 MHz HE share the same 242 tones. */
const tonesByCount: ReadonlyMap<number, Int16Array> = new Map([
  [52, mirroredTones([1, 26])],
  [56, mirroredTones([1, 28])],
  [114, mirroredTones([2, 58])],
  [242, mirroredTones([2, 122])],
  [484, mirroredTones([3, 244])],
  [996, mirroredTones([3, 500])],
  [1992, mirroredTones([12, 509], [515, 1012])],
]);

/**
 * Returns the tone indices for chips that omit null tones. For an unknown count, tones are numbered consecutively
 * around the carrier.
 */
export const usedTonesForCount = (toneCount: number, isVht = false): Int16Array => {
  if (toneCount === 484 && isVht) return vht160MhzTones;
  const half = Math.floor(toneCount / 2);
  return tonesByCount.get(toneCount) ?? toneRanges([-half, -1], [1, toneCount - half]);
};

/** The number of tones per 20 MHz sub-band, and the outermost tone that every packet type uses. */
const subbandTones = 64;
const outermostCommonTone = 26;

/**
 * Whether every packet type uses this tone, at any width. On an 80 MHz channel, 802.11a is duplicated every 20 MHz.
 * @param isWide whether the channel is wider than 20 MHz, so that its centre lies between two sub-bands
 */
export const isAlwaysUsedTone = (tone: number, isWide: boolean): boolean => {
  const offset = isWide ? tone - subbandTones / 2 : tone;
  const distance = Math.abs(offset - subbandTones * Math.round(offset / subbandTones));
  return distance > 0 && distance <= outermostCommonTone;
};

/**
 * The 30 subcarriers that an Intel 5300 reports: every second at 20 MHz, and every fourth at 40 MHz (802.11n-2009,
 * table 7-25f).
 */
export const intelTones20Mhz = toneRanges([-28, -2, 2], [-1, -1], [1, 27, 2], [28, 28]);
export const intelTones40Mhz = toneRanges([-58, -6, 4], [-2, -2], [2, 54, 4], [58, 58]);

/** Pilot tones above the carrier; those below are symmetric. 802.11-2020 tables 17-22, 21-25 and 27-43. */
const positivePilots = (toneCount: number, bandwidthMhz: number | undefined): readonly number[] => {
  if (toneCount === 52 || toneCount === 56) return [7, 21];
  if (toneCount === 114) return [11, 25, 53];
  if (toneCount === 242) return bandwidthMhz === 80 ? [11, 39, 75, 103] : [22, 48, 90, 116];
  if (toneCount === 484 && bandwidthMhz === 160) return [25, 53, 89, 117, 139, 167, 203, 231];
  if (toneCount === 484) return [10, 36, 78, 104, 144, 170, 212, 238];
  const pilots80Mhz = [24, 92, 158, 226, 266, 334, 400, 468];
  if (toneCount === 996) return pilots80Mhz;
  return toneCount === 1992 ? pilots80Mhz.flatMap((pilot) => [512 - pilot, 512 + pilot]) : [];
};

export const pilotTones = (toneCount: number, bandwidthMhz: number | undefined): ReadonlySet<number> =>
  new Set(positivePilots(toneCount, bandwidthMhz).flatMap((pilot) => [-pilot, pilot]));
