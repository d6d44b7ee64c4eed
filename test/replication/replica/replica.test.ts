/** Tests the validation of received changes, and the ordering of the outgoing queue. */
import { describe, expect, it } from 'vitest';
import { createClock } from '../../../index.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import { createSigner, ed25519Public, ed25519Verify } from '../../../protocol/crypto.ts';
import {
  contentlessMetadata,
  signBody,
  toWire,
  verifyBody,
  type WireChange,
} from '../../../replication/messages/change.ts';
import { hashOf } from '../../../replication/messages/content.ts';
import type { ScannedFile } from '../../../replication/replica/comparing.ts';
import { openReplica, type Replica } from '../../../replication/replica/replica.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { tablesIn } from '../../support/replication/members.ts';

const clock = createVirtualClock({ startMs: 1_700_000_000_000 });
const replicaOf = (region: string): Replica => openReplica(region, tablesIn(createClock()), clock);

const found = (path: string, text: string): ScannedFile => {
  const data = utf8(text);
  const about = { size: data.length, hash: hashOf(data), data, modifiedMs: 1, isExecutable: false };
  return { file: { path, kind: 'file', ...about }, stamp: text };
};

/** Field indices in the wire format of a change. */
const [Path, Hash, Ms, Region] = [5, 8, 3, 1];
const dayMs = 86_400_000;

const changed = (change: WireChange, at: number, value: unknown): unknown[] => change.with(at, value as never);

it.each<[string, string, (good: WireChange) => unknown]>([
  ['PATH_INVALID', 'a path out of the folder', (good) => changed(good, Path, '../../etc/passwd')],
  ['PATH_INVALID', 'a path inside .isochron', (good) => changed(good, Path, '.isochron/region.json')],
  ['HASH_MISMATCH', 'content that does not match its hash', (good) => changed(good, Hash, hashOf(utf8('other')))],
  ['CLOCK_AHEAD', 'a time far in the future', (good) => changed(good, Ms, Math.floor(clock.now()) + dayMs)],
  ['CHANGE_INVALID', 'an invalid region name', (good) => changed(good, Region, 'Not a region')],
  [
    'CHANGE_INVALID',
    'a change of another region',
    (good) => changed(changed(good, Region, 'us') as WireChange, 2, { us: 1 }),
  ],
  ['CHANGE_INVALID', 'something else', () => ({ not: 'a change' })],
  ['CHANGE_INVALID', 'half a change', (good) => good.slice(0, 4)],
])('%s: %s is rejected and reported, and other changes are still applied', async (code, _what, corrupt) => {
  const [eu, us] = [replicaOf('eu'), replicaOf('us')];
  const [bad, good] = (await eu.recordLocalChanges([found('bad', 'x'), found('good', 'y')])).map(toWire) as [
    WireChange,
    WireChange,
  ];
  const received = { region: 'eu', changes: [corrupt(bad), good], storedMs: clock.now() };
  const { changes, refused } = await us.receive([received], { stream: 'one', sequence: 1 });
  expect(changes.map(({ file }) => file.path)).toEqual(['good']);
  expect([refused, us.records.rejections.list(10).map((one) => one.code)]).toEqual([1, [code]]);
  expect(us.records.pendingWrites('', 10).map(({ path }) => path)).toEqual(['good']);
});

describe('a message', () => {
  const seed = new Uint8Array(32).fill(7);
  const verify = (bytes: Uint8Array, signature: Uint8Array) => ed25519Verify(ed25519Public(seed), bytes, signature);
  const signed = signBody('files', 'eu', utf8('body'), (bytes) => createSigner(seed).sign(bytes));

  it('is accepted if its region signed it', () => {
    expect(verifyBody('files', 'eu', signed, verify)).toEqual(utf8('body'));
  });
  it.each([
    ['another region sends it', 'files', 'us', signed],
    ['it comes from another share', 'photos', 'eu', signed],
    ['a byte has changed', 'files', 'eu', signed.with(66, 0)],
    ['it is too short', 'files', 'eu', signed.subarray(0, 10)],
  ])('is rejected when %s', (_why, share, region, message) => {
    expect(verifyBody(share, region, message, verify)).toBeUndefined();
  });
});

const deletionOf = (path: string): ScannedFile => ({ file: contentlessMetadata(path, 'deleted'), stamp: '' });
const queuedIn = ({ records }: ReturnType<typeof replicaOf>) =>
  records.queue.listReady(clock.now(), 10, 'priority').map(({ change }) => `${change.type} ${change.file.path}`);

it('changes are sent by priority, and only the latest unsent change of each file is kept', async () => {
  const eu = replicaOf('eu');
  await eu.recordLocalChanges([found('a', '1'), found('b', '1')]);
  await eu.recordLocalChanges([found('a', '2')]);
  await clock.advance(120_000);
  await eu.recordLocalChanges([deletionOf('b')]);
  await eu.recordLocalChanges([found('c', '1')]);
  expect(queuedIn(eu)).toEqual(['DELETE b', 'CREATE c', 'UPDATE a']);
});

it('a deletion waits until its possible replacement has been sent', async () => {
  const eu = replicaOf('eu');
  await eu.recordLocalChanges([found('report', '1')]);
  await eu.markSent(eu.records.queue.listReady(clock.now(), 10, 'priority'), 1);
  await eu.recordLocalChanges([found('report.gz', '1')]);
  await clock.advance(10_000);
  await eu.recordLocalChanges([deletionOf('report')]);
  expect(queuedIn(eu)).toEqual(['CREATE report.gz']);
  await eu.markSent(eu.records.queue.listReady(clock.now(), 10, 'priority'), 2);
  expect(queuedIn(eu)).toEqual(['DELETE report']);
});

it('git refs wait until their objects have been sent', async () => {
  const eu = replicaOf('eu');
  const paths = ['site/.git/HEAD', 'site/.git/objects/12/34', 'site/.git/refs/heads/main', 'site/index.html'];
  await eu.recordLocalChanges(paths.map((path) => found(path, '1')));
  expect(queuedIn(eu)).toEqual(['CREATE site/.git/objects/12/34', 'CREATE site/index.html']);
  await eu.markSent(eu.records.queue.listReady(clock.now(), 10, 'priority'), 1);
  expect(queuedIn(eu)).toEqual(['CREATE site/.git/refs/heads/main']);
  await eu.markSent(eu.records.queue.listReady(clock.now(), 10, 'priority'), 2);
  expect(queuedIn(eu)).toEqual(['CREATE site/.git/HEAD']);
});
