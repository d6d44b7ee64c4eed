/**
 * `capture device.csv validator.pcap --keys`: whether two recordings, one of each end of a link, would have made keys. The
 * ends speak as in a cluster (docs/hardware.md), in windows of the same time.
 */
import { amplitudesOf, frameShapeOf } from '../../hardware/csi/amplitudes.ts';
import { Elapsed, unixUsOf } from '../../hardware/csi/frameTime.ts';
import type { CsiFrame, CsiSource } from '../../hardware/ports.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { fieldParameters } from '../../protocol/parameters.ts';
import {
  type AgreementEnd,
  answerPlaces,
  offerPlaces,
  recoverBits,
  sketchBits,
} from '../../protocol/radio/agreement.ts';
import { freshBitsMin } from '../../protocol/radio/entropy.ts';
import { LinkHistory, type LinkVector, linkVectorOf } from '../../protocol/radio/history.ts';

/** Frames of one end, as far as they are needed here. */
interface Heard {
  /** Seconds since the first frame, or since 1970. */
  readonly at: number;
  /** By receiver, transmitter and tone. */
  readonly values: Float64Array;
  readonly usable: Uint8Array;
}

export interface ChannelRecording {
  readonly receivers: number;
  readonly transmitters: number;
  readonly tones: readonly number[];
  readonly isDated: boolean;
  readonly heard: readonly Heard[];
}

interface Kind {
  readonly first: CsiFrame;
  readonly frames: { readonly frame: CsiFrame; readonly seconds: number }[];
}

/** The frames of the sender and kind that came most often; undefined if there are none with a time. */
export const recordingOf = async (source: CsiSource, signal: AbortSignal): Promise<ChannelRecording | undefined> => {
  const elapsed = new Elapsed();
  const kinds = new Map<string, Kind>();
  for await (const frame of source.frames(signal)) {
    const seconds = elapsed.at(frame);
    if (seconds === undefined) continue;
    const key = `${frame.sender} ${frameShapeOf(frame)}`;
    const kind = kinds.get(key) ?? { first: frame, frames: [] };
    kind.frames.push({ frame, seconds });
    kinds.set(key, kind);
  }
  const [most] = [...kinds.values()].sort((a, b) => b.frames.length - a.frames.length);
  if (most === undefined) return undefined;
  const { receivers, transmitters, tones } = most.first;
  const isDated = unixUsOf(most.first) !== undefined;
  const heard = most.frames.flatMap(({ frame, seconds }) => {
    const at = isDated ? (unixUsOf(frame) ?? Number.NaN) / 1e6 : seconds;
    // A damaged line may lack the date that the others have.
    return Number.isNaN(at) ? [] : [{ at, ...amplitudesOf(frame) }];
  });
  return { receivers, transmitters, tones: [...tones], isDated, heard };
};

// ── Both in the same form ───────────────────────────────────────────────────

/** The recording with only the tones that both chips measure, in the same order. */
const atTones = (recording: ChannelRecording, tones: readonly number[]): ChannelRecording => {
  const places = tones.map((tone) => recording.tones.indexOf(tone));
  const picked = <Numbers extends Float64Array | Uint8Array>(all: Numbers): Numbers => {
    const own = all.slice(0, (all.length / recording.tones.length) * tones.length) as Numbers;
    for (let i = 0; i < own.length; i++) {
      const pair = Math.floor(i / tones.length);
      own[i] = all[pair * recording.tones.length + (places[i % tones.length] ?? 0)] ?? 0;
    }
    return own;
  };
  const heard = recording.heard.map(({ at, values, usable }) => ({
    at,
    values: picked(values),
    usable: picked(usable),
  }));
  return { ...recording, tones, heard };
};

const usableTones = ({ heard, tones }: ChannelRecording): readonly number[] => {
  const [first] = heard;
  return tones.filter((_, place) => first?.usable[place] === 1);
};

// ── The clocks of both ends ─────────────────────────────────────────────────

/** Frames whose amplitudes are averaged: as in a cluster. */
const { sampleCount } = fieldParameters;
/** How far the clocks of two recordings may be apart, and in which steps they are tried, seconds. */
const [shiftMax, shiftStep] = [5, 0.05];
/** Seconds that are compared: more would take long and tell no more. */
const comparedSeconds = 60;

/** Amplitudes of all frames in steps of time, without their mean: what changes. */
const changesOf = (recording: ChannelRecording, from: number): ReadonlyMap<number, Float64Array> => {
  const heard = recording.heard.filter(({ at }) => at >= from - shiftMax && at < from + comparedSeconds);
  const places = heard[0]?.values.length ?? 0;
  const mean = new Float64Array(places);
  for (const { values } of heard)
    for (let i = 0; i < places; i++) mean[i] = (mean[i] ?? 0) + (values[i] ?? 0) / heard.length;
  return new Map(
    heard.map(({ at, values }) => [
      Math.round((at - from) / shiftStep),
      values.map((value, i) => value - (mean[i] ?? 0)),
    ]),
  );
};

