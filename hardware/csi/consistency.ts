/**
 * Checks that apply to the frames of every format. An impossible value in a header means that the file has a different
 * layout than the reader assumes, so the other fields of that frame cannot be trusted either.
 */
import type { CsiFrame } from '../ports.ts';

export const positiveRssiReason = 'the RSSI is positive';

/** Espressif and Atheros chips overestimate a very strong signal by a few dB. */
const rssiOverestimateDb = 10;

const rssiMaxDbm = ({ details: { device }, format }: CsiFrame): number => {
  if (format === 'esp32' || format === 'atheros' || device === 'QCA9300') return rssiOverestimateDb;
  // No limit applies to software radios, whose levels are uncalibrated, or to unknown devices, which are named by a hex
  // ID.
  return device === 'USRP' || String(device).startsWith('0x') ? Number.POSITIVE_INFINITY : 0;
};

/** Returns the reason why a frame is implausible, or undefined if it is plausible. */
export const checkPlausibility = (frame: CsiFrame): string | undefined =>
  frame.rssiDbm !== undefined && frame.rssiDbm > 0 && frame.rssiDbm > rssiMaxDbm(frame)
    ? positiveRssiReason
    : undefined;
