/** The fencing of checkpointed records. Each test places another owner's write between two steps of a checkpoint. */
import { expect, test, vi } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import { emptyLogEntry } from '../../../storage/commitLog/logEntry.ts';
import { freesSpace, RecordStream } from '../../../storage/commitLog/recordStream.ts';
import { indexHeader } from '../../../storage/distributed/recordTime.ts';
import { numberedTokens } from '../../support/durable/brokerScenario.ts';
import { onStagedStream, type StagedStream } from '../../support/durable/stagedStream.ts';
import { textOf } from '../../support/durable/storageOwner.ts';

const subject = 'test.of.a';
const stillOwner = async (): Promise<void> => {};
const versionOf = (text: string | undefined, name = subject) => ({
  subject: name,
  data: text === undefined ? undefined : utf8(text),
  headers: () => ({ [indexHeader]: '7' }),
});
const changeAt = (index: number, data?: Uint8Array, deletedIndex = index) => ({
  data,
  dueMs: undefined,
  entry: { ...emptyLogEntry, index, deletedIndex },
});

const openRecords = ({ stream, log }: StagedStream, hashSlotCount = 1) => {
  const readCurrent = vi.fn(async (name: string, _knownSeq?: number) => log.last(name));
  const records = new RecordStream(stream, hashSlotCount, readCurrent);
  return { records, readCurrent, stored: () => textOf(log.last(subject)?.data) };
};

test('a record is stored with its headers, and a deletion leaves a tombstone that reads as absent', () =>
  onStagedStream(async (staged) => {
    const { records } = openRecords(staged);
    expect(await records.get(subject)).toBeUndefined();
    await records.save([versionOf('first')], stillOwner);
    expect((await records.get(subject))?.headers()).toEqual({ [indexHeader]: '7' });
    await records.save([versionOf(undefined)], stillOwner);
    expect(staged.log.last(subject)?.headers()).toEqual({ [indexHeader]: '7', 'Isochron-Deleted': 'true' });
    expect(await records.get(subject)).toBeUndefined();
  }));

test.each([
  ['an existing record is unchanged', 'old', 'new', 'old'],
  ['a new record has only its placeholder', undefined, 'new', ''],
  ['a deleted record that was never stored has no message', undefined, undefined, undefined],
])('if the ownership cannot be confirmed, %s', (_, before, text, after) =>
  onStagedStream(async (staged) => {
    const { records, stored } = openRecords(staged);
    if (before !== undefined) staged.put(subject, before);
    await expect(records.save([versionOf(text)], () => Promise.reject(new Error('fenced')))).rejects.toThrow('fenced');
    expect(stored()).toBe(after);
  }),
);

test.each([
  ['overwrites the record', ({ put }: StagedStream) => void put(subject, 'newer'), 'newer'],
  ['deletes and compacts the record', ({ log }: StagedStream) => void log.remove(log.last(subject)!.seq), ''],
])('a late checkpoint has no effect after the next owner %s', (_, takeOver, after) =>
  onStagedStream(async (staged) => {
    const { records, stored } = openRecords(staged);
    const confirmOwnership = vi.fn(stillOwner).mockRejectedValue(new Error('fenced'));
    confirmOwnership.mockImplementationOnce(async () => takeOver(staged));
    await expect(records.save([versionOf('stale')], confirmOwnership)).rejects.toThrow('fenced');
    expect(stored()).toBe(after);
  }),
);

test('a placeholder never replaces a record that another owner has stored in the meantime', () =>
  onStagedStream(async (staged) => {
    const { records, stored } = openRecords(staged);
    records.cacheAsAbsent(subject);
    staged.put(subject, 'newer');
    await expect(records.save([versionOf('stale')], () => Promise.reject(new Error('fenced')))).rejects.toThrow();
    expect(stored()).toBe('newer');
  }));

