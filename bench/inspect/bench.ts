/**
 * `bench -- inspect` measures the cost of inspection: the flight recorder, a node with and without a viewer,
 * `isochron/inspect` compared with `@statelyai/inspect`, and the responsiveness of the web UI. `--part <name>` selects
 * one part, and `--quick` shortens the run.
 */

import { measureViewerOverhead } from '../actors/observation.ts';
import { measureInterleaved } from '../actors/rounds.ts';
import { type ComparisonOptions, checkUnwatchedOverhead } from '../actors/throughput.ts';
import { type Bench, buildReport, figure, findComparisonManifest, type PartResult, selectParts } from '../report.ts';
import { page } from './page.ts';
import { measureInspectorOverhead } from './program.ts';
import { measureRecorderOverhead } from './recorder.ts';

const warmUpMs = 1_000;
const measureMs = 150;

const unwatched = async ({
  comparisonManifest,
  generations,
  rounds,
  logProgress,
}: ComparisonOptions): Promise<PartResult> => {
  const samples = await measureInterleaved(
    {
      kinds: ['isochron', 'isochronUnwatchable'] as const,
      comparisonManifest,
      generations,
      rounds,
      warmUp: (participant) => participant.runTask('send', warmUpMs),
      measure: (participant) => participant.runTask('send', measureMs),
    },
    (generation) => logProgress(`unwatched: ${generation}/${generations}`),
  );
  return {
    figures: {
      'messages, no viewer': figure('/s', samples.isochron),
      'messages, inspection disabled': figure('/s', samples.isochronUnwatchable),
    },
    bars: [checkUnwatchedOverhead(samples.isochron, samples.isochronUnwatchable)],
  };
};

const parts: Readonly<Record<string, (scale: ComparisonOptions) => Promise<PartResult>>> = {
  unwatched,
  recorder: measureRecorderOverhead,
  observation: measureViewerOverhead,
  program: measureInspectorOverhead,
  page,
};
const fullRun = { generations: 3, rounds: 4 };
const quickRun = { generations: 1, rounds: 2 };

export const inspectBench: Bench = {
  run: async (args, logProgress) => {
    const repetitions = args.includes('--quick') ? quickRun : fullRun;
    const scale: ComparisonOptions = {
      // This is lazy, because some parts do not need the comparison packages.
      get comparisonManifest() {
        return findComparisonManifest();
      },
      logProgress,
      ...repetitions,
    };
    const partResults: PartResult[] = [];
    for (const part of selectParts(parts, args)) partResults.push(await part(scale));
    return buildReport('inspect', partResults);
  },
};
