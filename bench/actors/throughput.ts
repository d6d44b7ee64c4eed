/**
 * Measures message throughput to one actor, the cost of starting and stopping an actor among 100 and among 10,000, and
 * the time from a crash to the first message handled after the restart. Each result is compared with raw XState or
 * Node.js.
 */
import { type Bar, bar, type Figure, figure, figureOf, median, type Part, quantile } from '../report.ts';
import type { Kind, PopulationSample } from './participant.ts';
import { alternate, pairedRatio } from './rounds.ts';

/** The number of measurements. `--quick` takes only enough to show that the benchmark works. */
export interface Scale {
  readonly peers: string;
  readonly generations: number;
  readonly rounds: number;
  readonly say: (line: string) => void;
}

// ── Messages ────────────────────────────────────────────────────────────────

const messageKinds = {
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
export const unwatchedBar = (isochron: readonly number[], unwatchable: readonly number[]): Bar =>
  bar('observation, no viewer: time of a message', 100 * (pairedRatio(unwatchable, isochron) - 1), '%', '<=', 2);

export const throughput = async ({ say, ...scale }: Scale): Promise<Part> => {
  const kinds = Object.keys(messageKinds) as (keyof typeof messageKinds)[];
  const samples = await alternate(
    {
      ...scale,
      kinds,
      warmUp: (guest) => guest.ask('send', warmUpMs),
      measure: (guest) => guest.ask('send', measureMs),
    },
    (generation) => say(`messages: ${generation}/${scale.generations}`),
  );
  const { xstate, isochron, isochronMeasured, isochronUnwatchable } = samples;
  return {
    figures: Object.fromEntries(kinds.map((kind) => [`messages, ${messageKinds[kind]}`, figure('/s', samples[kind])])),
    bars: [
      bar('messages, supervised / raw XState', pairedRatio(isochron, xstate), '×', '>=', 0.95),
      bar('messages, metrics and attribution on / raw XState', pairedRatio(isochronMeasured, xstate), '×', '>=', 0.75),
      unwatchedBar(isochron, isochronUnwatchable),
    ],
  };
};

// ── Population ──────────────────────────────────────────────────────────────

const many = 10_000;
const few = 100;
const populationKinds = { xstate: 'raw XState', isochron: 'Isochron' } as const;

type PopulationKind = keyof typeof populationKinds;

interface Population {
  readonly few: PopulationSample;
  readonly many: PopulationSample;
}

const micros = ({ spawnMicros, stopMicros }: PopulationSample): number => spawnMicros + stopMicros;

export const population = async ({ say, ...scale }: Scale): Promise<Part> => {
  const kinds = Object.keys(populationKinds) as PopulationKind[];
  let turn = 0;
  const samples = await alternate<PopulationKind, Population>(
    {
      ...scale,
      kinds,
      warmUp: async (guest) => {
        await guest.ask('spawn', few, many / few);
        await guest.ask('spawn', many, 1);
      },
      // The order alternates, so that neither size always pays for the other's garbage collection.
      measure: async (guest) => {
        const isManyFirst = turn++ % 2 === 1;
        const before = isManyFirst ? await guest.ask('spawn', many, 1) : undefined;
        const small = await guest.ask('spawn', few, many / few);
        return { few: small, many: before ?? (await guest.ask('spawn', many, 1)) };
      },
    },
    (generation) => say(`population: ${generation}/${scale.generations}`),
  );
  const figures: Record<string, Figure> = {};
  for (const kind of kinds) {
    const name = populationKinds[kind];
    const kindSamples = samples[kind];
    figures[`start + stop of one of ${few}, ${name}`] = figureOf('µs', kindSamples, (sample) => micros(sample.few));
    figures[`start + stop of one of ${many}, ${name}`] = figureOf('µs', kindSamples, (sample) => micros(sample.many));
    figures[`heap of one of ${many}, ${name}`] = figureOf('B', kindSamples, (sample) => sample.many.bytes);
  }
  const largeSamples = samples.isochron.map((sample) => sample.many);
  figures[`start of one of ${many}, Isochron`] = figureOf('µs', largeSamples, (sample) => sample.spawnMicros);
  figures[`stop of one of ${many}, Isochron`] = figureOf('µs', largeSamples, (sample) => sample.stopMicros);
  figures[`processors for one of ${many}, Isochron`] = figureOf('µs', largeSamples, (sample) => sample.cpuMicros);
  const ratioToFew = pairedRatio(
    largeSamples.map(micros),
    samples.isochron.map((sample) => micros(sample.few)),
  );
  const ratioToRaw = pairedRatio(
    largeSamples.map(micros),
    samples.xstate.map((sample) => micros(sample.many)),
  );
  return {
    figures,
    bars: [
      bar(`start + stop, one of ${many} / one of ${few}`, ratioToFew, '×', '<=', 1.5),
      bar(`start + stop of one of ${many} / raw XState`, ratioToRaw, '×', '<=', 3),
      bar(`heap of one of ${many}`, median(largeSamples.map((sample) => sample.bytes)), 'B', '<=', 8_000),
    ],
  };
};

// ── Restarts ────────────────────────────────────────────────────────────────

interface RestartCase {
  readonly name: string;
  /** Isochron, followed by its baseline. */
  readonly kinds: readonly [own: Kind, raw: Kind];
  /** Number of crashes per round. */
  readonly times: number;
  readonly warmUp: number;
  /** Maximum ratio of the median restart time to that of the baseline. */
  readonly ratio?: number;
  /** Maximum p99 restart time, in ms. */
  readonly p99: number;
}

const restartCases: readonly RestartCase[] = [
  { name: 'inline', kinds: ['isochronMeasured', 'xstate'], times: 300, warmUp: 3_000, p99: 1 },
  { name: 'thread', kinds: ['isochronThread', 'rawThread'], times: 5, warmUp: 5, ratio: 1.2, p99: 150 },
  { name: 'process', kinds: ['isochronProcess', 'rawProcess'], times: 5, warmUp: 3, ratio: 1.5, p99: 400 },
];

const implementationName = (kind: Kind): string => (kind.startsWith('isochron') ? 'Isochron' : 'raw');

const measureRestarts = async (
  { name, kinds, times, warmUp, ratio, p99 }: RestartCase,
  { say, ...scale }: Scale,
): Promise<Part> => {
  const samples = await alternate(
    {
      ...scale,
      kinds,
      warmUp: (guest) => guest.ask('restart', warmUp),
      measure: (guest) => guest.ask('restart', times),
    },
    (generation) => say(`restart, ${name}: ${generation}/${scale.generations}`),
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
  const overallQuantile = (kind: Kind, fraction: number): number => quantile(samples[kind].flat(), fraction);
  const bars = [
    bar(
      `restart ${name}, p99 (raw ${overallQuantile(baselineKind, 0.99).toPrecision(3)})`,
      overallQuantile(isochronKind, 0.99),
      'ms',
      '<=',
      p99,
    ),
  ];
  if (ratio !== undefined)
    bars.unshift(
      bar(
        `restart ${name}, p50 / raw`,
        overallQuantile(isochronKind, 0.5) / overallQuantile(baselineKind, 0.5),
        '×',
        '<=',
        ratio,
      ),
    );
  return { figures, bars };
};

export const restart = async (scale: Scale): Promise<Part> => {
  const parts: Part[] = [];
  for (const restartCase of restartCases) parts.push(await measureRestarts(restartCase, scale));
  return {
    figures: Object.assign({}, ...parts.map(({ figures }) => figures)),
    bars: parts.flatMap(({ bars }) => bars),
  };
};