const likeness = (
  a: ReadonlyMap<number, Float64Array>,
  b: ReadonlyMap<number, Float64Array>,
  shift: number,
): number => {
  let [both, ownA, ownB] = [0, 0, 0];
  for (const [at, values] of a) {
    const other = b.get(at + shift);
    if (other === undefined) continue;
    for (let i = 0; i < Math.min(values.length, other.length); i++) {
      both += (values[i] ?? 0) * (other[i] ?? 0);
      ownA += (values[i] ?? 0) ** 2;
      ownB += (other[i] ?? 0) ** 2;
    }
  }
  return ownA * ownB === 0 ? 0 : both / Math.sqrt(ownA * ownB);
};

/** Seconds by which the second recording is late: where both change most alike. */
const shiftBetween = (a: ChannelRecording, b: ChannelRecording, startA: number, startB: number): number => {
  const [changesA, changesB] = [changesOf(a, startA), changesOf(b, startB)];
  const steps = Math.round(shiftMax / shiftStep);
  const all = Array.from({ length: 2 * steps + 1 }, (_, i) => i - steps);
  const found = all.map((shift) => ({ shift, alike: likeness(changesA, changesB, shift) }));
  return (found.sort((x, y) => y.alike - x.alike || Math.abs(x.shift) - Math.abs(y.shift))[0]?.shift ?? 0) * shiftStep;
};

// ── Windows, and the agreement ──────────────────────────────────────────────

/** Shortest time from one window to the next, seconds: less would measure the same twice. */
const spacingMin = 0.5;

const windowsOf = (recording: ChannelRecording, role: 'device' | 'validator', from: number, spacing: number) => {
  const frames = new Map<number, Heard[]>();
  for (const one of recording.heard) {
    const window = Math.floor((one.at - from) / spacing);
    const own = frames.get(window) ?? [];
    if (own.length < sampleCount) own.push(one);
    frames.set(window, own);
  }
  const { receivers, transmitters } = recording;
  return [...frames].flatMap(([window, own]) => {
    const [first] = own;
    if (window < 0 || first === undefined || own.length < sampleCount) return [];
    const usable = first.usable.map((_, place) => (own.every((one) => one.usable[place] === 1) ? 1 : 0));
    const values = own.map((one) => one.values);
    const measured = { epoch: 0, window, receivers, transmitters, usable, frames: values, snrDb: undefined };
    return [{ measured, vector: linkVectorOf(measured, role, 1) }];
  });
};

/** Time in which `sampleCount` frames come at most times. */
const spacingOf = ({ heard }: ChannelRecording): number => {
  const steps = heard.slice(sampleCount).map(({ at }, i) => at - (heard[i]?.at ?? at));
  return 1.5 * (steps.sort((a, b) => a - b)[Math.floor(0.75 * steps.length)] ?? 0);
};

/** Where the comparison begins in each recording, seconds. */
const startsOf = (a: ChannelRecording, b: ChannelRecording): readonly [number, number] => {
  const [startA, startB] = [a.heard[0]?.at ?? 0, b.heard[0]?.at ?? 0];
  const [endA, endB] = [a.heard.at(-1)?.at ?? 0, b.heard.at(-1)?.at ?? 0];
  // Times without a zone may be hours off. Then both recordings are assumed to begin together.
  if (!a.isDated || !b.isDated || startA >= endB || startB >= endA) return [startA, startB];
  const start = Math.max(startA, startB);
  return [start, start];
};

/** The windows that both ends have measured at the same time, and by how many seconds the second clock is late. */
const windowsOfBoth = (device: ChannelRecording, validator: ChannelRecording) => {
  const [startA, startB] = startsOf(device, validator);
  const shiftSeconds = shiftBetween(device, validator, startA, startB);
  const spacing = Math.max(spacingMin, spacingOf(device), spacingOf(validator));
  const others = windowsOf(validator, 'validator', startB + shiftSeconds, spacing);
  const byNumber = new Map(others.map((one) => [one.vector.window, one]));
  const pairs = windowsOf(device, 'device', startA, spacing).flatMap((own) => {
    const other = byNumber.get(own.vector.window);
    return other === undefined ? [] : [{ device: own, validator: other }];
  });
  return { pairs, shiftSeconds };
};

/** In a cluster these are secret or new each time; here both ends are one program. */
const together: Pick<AgreementEnd, 'terms' | 'linkSecret'> = {
  terms: {
    domain: 'recordings',
    epoch: 0,
    nonce: new Uint8Array(16),
    deviceMac: Uint8Array.of(2, 0, 0, 0, 0, 1),
    validatorMac: Uint8Array.of(2, 0, 0, 0, 0, 2),
    planDigest: new Uint8Array(32),
  },
  linkSecret: new Uint8Array(32),
};

/** Returns what `find` finds, or the code of the reason why it cannot. */
const orReason = (find: () => number): number | string => {
  try {
    return find();
  } catch (error) {
    if (error instanceof IsochronError) return error.code;
    throw error;
  }
};

