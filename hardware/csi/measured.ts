/**
 * Determines which values in a frame are real measurements. Chips and firmware mix in other, often much larger values:
 * receiver state, garbage at the band edges, and unmeasured pilot tones. Frames are kept as the device wrote them, so
 * callers use `measuredTones` to skip such values. A *tone* is an OFDM subcarrier.
 */
import type { CsiFrame } from '../ports.ts';
import { isAlwaysUsedTone, pilotTones } from './tones.ts';

/**
 * The highest subcarrier index in use for each channel width (802.11-2020, 802.11ax). `halfWidth` is half the FFT size.
 */
const outermostUsedTones = [
  { halfWidth: 32, lastTone: 28 },
  { halfWidth: 64, lastTone: 58 },
  { halfWidth: 128, lastTone: 122 },
];

/** Number of leading complex values that are invalid on some ESP32 chips. */
const invalidLeadingValues = 2;

/**
 * Number of CSI values that Nexmon firmware overwrites with receiver state. At 20 MHz, older firmware leaves stale data
 * at the same positions.
 */
const receiverStateWords = 3;
const receiverStateIndex = ({ tones, rssiDbm }: CsiFrame): number => {
  if (tones.length === 64) return 28;
  return rssiDbm === undefined ? tones.length : 0;
};

/** Intel's AX chips do not measure the pilots of packets newer than 802.11g. */
const lacksPilots = ({ format, details }: CsiFrame): boolean =>
  (format === 'feitcsi' || details.device === 'AX200' || details.device === 'AX210') && details.modulation !== 'legacy';

const hasAllFftTones = ({ format }: CsiFrame): boolean => format === 'nexmon' || format === 'esp32';

/** A tone that never holds a measurement. */
const unusedTone = 0;
/** A subcarrier that every packet uses. A value of 0 is therefore a real measurement of a very weak signal. */
const usedTone = 1;
/** A tone that only some packet types use, so that a value of 0 means that nothing was transmitted. */
const optionalTone = 2;

/** Classifies the tones of a format that writes every FFT tone, including those that no packet uses. */
const classifyFftTones = (frame: CsiFrame): Uint8Array => {
  const { format, tones } = frame;
  const outermostTone = tones.reduce((max, tone) => Math.max(max, Math.abs(tone)), 0);
  const lastTone = outermostUsedTones.find(({ halfWidth }) => outermostTone <= halfWidth)?.lastTone ?? outermostTone;
  const isWide = outermostTone > 32;
  const receiverStateStart = format === 'nexmon' ? receiverStateIndex(frame) : tones.length;
  return Uint8Array.from(tones, (tone, index) => {
    if (Math.abs(tone) > lastTone || Math.abs(tone) < (isWide ? 2 : 1)) return unusedTone;
    if (index >= receiverStateStart && index < receiverStateStart + receiverStateWords) return unusedTone;
    return isAlwaysUsedTone(tone, isWide) ? usedTone : optionalTone;
  });
};

const classifyTones = (frame: CsiFrame): Uint8Array => {
  if (hasAllFftTones(frame)) return classifyFftTones(frame);
  const pilots = lacksPilots(frame) ? pilotTones(frame.tones.length, frame.bandwidthMhz) : new Set<number>();
  return Uint8Array.from(frame.tones, (tone) => (pilots.has(tone) ? unusedTone : usedTone));
};

/**
 * The classification of each tone, cached by the shared tone array, because a capture has only a few kinds of frames.
 */
const toneKindsCache = new WeakMap<Int16Array, Map<string, Uint8Array>>();

const cachedToneKinds = (frame: CsiFrame): Uint8Array => {
  const { bandwidthMhz, format, rssiDbm, tones } = frame;
  const frameType = `${format} ${bandwidthMhz} ${rssiDbm === undefined} ${lacksPilots(frame)}`;
  const kindsByFrameType = toneKindsCache.get(tones) ?? new Map<string, Uint8Array>();
  const kinds = kindsByFrameType.get(frameType) ?? classifyTones(frame);
  if (!kindsByFrameType.has(frameType)) toneKindsCache.set(tones, kindsByFrameType.set(frameType, kinds));
  return kinds;
};

/**
 * Returns a mask with 1 for each measured tone and 0 for each tone that holds other data. The mask applies to all
 * antenna pairs.
 */
export const measuredTones = (frame: CsiFrame): Uint8Array => {
  const { csi, details, format } = frame;
  const kinds = cachedToneKinds(frame);
  const measuredMask = new Uint8Array(kinds.length);
  for (let i = 0; i < kinds.length; i++)
    measuredMask[i] =
      kinds[i] === usedTone || (kinds[i] === optionalTone && (csi[2 * i] !== 0 || csi[2 * i + 1] !== 0)) ? 1 : 0;
  // On an ESP32, a non-zero value on an unused first tone shows that the first word is invalid.
  const isFirstWordInvalid = details.first_word === 1 || (kinds[0] === unusedTone && (csi[0] !== 0 || csi[1] !== 0));
  if (format === 'esp32' && isFirstWordInvalid) measuredMask.fill(0, 0, invalidLeadingValues);
  return measuredMask;
};

/** The values of a frame, with 0 where none was measured. */
export const measuredCsi = (frame: CsiFrame): Float64Array => {
  const measuredMask = measuredTones(frame);
  const csi = Float64Array.from(frame.csi);
  for (let i = 0; i < csi.length; i++) if (measuredMask[(i >> 1) % measuredMask.length] === 0) csi[i] = 0;
  return csi;
};
