/** Tests the stored change format, the query plans and schema compatibility of the replica database. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { createClock } from '../../../index.ts';
import { fromWire } from '../../../replication/messages/change.ts';
import { VersionHistory } from '../../../replication/replica/history/history.ts';
import { ReplicaRecords, replicaMigrations } from '../../../replication/replica/records.ts';
import { openReplica } from '../../../replication/replica/replica.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { openTables } from '../../../storage/sqlite/tables.ts';
import type { Row, Tables } from '../../../storage/store.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

it.each([
  ['no marker, as older releases write it', [], undefined],
  ['a content marker', ['#content eu=1 us-2=1700000000000'], { eu: 1, 'us-2': 1_700_000_000_000 }],
  ['malformed markers', ['#content eu=', '#content', '#content eu=-1', '#since soon'], undefined],
])('a stored change can be decoded with %s', (_what, marks, contentClock) => {
  const change = fromWire([3, 'eu', { eu: 2 }, 5, 0, 'plan', 0, 1, 'a'.repeat(64), null, 5, false, marks]);
  expect(change).toMatchObject({ region: 'eu', clock: { eu: 2 }, file: { path: 'plan' } });
  expect([change.contentClock, change.spares, change.lifetime]).toEqual([contentClock, undefined, undefined]);
});

it('queries for pending writes, conflicts and directories use indexes', () => {
  const tables = openTables(':memory:', { clock: createVirtualClock({ startMs: 0 }), schema: replicaMigrations });
  const plans: string[] = [];
  const explain = (sql: string, ...cells: Parameters<Tables['rows']>[1][]): readonly Row[] => {
    plans.push(...tables.rows(`EXPLAIN QUERY PLAN ${sql}`, ...cells).map((row) => String(row[3])));
    return [];
  };
  const records = new ReplicaRecords({ rows: explain } as Partial<Tables> as Tables);
  records.pendingWrites('', 1);
  records.undecidedConflicts(1);
  records.conflicts(1);
  records.findByContent('hash', 1);
  records.hasFileOfSize(1);
  records.hasLiveFilesBelow('folder');
  expect(plans.filter((plan) => !plan.startsWith('USE TEMP'))).toEqual([
    'SEARCH file USING INDEX file_due (due=? AND path>?)',
    expect.stringContaining('INDEX file_conflict (conflict=?)'),
    expect.stringContaining('INDEX file_conflict'),
    'SEARCH file USING INDEX file_by_hash (disk_hash=?)',
    'SEARCH file USING INDEX file_by_hash (disk_hash>?)',
    'SEARCH file USING INDEX sqlite_autoindex_file_1 (path>? AND path<?)',
  ]);
  plans.length = 0;
  const change = tables.change.bind(tables);
  const history = new VersionHistory({ rows: explain, change } as Partial<Tables> as Tables, records, 'eu', {
    now: () => 0,
  });
  history.findByName('name');
  history.findByContent('hash');
  history.list('folder', 1);
  history.pathsChangedSince('folder', 1);
  history.timeline.aliveAt('file', 1);
  expect(plans.filter((plan) => plan.startsWith('SCAN') && !plan.includes('sqlite_master'))).toEqual([]);
  expect(plans.length).toBeGreaterThan(3);
  tables.close();
});

it('a version 0.2 database opens completely and keeps its schema version', async () => {
  const file = join(temporaryDirectory(), 'replication.sqlite');
  const clock = createClock();
  const old = openTables(file, { clock, schema: replicaMigrations });
  await old.write(() => old.change("INSERT INTO file VALUES ('a', x'80', 1, 0, 0, NULL, NULL, 'stamp')"));
  old.close();
  const replica = openReplica('eu', () => openTables(file, { clock, schema: replicaMigrations }), clock);
  expect(replica.records.lastSeenStamp('a')).toBe('stamp');
  expect(replica.history.totals()).toEqual({ count: 0, bytes: 0 });
  replica.tables.close();
  const again = openTables(file, { clock, schema: replicaMigrations });
  expect(again.rows('PRAGMA user_version')).toEqual([[1]]);
  again.close();
});