test('a conflicting write is attempted four times, and other failures are not retried', () =>
  onStagedStream(async (staged) => {
    const { records, stored } = openRecords(staged);
    const interfering = (times: number) => {
      let count = 0;
      return async () => count++ < times && staged.put(subject, 'late');
    };
    await records.save([versionOf('saved')], interfering(3));
    expect(stored()).toBe('saved');
    await expect(records.save([versionOf('lost')], interfering(4))).rejects.toMatchObject({
      kind: 'conflict',
      message: 'another process keeps rewriting these records',
    });
    staged.server.faults.isFull = true;
    await expect(records.save([versionOf('lost')], stillOwner)).rejects.toMatchObject({ kind: 'full' });
  }));

test.each([
  [2, 8],
  [32, 32],
])('a shard of %i hash slots stores every record, %i at a time', (hashSlotCount, concurrentWrites) =>
  onStagedStream(async (staged) => {
    const { records } = openRecords(staged, hashSlotCount);
    const subjects = numberedTokens(35, 'test.of.');
    const append = staged.stream.append.bind(staged.stream);
    const inFlight = { now: 0, max: 0, total: 0 };
    staged.stream.append = (...request) => {
      inFlight.max = Math.max(inFlight.max, ++inFlight.now);
      inFlight.total++;
      return append(...request).finally(() => inFlight.now--);
    };
    for (const name of subjects) records.cacheAsAbsent(name);
    await records.save(
      subjects.map((name) => versionOf(name, name)),
      stillOwner,
    );
    expect(subjects.map((name) => textOf(staged.log.last(name)?.data))).toEqual(subjects);
    expect(inFlight).toEqual({ now: 0, max: concurrentWrites, total: 2 * subjects.length });
  }),
);

test('a known sequence number saves the read before a write, but none is kept for a tombstone', () =>
  onStagedStream(async (staged) => {
    const { records } = openRecords(staged);
    const read = vi.spyOn(staged.stream, 'last');
    staged.put(subject, 'old');
    await records.get(subject);
    records.cacheAsAbsent('test.of.new');
    await records.save([versionOf('first'), versionOf('first', 'test.of.new')], stillOwner);
    await records.save([versionOf(undefined)], stillOwner);
    expect(read).not.toHaveBeenCalled();
    await records.save([versionOf('again')], stillOwner);
    expect(read).toHaveBeenCalledOnce();
  }));

test('the least recently used sequence number is evicted beyond 1,024 for each hash slot', () =>
  onStagedStream(async (staged) => {
    const { records, readCurrent } = openRecords(staged, 2);
    for (const name of [...numberedTokens(2_048), 'k0', 'one more']) records.cacheAsAbsent(name);
    for (const name of ['k0', 'k2', 'k1']) await records.get(name);
    expect(readCurrent.mock.calls.map(([, knownSeq]) => knownSeq)).toEqual([0, 0, undefined]);
  }));

test.each([
  ['precedes the deletion', { [indexHeader]: '6' }, undefined],
  ['has no index', {}, undefined],
  ['is the remnant that the deletion wrote', { [indexHeader]: '7' }, 'stored'],
  ['was created after the deletion', { [indexHeader]: '8' }, 'stored'],
])('freeing space leaves the right result for a record that %s', (_, headers, after) =>
  onStagedStream(async (staged) => {
    const { records, stored } = openRecords(staged);
    staged.put(subject, 'stored', headers);
    await records.removeDeleted(new Map([[subject, changeAt(7)]]));
    expect(stored()).toBe(after);
  }),
);

test('freeing space skips updates, and reads each deleted record only once', () =>
  onStagedStream(async (staged) => {
    const { records, readCurrent, stored } = openRecords(staged);
    staged.put(subject, 'live');
    const changes = new Map([
      [subject, changeAt(7, utf8('update'), 6)],
      ['test.of.absent', changeAt(7)],
    ]);
    await records.removeDeleted(changes);
    await records.removeDeleted(changes);
    expect(stored()).toBe('live');
    expect(readCurrent).toHaveBeenCalledOnce();
  }));

test('only a deletion, or a small record in an entry with a deletion, frees space', () => {
  const remnant = new Uint8Array(4_000);
  const changes = [changeAt(7, undefined, 0), changeAt(7, remnant), changeAt(7, remnant, 6)];
  expect([...changes, changeAt(7, new Uint8Array(4_001))].map(freesSpace)).toEqual([true, true, false, false]);
});
