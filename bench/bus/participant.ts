/**
 * A child process of the bus benchmark. In the `serve` role it replies and counts, and in the `drive` role it sends
 * requests and messages. The parent forks a new pair for every sample and relays control messages between them.
 */
import { performance } from 'node:perf_hooks';
import { setImmediate as turn } from 'node:timers/promises';
import { quantile } from '../report.ts';
import type { Driver, DriverOptions, Driving } from './driver.ts';

/** A message from the parent. */
export type ParentMessage =
  | { readonly type: 'start'; readonly kind: Kind; readonly role: 'serve' | 'drive'; readonly options: DriverOptions }
  | { readonly type: 'received'; readonly count: number }
  | { readonly type: 'enough' };
/** A message from a participant. */
export type ParticipantMessage =
  | { readonly type: 'ready' }
  | { readonly type: 'asked'; readonly perSecond: number; readonly serialMicros: number }
  | { readonly type: 'received'; readonly count: number }
  | { readonly type: 'told'; readonly perSecond: number };

const drivers = {
  isochron: () => import('./isochron.ts'),
  handRolled: () => import('./handRolled.ts'),
  natsJs: () => import('./natsJs.ts'),
  moleculer: () => import('./moleculer.ts'),
} as const satisfies Record<string, () => Promise<{ driver: Driver }>>;
export type Kind = keyof typeof drivers;

const inFlight = 64;
/** The warm-up is long enough for the optimising compiler to finish. */
const warmUpMs = 1_000;
const measureMs = 1_500;
const serialAsks = 4_000;
/** Maximum number of messages in flight. It keeps all processes busy without triggering a slow consumer error. */
const windowMessages = 20_000;
const reportEvery = 2_000;
const batch = 200;

const sendToParent = (message: ParticipantMessage): void => void process.send?.(message);

/** Keeps `inFlight` requests pending for `ms`, and resolves with the requests per second. */
const askFor = async (client: Driving, ms: number): Promise<number> => {
  const start = performance.now();
  let done = 0;
  const requestLoop = async (): Promise<void> => {
    while (performance.now() - start < ms) {
      await client.ask();
      done++;
    }
  };
  await Promise.all(Array.from({ length: inFlight }, requestLoop));
  return (done * 1_000) / (performance.now() - start);
};

const serialMedianMicros = async (client: Driving): Promise<number> => {
  const samples: number[] = [];
  for (let i = 0; i < serialAsks; i++) {
    const start = performance.now();
    await client.ask();
    samples.push((performance.now() - start) * 1_000);
  }
  return quantile(samples, 0.5);
};

const drive = async (driver: Driver, options: DriverOptions): Promise<void> => {
  const client = await driver.drive(options);
  let received = 0;
  let isStopped = false;
  process.on('message', (message: ParentMessage) => {
    if (message.type === 'received') received = message.count;
    if (message.type === 'enough') isStopped = true;
  });
  await askFor(client, warmUpMs);
  const perSecond = await askFor(client, measureMs);
  sendToParent({ type: 'asked', perSecond, serialMicros: await serialMedianMicros(client) });
  for (let sent = 0; !isStopped; await turn()) {
    for (let i = 0; i < batch && sent - received < windowMessages; i++, sent++) client.tell();
  }
};

const serve = async (driver: Driver, options: DriverOptions): Promise<void> => {
  let mailbox: unknown[] = [];
  let count = 0;
  let start = 0;
  let warmUpCount = 0;
  let hasReported = false;
  const onMessage = (payload: unknown): void => {
    mailbox.push(payload);
    count++;
    if (count % reportEvery !== 0) return;
    mailbox = [];
    sendToParent({ type: 'received', count });
    const now = performance.now();
    if (start === 0) start = now;
    if (now - start < warmUpMs) warmUpCount = count;
    else if (now - start >= warmUpMs + measureMs && !hasReported) {
      hasReported = true;
      sendToParent({ type: 'told', perSecond: ((count - warmUpCount) * 1_000) / (now - start - warmUpMs) });
    }
  };
  await driver.serve(options, onMessage);
  sendToParent({ type: 'ready' });
};

process.once('message', async (message: ParentMessage) => {
  if (message.type !== 'start') return;
  const { driver } = await drivers[message.kind]();
  await (message.role === 'serve' ? serve : drive)(driver, message.options);
});
