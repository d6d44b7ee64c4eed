/** Measures the CPU time that a viewer adds to the observed process, at 500 transitions per second on a real bus. */
import type { Bus } from '../../bus/bus.ts';
import { connectNats } from '../../bus/nats/transport.ts';
import { verbs } from '../../protocol/verbs.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { withServer } from '../bus/server.ts';
import { BenchError, bar, figure, median, type Part } from '../report.ts';
import { Guest } from './rounds.ts';
import type { Scale } from './throughput.ts';

/** The cluster name of every system created with `createSystem`. */
const cluster = 'local';
const paceMs = 1_000;
const warmUpMs = 3_000;
/** The lease must outlast one measurement. */
const leaseMs = 2_000;
const percent = 100;

interface Sample {
  readonly without: number;
  readonly watched: number;
}

/** Measures CPU usage without a viewer and with one, as fractions of a core. */
const measureSample = async (guest: Guest, viewer: Bus): Promise<Sample> => {
  const without = await guest.ask('pace', paceMs);
  let eventCount = 0;
  const unwatch = viewer.watch('server', 'counter', () => eventCount++);
  await viewer.ask('server', 'live.watch', { actor: 'counter', ttlMs: leaseMs });
  const watched = await guest.ask('pace', paceMs);
  unwatch();
  if (eventCount === 0) throw new BenchError('the viewer received no events');
  // The lease must end before the next measurement without a viewer.
  await new Promise((resolve) => setTimeout(resolve, leaseMs - paceMs));
  return { without, watched };
};

const measure = ({ peers, generations, rounds, say }: Scale): Promise<readonly Sample[]> =>
  withServer({ cluster, verbs, logins: { server: 'validator', viewer: 'viewer' } }, async (servers, seeds) => {
    const busOptions = {
      cluster,
      node: 'viewer',
      role: 'viewer',
      clock: createClock(),
      random: createRandom(),
    } as const;
    const viewer = await connectNats({ ...busOptions, servers, seed: seeds.viewer ?? '' });
    const guest = await Guest.open('watched', { peers, nats: { servers, seed: seeds.server ?? '' } });
    const samples: Sample[] = [];
    try {
      await guest.ask('send', warmUpMs);
      for (let round = 1; round <= generations * rounds; round++) {
        samples.push(await measureSample(guest, viewer));
        if (round % rounds === 0) say(`observation: ${round / rounds}/${generations}`);
      }
    } finally {
      guest.close();
      await viewer.drain();
    }
    return samples;
  });

export const observation = async (scale: Scale): Promise<Part> => {
  const samples = await measure(scale);
  const addedPercent = samples.map(({ without, watched }) => percent * (watched - without));
  const cpuPercent = (field: keyof Sample) => samples.map((sample) => percent * sample[field]);
  return {
    figures: {
      'processor at 500 transitions/s, no viewer': figure('% of a core', cpuPercent('without')),
      'processor at 500 transitions/s, one viewer': figure('% of a core', cpuPercent('watched')),
      'processor for one viewer': figure('% of a core', addedPercent),
    },
    bars: [bar('observation, one viewer at 500 transitions/s', median(addedPercent), '% of a core', '<=', 10)],
  };
};
