/** One measurement window: when it is, the frames received in it, and the channel that they show. Pure. */
import { type Amplitudes, amplitudesOf, frameShapeOf } from '../../hardware/csi/amplitudes.ts';
import type { CsiFrame } from '../../hardware/ports.ts';
import type { EstimateTrouble, MeasurementWindow } from '../../machines/sampler.ts';
import type { FeatureConfig } from '../../protocol/messages.ts';
import type { MeasuredWindow } from '../../protocol/radio/history.ts';

// ── When ─────────────────────────────────────────────────────────────────────

/** Several windows an epoch, so that an epoch has a measured channel even if one fails. */
const windowsPerEpoch = 5;

interface WindowAnchor {
  readonly genesisMs: number;
  readonly epochDurationMs: number;
}

type Plan = Pick<FeatureConfig, 'measurementWindowMs' | 'pilotPlan'>;

/** Time between the starts of two windows, ms: whole frames, and never shorter than a window. */
const spacingOf = ({ measurementWindowMs, pilotPlan }: Plan, { epochDurationMs }: WindowAnchor): number => {
  const wanted = Math.max(measurementWindowMs, epochDurationMs / windowsPerEpoch);
  return Math.ceil(wanted / pilotPlan.frameDurationMs) * pilotPlan.frameDurationMs;
};

/** The first window that begins at `clusterMs` or later and ends within its epoch. */
export const windowFrom = (clusterMs: number, plan: Plan, anchor: WindowAnchor): MeasurementWindow => {
  const { genesisMs, epochDurationMs } = anchor;
  const spacingMs = spacingOf(plan, anchor);
  const epoch = Math.max(0, Math.floor((clusterMs - genesisMs) / epochDurationMs));
  const epochStartMs = genesisMs + epoch * epochDurationMs;
  const window = Math.max(0, Math.ceil((clusterMs - epochStartMs) / spacingMs));
  const startMs = epochStartMs + window * spacingMs;
  const endMs = startMs + plan.measurementWindowMs;
  const isWhole = window === 0 || endMs <= epochStartMs + epochDurationMs;
  if (isWhole) return { epoch, window, startMs, endMs };
  const nextMs = epochStartMs + epochDurationMs;
  return { epoch: epoch + 1, window: 0, startMs: nextMs, endMs: nextMs + plan.measurementWindowMs };
};

// ── Its frames ───────────────────────────────────────────────────────────────

/** Limit of groups in one window: a radio in a crowd receives thousands of senders. */
const groupsMax = 1_024;

interface Group {
  /** MAC in hex. */
  readonly sender: string;
  readonly frames: CsiFrame[];
}

export class Collection {
  readonly #framesMax: number;
  readonly #groups = new Map<string, Group>();
  /** Number of received frames, including those that were not kept. */
  heard = 0;

  /** @param framesMax frames kept of each group */
  constructor(framesMax: number) {
    this.#framesMax = framesMax;
  }

