import { measuredCsi } from '../../hardware/csi/measured.ts';
import type { CsiFrame } from '../../hardware/ports.ts';
import { type CaptureStats, entropyOf } from './table.ts';
import type { SenderStats } from './tally.ts';

/** Rounds to six significant digits, which is enough for estimates. Integers stay exact. */
export const rounded = (value: number): number => (Number.isInteger(value) ? value : Number(value.toPrecision(6)));

const orNull = (value: number | string | undefined | null): number | string | null =>
  typeof value === 'number' ? rounded(value) : (value ?? null);

/** @param withCsi whether to include the channel values, in device units, with 0 where nothing was measured */
export const frameDocument = (number: number, frame: CsiFrame, withCsi: boolean) => ({
  frame: {
    number,
    format: frame.format,
    timeUs: frame.timeUs ?? null,
    sender: orNull(frame.sender),
    rssiDbm: orNull(frame.rssiDbm),
    noiseDbm: orNull(frame.noiseDbm),
    snrDb: orNull(frame.snrDb),
    cfoHz: orNull(frame.cfoHz),
    channel: orNull(frame.channel),
    bandwidthMhz: orNull(frame.bandwidthMhz),
    receivers: frame.receivers,
    transmitters: frame.transmitters,
    details: frame.details,
    tones: [...frame.tones],
    ...(withCsi ? { csi: [...measuredCsi(frame)] } : {}),
  },
});

const senderDocument = ({ name, frames, snr, rssi, last, dominantShape }: SenderStats) => ({
  sender: name === '-' ? null : name,
  frames,
  snrDb: orNull(snr.value),
  rssiDbm: orNull(rssi.value),
  receivers: last.receivers,
  transmitters: last.transmitters,
  tones: last.tones.length,
  entropyBits: orNull(dominantShape?.history.entropyBits),
});

export const captureSummaryDocument = ({ source, format, counts, tally, elapsedMs }: CaptureStats) => ({
  summary: {
    source,
    format,
    frames: tally.frames,
    others: counts.others,
    damaged: counts.damaged,
    bytes: counts.bytes,
    elapsedMs: Math.round(elapsedMs),
    snrDb: orNull(tally.snr.value),
    entropyBits: orNull(entropyOf(tally)),
    senders: [...tally.senders.values()].map(senderDocument),
  },
});