/** Number of common bits, or why there are none. */
const agree = (config: AgreementEnd['config'], device: readonly LinkVector[], validator: readonly LinkVector[]) => {
  const [one, other] = [
    { ...together, config, windows: device },
    { ...together, config, windows: validator },
  ];
  return orReason(() => {
    const offer = offerPlaces(one);
    const { sketch, bits } = sketchBits(one, offer, answerPlaces(other, offer), (length) => new Uint8Array(length));
    recoverBits(other, sketch);
    return bits.count;
  });
};

/** Windows of one agreement, as in a cluster. */
const windowsTogether = 4;

/** Common bits of each agreement, and how often the others failed for which reason. */
const agreeInTurn = (pairs: ReturnType<typeof windowsOfBoth>['pairs'], config: AgreementEnd['config']) => {
  const bits: number[] = [];
  const refused: Record<string, number> = {};
  for (let from = 0; from + windowsTogether <= pairs.length; from += windowsTogether) {
    const some = pairs.slice(from, from + windowsTogether);
    const result = agree(
      config,
      some.map(({ device }) => device.vector),
      some.map(({ validator }) => validator.vector),
    );
    if (typeof result === 'number') bits.push(result);
    else refused[result] = (refused[result] ?? 0) + 1;
  }
  return { bits, refused };
};

export interface CaptureKeyFigures {
  /** Windows that both ends have measured. */
  readonly windows: number;
  readonly tones: number;
  readonly shiftSeconds: number;
  readonly agreements: number;
  readonly agreed: number;
  /** Mean number of common bits in an agreement. */
  readonly commonBits: number;
  /** Why the others failed, by code (docs/hardware.md). */
  readonly refused: Readonly<Record<string, number>>;
  /** Of one window; null if there are too few to estimate it. */
  readonly freshBits: number | null;
  readonly isEnough: boolean;
}

/** With fewer windows an estimate is worth nothing. */
const estimatedMin = 8;

const freshBitsOf = (
  windows: ReturnType<typeof windowsOf>,
  role: 'device' | 'validator',
  config: AgreementEnd['config'],
) => {
  const history = new LinkHistory(role);
  for (const { measured } of windows) history.add(measured, sampleCount);
  const places = Math.min(...windows.map(({ vector }) => vector.usable.length));
  const usable = Uint8Array.from({ length: places }, (_, i) =>
    windows.every(({ vector }) => vector.usable[i] === 1) ? 1 : 0,
  );
  const freshBits = orReason(() => history.estimate(config, usable).freshBits);
  return typeof freshBits === 'number' ? freshBits : 0;
};

export const findKeys = (first: ChannelRecording, second: ChannelRecording): CaptureKeyFigures => {
  const common = usableTones(first).filter((tone) => usableTones(second).includes(tone));
  const tones = common.toSorted((a, b) => a - b);
  const { pairs, shiftSeconds } = windowsOfBoth(atTones(first, tones), atTones(second, tones));
  const { quantizationAlpha, subcarrierCount } = fieldParameters;
  const config = { subcarrierSeed: new Uint8Array(8), subcarrierCount, quantizationAlpha };
  const { bits, refused } = agreeInTurn(pairs, config);
  const freshAt = (role: 'device' | 'validator'): number =>
    freshBitsOf(
      pairs.map((pair) => pair[role]),
      role,
      config,
    );
  const isEstimated = pairs.length >= estimatedMin && tones.length > 1;
  const freshBits = isEstimated ? Math.min(freshAt('device'), freshAt('validator')) : null;
  const agreements = Math.floor(pairs.length / windowsTogether);
  return {
    windows: pairs.length,
    tones: tones.length,
    shiftSeconds: Number(shiftSeconds.toFixed(2)),
    agreements,
    agreed: bits.length,
    commonBits: bits.length === 0 ? 0 : Math.round(bits.reduce((sum, one) => sum + one, 0) / bits.length),
    refused,
    freshBits,
    isEnough: 2 * bits.length > agreements && (freshBits ?? 0) >= freshBitsMin,
  };
};

/** What a person reads of it. */
export const keyLines = (found: CaptureKeyFigures): readonly string[] => {
  const { agreements, agreed, commonBits, freshBits, isEnough, refused, shiftSeconds, tones, windows } = found;
  const reasons = Object.entries(refused).map(([code, times]) => `${times} × ${code}`);
  const clocks =
    shiftSeconds === 0
      ? ''
      : `; the second clock is ${Math.abs(shiftSeconds)} s ${shiftSeconds > 0 ? 'late' : 'early'}`;
  if (agreements === 0)
    return [
      `too little in common: ${windows} windows of ${sampleCount} frames at the same time, ${windowsTogether} are needed`,
    ];
  return [
    `both ends measured ${windows} windows at the same time, with ${tones} tones in common${clocks}`,
    `they agree in ${agreed} of ${agreements} tries${agreed === 0 ? '' : `, on ${commonBits} bits`}${reasons.length === 0 ? '' : ` (${reasons.join(', ')})`}`,
    `fresh bits in a window: ${freshBits === null ? `unknown, ${estimatedMin} windows are needed` : freshBits.toFixed(1)}`,
    isEnough
      ? 'this link makes keys'
      : `this link makes no keys: it must agree in most tries and have ${freshBitsMin} fresh bits (docs/hardware.md)`,
  ];
};