  add(sender: string, frame: CsiFrame): void {
    this.heard++;
    const key = `${sender} ${frameShapeOf(frame)}`;
    const group = this.#groups.get(key) ?? { sender, frames: [] };
    if (group.frames.length === this.#framesMax) return;
    if (group.frames.length === 0 && this.#groups.size === groupsMax) return;
    group.frames.push(frame);
    this.#groups.set(key, group);
  }

  /** For each sender, the group with the most frames. */
  fullest(): readonly Group[] {
    const best = new Map<string, Group>();
    for (const group of this.#groups.values()) {
      const known = best.get(group.sender);
      if (known === undefined || group.frames.length > known.frames.length) best.set(group.sender, group);
    }
    return [...best.values()];
  }

  /** Groups with as many frames as the plan requires. */
  complete(): readonly Group[] {
    return this.fullest().filter(({ frames }) => frames.length === this.#framesMax);
  }
}

// ── The channel to each node, or a faulty radio ──────────────────────────────

/** Below this SNR the two ends of a link measure different channels, even if they average many frames. */
const snrMinDb = 5;
/** Fading does not weaken a receiving chain this much against the strongest: its antenna or amplifier has failed. */
const deadChainDb = 30;

export type Measured = Readonly<Record<string, MeasuredWindow>>;

interface Estimated {
  readonly measured: Measured;
  /** SNR of the best node; null if the radio does not report it. */
  readonly snrDb: number | null;
  readonly trouble: EstimateTrouble | null;
  readonly reason: string | null;
}

/** @param groups as many frames of each node as the plan requires */
export const estimateOf = (
  groups: readonly Group[],
  { epoch, window }: Pick<MeasuredWindow, 'epoch' | 'window'>,
  chains: number,
): Estimated => {
  const antenna = antennaTrouble(
    groups.flatMap(({ frames }) => frames),
    chains,
  );
  const all = groups.map(({ sender, frames }) => [sender, { epoch, window, ...windowOf(frames) }] as const);
  const clear = all.filter(([, { snrDb }]) => snrDb === undefined || snrDb >= snrMinDb);
  const best = Math.max(...all.map(([, { snrDb }]) => snrDb ?? Number.NEGATIVE_INFINITY));
  const snrDb = Number.isFinite(best) ? best : null;
  if (antenna !== undefined) return { measured: {}, snrDb, trouble: 'antennaLost', reason: antenna };
  if (clear.length > 0) return { measured: Object.fromEntries(clear), snrDb, trouble: null, reason: null };
  return {
    measured: {},
    snrDb,
    trouble: 'lowSnr',
    reason: `the best SNR is ${best.toFixed(1)} dB, at least ${snrMinDb} dB are needed`,
  };
};

const meanOf = (values: readonly number[]): number | undefined =>
  values.length === 0 ? undefined : values.reduce((sum, value) => sum + value, 0) / values.length;

/** The estimate of the source, or else the difference of signal and noise level. */
const snrOf = ({ snrDb, rssiDbm, noiseDbm }: CsiFrame): number | undefined =>
  snrDb ?? (rssiDbm === undefined || noiseDbm === undefined ? undefined : rssiDbm - noiseDbm);

export const snrOfFrames = (frames: readonly CsiFrame[]): number | undefined =>
  meanOf(frames.map(snrOf).filter((snrDb) => snrDb !== undefined));

const chainPowers = (frames: readonly CsiFrame[]): readonly number[] => {
  const powers: number[] = [];
  for (const { csi, receivers } of frames) {
    const length = csi.length / receivers;
    for (let chain = 0; chain < receivers; chain++) {
      let power = 0;
      for (let at = chain * length; at < (chain + 1) * length; at++) power += (csi[at] ?? 0) ** 2;
      powers[chain] = (powers[chain] ?? 0) + power;
    }
  }
  return powers;
};

/** Why an antenna must have failed, or undefined. @param chains receiving chains that this device had before */
const antennaTrouble = (frames: readonly CsiFrame[], chains: number): string | undefined => {
  const powers = chainPowers(frames);
  if (powers.length < chains) return `${powers.length} receiving chains, but ${chains} before`;
  const strongest = Math.max(...powers);
  const dead = powers.findIndex((power) => power <= strongest / 10 ** (deadChainDb / 10));
  return dead < 0 || powers.length < 2
    ? undefined
    : `receiving chain ${dead} is ${deadChainDb} dB weaker than the strongest`;
};

/** Chips report integers, so a fading tone is zero in some frames; a tone that was not measured is zero in all. */
const measuredInMost = (frames: readonly Amplitudes[]): Uint8Array =>
  Uint8Array.from(frames[0]?.usable ?? [], (_, place) => {
    const times = frames.reduce((sum, { usable }) => sum + (usable[place] ?? 0), 0);
    return 2 * times > frames.length ? 1 : 0;
  });

const windowOf = (frames: readonly CsiFrame[]): Omit<MeasuredWindow, 'epoch' | 'window'> => {
  const amplitudes = frames.map(amplitudesOf);
  const [{ receivers, transmitters }] = frames as readonly [CsiFrame];
  return {
    receivers,
    transmitters,
    usable: measuredInMost(amplitudes),
    frames: amplitudes.map(({ values }) => values),
    snrDb: snrOfFrames(frames),
  };
};
