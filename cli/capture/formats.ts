/** Builds the JSON documents that `capture --json` prints: one for each frame, and a final summary. */
import { measuredCsi } from '../../hardware/csi/measured.ts';
import type { CsiFrame } from '../../hardware/ports.ts';
import { type CaptureStats, captureEntropyBits } from './table.ts';
import type { SenderStats } from './tally.ts';

/** Rounds to six significant digits, which is enough for estimates. Integers stay exact. */
export const roundEstimate = (value: number): number =>
  Number.isInteger(value) ? value : Number(value.toPrecision(6));

const toJsonValue = (value: number | string | undefined | null): number | string | null =>
  typeof value === 'number' ? roundEstimate(value) : (value ?? null);

/** @param withCsi whether to include the channel values, in device units, with 0 where nothing was measured */
export const frameToJson = (number: number, frame: CsiFrame, withCsi: boolean) => ({
  frame: {
    number,
    format: frame.format,
    timeUs: frame.timeUs ?? null,
    sender: toJsonValue(frame.sender),
    rssiDbm: toJsonValue(frame.rssiDbm),
    noiseDbm: toJsonValue(frame.noiseDbm),
    snrDb: toJsonValue(frame.snrDb),
    cfoHz: toJsonValue(frame.cfoHz),
    channel: toJsonValue(frame.channel),
    bandwidthMhz: toJsonValue(frame.bandwidthMhz),
    receivers: frame.receivers,
    transmitters: frame.transmitters,
    details: frame.details,
    tones: [...frame.tones],
    ...(withCsi ? { csi: [...measuredCsi(frame)] } : {}),
  },
});

const senderToJson = ({ name, frames, snr, rssi, last, dominantShape }: SenderStats) => ({
  sender: name === '-' ? null : name,
  frames,
  snrDb: toJsonValue(snr.value),
  rssiDbm: toJsonValue(rssi.value),
  receivers: last.receivers,
  transmitters: last.transmitters,
  tones: last.tones.length,
  entropyBits: toJsonValue(dominantShape?.history.entropyBits),
});

export const captureSummaryToJson = ({ source, format, counts, tally, elapsedMs }: CaptureStats) => ({
  summary: {
    source,
    format,
    frames: tally.frames,
    others: counts.others,
    damaged: counts.damaged,
    bytes: counts.bytes,
    elapsedMs: Math.round(elapsedMs),
    snrDb: toJsonValue(tally.snr.value),
    entropyBits: toJsonValue(captureEntropyBits(tally)),
    senders: [...tally.senders.values()].map(senderToJson),
  },
});
