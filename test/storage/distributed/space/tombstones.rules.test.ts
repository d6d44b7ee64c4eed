/** What the last step of a compaction may delete, and when a compaction is requested. */
import { expect, test } from 'vitest';
import {
  compactionThreshold,
  dropTombstones,
  tombstoneHeaders,
} from '../../../../storage/distributed/space/tombstones.ts';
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
    await dropTombstones(staged.stream, filler);
    expect(subjectsOf(staged)).toEqual(['test.filler', 'test.of.moved']);
  }));

test.each([
  ['a live record', 'test.of.a', 'live'],
  ['an empty message that is not a record', 'test.0.saved', ''],
])('nothing is purged while %s has not been copied', (_, subject, text) =>
  onStagedStream(async (staged) => {
    staged.put('test.of.deleted', '');
    staged.put(subject, text);
    await expect(dropTombstones(staged.stream, fill(staged))).rejects.toMatchObject(notMoved);
    expect(subjectsOf(staged)).toHaveLength(3);
  }),
);

test('a tombstone that was written after the compaction began is not purged', () =>
  onStagedStream(async (staged) => {
    const filler = fill(staged, () => staged.put('test.of.deleted', ''));
    await expect(dropTombstones(staged.stream, filler)).rejects.toMatchObject(notMoved);
  }));

test.each([
  ['at least 5,000 tombstones', 10, Number.POSITIVE_INFINITY, 5_000],
  ['enough tombstones to justify copying the other messages', 8_000, Number.POSITIVE_INFINITY, 8_000],
  ['tombstones that fill a twentieth of the storage limit', 10, 500_000, 100],
])('a compaction needs %s', (_, amortisedCount, capacityBytes, threshold) =>
  onStagedStream(async ({ broker }) => {
    expect(compactionThreshold(broker, capacityBytes, amortisedCount)).toBe(threshold);
  }),
);
