/** Each step of resharding, with uneven logs, a pending erasure, an interruption or a concurrent run. */
import { expect, test } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import type { NewMessage } from '../../../storage/broker.ts';
import { decodeEntry, encodeEntry, type LogEntry, sealedLogMarker } from '../../../storage/commitLog/logEntry.ts';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { LayoutRegistry } from '../../../storage/commitLog/registry.ts';
import { reshard } from '../../../storage/commitLog/resharding.ts';
import { Watermarks } from '../../../storage/distributed/watermarks.ts';
import { type MemoryNetwork, numberedTokens, onMemoryBroker } from '../../support/durable/brokerScenario.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const namesOf = (shard: number) => shardNames(address, shard);
type AppendHook = (message: NewMessage) => unknown;

/** Leaves a definition whose owner has crashed. The log of `busyShard` is much longer than the others. */
const prepare = async (network: MemoryNetwork, busyShard = 0) => {
  const { server, clock, random, connect } = network;
  const owner = await joinStorage(network);
  const token = numberedTokens(50).find((name) => owner.placement.partitionOf(name) === String(busyShard))!;
  for (let version = 1; version <= 12; version++) await owner.commit(token, `version ${version}`);
  owner.kill();
  const logOf = (shard: number) => server.log(namesOf(shard).logs.name);
  const headOf = (shard: number): LogEntry | undefined => {
    const message = logOf(shard).last(namesOf(shard).log);
    return message && decodeEntry(message.data);
  };
  return {
    token,
    headOf,
    registry: new LayoutRegistry(connect(), address, clock),
    recordsOf: (shard: number) => server.log(namesOf(shard).records.name),
    /** Appends a copy of a log's newest entry, as another process would. */
    appendHead: (shard: number, change: Partial<LogEntry> = {}) =>
      logOf(shard).append({ subject: namesOf(shard).log, data: encodeEntry({ ...headOf(shard)!, ...change }) }),
    /** @param beforeAppend runs before each append of this run is sent */
    reshardTo: (shardCount: number, beforeAppend?: AppendHook) => {
      const broker = connect();
      const call = broker.call.bind(broker);
      broker.call = async (timeoutMs, operation, published) => {
        if (published !== undefined) await beforeAppend?.(published);
        return call(timeoutMs, operation, published);
      };
      return reshard({ broker, address, clock, random }, shardCount);
    },
  };
};

/** Returns a hook that acts once, just before the first entry with the new shard count is written to log 0. */
const beforeNewLog = (shardCount: number, act: () => unknown): AppendHook => {
  let hasActed = false;
  return ({ subject, data }) => {
    if (hasActed || subject !== namesOf(0).log || decodeEntry(data).shardCount !== shardCount) return;
    hasActed = true;
    return act();
  };
};
const crash = () => Promise.reject(new Error('killed'));

test('the new logs start above the longest old log, and no record is lost', () =>
  onMemoryBroker(4, async (network) => {
    const { headOf, reshardTo, token } = await prepare(network, 2);
    const { index: oldIndex, owner } = headOf(2)!;
    await reshardTo(2);
    const { index } = headOf(0)!;
    expect(index).toBeGreaterThan(Math.max(oldIndex, headOf(2)!.index));
    const emptyEntry = { shardCount: 2, index, savedIndex: index - 1, changedIndex: index - 1, changes: [], owner };
    const sealed = { shardCount: sealedLogMarker };
    expect([0, 1, 2, 3, 4].map(headOf)).toMatchObject([emptyEntry, emptyEntry, sealed, sealed, undefined]);
    expect(await (await joinStorage(network)).read(token)).toBe('version 12');
  }));

test('a new log points to a checkpoint marker after all records, and both have watermarks', () =>
  onMemoryBroker(4, async (network) => {
    const { headOf, recordsOf, reshardTo } = await prepare(network);
    await reshardTo(2);
    const watermarks = new Watermarks({ broker: network.connect(), address, clock: network.clock });
    await watermarks.refresh();
    for (const shard of [0, 1]) {
      const { checkpointMarker, checkpointSource, records, logSource, logs } = namesOf(shard);
      const savedSeq = recordsOf(shard).state().lastSeq;
      const logSeq = network.server.log(logs.name).state().lastSeq;
      expect(recordsOf(shard).last(checkpointMarker)?.seq).toBe(savedSeq);
      expect(headOf(shard)?.checkpoint).toEqual([0, savedSeq]);
      const sources = [checkpointSource, records.name, logSource, logs.name];
      expect(sources.map((name) => watermarks.acknowledgedSeq(name))).toEqual([savedSeq, savedSeq, logSeq, logSeq]);
    }
  }));

