/**
 * The `realistic` part measures costs that the small shopping cart of the other parts hides: large contexts, workflows,
 * history, a full table of request ids, a store with many actors, and replication. The caller and the actors share one
 * process. On NATS, the stream writes include the checkpoints that follow each measurement.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { jetstreamManager } from '@nats-io/jetstream';
import { createMachine, fromPromise } from 'xstate';
import { defineActor } from '../../runtime/core/definition/define.ts';
import { keyed } from '../../runtime/durable/keyed/keyed.ts';
import type { KeyedOptions } from '../../runtime/durable/keyed/options.ts';
import { connectJetStream } from '../../storage/jetstream/connection.ts';
import { BenchError, type PartResult } from '../report.ts';
import { cartMachine } from './cart.ts';
import { KeyRange, runClosedLoop } from './load.ts';
import type { Plan, StorageLocation, TrialResults, WorkloadSize } from './plan.ts';
import { createCartClient, defineCart, prepareStorage, startSystem } from './systems/isochron.ts';
import { startNatsCluster } from './testbed.ts';
import { runOnStorages } from './trials.ts';

const replicatedStorage = 'NATS with three replicas';
const callers = 64;
const keyCount = 128;
const dayMs = 86_400_000;
const dedupIdCount = 1_000;
/** This many order lines take about a kilobyte in CBOR. */
const linesPerKb = 24;

interface TrialSetup {
  readonly location: StorageLocation;
  readonly size: WorkloadSize;
  /** Waits for the pending checkpoints, and returns the number of messages ever stored. It exists only on NATS. */
  readonly countWrites: (() => Promise<number>) | undefined;
}

const measure = async (
  label: string,
  call: (i: number) => unknown,
  { size, countWrites }: TrialSetup,
  callerCount = callers,
): Promise<TrialResults> => {
  await runClosedLoop(call, { callers: callerCount, durationMs: size.warmUpMs });
  const writesBefore = (await countWrites?.()) ?? 0;
  const { count, perSecond } = await runClosedLoop(call, { callers: callerCount, durationMs: size.measureMs });
  const speed: TrialResults = { [label]: [perSecond, '/s'] };
  if (countWrites === undefined) return speed;
  return { ...speed, [`${label}, stream writes`]: [((await countWrites()) - writesBefore) / count, 'per call'] };
};

const measureContext = async (
  setup: TrialSetup,
  kb: number,
  options: Pick<KeyedOptions, 'historyMs'> = {},
): Promise<TrialResults> => {
  const definition = defineCart(`cart-${kb}`);
  const system = await startSystem(setup.location, [keyed(definition, options)]);
  const carts = createCartClient(system, definition);
  const range = new KeyRange(carts, 'cart', keyCount);
  await runClosedLoop((i) => carts.send(range.keyAt(i), { type: 'fill', lines: kb * linesPerKb }), {
    callers,
    count: keyCount,
  });
  const label = `context of ${kb} KB${options.historyMs === undefined ? '' : ' with history'}`;
  const results = await measure(label, range.add, setup);
  await range.check();
  await system.stop();
  return results;
};

const measureWorkflows = async (setup: TrialSetup): Promise<TrialResults> => {
  let stepCount = 0;
  let workflowCount = 0;
  const step = (target: string) => ({ invoke: { src: fromPromise(async () => ++stepCount), onDone: target } });
  const machine = createMachine({
    initial: 'open',
    states: {
      open: { on: { order: 'reserving' } },
      reserving: step('charging'),
      charging: step('shipping'),
      shipping: step('shipped'),
      shipped: { type: 'final' },
    },
  });
  const definition = defineActor({ name: 'checkout', machine, durable: { version: 1 }, restore: { idempotent: true } });
  const system = await startSystem(setup.location, [keyed(definition)]);
  const runWorkflow = () =>
    system.actor(definition, `order-${workflowCount++}`).request({ type: 'order' }, { until: 'shipped' });
  const results = await measure('three-step workflows', runWorkflow, setup);
  if (stepCount !== 3 * workflowCount) throw new BenchError(`${workflowCount} workflows ran ${stepCount} steps`);
  await system.stop();
  return results;
};

