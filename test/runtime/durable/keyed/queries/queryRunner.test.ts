/** What a query costs after the first scan, and how an operator waits for that scan. */
// @module-tag slow

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { createMachine } from 'xstate';
import { askVerb } from '../../../../../bus/askVerb.ts';
import { reportScanOf } from '../../../../../cli/keyListing.ts';
import { defineActor, delay, keyed } from '../../../../../index.ts';
import { listKeysAfterScan } from '../../../../../protocol/supervisor/keyListing.ts';
import { KeyIndex } from '../../../../../runtime/durable/keyed/queries/keyIndex.ts';
import { LocalRecordReader } from '../../../../../storage/embedded/recordReader.ts';
import { MemoryStream } from '../../../../support/broker/stream.ts';
import { commandContext } from '../../../../support/commandContext.ts';
import { checkpointedMs, numberedTokens } from '../../../../support/durable/brokerScenario.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../../support/durable/deployment.ts';
import { wasHandled } from '../../../../support/durable/sends.ts';
import { connectOperator } from '../../../../support/runtime/operator.ts';

const fail = (): never => {
  throw new Error('a bug');
};
const machine = createMachine({
  initial: 'open',
  on: { touch: {}, fail: { actions: fail }, close: '.closed' },
  states: { open: {}, closed: { type: 'final' } },
});
const order = defineActor({ name: 'order', machine, durable: { version: 1 } });
const invoice = defineActor({ name: 'invoice', machine, durable: { version: 1 } });

/** After this time, a closed order has expired, and its deletion has been checkpointed. */
const expiredMs = 120_000;

const setUp = async (kind: StorageKind, keys: readonly string[]) => {
  onTestFinished(() => void vi.restoreAllMocks());
  const deployment = createDeployment(kind);
  const process = await deployment.start([keyed(order, { keepMs: 1 }), keyed(invoice)]);
  const send = (type: string, receivers: readonly string[], definition = order) =>
    deployment.settle(
      Promise.all(receivers.map((key) => wasHandled(process.system.actor(definition, key).send({ type })))),
    );
  await send('touch', keys);
  return { ...process, ...deployment, send };
};

test('on a broker, a later query lists neither the records nor the dead letters', async () => {
  const keys = numberedTokens(60);
  const { send, settle, start, clock } = await setUp('a broker', keys);
  await send('fail', keys);
  await clock.advance(checkpointedMs);
  const { system } = await start([keyed(order, { keepMs: 1, runsHere: false })], { name: 'reader' });
  await settle(system.keys(order));
  const readers = (['state', 'scan', 'next'] as const).map((method) => vi.spyOn(MemoryStream.prototype, method));
  const changes = [
    () => undefined,
    () => send('fail', ['k1']),
    () => send('fail', ['k1'], invoice),
    () => settle(system.deadLettersOf(order).remove(3)),
    () => send('close', ['k2']),
    () => send('close', ['k3']),
  ];
  const totals: number[] = [];
  for (const change of changes) {
    await change();
    await clock.advance(expiredMs);
    for (const reader of readers) reader.mockClear();
    totals.push((await settle(system.keys(order, { limit: 1 }))).total);
    const [states = [], scans = [], reads = []] = readers.map(({ mock }) => mock.calls.map(([argument]) => argument));
    expect(states.filter((filter) => String(filter).endsWith('>'))).toEqual([]);
    expect(scans.filter((options) => (options as { from: number }).from === 1)).toEqual([]);
    expect(reads.length).toBeLessThan(10);
  }
  expect(totals).toEqual([60, 60, 60, 60, 59, 58]);
});

describe.each(storageKinds)('on %s', (kind) => {
  test('an expired actor leaves the index without another query', async () => {
    const { system, send, settle, clock } = await setUp(kind, ['a', 'b', 'c']);
    const find = vi.spyOn(KeyIndex.prototype, 'find');
    await settle(system.keys(order));
    const index = find.mock.contexts[0] as KeyIndex;
    for (const [key, remainingCount] of [
      ['a', 2],
      ['b', 1],
    ] as const) {
      await send('close', [key]);
      await clock.advance(expiredMs);
      expect(index.countByStatus()).toEqual({ active: remainingCount, done: 0, unreadable: 0 });
    }
    await send('touch', ['a']);
    expect((await settle(system.keys(order))).actors.map(({ key }) => key)).toEqual(['a', 'c']);
  });
});

describe('an operator', () => {
  /** Reading each of the 40 records takes a second, which is longer in total than any request's timeout. */
  const setUpSlowScan = async () => {
    const process = await setUp('a local store', numberedTokens(40));
    const { scan } = LocalRecordReader.prototype;
    vi.spyOn(LocalRecordReader.prototype, 'scan').mockImplementation(function (this: LocalRecordReader, visitor) {
      return scan.call(this, visitor, { enter: () => delay(process.clock, 1_000) });
    });
    const bus = connectOperator(process.hub, process.clock);
    const { context, messages, controller } = commandContext();
    const onProgress = reportScanOf({ ...context, clock: process.clock }, 'one/order');
    const list = (query: object) =>
      listKeysAfterScan(
        (request, options) => askVerb(bus, 'one', 'actor.keys', request, options),
        { ...query, id: 'one/order' },
        onProgress,
      );
    return { ...process, list, messages, controller };
  };

  test('waits for a long first scan, and sees its progress', async () => {
    const { list, settle, messages } = await setUpSlowScan();
    expect(await settle(list({ limit: 2 }))).toEqual({ total: 40, keys: ['k0', 'k1'], next: 'k1' });
    const counts = messages.map((line) => Number(/one\/order: (\d+) read so far/.exec(line)?.[1]));
    expect(new Set(counts).size).toBeGreaterThan(5);
    expect(counts).toEqual(counts.toSorted((a, b) => a - b));
  });

  test('can interrupt the wait', async () => {
    const { list, settle, controller } = await setUpSlowScan();
    controller.abort(new Error('interrupted'));
    await expect(settle(list({}))).rejects.toThrow('interrupted');
  });

  test('can pass the cursor of the longest key', async () => {
    const keys = ['€'.repeat(128), '\uff5e'];
    const { hub, clock, settle } = await setUp('a local store', keys);
    const bus = connectOperator(hub, clock);
    const list = (after?: string) =>
      settle(askVerb(bus, 'one', 'actor.keys', { id: 'one/order', order: 'oldest', limit: 1, after }));
    const first = await list();
    expect(await list(first.next)).toEqual({ total: 2, keys: keys.slice(1) });
  });
});
