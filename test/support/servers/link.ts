/** Runs key agreement between the two ends of a simulated radio link, and models attackers who guess or eavesdrop. */

import { type ChannelEnd, createChannel, type SimulatedChannel } from '../../../hardware/channel.ts';
import { amplitudesOf } from '../../../hardware/index.ts';
import { packBits, toHex, u32Bytes, unpackBits } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { deriveFeatureKeys, type FeatureBits } from '../../../protocol/identity/featureKeys.ts';
import {
  type AgreementContext,
  type AgreementParty,
  createSketchMessage,
  createSubcarrierOffer,
  recoverBits,
  replyToSubcarrierOffer,
  type SketchMessage,
  type SubcarrierReply,
} from '../../../protocol/radio/agreement.ts';
import { leakedBitCount, recoverFromSketch } from '../../../protocol/radio/bch.ts';
import { estimateEntropy } from '../../../protocol/radio/entropy.ts';
import { computeLinkVector, type LinkVector, type MeasuredWindow } from '../../../protocol/radio/history.ts';
import {
  applyMask,
  type QuantiserConfig,
  quantise,
  selectUsableSubcarriers,
} from '../../../protocol/radio/quantise.ts';

export const config: QuantiserConfig = {
  subcarrierSeed: Uint8Array.of(1, 2, 3, 4, 5, 6, 7, 8),
  subcarrierCount: 64,
  quantizationAlpha: 0.8,
};
export const terms: AgreementContext = {
  domain: 'lab',
  epoch: 7,
  nonce: new Uint8Array(16).fill(0x40),
  deviceMac: Uint8Array.of(2, 1, 0, 0, 0, 1),
  validatorMac: Uint8Array.of(2, 0xff, 0, 0, 0, 2),
  planDigest: new Uint8Array(32).fill(0xaa),
};
export const linkSecret = new Uint8Array(32).fill(9);

/** The number of frames per window and their spacing in ms, as in the `field` preset. */
const framesPerWindow = 6;
const frameMs = 5;
/** The delay between the transmissions of the two ends. */
const turnaroundMs = 0.5;

export const measure = (end: ChannelEnd, atMs: number, window = 0): MeasuredWindow => {
  const frames = Array.from({ length: framesPerWindow }, (_, i) => end.frameAt(atMs + i * frameMs));
  const amplitudes = frames.map(amplitudesOf);
  const { receivers, transmitters } = end;
  const usable = amplitudes[0]?.usable ?? new Uint8Array();
  return {
    epoch: 7,
    window,
    receivers,
    transmitters,
    usable,
    frames: amplitudes.map(({ values }) => values),
    snrDb: 20,
  };
};

/** Returns both ends' measurements of one window. */
export const windowsOf = (channel: SimulatedChannel, atMs: number, window = 0) => ({
  device: computeLinkVector(measure(channel.device, atMs + turnaroundMs, window), 'device', 1),
  validator: computeLinkVector(measure(channel.validator, atMs, window), 'validator', 1),
});

export const endOf = (windows: readonly LinkVector[], changes: Partial<AgreementParty> = {}): AgreementParty => ({
  terms,
  linkSecret,
  config,
  windows,
  ...changes,
});

/** A deterministic substitute for randomness, which is good enough to mask a code word in tests. */
const random = (length: number): Uint8Array => new Uint8Array(length).fill(0x5a);

export interface Agreed {
  readonly answer: SubcarrierReply;
  readonly sketch: SketchMessage;
  readonly device: FeatureBits;
  readonly validator: FeatureBits;
}

/**
 * Runs the complete agreement protocol.
 * @throws AgreementError if the ends do not agree
 */
export const agree = (device: AgreementParty, validator: AgreementParty): Agreed => {
  const offer = createSubcarrierOffer(device);
  const answer = replyToSubcarrierOffer(validator, offer);
  const { sketch, bits } = createSketchMessage(device, offer, answer, random);
  return { answer, sketch, device: bits, validator: recoverBits(validator, sketch) };
};

/** Returns the code of the error that `run` throws, or undefined if it does not throw. */
export const codeOf = (run: () => unknown): string | undefined => {
  try {
    run();
    return undefined;
  } catch (error) {
    if (error instanceof IsochronError) return error.code;
    throw error;
  }
};

// ── Guessing attacker ──

/** A run of adjacent retained subcarriers on one antenna, and whether the attacker guesses 1 or 0 for them. */
interface Run {
  readonly antenna: number;
  readonly places: number[];
  readonly isHigh: boolean;
}

/** Guesses that adjacent subcarriers have equal bits, and that consecutive runs alternate. */
const guessRuns = (places: readonly number[], retainedMask: Uint8Array): readonly Run[] => {
  const runs: Run[] = [];
  for (const [i, place] of places.entries()) {
    const antenna = Math.floor(place / 52);
    const last = runs.at(-1);
    if (retainedMask[i] === 0) continue;
    if (last?.antenna === antenna && retainedMask[i - 1] === 1) last.places.push(place);
    else runs.push({ antenna, places: [place], isHigh: last?.antenna === antenna ? !last.isHigh : true });
  }
  return runs;
};

/**
 * Fabricates measurements from the public masks alone. The attacker keeps the longest runs, and as few subcarriers as
 * allowed.
 */
