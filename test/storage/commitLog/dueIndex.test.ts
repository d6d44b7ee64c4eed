/** A new owner finds its timers without reading the records, unless it cannot trust the index. */

import { expect, test, vi } from 'vitest';
import { encodeCbor } from '../../../bus/codec.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import { readNewestEntry } from '../../../storage/commitLog/logTail.ts';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { Watermarks } from '../../../storage/distributed/watermarks.ts';
import { delay } from '../../../timing/waiting.ts';
import { MemoryStream } from '../../support/broker/stream.ts';
import type { MemoryNetwork } from '../../support/durable/brokerScenario.ts';
import { checkpointedMs, numberedTokens, onMemoryBroker } from '../../support/durable/brokerScenario.ts';
import { registerAsRelease05 } from '../../support/durable/layouts.ts';
import { joinStorage } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const names = shardNames(address, 0);
const firstPage = `${names.duePagePrefix}0`;
const dueMs = 9_000_000;

/** Starts an owner, lets it commit and checkpoint, and returns what its start has found and cost. */
const runOwner = async (network: MemoryNetwork, changes: Readonly<Record<string, number | undefined>> = {}) => {
  const scans = vi.spyOn(MemoryStream.prototype, 'scan');
  const { partitionOf, commit, placement, broker } = await joinStorage(network);
  const requests = vi.spyOn(broker, 'submit');
  const dueTokens = [...(await (await partitionOf('a')).dueTimes()).keys()].sort();
  const result = { dueTokens, hasScanned: scans.mock.calls.length > 0, requestCount: requests.mock.calls.length };
  scans.mockRestore();
  await Promise.all(Object.entries(changes).map(([token, atMs]) => commit(token, 'state', { dueMs: atMs })));
  await delay(network.clock, checkpointedMs);
  await placement.close();
  return result;
};

test('idle actors add nothing to a start, and timers one request for each page', { tags: 'slow' }, () =>
  onMemoryBroker(1, async (network) => {
    const withDueTime = (atMs: number | undefined) =>
      Object.fromEntries(numberedTokens(600).map((token) => [token, atMs]));
    await runOwner(network, { a: undefined });
    const nearlyEmpty = await runOwner(network, withDueTime(dueMs));
    expect(await runOwner(network, withDueTime(undefined))).toEqual({
      dueTokens: numberedTokens(600).toSorted(),
      hasScanned: false,
      requestCount: nearlyEmpty.requestCount + 3,
    });
    expect(await runOwner(network)).toEqual(nearlyEmpty);
    expect(Buffer.from(network.server.log(names.records.name).last(firstPage)?.data ?? []).includes('k1')).toBe(false);
  }),
);

const causes: Record<string, (network: MemoryNetwork, olderPage: Uint8Array) => unknown> = {
  'a damaged page': ({ server }) => server.log(names.records.name).append({ subject: firstPage, data: utf8('damage') }),
  'an outdated page': ({ server }, data) => server.log(names.records.name).append({ subject: firstPage, data }),
  'an accepted loss': ({ connect, clock }) =>
    new Watermarks({ broker: connect(), address, clock }).reset([names.checkpointSource]),
  'an owner of release 0.5': async ({ connect }) => {
    const logs = connect().stream(names.logs.name);
    const { index, seq, changedIndex } = await readNewestEntry(logs, names.log);
    const entry = {
      index: index + 1,
      owner: '',
      savedIndex: index,
      savedSeq: seq,
      changedIndex,
      deletedIndex: 0,
      changes: [],
    };
    await logs.append({ subject: names.log, data: encodeCbor(entry) });
  },
};

test.each(Object.entries(causes))('the index is rebuilt once after %s', (_, invalidate) =>
  onMemoryBroker(1, async (network) => {
    registerAsRelease05(network.server, [address.name]);
    await runOwner(network, { a: dueMs, idle: undefined });
    const olderPage = network.server.log(names.records.name).last(firstPage)?.data ?? new Uint8Array();
    await runOwner(network, { b: dueMs });
    await invalidate(network, olderPage);
    expect(await runOwner(network)).toMatchObject({ dueTokens: ['a', 'b'], hasScanned: true });
    expect(await runOwner(network)).toMatchObject({ dueTokens: ['a', 'b'], hasScanned: false });
  }),
);
