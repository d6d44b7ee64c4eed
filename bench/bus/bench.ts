/**
 * `bench -- bus` compares the bus with raw nats.js, hand-written code and Moleculer, using new processes for each
 * sample. Results vary by a third between runs even on an idle machine, so limits apply to the median of the per-round
 * ratios.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { rotated } from '../actors/rounds.ts';
import { type Bar, type Bench, BenchError, bar, countOf, figureOf, findPeers, machine, median } from '../report.ts';
import type { DriverOptions } from './driver.ts';
import { benchCluster, benchVerbs } from './isochron.ts';
import type { Kind, ParentMessage, ParticipantMessage } from './participant.ts';
import { withServer } from './server.ts';

/** Five rounds take two and a half minutes. */
const roundsDefault = 5;
const order: readonly Kind[] = ['isochron', 'handRolled', 'natsJs', 'moleculer'];
const names: Readonly<Record<Kind, string>> = {
  isochron: 'Isochron',
  handRolled: 'hand-rolled inbox + JSON',
  natsJs: 'nats.js',
  moleculer: 'Moleculer',
};

interface Sample {
  readonly askPerSecond: number;
  readonly serialMicros: number;
  readonly tellPerSecond: number;
}
type Samples = Readonly<Record<Kind, readonly Sample[]>>;

const user = 'peer';
const password = 'peer';

const nextMessage = <T extends ParticipantMessage['type']>(
  child: ChildProcess,
  type: T,
): Promise<Extract<ParticipantMessage, { type: T }>> =>
  new Promise((resolve, reject) => {
    child.on('message', (message: ParticipantMessage) => {
      if (message.type === type) resolve(message as Extract<ParticipantMessage, { type: T }>);
    });
    ended(child).catch(reject);
  });

const ended = (child: ChildProcess): Promise<never> =>
  new Promise((_, reject) =>
    child.once('exit', (code) => reject(new BenchError(`a participant exited with code ${code}`))),
  );

const measure = async (kind: Kind, options: DriverOptions): Promise<Sample> => {
  const participant = fileURLToPath(
    new URL(import.meta.url.endsWith('.ts') ? './participant.ts' : './participant.js', import.meta.url),
  );
  const server = fork(participant);
  const client = fork(participant);
  // Sending fails if the participant has already exited, which `ended` reports.
  const tell = (child: ChildProcess, message: ParentMessage): void => void child.send(message, () => undefined);
  try {
    const ready = nextMessage(server, 'ready');
    tell(server, { type: 'start', kind, role: 'serve', options });
    await ready;
    const askResult = nextMessage(client, 'asked');
    const tellResult = Promise.race([nextMessage(server, 'told'), ended(client)]);
    tellResult.catch(() => undefined);
    server.on('message', (message: ParticipantMessage) => {
      if (message.type === 'received') tell(client, message);
    });
    tell(client, { type: 'start', kind, role: 'drive', options });
    const { perSecond, serialMicros } = await askResult;
    return { askPerSecond: perSecond, serialMicros, tellPerSecond: (await tellResult).perSecond };
  } finally {
    for (const child of [server, client]) {
      child.removeAllListeners('exit');
      child.removeAllListeners('message');
      child.kill('SIGKILL');
    }
  }
};

const measureAll = async (count: number, options: DriverOptions, say: (line: string) => void): Promise<Samples> => {
  const samples: Record<Kind, Sample[]> = { isochron: [], handRolled: [], natsJs: [], moleculer: [] };
  for (let round = 0; round < count; round++) {
    for (const kind of rotated(order, round)) {
      const sample = await measure(kind, options);
      samples[kind].push(sample);
      say(
        `round ${round + 1}/${count} ${names[kind]}: ask ${Math.round(sample.askPerSecond)}/s, ` +
          `serial ${sample.serialMicros.toFixed(1)} µs, tell ${Math.round(sample.tellPerSecond)}/s`,
      );
    }
  }
  return samples;
};

const figures = (samples: Samples) =>
  Object.fromEntries(
    order.flatMap((kind) => [
      [`ask, 64 in flight, ${names[kind]}`, figureOf('/s', samples[kind], (sample) => sample.askPerSecond)],
      [`ask, serial p50, ${names[kind]}`, figureOf('µs', samples[kind], (sample) => sample.serialMicros)],
      [`tell 128 B, ${names[kind]}`, figureOf('/s', samples[kind], (sample) => sample.tellPerSecond)],
    ]),
  );

const ratio = (samples: Samples, peer: Kind, field: keyof Sample): number =>
  median(samples.isochron.map((sample, round) => sample[field] / (samples[peer][round]?.[field] ?? Number.NaN)));

export const busBench: Bench = {
  run: async (args, say) => {
    const count = countOf(args, '--rounds', roundsDefault);
    const peers = findPeers();
    const serverOptions = {
      cluster: benchCluster,
      verbs: benchVerbs,
      logins: { server: 'validator', client: 'validator' },
      // The comparison libraries need an unrestricted user.
      edit: (config: string) => config.replace('users: [', `users: [ { user: ${user}, password: ${password} }`),
    } as const;
    return withServer(serverOptions, async (server, seeds) => {
      const samples = await measureAll(count, { server, peers, seeds, user, password }, say);
      const ratioBar = (name: string, peer: Kind, field: keyof Sample, op: Bar['op'], limit: number): Bar =>
        bar(name, ratio(samples, peer, field), '×', op, limit);
      return {
        name: 'bus',
        machine: machine(),
        figures: figures(samples),
        bars: [
          ratioBar('ask, 64 in flight / Moleculer', 'moleculer', 'askPerSecond', '>=', 1),
          ratioBar('ask, 64 in flight / hand-rolled', 'handRolled', 'askPerSecond', '>=', 0.8),
          ratioBar('tell 128 B / Moleculer', 'moleculer', 'tellPerSecond', '>=', 3),
          ratioBar('tell 128 B / hand-rolled', 'handRolled', 'tellPerSecond', '>=', 0.7),
          ratioBar('ask, serial p50 / nats.js', 'natsJs', 'serialMicros', '<=', 1.3),
        ],
      };
    });
  },
};
