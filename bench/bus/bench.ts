/**
 * `bench -- bus` compares the bus with raw nats.js, hand-written code and Moleculer, using new processes for each
 * sample. Results vary by a third between runs even on an idle machine, so limits apply to the median of the per-round
 * ratios.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { rotate } from '../actors/rounds.ts';
import {
  type Bench,
  BenchError,
  checkThreshold,
  describeMachine,
  figureFromSamples,
  findComparisonManifest,
  median,
  parseCountOption,
  type ThresholdCheck,
} from '../report.ts';
import type { DriverOptions } from './driver.ts';
import { benchCluster, benchVerbs } from './isochron.ts';
import type { DriverKind, ParentMessage, ParticipantMessage } from './participant.ts';
import { withServer } from './server.ts';

/** Five rounds take two and a half minutes. */
const roundsDefault = 5;
const driverKinds: readonly DriverKind[] = ['isochron', 'handRolled', 'natsJs', 'moleculer'];
const displayNames: Readonly<Record<DriverKind, string>> = {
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
type Samples = Readonly<Record<DriverKind, readonly Sample[]>>;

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
    rejectOnExit(child).catch(reject);
  });

const rejectOnExit = (child: ChildProcess): Promise<never> =>
  new Promise((_, reject) =>
    child.once('exit', (code) => reject(new BenchError(`a participant exited with code ${code}`))),
  );

const measure = async (kind: DriverKind, options: DriverOptions): Promise<Sample> => {
  const participant = fileURLToPath(
    new URL(import.meta.url.endsWith('.ts') ? './participant.ts' : './participant.js', import.meta.url),
  );
  const server = fork(participant);
  const client = fork(participant);
  // Sending fails if the participant has already exited, which `rejectOnExit` reports.
  const sendToChild = (child: ChildProcess, message: ParentMessage): void => void child.send(message, () => undefined);
  try {
    const ready = nextMessage(server, 'ready');
    sendToChild(server, { type: 'start', kind, role: 'serve', options });
    await ready;
    const askResult = nextMessage(client, 'requestResult');
    const tellResult = Promise.race([nextMessage(server, 'messageResult'), rejectOnExit(client)]);
    // A failure is thrown when the result is awaited below. Until then, it must not count as an unhandled rejection.
    tellResult.catch(() => undefined);
    server.on('message', (message: ParticipantMessage) => {
      if (message.type === 'received') sendToChild(client, message);
    });
    sendToChild(client, { type: 'start', kind, role: 'drive', options });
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

const measureAll = async (
  roundCount: number,
  options: DriverOptions,
  logProgress: (line: string) => void,
): Promise<Samples> => {
  const samples: Record<DriverKind, Sample[]> = { isochron: [], handRolled: [], natsJs: [], moleculer: [] };
  for (let round = 0; round < roundCount; round++) {
    for (const kind of rotate(driverKinds, round)) {
      const sample = await measure(kind, options);
      samples[kind].push(sample);
      logProgress(
        `round ${round + 1}/${roundCount} ${displayNames[kind]}: ask ${Math.round(sample.askPerSecond)}/s, ` +
          `serial ${sample.serialMicros.toFixed(1)} µs, tell ${Math.round(sample.tellPerSecond)}/s`,
      );
    }
  }
  return samples;
};

const buildFigures = (samples: Samples) =>
  Object.fromEntries(
    driverKinds.flatMap((kind) => [
      [
        `ask, 64 in flight, ${displayNames[kind]}`,
        figureFromSamples('/s', samples[kind], (sample) => sample.askPerSecond),
      ],
      [
        `ask, serial p50, ${displayNames[kind]}`,
        figureFromSamples('µs', samples[kind], (sample) => sample.serialMicros),
      ],
      [`tell 128 B, ${displayNames[kind]}`, figureFromSamples('/s', samples[kind], (sample) => sample.tellPerSecond)],
    ]),
  );

const medianRatio = (samples: Samples, baseline: DriverKind, field: keyof Sample): number =>
  median(samples.isochron.map((sample, round) => sample[field] / (samples[baseline][round]?.[field] ?? Number.NaN)));

export const busBench: Bench = {
  run: async (args, logProgress) => {
    const roundCount = parseCountOption(args, '--rounds', roundsDefault);
    const comparisonManifest = findComparisonManifest();
    const serverOptions = {
      cluster: benchCluster,
      verbs: benchVerbs,
      logins: { server: 'validator', client: 'validator' },
      // The comparison libraries need an unrestricted user.
      edit: (config: string) => config.replace('users: [', `users: [ { user: ${user}, password: ${password} }`),
    } as const;
    return withServer(serverOptions, async (server, seeds) => {
      const samples = await measureAll(roundCount, { server, comparisonManifest, seeds, user, password }, logProgress);
      const checkRatio = (
        name: string,
        baseline: DriverKind,
        field: keyof Sample,
        op: ThresholdCheck['op'],
        limit: number,
      ): ThresholdCheck => checkThreshold(name, medianRatio(samples, baseline, field), '×', op, limit);
      return {
        name: 'bus',
        machine: describeMachine(),
        figures: buildFigures(samples),
        bars: [
          checkRatio('ask, 64 in flight / Moleculer', 'moleculer', 'askPerSecond', '>=', 1),
          checkRatio('ask, 64 in flight / hand-rolled', 'handRolled', 'askPerSecond', '>=', 0.8),
          checkRatio('tell 128 B / Moleculer', 'moleculer', 'tellPerSecond', '>=', 3),
          checkRatio('tell 128 B / hand-rolled', 'handRolled', 'tellPerSecond', '>=', 0.7),
          checkRatio('ask, serial p50 / nats.js', 'natsJs', 'serialMicros', '<=', 1.3),
        ],
      };
    });
  },
};
