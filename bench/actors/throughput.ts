/**
 * Measures message throughput to one actor, the cost of starting and stopping an actor among 100 and among 10,000, and
 * the time from a crash to the first message handled after the restart. Each result is compared with raw XState or
 * Node.js.
 */
import {
  checkThreshold,
  type Figure,
  figure,
  figureFromSamples,
  median,
  type PartResult,
  quantile,
  type ThresholdCheck,
} from '../report.ts';
import type { PerActorCost, SubjectKind } from './participant.ts';
import { measureInterleaved, pairedRatio } from './rounds.ts';

/** Options that control how many samples are taken. `--quick` takes just enough for a smoke test. */
export interface ComparisonOptions {
  readonly comparisonManifest: string;
  readonly generations: number;
  readonly rounds: number;
  readonly logProgress: (line: string) => void;
}

// ── Messages ────────────────────────────────────────────────────────────────

const throughputLabels = {
  plain: 'plain function call',
  xstate: 'raw XState actor.send',
  isochron: 'Isochron, supervised',
  isochronMeasured: 'Isochron, metrics and attribution on',
  isochronUnwatchable: 'Isochron, if nobody could watch',
} as const;

/** The warm-up is long enough for the optimising compiler to finish. */
const warmUpMs = 1_000;
const measureMs = 150;

/** Checks the overhead of supporting viewers while none is attached. */
export const checkUnwatchedOverhead = (
  isochronRates: readonly number[],
  ratesWithoutViewerCheck: readonly number[],
): ThresholdCheck =>
  checkThreshold(
    'observation, no viewer: time of a message',
    100 * (pairedRatio(ratesWithoutViewerCheck, isochronRates) - 1),
    '%',
    '<=',
    2,
  );

export const throughput = async ({ logProgress, ...scale }: ComparisonOptions): Promise<PartResult> => {
  const kinds = Object.keys(throughputLabels) as (keyof typeof throughputLabels)[];
  const samples = await measureInterleaved(
    {
      ...scale,
      kinds,
      warmUp: (participant) => participant.runTask('send', warmUpMs),
      measure: (participant) => participant.runTask('send', measureMs),
    },
    (generation) => logProgress(`messages: ${generation}/${scale.generations}`),
  );
  const { xstate, isochron, isochronMeasured, isochronUnwatchable } = samples;
  return {
    figures: Object.fromEntries(
      kinds.map((kind) => [`messages, ${throughputLabels[kind]}`, figure('/s', samples[kind])]),
    ),
    bars: [
      checkThreshold('messages, supervised / raw XState', pairedRatio(isochron, xstate), '×', '>=', 'release'),
      checkThreshold(
        'messages, metrics and attribution on / raw XState',
        pairedRatio(isochronMeasured, xstate),
        '×',
        '>=',
        0.75,
      ),
      checkUnwatchedOverhead(isochron, isochronUnwatchable),
    ],
  };
};

// ── Population ──────────────────────────────────────────────────────────────

const largeActorCount = 10_000;
const smallActorCount = 100;
const spawnBenchLabels = { xstate: 'raw XState', isochron: 'Isochron' } as const;

type SpawnBenchKind = keyof typeof spawnBenchLabels;

interface CostsByActorCount {
  readonly few: PerActorCost;
  readonly many: PerActorCost;
}

const lifecycleMicros = ({ spawnMicros, stopMicros }: PerActorCost): number => spawnMicros + stopMicros;

export const measureSpawnCosts = async ({ logProgress, ...scale }: ComparisonOptions): Promise<PartResult> => {
  const kinds = Object.keys(spawnBenchLabels) as SpawnBenchKind[];
  let measurementIndex = 0;
  const samples = await measureInterleaved<SpawnBenchKind, CostsByActorCount>(
    {
      ...scale,
      kinds,
      warmUp: async (participant) => {
        await participant.runTask('spawn', smallActorCount, largeActorCount / smallActorCount);
        await participant.runTask('spawn', largeActorCount, 1);
      },
      // Alternate the order of the small and large runs, because the second run collects the garbage of the first.
      measure: async (participant) => {
        const isLargeCountFirst = measurementIndex++ % 2 === 1;
        const earlyLargeSample = isLargeCountFirst ? await participant.runTask('spawn', largeActorCount, 1) : undefined;
        const smallSample = await participant.runTask('spawn', smallActorCount, largeActorCount / smallActorCount);
        return { few: smallSample, many: earlyLargeSample ?? (await participant.runTask('spawn', largeActorCount, 1)) };
      },
    },
    (generation) => logProgress(`population: ${generation}/${scale.generations}`),
  );
  const figures: Record<string, Figure> = {};
  for (const kind of kinds) {
    const name = spawnBenchLabels[kind];
    const kindSamples = samples[kind];
    figures[`start + stop of one of ${smallActorCount}, ${name}`] = figureFromSamples('µs', kindSamples, (sample) =>
      lifecycleMicros(sample.few),
    );
    figures[`start + stop of one of ${largeActorCount}, ${name}`] = figureFromSamples('µs', kindSamples, (sample) =>
      lifecycleMicros(sample.many),
    );
    figures[`heap of one of ${largeActorCount}, ${name}`] = figureFromSamples(
      'B',
      kindSamples,
      (sample) => sample.many.bytes,
    );
  }
  const largeSamples = samples.isochron.map((sample) => sample.many);
  figures[`start of one of ${largeActorCount}, Isochron`] = figureFromSamples(
    'µs',
    largeSamples,
    (sample) => sample.spawnMicros,
  );
  figures[`stop of one of ${largeActorCount}, Isochron`] = figureFromSamples(
    'µs',
    largeSamples,
    (sample) => sample.stopMicros,
  );
  figures[`CPU time for one of ${largeActorCount}, Isochron`] = figureFromSamples(
    'µs',
    largeSamples,
    (sample) => sample.cpuMicros,
  );
  const ratioToSmall = pairedRatio(
    largeSamples.map(lifecycleMicros),
    samples.isochron.map((sample) => lifecycleMicros(sample.few)),
  );
  const ratioToXState = pairedRatio(
    largeSamples.map(lifecycleMicros),
    samples.xstate.map((sample) => lifecycleMicros(sample.many)),
  );
  return {
    figures,
    bars: [
      checkThreshold(
        `start + stop, one of ${largeActorCount} / one of ${smallActorCount}`,
        ratioToSmall,
        '×',
        '<=',
        1.5,
      ),
      checkThreshold(`start + stop of one of ${largeActorCount} / raw XState`, ratioToXState, '×', '<=', 'release'),
      checkThreshold(
        `heap of one of ${largeActorCount}`,
        median(largeSamples.map((sample) => sample.bytes)),
        'B',
        '<=',
        8_000,
      ),
    ],
  };
};