test('a pending erasure reaches its new shard despite a crash, and the due index is emptied', () =>
  onMemoryBroker(4, async (network) => {
    const { recordsOf, reshardTo } = await prepare(network);
    const duePage = `${namesOf(2).duePagePrefix}9`;
    for (const shard of [1, 2]) recordsOf(shard).append({ subject: namesOf(shard).erasure, data: utf8(`of ${shard}`) });
    recordsOf(2).append({ subject: duePage, data: utf8('keys of actors') });
    const crashAtHandover: AppendHook = ({ subject }) => subject === namesOf(0).erasure && crash();
    await expect(reshardTo(2, crashAtHandover)).rejects.toThrow('killed');
    await reshardTo(2);
    const markers = [0, 1, 2, 3].map((shard) => textOf(recordsOf(shard).last(namesOf(shard).erasure)?.data));
    expect(markers).toEqual(['of 2', 'of 1', undefined, undefined]);
    expect(textOf(recordsOf(2).last(duePage)?.data)).toBe('');
  }));

test('every log is checkpointed before the definition is closed', () =>
  onMemoryBroker(2, async (network) => {
    const { recordsOf, reshardTo, token } = await prepare(network);
    await expect(reshardTo(4, ({ subject }) => subject.includes('.layout.') && crash())).rejects.toThrow('killed');
    expect(textOf(recordsOf(0).last(namesOf(0).record(token))?.data)).toBe('version 12');
  }));

test('servers that cannot fence a log are refused', () =>
  onMemoryBroker(2, async (network) => {
    const { reshardTo } = await prepare(network);
    network.server.faults.overwriteRaceMs = 1;
    await expect(reshardTo(4)).rejects.toMatchObject({ code: 'STORAGE_LAYOUT' });
  }));

test('an interrupted change is finished without rewriting its new logs, before the next change begins', () =>
  onMemoryBroker(2, async (network) => {
    const { headOf, registry, reshardTo, token } = await prepare(network);
    await expect(reshardTo(4, beforeNewLog(4, crash))).rejects.toThrow('killed');
    expect([await registry.state(), headOf(0)?.shardCount]).toEqual(['resharding-4', sealedLogMarker]);
    const [sealedHead, newHead] = [headOf(0)!, headOf(1)!];
    const heads: unknown[] = [];
    await reshardTo(8, ({ subject, data }) => {
      if (subject.includes('layout') && heads.length === 0) heads.push(textOf(data), headOf(0), headOf(1));
    });
    expect(heads).toMatchObject(['{"order":"shards-4"}', { shardCount: 4, index: sealedHead.index + 2 }, newHead]);
    expect(await registry.state()).toBe('shards-8');
    expect(await (await joinStorage(network)).read(token)).toBe('version 12');
  }));

test('a new log does not skip an entry that arrives just before it', () =>
  onMemoryBroker(2, async (network) => {
    const { appendHead, headOf, reshardTo } = await prepare(network);
    let lateSeq = 0;
    await reshardTo(
      4,
      beforeNewLog(4, () => {
        lateSeq = appendHead(0);
      }),
    );
    expect(headOf(0)).toMatchObject({ shardCount: 4, savedSeq: lateSeq });
  }));

test('a log that is in use again is not replaced', () =>
  onMemoryBroker(2, async (network) => {
    const { appendHead, headOf, reshardTo } = await prepare(network);
    const reuseLog = beforeNewLog(4, () => appendHead(0, { shardCount: 8 }));
    await expect(reshardTo(4, reuseLog)).rejects.toThrow('outdated');
    expect(headOf(0)?.shardCount).toBe(8);
  }));

test('a slow run does not seal a log after other runs have changed the shard count again', () =>
  onMemoryBroker(2, async (network) => {
    const { connect, clock, random } = network;
    const { headOf, registry, reshardTo } = await prepare(network);
    await registry.replaceState('shards-2', 'resharding-4');
    const broker = connect();
    const call = broker.call.bind(broker);
    let callCount = 0;
    let otherRun: Promise<void> | undefined;
    // The slow run reads the registry, and then pauses until the other run has finished.
    broker.call = async (...request) => {
      if (++callCount === 2) otherRun = reshardTo(2);
      await otherRun;
      return call(...request);
    };
    await expect(reshard({ broker, address, clock, random }, 4)).rejects.toThrow('outdated');
    expect(headOf(0)?.shardCount).toBe(2);
  }));
