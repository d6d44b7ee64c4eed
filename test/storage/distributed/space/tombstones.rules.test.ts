/** What the last step of a compaction may delete, and when a compaction is requested. */
import { expect, test, vi } from 'vitest';
import { BrokerError } from '../../../../storage/broker.ts';
import {
  dropTombstones,
  TombstoneCounter,
  tombstoneHeaders,
} from '../../../../storage/distributed/space/tombstones.ts';
import { delay } from '../../../../timing/waiting.ts';
import { onStagedStream, type StagedStream } from '../../../support/durable/stagedStream.ts';

/** Writes a filler, and returns its position. `during` runs between its first and last message. */
const fill = ({ put }: StagedStream, during = () => {}) => {
  const firstSeq = put('test.filler', 'padding');
  during();
  return { subject: 'test.filler', firstSeq, endSeq: put('test.filler', '') };
};
const subjectsOf = ({ log }: StagedStream) => Object.keys(log.state('>').subjects).sort();
const notMoved = { kind: 'unavailable', message: 'the compaction has not moved all older messages' };

test('a tombstone keeps its stored header', () => {
  expect(tombstoneHeaders).toEqual({ 'Isochron-Deleted': 'true' });
});

test('old tombstones are purged, and everything from the end of the filler stays', () =>
  onStagedStream(async (staged) => {
    staged.put('test.of.deleted', '');
    const filler = fill(staged);
    staged.put('test.of.moved', 'live');
    await dropTombstones(staged.broker, staged.stream, filler);
    expect(subjectsOf(staged)).toEqual(['test.filler', 'test.of.moved']);
  }));

test.each([
  ['a live record', 'test.of.a', 'live'],
  ['an empty message that is not a record', 'test.0.saved', ''],
])('nothing is purged while %s has not been copied', (_, subject, text) =>
  onStagedStream(async (staged) => {
    staged.put('test.of.deleted', '');
    staged.put(subject, text);
    await expect(dropTombstones(staged.broker, staged.stream, fill(staged))).rejects.toMatchObject(notMoved);
    expect(subjectsOf(staged)).toHaveLength(3);
  }),
);

test('a tombstone that was written after the compaction began is not purged', () =>
  onStagedStream(async (staged) => {
    const filler = fill(staged, () => staged.put('test.of.deleted', ''));
    await expect(dropTombstones(staged.broker, staged.stream, filler)).rejects.toMatchObject(notMoved);
  }));

test('where a purge is unsafe, tombstones must be copied too, and their copies are removed one by one', () =>
  onStagedStream(async (staged) => {
    const { broker, stream, server, put } = staged;
    server.faults.overwriteRaceMs = 1;
    const purge = vi.spyOn(stream, 'purge');
    put('test.of.deleted', '');
    const filler = fill(staged);
    await expect(dropTombstones(broker, stream, filler)).rejects.toMatchObject(notMoved);
    await dropTombstones(broker, stream, filler, [put('test.of.deleted', '')]);
    expect(subjectsOf(staged)).toEqual(['test.filler']);
    expect(purge).not.toHaveBeenCalled();
  }));

/** Creates a counter for a stream that claims to hold this many messages. */
const countIn = ({ broker, stream, log, clock }: StagedStream, messages: number, maxBytes?: number) => {
  const state = vi.spyOn(stream, 'state').mockResolvedValue({ ...log.state(), messages, maxBytes });
  const compact = vi.fn();
  const counter = new TombstoneCounter(broker, stream, compact);
  /** Returns the number of compactions so far. */
  const add = async (count: number): Promise<number> => {
    counter.add(count);
    await delay(clock, 10);
    return compact.mock.calls.length;
  };
  return { add, state };
};

test.each([
  ['at least 5,000 tombstones', 10, undefined, 5_000],
  ['as many tombstones as other messages', 8_001, undefined, 8_000],
  ['tombstones that fill a twentieth of the storage limit', 10, 500_000, 100],
])('a compaction needs %s', (_, messages, maxBytes, threshold) =>
  onStagedStream(async (staged) => {
    const { add } = countIn(staged, messages, maxBytes);
    expect([await add(1), await add(threshold - 2), await add(1)]).toEqual([0, 0, 1]);
    expect([await add(threshold - 1), await add(1)]).toEqual([1, 2]);
  }),
);

test('the threshold is read only after a deletion, and again after a failure', () =>
  onStagedStream(async (staged) => {
    const { add, state } = countIn(staged, 10);
    await add(0);
    expect(state).not.toHaveBeenCalled();
    state.mockRejectedValueOnce(new BrokerError('timeout', 'timeout'));
    expect([await add(5_000), await add(1)]).toEqual([0, 1]);
  }));
