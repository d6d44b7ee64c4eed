/** Each kind of consistent read, against a replica that is exactly one write behind. */
import { expect, test, vi } from 'vitest';
import {
  currentState,
  listSubjects,
  readConsistent,
  readLatestMessage,
} from '../../../storage/distributed/provenRead.ts';
import { onStagedStream } from '../../support/durable/stagedStream.ts';
import { textOf } from '../../support/durable/storageOwner.ts';

const outdated = { kind: 'unavailable', message: 'the server returned outdated records' };

test.each([
  ['has the previous version', 'test.a'],
  ['lacks the subject', 'test.other'],
])('a replica that %s cannot hide the newest message', (_, earlierSubject) =>
  onStagedStream(async ({ stream, clock, log, put, lagFor }) => {
    put(earlierSubject, 'old');
    vi.spyOn(stream, 'last').mockResolvedValue(log.last('test.a'));
    lagFor(3);
    put('test.a', 'new');
    expect(textOf((await readLatestMessage(stream, clock, 'test.a'))?.data)).toBe('new');
  }),
);

test('a replica that missed a write cannot vouch for a message that has been removed', () =>
  onStagedStream(async ({ stream, clock, log, put, lagFor }) => {
    const seq = put('test.a', 'old');
    lagFor(1);
    log.remove(seq);
    put('test.other', 'new');
    expect(await readLatestMessage(stream, clock, 'test.a')).toBeUndefined();
  }));

test('the state and the subjects of a stream include its last write', () =>
  onStagedStream(async ({ stream, clock, put, lagFor }) => {
    lagFor(1);
    const lastSeq = put('test.a', 'new');
    expect(await currentState(stream, clock, 'test.>')).toMatchObject({ lastSeq, subjects: { 'test.a': 1 } });
    lagFor(1);
    expect(await listSubjects(stream, clock, 'test.>', put('test.b', 'new'))).toEqual(['test.a', 'test.b']);
  }));

test('a missing stream has no subjects, unless a write to it is known', () =>
  onStagedStream(async ({ broker, clock }) => {
    expect(await listSubjects(broker.stream('missing'), clock, '>', 0)).toEqual([]);
    await expect(listSubjects(broker.stream('missing'), clock, '>', 1)).rejects.toMatchObject(outdated);
  }));

test('a read that never becomes current waits for the replica, checks for data loss, and fails', () =>
  onStagedStream(async ({ stream, clock }) => {
    const startMs = clock.elapsed();
    const options = { subjects: ['test.a'], isCurrent: async () => false };
    await expect(readConsistent(stream, clock, options)).rejects.toMatchObject(outdated);
    expect(clock.elapsed() - startMs).toBeGreaterThan(1_000);
    const onOutdated = () => Promise.reject(new Error('the data is lost'));
    await expect(readConsistent(stream, clock, { ...options, onOutdated })).rejects.toThrow('the data is lost');
  }));

test('a stream that does not support consistent reads is read from its leader', () =>
  onStagedStream(async ({ stream, clock, put }) => {
    put('test.a', 'stored');
    vi.spyOn(stream, 'lastPerSubject').mockResolvedValue(undefined);
    expect(textOf((await readLatestMessage(stream, clock, 'test.a'))?.data)).toBe('stored');
  }));

test('a single server is read without a proof', () =>
  onStagedStream(async ({ stream, clock, put }) => {
    put('test.a', 'stored');
    vi.spyOn(stream, 'readIndex').mockResolvedValue(0);
    const provenRead = vi.spyOn(stream, 'lastPerSubject');
    expect(textOf((await readLatestMessage(stream, clock, 'test.a'))?.data)).toBe('stored');
    expect(provenRead).not.toHaveBeenCalled();
  }));
