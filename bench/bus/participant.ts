/**
 * A child process of the bus benchmark. In the `serve` role it replies and counts, and in the `drive` role it sends
 * requests and messages. The parent forks a new pair for every sample and relays control messages between them.
 */
import { performance } from 'node:perf_hooks';
import { setImmediate as turn } from 'node:timers/promises';
import { quantile } from '../report.ts';
import type { BenchClient, Driver, DriverOptions } from './driver.ts';

/** A message from the parent. */
export type ParentMessage =
  | {
      readonly type: 'start';
      readonly kind: DriverKind;
      readonly role: 'serve' | 'drive';
      readonly options: DriverOptions;
    }
  | { readonly type: 'received'; readonly count: number };
/** A message from a participant. */
export type ParticipantMessage =
  | { readonly type: 'ready' }
  | { readonly type: 'requestResult'; readonly perSecond: number; readonly serialMicros: number }
  | { readonly type: 'received'; readonly count: number }
  | { readonly type: 'messageResult'; readonly perSecond: number };

const drivers = {
  isochron: () => import('./isochron.ts'),
  handRolled: () => import('./handRolled.ts'),
  natsJs: () => import('./natsJs.ts'),
  moleculer: () => import('./moleculer.ts'),
} as const satisfies Record<string, () => Promise<{ driver: Driver }>>;
export type DriverKind = keyof typeof drivers;

const inFlight = 64;
/** The warm-up is long enough for the optimising compiler to finish. */
const warmUpMs = 1_000;
const measureMs = 1_500;
const serialRequestCount = 4_000;
/** Maximum number of messages in flight. It keeps all processes busy without triggering a slow consumer error. */
const messagesInFlightMax = 20_000;
const messagesPerReport = 2_000;
const batchSize = 200;

const sendToParent = (message: ParticipantMessage): void => void process.send?.(message);

/** Keeps `inFlight` requests pending for `ms`, and resolves with the requests per second. */
const measureRequestRate = async (client: BenchClient, ms: number): Promise<number> => {
  const startMs = performance.now();
  let completedCount = 0;
  const requestLoop = async (): Promise<void> => {
    while (performance.now() - startMs < ms) {
      await client.ask();
      completedCount++;
    }
  };
  await Promise.all(Array.from({ length: inFlight }, requestLoop));
  return (completedCount * 1_000) / (performance.now() - startMs);
};

const serialMedianMicros = async (client: BenchClient): Promise<number> => {
  const samples: number[] = [];
  for (let i = 0; i < serialRequestCount; i++) {
    const startMs = performance.now();
    await client.ask();
    samples.push((performance.now() - startMs) * 1_000);
  }
  return quantile(samples, 0.5);
};

const runClient = async (driver: Driver, options: DriverOptions): Promise<void> => {
  const client = await driver.startClient(options);
  let receivedCount = 0;

  process.on('message', (message: ParentMessage) => {
    if (message.type === 'received') receivedCount = message.count;
  });
  await measureRequestRate(client, warmUpMs);
  const perSecond = await measureRequestRate(client, measureMs);
  sendToParent({ type: 'requestResult', perSecond, serialMicros: await serialMedianMicros(client) });
  // The parent kills this process once the server has reported its message rate.
  for (let sentCount = 0; ; await turn()) {
    for (let i = 0; i < batchSize && sentCount - receivedCount < messagesInFlightMax; i++, sentCount++) client.tell();
  }
};

const runServer = async (driver: Driver, options: DriverOptions): Promise<void> => {
  let mailbox: unknown[] = [];
  let count = 0;
  let startMs = 0;
  let warmUpCount = 0;
  let hasReported = false;
  const onMessage = (payload: unknown): void => {
    mailbox.push(payload);
    count++;
    if (count % messagesPerReport !== 0) return;
    mailbox = [];
    sendToParent({ type: 'received', count });
    const now = performance.now();
    if (startMs === 0) startMs = now;
    if (now - startMs < warmUpMs) warmUpCount = count;
    else if (now - startMs >= warmUpMs + measureMs && !hasReported) {
      hasReported = true;
      sendToParent({ type: 'messageResult', perSecond: ((count - warmUpCount) * 1_000) / (now - startMs - warmUpMs) });
    }
  };
  await driver.startServer(options, onMessage);
  sendToParent({ type: 'ready' });
};

process.once('message', async (message: ParentMessage) => {
  if (message.type !== 'start') return;
  const { driver } = await drivers[message.kind]();
  await (message.role === 'serve' ? runServer : runClient)(driver, message.options);
});
