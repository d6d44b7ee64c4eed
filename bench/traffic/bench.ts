/**
 * `bench -- traffic` measures the IP bytes of an idle `field` device with TLS, in both directions, scaled to 30
 * days. The scenarios run side by side for `--minutes` (default 15), after a warm-up. It needs Linux with `unshare`,
 * `nsenter` and `ip`, but not root. A simulation estimates how the bytes divide among the subjects.
 */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { messageOverheadBytes } from '../../simulation/accessLink.ts';
import { SimulatedCluster } from '../../simulation/cluster.ts';
import { MessageSteps } from '../../simulation/steps.ts';
import { type Bench, checkThreshold, describeMachine, type Figure, figure, parseCountOption } from '../report.ts';
import { type TrafficScenario, trafficScenarios } from './scenarios.ts';

const secondsPerMonth = 30 * 86_400;
const simulatedSeconds = 900;
const sitePath = fileURLToPath(new URL('site.js', import.meta.url));

const measure = async ({ gbPerMonthMax, name }: TrafficScenario, minutes: number) => {
  const command = ['-rn', process.execPath, sitePath, name, String(minutes)];
  const { stdout: bytesPerSecond } = await promisify(execFile)('unshare', command);
  return checkThreshold(
    name,
    (Number(bytesPerSecond) * secondsPerMonth) / 1e6,
    'MB a month',
    '<=',
    1_000 * gbPerMonthMax,
  );
};

const simulateSubjects = async (): Promise<Record<string, Figure>> => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'field' });
  cluster.startAll();
  // The start-up ends in the middle of an epoch, when no request is waiting for its reply.
  await cluster.clock.advance(75_500);
  const steps = new MessageSteps();
  const bytesBySubject = new Map<string, number>();
  const countedData = new WeakSet<Uint8Array>();
  cluster.listen((message) => {
    const { data, from, to } = message;
    if ((from !== 'device-1' && to !== 'device-1') || countedData.has(data)) return;
    countedData.add(data);
    const subject = steps.classify(message).name.replace(':reply', '');
    bytesBySubject.set(subject, (bytesBySubject.get(subject) ?? 0) + data.length + messageOverheadBytes);
  });
  await cluster.clock.advance(simulatedSeconds * 1_000);
  return Object.fromEntries(
    [...bytesBySubject].map(([subject, bytes]) => [`simulated ${subject}`, figure('B/s', [bytes / simulatedSeconds])]),
  );
};

export const trafficBench: Bench = {
  run: async (args, logProgress) => {
    const minutes = parseCountOption(args, '--minutes', 15);
    logProgress(`measuring ${trafficScenarios.length} clusters for ${minutes} minutes, after a warm-up`);
    const bars = await Promise.all(trafficScenarios.map((scenario) => measure(scenario, minutes)));
    return { name: 'traffic', machine: describeMachine(), figures: await simulateSubjects(), bars };
  },
};
