/**
 * Scales CSI values so that frames are comparable, because the receiver's automatic gain control varies from packet to
 * packet.
 */
import type { CsiFrame } from '../ports.ts';
import { measuredTones } from './measured.ts';

const dbToPower = (db: number): number => 10 ** (db / 10);

/** Noise floor that is assumed when an Intel 5300 has not measured it, dBm. */
const defaultNoiseDbm = -92;
const intelToneGroupCount = 30;
/** Factor by which the chip lowers the power of each stream, by the number of streams that it sends. */
const powerFactorByStreamCount: Readonly<Record<number, number>> = { 2: 2, 3: dbToPower(4.5) };

/** Scales so that the square of a value is its SNR (linux-80211n-csitool-supplementary, get_scaled_csi.m). */
const intelScale = ({ csi, receivers, transmitters, noiseDbm }: CsiFrame, rssiDbm: number): number => {
  const totalPower = csi.reduce((total, value) => total + value * value, 0);
  const scale = dbToPower(rssiDbm) / (totalPower / intelToneGroupCount);
  const noise = dbToPower(noiseDbm ?? defaultNoiseDbm) + scale * receivers * transmitters;
  return Math.sqrt((scale / noise) * (powerFactorByStreamCount[transmitters] ?? 1));
};

/**
 * Returns the scale factor for a frame, or undefined if it has no RSSI. After scaling, the mean square is the received
 * power in mW. For an Intel 5300, the square of each value is instead its signal-to-noise ratio, as in the CSI Tool.
 */
export const csiScaleOf = (frame: CsiFrame): number | undefined => {
  const { csi, rssiDbm } = frame;
  if (rssiDbm === undefined) return undefined;
  if (frame.format === 'intel5300') return intelScale(frame, rssiDbm);
  const measuredMask = measuredTones(frame);
  let totalPower = 0;
  let count = 0;
  for (let i = 0; i < csi.length; i += 2) {
    if (measuredMask[(i >> 1) % measuredMask.length] === 0) continue;
    totalPower += (csi[i] ?? 0) ** 2 + (csi[i + 1] ?? 0) ** 2;
    count++;
  }
  return totalPower === 0 ? undefined : Math.sqrt((dbToPower(rssiDbm) * count) / totalPower);
};
