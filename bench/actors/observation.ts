/** Measures the CPU time that a viewer adds to the observed process, at 500 transitions per second on a real bus. */
import type { Bus } from '../../bus/bus.ts';
import { connectNats } from '../../bus/nats/transport.ts';
import { verbs } from '../../protocol/verbs.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { withServer } from '../bus/server.ts';
import { BenchError, checkThreshold, figure, median, type PartResult } from '../report.ts';
import { Participant } from './rounds.ts';
import type { ComparisonOptions } from './throughput.ts';

/** The cluster name of every system created with `createSystem`. */
const cluster = 'local';
const sampleDurationMs = 1_000;
const warmUpMs = 3_000;
/** How long the viewer's subscription lasts. It must outlast one measurement. */
const leaseMs = 2_000;
const percentScale = 100;

interface Sample {
  readonly unwatched: number;
  readonly watched: number;
}

/** Measures CPU usage without a viewer and with one, as fractions of a core. */
const measureSample = async (participant: Participant, viewer: Bus): Promise<Sample> => {
  const unwatched = await participant.runTask('pace', sampleDurationMs);
  let eventCount = 0;
  const unwatch = viewer.watch('server', 'counter', () => eventCount++);
  await viewer.ask('server', 'live.watch', { actor: 'counter', ttlMs: leaseMs });
  const watched = await participant.runTask('pace', sampleDurationMs);
  unwatch();
  if (eventCount === 0) throw new BenchError('the viewer received no events');
  // Wait for the viewer's subscription to expire, so that it does not affect the next baseline measurement.
  await new Promise((resolve) => setTimeout(resolve, leaseMs - sampleDurationMs));
  return { unwatched, watched };
};

const measure = ({
  comparisonManifest,
  generations,
  rounds,
  logProgress,
}: ComparisonOptions): Promise<readonly Sample[]> =>
  withServer({ cluster, verbs, logins: { server: 'validator', viewer: 'viewer' } }, async (servers, seeds) => {
    const busOptions = {
      cluster,
      node: 'viewer',
      role: 'viewer',
      clock: createClock(),
      random: createRandom(),
    } as const;
    const viewer = await connectNats({ ...busOptions, verbs, servers, seed: seeds.viewer ?? '' });
    const participant = await Participant.open('watched', {
      comparisonManifest,
      nats: { servers, seed: seeds.server ?? '' },
    });
    const samples: Sample[] = [];
    try {
      await participant.runTask('send', warmUpMs);
      for (let round = 1; round <= generations * rounds; round++) {
        samples.push(await measureSample(participant, viewer));
        if (round % rounds === 0) logProgress(`observation: ${round / rounds}/${generations}`);
      }
    } finally {
      participant.close();
      await viewer.drain();
    }
    return samples;
  });

export const measureViewerOverhead = async (scale: ComparisonOptions): Promise<PartResult> => {
  const samples = await measure(scale);
  const overheadPercentages = samples.map(({ unwatched, watched }) => percentScale * (watched - unwatched));
  const cpuPercent = (field: keyof Sample) => samples.map((sample) => percentScale * sample[field]);
  return {
    figures: {
      'CPU time at 500 transitions/s, no viewer': figure('% of a core', cpuPercent('unwatched')),
      'CPU time at 500 transitions/s, one viewer': figure('% of a core', cpuPercent('watched')),
      'CPU time for one viewer': figure('% of a core', overheadPercentages),
    },
    bars: [
      checkThreshold(
        'observation, one viewer at 500 transitions/s',
        median(overheadPercentages),
        '% of a core',
        '<=',
        10,
      ),
    ],
  };
};
