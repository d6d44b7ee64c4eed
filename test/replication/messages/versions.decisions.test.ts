/** When one version of a file replaces another, and which of two concurrent versions wins. */
import { expect, test } from 'vitest';
import type { ChangeEvent } from '../../../replication/messages/change.ts';
import { nextTime } from '../../../replication/messages/clocks.ts';
import {
  addVersion,
  createForkChanges,
  createResolutionChange,
  losingVersions,
} from '../../../replication/messages/versions.ts';
import { changeOf, fileOf } from '../../support/replication/changes.ts';

const eu = changeOf('eu', 10);
const successor = (ms: number) => changeOf('us', ms, fileOf('us'), { eu: 1, us: 1 });

test.each<[string, string[], ChangeEvent]>([
  ['a duplicate', ['eu'], { ...eu }],
  ['a later successor', ['us'], successor(11)],
  ['a successor with an earlier time', ['eu', 'us'], successor(9)],
  ['a successor that spares it', ['us', 'eu'], { ...successor(11), spares: ['eu-1'] }],
  ['a later concurrent version', ['us', 'eu'], changeOf('us', 11)],
  ['an earlier concurrent version', ['eu', 'us'], changeOf('us', 9)],
  ['a simultaneous version', ['us', 'eu'], changeOf('us', 10)],
  [
    'a simultaneous version with a higher count',
    ['asia', 'eu'],
    { ...changeOf('asia', 10), updatedAt: { ms: 10, count: 1, region: 'asia' } },
  ],
  ['a simultaneous version from the same replica', ['eu', 'eu'], { ...eu, clock: { eu: 2 } }],
])('a version from eu and %s leave %j, in either order', (_, regions, other) => {
  expect(addVersion([eu], other).map(({ region }) => region)).toEqual(regions);
  expect(addVersion([other], eu).map(({ region }) => region)).toEqual(regions);
});

test.each([
  [{}, 0],
  [{ modifiedMs: 5 }, 0],
  [{ hash: 'other' }, 1],
  [{ size: 9 }, 1],
  [{ kind: 'link' }, 1],
  [{ isExecutable: true }, 1],
  [{ readers: 'owner' }, 0],
] as const)('concurrent versions that differ in %o have %i losers', (difference, count) => {
  const file = { ...eu.file, readers: 'everybody' as const };
  expect(losingVersions([changeOf('us', 11, { ...file, ...difference }), { ...eu, file }])).toHaveLength(count);
});

test('a resolution replaces every version that it has seen, but no concurrent edit', () => {
  const versions = addVersion([eu], changeOf('us', 11));
  const resolution = createResolutionChange(versions, 'asia', eu.file);
  expect(addVersion(versions, resolution)).toEqual([resolution]);
  expect(addVersion([resolution], { ...eu, clock: { eu: 2 } })).toHaveLength(2);
});

test.each([
  ['new', 'old', ['file a.txt.conflict-us', 'file a.txt.conflict-eu', 'deleted a.txt']],
  ['same', 'same', []],
  ['new', undefined, []],
  [undefined, 'old', ['file a.txt.conflict-eu', 'deleted a.txt']],
])('forking the later content %s and the earlier content %s yields %j', (later, earlier, expected) => {
  const changes = createForkChanges([changeOf('us', 11, fileOf(later)), changeOf('eu', 10, fileOf(earlier))], 'eu');
  expect(changes.map(({ file }) => `${file.kind} ${file.path}`)).toEqual(expected);
});

test.each([
  [9, { ms: 10, count: 1 }],
  [10, { ms: 10, count: 1 }],
  [11, { ms: 11, count: 0 }],
])('the time after 10 ms still advances if the wall clock reads %i ms', (nowMs, time) => {
  expect(nextTime(eu.updatedAt, 'eu', nowMs)).toMatchObject(time);
});