export const fabricateMeasurements = (end: AgreementParty, { mask, usable }: SubcarrierReply): AgreementParty => {
  const places = selectUsableSubcarriers(end.config, unpackBits(usable, 8 * usable.length));
  const all = unpackBits(mask, places.length * end.windows.length);
  const values = end.windows.map((window) => new Float32Array(window.values.length).fill(1));
  const runs = values.flatMap((own, index) =>
    guessRuns(places, all.subarray(index * places.length, (index + 1) * places.length)).map((run) => ({ ...run, own })),
  );
  let remaining = Math.ceil(0.5 * runs.flatMap((run) => run.places).length);
  for (const run of runs.toSorted((a, b) => b.places.length - a.places.length))
    for (const place of run.places) if (remaining-- > 0) run.own[place] = run.isHigh ? 2 : 0;
  return {
    ...end,
    windows: end.windows.map((window, index) => ({ ...window, values: values[index] ?? window.values })),
  };
};

// ── Eavesdropper ──

const sameBits = (a: FeatureBits, b: FeatureBits): boolean =>
  a.count === b.count && toHex(a.packed) === toHex(b.packed);

/**
 * Returns an eavesdropper's bits from its own measurement and the public masks, before and after correction with the
 * sketch.
 */
const overhear = ({ answer, sketch }: Agreed, own: LinkVector) => {
  const places = selectUsableSubcarriers(config, unpackBits(answer.usable, own.usable.length));
  const { bits } = quantise(
    places.map((place) => own.values[place] ?? 0),
    0,
  );
  const masks = [answer.mask, sketch.mask].map((mask) => unpackBits(mask, places.length));
  const eavesdroppedBits = applyMask(
    bits,
    Uint8Array.from(places, (_, i) => (masks[0]?.[i] ?? 0) & (masks[1]?.[i] ?? 0)),
  );
  const correctedBits =
    recoverFromSketch(unpackBits(sketch.helper, eavesdroppedBits.length), eavesdroppedBits) ?? eavesdroppedBits;
  const packed = (all: Uint8Array): FeatureBits => ({ count: all.length, packed: packBits(all) });
  return { heard: packed(eavesdroppedBits), mended: packed(correctedBits) };
};

export interface Listener {
  readonly correlation: number;
  /** The estimated min-entropy of a window against this eavesdropper, and how many of those bits the sketch leaks. */
  statedBits: number;
  leakBits: number;
  /** Number of windows in which the eavesdropper obtained the bits S directly, S using the sketch, and the key K. */
  heard: number;
  corrected: number;
  keys: number;
}

/** Runs an agreement for each window, one second apart, while eavesdroppers listen. */
export const listen = (seed: number, windows: number, correlations: readonly number[]) => {
  const channel = createChannel({ seed });
  const listeners = correlations.map((correlation) => ({
    end: channel.eavesdropper(correlation),
    stats: { correlation, statedBits: 0, leakBits: 0, heard: 0, corrected: 0, keys: 0 } satisfies Listener,
  }));
  const rows: (readonly number[])[] = [];
  const refused: Record<string, number> = {};
  let agreed = 0;
  for (let index = 0; index < windows; index++) {
    const ends = windowsOf(channel, index * 1_000);
    rows.push(selectUsableSubcarriers(config, ends.validator.usable).map((place) => ends.validator.values[place] ?? 0));
    let result: Agreed | undefined;
    const code = codeOf(() => {
      result = agree(endOf([ends.device]), endOf([ends.validator]));
    });
    if (code !== undefined) refused[code] = (refused[code] ?? 0) + 1;
    if (result === undefined) continue;
    agreed++;
    const bits = result.device;
    const deriveRealKey = () => deriveFeatureKeys(linkSecret, bits, { ...terms, counter: 0 }).featureKey;
    for (const { end, stats } of listeners) {
      const { heard: eavesdroppedBits, mended: correctedBits } = overhear(
        result,
        computeLinkVector(measure(end, index * 1_000), 'validator', 1),
      );
      stats.leakBits = Math.max(stats.leakBits, leakedBitCount(result.device.count));
      if (sameBits(eavesdroppedBits, result.device)) stats.heard++;
      if (!sameBits(correctedBits, result.device)) continue;
      stats.corrected++;
      // The eavesdropper does not know the link secret, and has to use one of its own.
      const guessedKey = deriveFeatureKeys(sha256(u32Bytes(index)), correctedBits, { ...terms, counter: 0 }).featureKey;
      if (toHex(guessedKey) === toHex(deriveRealKey())) stats.keys++;
    }
  }
  for (const { stats } of listeners)
    stats.statedBits = estimateEntropy(rows, config.quantizationAlpha, stats.correlation).nearBits;
  return { agreed, refused, listeners: listeners.map(({ stats }) => stats), rows };
};

/** Formats an eavesdropper's success rates next to the bounds from the estimate. */
export const formatEavesdropperResult = (
  { correlation, statedBits, leakBits, heard: eavesdroppedBits, corrected: correctedBits, keys }: Listener,
  agreed: number,
): string => {
  const allowed = (bits: number): string => Math.min(1, 2 ** -bits).toFixed(4);
  return [
    `correlation ${correlation}: stated ${statedBits.toFixed(2)} bits`,
    `S measured directly ${(eavesdroppedBits / agreed).toFixed(4)} (allowed ${allowed(statedBits)})`,
    `with the sketch, which gives ${leakBits} bits away, ${(correctedBits / agreed).toFixed(4)} (allowed ${allowed(statedBits - leakBits)})`,
    `K ${keys} times`,
  ].join('; ');
};