// ── Restarts ────────────────────────────────────────────────────────────────

interface RestartCase {
  readonly name: string;
  /** Isochron, followed by its baseline. */
  readonly kinds: readonly [isochron: SubjectKind, baseline: SubjectKind];
  /** Number of crashes per round. */
  readonly crashesPerRound: number;
  readonly warmUp: number;
  /** Maximum ratio of the median restart time to that of the baseline. */
  readonly ratioMax?: ThresholdCheck['limit'];
  /** Maximum p99 restart time, in ms. */
  readonly p99MsMax: ThresholdCheck['limit'];
}

const restartCases: readonly RestartCase[] = [
  { name: 'inline', kinds: ['isochronMeasured', 'xstate'], crashesPerRound: 300, warmUp: 3_000, p99MsMax: 1 },
  {
    name: 'thread',
    kinds: ['isochronThread', 'rawThread'],
    crashesPerRound: 5,
    warmUp: 5,
    ratioMax: 'release',
    p99MsMax: 'release',
  },
  {
    name: 'process',
    kinds: ['isochronProcess', 'rawProcess'],
    crashesPerRound: 5,
    warmUp: 3,
    ratioMax: 'release',
    p99MsMax: 'release',
  },
];

const implementationName = (kind: SubjectKind): string => (kind.startsWith('isochron') ? 'Isochron' : 'raw');

const measureRestarts = async (
  { name, kinds, crashesPerRound, warmUp, ratioMax, p99MsMax }: RestartCase,
  { logProgress, ...scale }: ComparisonOptions,
): Promise<PartResult> => {
  const samples = await measureInterleaved(
    {
      ...scale,
      kinds,
      warmUp: (participant) => participant.runTask('restart', warmUp),
      measure: (participant) => participant.runTask('restart', crashesPerRound),
    },
    (generation) => logProgress(`restart, ${name}: ${generation}/${scale.generations}`),
  );
  const figures: Record<string, Figure> = {};
  for (const kind of kinds)
    for (const fraction of [0.5, 0.99]) {
      const roundQuantiles = samples[kind].map((round) => quantile(round, fraction));
      figures[`restart ${name}, p${fraction * 100} of a round, ${implementationName(kind)}`] = figure(
        'ms',
        roundQuantiles,
      );
    }
  const [isochronKind, baselineKind] = kinds;
  const overallQuantile = (kind: SubjectKind, fraction: number): number => quantile(samples[kind].flat(), fraction);
  const thresholdChecks = [
    checkThreshold(
      `restart ${name}, p99 (raw ${overallQuantile(baselineKind, 0.99).toPrecision(3)})`,
      overallQuantile(isochronKind, 0.99),
      'ms',
      '<=',
      p99MsMax,
    ),
  ];
  if (ratioMax !== undefined)
    thresholdChecks.unshift(
      checkThreshold(
        `restart ${name}, p50 / raw`,
        overallQuantile(isochronKind, 0.5) / overallQuantile(baselineKind, 0.5),
        '×',
        '<=',
        ratioMax,
      ),
    );
  return { figures, bars: thresholdChecks };
};

export const restart = async (scale: ComparisonOptions): Promise<PartResult> => {
  const parts: PartResult[] = [];
  for (const restartCase of restartCases) parts.push(await measureRestarts(restartCase, scale));
  return {
    figures: Object.assign({}, ...parts.map(({ figures }) => figures)),
    bars: parts.flatMap(({ bars }) => bars),
  };
};