const measureWithFullDedupTable = async (setup: TrialSetup): Promise<TrialResults> => {
  const definition = defineActor({
    name: 'receipts',
    machine: cartMachine,
    durable: { version: 1 },
    replies: { add: ({ context }) => ({ added: context.added, shipping: context.shipping }) },
  });
  const system = await startSystem(setup.location, [keyed(definition)]);
  const request = async (): Promise<void> => {
    const { outcome } = await system.actor(definition, 'cart').request({ type: 'add' }, { id: randomUUID() });
    if (outcome !== 'handled') throw new BenchError(`a request had the outcome ${outcome}`);
  };
  await runClosedLoop(request, { callers, count: dedupIdCount });
  const results = await measure('sequential requests with 1,000 remembered IDs', request, setup, 1);
  await system.stop();
  return results;
};

const measureFullStore = async (setup: TrialSetup): Promise<TrialResults> => {
  const [storedKeys] = setup.size.keyCounts;
  const definition = defineCart('stored');
  const start = () => startSystem(setup.location, [keyed(definition, { idleMs: 500, keepMs: dayMs })]);
  let system = await start();
  const range = new KeyRange(
    {
      send: (key, event) => createCartClient(system, definition).send(key, event),
      read: (key) => createCartClient(system, definition).read(key),
    },
    'cart',
    storedKeys,
  );
  await runClosedLoop(range.add, { callers, count: storedKeys });
  await system.stop();
  const startedMs = performance.now();
  system = await start();
  await range.add(0);
  const firstReplyMs = performance.now() - startedMs;
  const label = `${storedKeys.toLocaleString('en-US')} stored actors`;
  let nextKey = 0;
  const results = await measure(`${label}, events`, () => range.add(nextKey++), setup);
  await range.check();
  await system.stop();
  return { [`${label}, start until the first reply`]: [firstReplyMs, 'ms'], ...results };
};

const openWriteCounter = async (servers: string, replicas: number, { checkpointWaitMs }: WorkloadSize) => {
  const manager = await jetstreamManager(await connectJetStream({ servers, node: 'counter' }));
  return async (): Promise<number> => {
    await sleep(checkpointWaitMs);
    let writes = 0;
    for await (const { config, state } of manager.streams.list()) {
      if (config.num_replicas !== replicas) throw new BenchError(`${config.name} has ${config.num_replicas} replicas`);
      writes += state.last_seq;
    }
    return writes;
  };
};

export const realisticTrial = async (directory: string, storage: string, size: WorkloadSize): Promise<TrialResults> => {
  const replicas = storage === replicatedStorage ? 3 : 1;
  const location =
    storage === 'SQLite' || storage === 'NATS'
      ? await prepareStorage(directory, storage)
      : { name: 'caller', nats: { servers: await startNatsCluster(directory, replicas) } };
  const countWrites = 'nats' in location ? await openWriteCounter(location.nats.servers, replicas, size) : undefined;
  const setup = { location, size, countWrites };
  return {
    ...(await measureContext(setup, 1)),
    ...(await measureContext(setup, 10)),
    ...(await measureContext(setup, 100)),
    ...(await measureContext(setup, 20, { historyMs: dayMs })),
    ...(await measureWorkflows(setup)),
    ...(await measureWithFullDedupTable(setup)),
    ...(await measureFullStore(setup)),
  };
};

export const benchmarkRealisticLoads = async (plan: Plan): Promise<PartResult> => {
  const { figures, notMeasured = {} } = await runOnStorages('realistic', plan, ['NATS', replicatedStorage]);
  return { figures, notMeasured, bars: [] };
};
