/** Tests the output of `isochron replicate status` for running and stopped replicas. */

import { expect, it } from 'vitest';
import { statusLines } from '../../../cli/replication/statusText.ts';
import type { TransferProgress } from '../../../replication/replica/context.ts';
import { openReplica } from '../../../replication/replica/replica.ts';
import { buildReplicaStatus } from '../../../replication/replica/status.ts';
import { trackProgress } from '../../../replication/replica/transfer/progress.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { tablesIn } from '../../support/replication/members.ts';
import { unpainted } from '../../support/terminal.ts';

const clock = createVirtualClock({ startMs: 1_700_000_000_000 });
const idleState = { files: 2, queued: 0, due: 0, conflicts: 0, refused: 0, lagSeconds: 0 };

const siteOf = (others: readonly string[]) => {
  const atMs = clock.now();
  return {
    replica: openReplica('eu', tablesIn(clock), clock),
    share: 'files',
    peers: new Map(others.map((region) => [region, { ...idleState, region, atMs, queued: 3 }])),
    failures: new Map([['link_failed', 'the NATS server is not responding']]),
  };
};

it('shows a replica that has been offline for minutes, and why this one is not syncing', async () => {
  const site = siteOf(['us']);
  const lines = (width?: number) =>
    statusLines(buildReplicaStatus(site, clock.now()), {
      paint: unpainted,
      width,
      folder: '/work',
      nowMs: clock.now(),
    });
  const failures = site.failures;
  site.failures = new Map();
  expect(lines()[2]).toMatch(/^us +connected +- {2}2 files, 3 to send$/);
  await clock.advance(35_000);
  expect(lines()[2]).toMatch(/^us +not seen for 35s +- {2}last seen with 2 files/);
  await clock.advance(7_465_000);
  expect(lines()[2]).toMatch(/^us +offline for 2h05m/);
  // Without a connection of its own, this replica cannot know whether the other one is offline.
  site.failures = failures;
  expect(lines()).toEqual([
    'computer  state               behind  files',
    'eu        this computer            -  0 files',
    'us        not seen for 2h05m       -  last seen with 2 files, 3 to send',
    'the server is not responding; local changes will be sent when it is back',
  ]);
  expect(Math.max(...lines(50).map((line) => line.length))).toBeLessThanOrEqual(50);
});

it('lists transfers, old versions and problems with suggested fixes', async () => {
  const site = { ...siteOf([]), transfers: new Map<string, TransferProgress>() };
  const { records, tables } = site.replica;
  const file = { kind: 'file', size: 9_000_000, hash: 'a', modifiedMs: 1, isExecutable: false } as const;
  void site.replica.recordLocalChanges([{ file: { ...file, path: 'film.mp4' }, stamp: '1' }]);
  void tables.write(() => {
    records.rejections.add({ region: 'us', path: 'report', code: 'ENOSPC', reason: 'ENOSPC: no space left', at: 0 });
    const reason = "cannot be read: EACCES: permission denied, open '/work/plan'";
    records.rejections.add({ region: 'eu', path: 'plan', code: 'UNREADABLE', reason, at: 0 });
    const about = { untilMs: 1, region: 'us', type: 'UPDATE', name: 'a~1', stamp: '' } as const;
    site.replica.history.record({ ...about, file: { ...file, path: 'a' } });
  });
  await clock.advance(10);
  // The second transfer was abandoned because its file was deleted.
  for (const path of ['film.mp4', 'gone.mp4'])
    trackProgress(site, { doing: 'sending', path, bytes: 4_500_000, of: 9_000_000 });
  const lines = statusLines(buildReplicaStatus(site, clock.now()), {
    paint: unpainted,
    folder: '/my work',
    nowMs: clock.now(),
  });
  expect(lines.slice(2)).toEqual([
    'sending ██████████░░░░░░░░░░ 4.5 MB of 9.0 MB  film.mp4',
    '1 old version kept for 30d: 9.0 MB',
    'the server is not responding; local changes will be sent when it is back',
    'plan: cannot be read: permission denied for the file or its folder',
    'report: the version from us cannot be stored here: the disk is full. To fix it: free some space on this disk',
  ]);
});

it('shows a replica without a process as not running', () => {
  const { replica, share } = siteOf([]);
  const status = buildReplicaStatus({ replica, share }, clock.now());
  expect(statusLines(status, { paint: unpainted, folder: '/work', nowMs: clock.now() })[1]).toMatch(/^eu +not running/);
});
