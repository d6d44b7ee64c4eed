/** Secure erasure on overloaded servers, and after release 0.5 has deleted records. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { BrokerError } from '../../../storage/broker.ts';
import { decodeEntry, encodeEntry } from '../../../storage/commitLog/logEntry.ts';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { delay } from '../../../timing/waiting.ts';
import { MemoryStream } from '../../support/broker/stream.ts';
import { checkpointedMs, numberedTokens, onMemoryBroker } from '../../support/durable/brokerScenario.ts';
import { registerAsRelease05 } from '../../support/durable/layouts.ts';
import { unobserved } from '../../support/durable/memoryBroker.ts';
import { joinStorage } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const names = shardNames(address, 0);

test('an erasure finishes although some of its many requests time out', { tags: 'slow' }, () =>
  onMemoryBroker(1, async (network) => {
    const { server, clock } = network;
    server.fileBytes = 16_000;
    const { commit } = await joinStorage(network);
    await Promise.all(numberedTokens(300).map((token) => commit(token, 'state')));
    await delay(clock, checkpointedMs);
    await commit('k0', undefined, { erases: true });
    server.faults.lostAckRate = 0.02;
    await delay(clock, 120_000);
    expect(server.log(names.records.name).last(names.erasure)).toBeUndefined();
  }),
);

test('a new owner finishes an erasure although its first reads of the marker fail', () =>
  onMemoryBroker(1, async (network) => {
    const { server, clock } = network;
    server.fileBytes = 16_000;
    const isMarker = (subject: string): boolean => subject.endsWith('.forgotten');
    const countMarkers = (): number =>
      [...server.streams.values()].flatMap((log) => Object.keys(log.state('>').subjects)).filter(isMarker).length;
    const old = await joinStorage(network);
    await old.commit('a', 'secret');
    await old.commit('a', undefined, { erases: true });
    old.kill();
    expect(countMarkers()).toBe(1);

    let isOverloaded = true;
    const { last } = MemoryStream.prototype;
    const reads = vi.spyOn(MemoryStream.prototype, 'last').mockImplementation(function (this: MemoryStream, subject) {
      return isOverloaded && isMarker(subject)
        ? Promise.reject(new BrokerError('timeout', 'the server is overloaded'))
        : last.call(this, subject);
    });
    onTestFinished(() => reads.mockRestore());
    const failing = new Set<string>();
    const failed = (operation: string): void => void failing.add(operation);
    const succeeded = (operation: string): void => void failing.delete(operation);
    const { partitionOf } = await joinStorage(network, { observer: { ...unobserved, failed, succeeded } });
    await partitionOf('a');
    await delay(clock, 1_000);
    expect(failing.size).toBe(1);
    isOverloaded = false;
    await delay(clock, 5_000);
    expect([countMarkers(), [...failing]]).toEqual([0, []]);
  }));

test('a record that release 0.5 deleted does not return in a server crash after the upgrade', { tags: 'slow' }, () =>
  onMemoryBroker(1, async (network) => {
    const { server, clock, connect } = network;
    server.fileBytes = 16_000;
    registerAsRelease05(server, [address.name]);
    const old = await joinStorage(network);
    for (const text of ['first', 'second']) await old.commit('a', text).then(() => delay(clock, checkpointedMs));
    old.kill();
    // Release 0.5 removes the newest version, and drops the fields that it does not know from the log's head.
    const records = connect().stream(names.records.name);
    await records.remove((await records.last(names.record('a')))?.seq ?? 0);
    const logs = connect().stream(names.logs.name);
    const { usesTombstones: _, ...head } = decodeEntry((await logs.last(names.log))?.data ?? new Uint8Array());
    const entry = { ...head, index: head.index + 1, deletedIndex: head.changedIndex };
    await logs.append({ subject: names.log, data: encodeEntry(entry) });
    const upgraded = await joinStorage(network);
    await delay(clock, 3 * checkpointedMs);
    upgraded.kill();
    server.crash();
    expect(await (await joinStorage(network)).read('a')).toBeUndefined();
  }),
);

test('an erasure deletes the copy of a batch that failed in a full account', () =>
  onMemoryBroker(1, async (network) => {
    const { server, clock } = network;
    server.fileBytes = 16_000;
    const { commit } = await joinStorage(network);
    await Promise.all(numberedTokens(10).map((token) => commit(token, 'secret'.repeat(500))));
    server.faults.accountBytesMax = server.usedBytes + 10_000;
    await delay(clock, checkpointedMs);
    server.faults.accountBytesMax = Number.POSITIVE_INFINITY;
    expect(server.stagedBatches.size).toBe(1);
    await commit('k0', undefined, { erases: true });
    await delay(clock, checkpointedMs);
    expect(server.stagedBatches.size).toBe(0);
  }));
