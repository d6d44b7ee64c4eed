/**
 * The `benchmarkListing` part measures queries over many stored actors. The baseline is a NATS key-value bucket that is scanned
 * in full for each page.
 */
import { jetstream } from '@nats-io/jetstream';
import { type KV, Kvm } from '@nats-io/kv';
import { setup } from 'xstate';
import { createClock } from '../../runtime/clock/clock.ts';
import { defineActor } from '../../runtime/core/definition/define.ts';
import { restoreItems } from '../../runtime/durable/admin/restoreRecords.ts';
import { keyed } from '../../runtime/durable/keyed/keyed.ts';
import { encodeRecord } from '../../runtime/durable/record.ts';
import { defineSupervisor } from '../../runtime/supervisor/defineSupervisor.ts';
import { createSystem } from '../../runtime/system/createSystem.ts';
import { createRandom } from '../../runtime/world/random.ts';
import type { StoredItem } from '../../storage/actorStorage.ts';
import { encodeEntry } from '../../storage/entries.ts';
import { connectJetStream } from '../../storage/jetstream/connection.ts';
import { checkThreshold, figure, median, type PartResult } from '../report.ts';
import { runClosedLoop } from './load.ts';
import type { Plan } from './plan.ts';
import { startNats, withDirectory } from './testbed.ts';

const pageSize = 100;
const concurrency = 500;

const meter = defineActor({
  name: 'meter',
  machine: setup({ types: { context: {} as { readonly kWh: number } } }).createMachine({
    context: { kWh: 0 },
    initial: 'on',
    states: { on: {}, off: {} },
  }),
  durable: { version: 1, index: ['kWh'] },
});

const meterKey = (i: number): string => `meter-${String(i).padStart(6, '0')}`;
/** One meter in a hundred has a higher reading. */
const meterReading = (i: number): number => (i % 100 === 0 ? 2 : 1);

const createRecord = (i: number): StoredItem => {
  const key = meterKey(i);
  const entryKey = `actor.meter/${meterKey(i)}`;
  const state = {
    value: i % 2 === 0 ? 'on' : 'off',
    context: { kWh: meterReading(i) },
    history: {},
    delayed: [],
    invoked: [],
  };
  const entries = { [entryKey]: encodeEntry('', entryKey, { version: 1, state }) };
  return { kind: 'record', actor: 'meter', name: key, data: encodeRecord({ key, entries, senders: {} }) };
};

/** Returns the median duration of `count` sequential calls. */
const medianDurationMs = async (count: number, run: (i: number) => unknown): Promise<number> =>
  (await runClosedLoop(run, { callers: 1, count })).medianMs;

const scanBucket = async (kv: KV): Promise<readonly string[]> => {
  const readings: [string, number][] = [];
  for await (const entry of await kv.history({ key: '>' }))
    if (entry.operation === 'PUT') readings.push([entry.key, entry.json<{ kWh: number }>().kWh]);
  const matchingKeys = readings.filter(([, kWh]) => kWh === 2).map(([key]) => key);
  return matchingKeys.sort().slice(0, pageSize);
};

/** Measures page latency in a freshly started system. */
const measurePages = async (url: string, rounds: number) => {
  const samples = { first: [] as number[], next: [] as number[], state: [] as number[], field: [] as number[] };
  for (let round = 0; round < rounds; round++) {
    const children = [keyed(meter, { runsHere: false })];
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
    const system = await createSystem({ tree, name: 'office', namespace: '', nats: { servers: url } });
    const limit = pageSize;
    samples.first.push(await medianDurationMs(1, () => system.keys(meter, { limit })));
    samples.next.push(await medianDurationMs(10, (i) => system.keys(meter, { limit, after: meterKey(i * limit) })));
    samples.state.push(
      await medianDurationMs(10, (i) => system.keys(meter, { limit, state: 'on', after: meterKey(i * limit) })),
    );
    samples.field.push(await medianDurationMs(10, () => system.keys(meter, { limit, where: { kWh: 2 } })));
    await system.stop();
  }
  return samples;
};

const measure = async (
  url: string,
  { size: { listedKeys: count, rounds }, logProgress }: Plan,
): Promise<PartResult> => {
  const items = async function* () {
    for (let i = 0; i < count; i++) yield createRecord(i);
  };
  const startMs = performance.now();
  const restoreTarget = { location: url, replaces: true, clock: createClock(), random: createRandom() };
  await restoreItems(items, restoreTarget);
  const importRate = count / ((performance.now() - startMs) / 1_000);
  logProgress(`${count} actors are stored`);
  const samples = await measurePages(url, rounds);
  logProgress('listing finished');

  const connection = await connectJetStream({ servers: url, node: 'hand' });
  const kv = await new Kvm(jetstream(connection)).create('meters', { history: 1 });
  const put = (i: number) => kv.put(meterKey(i), JSON.stringify({ kWh: meterReading(i) }));
  const { perSecond: baselineImportRate } = await runClosedLoop(put, { callers: concurrency, count });
  const readMs = await medianDurationMs(3, () => scanBucket(kv));
  await connection.close();
  return {
    figures: {
      [`the first page of ${count}`]: figure('ms', samples.first),
      'another page': figure('ms', samples.next),
      'a page by state': figure('ms', samples.state),
      'a page by a field': figure('ms', samples.field),
      'any page, by hand': figure('ms', [readMs]),
      'imported actors': figure('/s', [importRate]),
      'imported by hand': figure('/s', [baselineImportRate]),
    },
    bars: [
      checkThreshold('the first page', median(samples.first), 'ms', '<=', 1_000),
      checkThreshold('a page by a field', median(samples.field), 'ms', '<=', 1_000),
    ],
  };
};

export const benchmarkListing = (plan: Plan): Promise<PartResult> =>
  withDirectory(async (directory) => {
    const server = await startNats(directory, { fsync: false });
    return measure(server.url, plan).finally(() => server.stop());
  });
