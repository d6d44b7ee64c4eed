/** Measures memory usage and restart time with a million changes queued for an unreachable server. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openReplica } from '../../replication/replica/replica.ts';
import { NodeTables } from '../../storage/sqlite/tables.ts';
import { bar, figure, type Part } from '../report.ts';
import { foundOf } from './changes.ts';
import { clock, type Load } from './regions.ts';

const totalChanges = 1_000_000;
const batchSize = 5_000;
const reportEvery = 100_000;
const mb = 1e6;

export const queue = async ({ say, share }: Load): Promise<Part> => {
  const root = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  const open = () => new NodeTables((name) => join(root, `${name}.sqlite`), clock);
  const count = totalChanges * share;
  let tables = open();
  try {
    const replica = openReplica('eu', tables.open, clock);
    say(`queueing ${count} changes`);
    const startMs = clock.elapsed();
    for (let offset = 0; offset < count; offset += batchSize) {
      if (offset > 0 && offset % reportEvery === 0) say(`${offset} changes queued`);
      await replica.recordLocalChanges(Array.from({ length: batchSize }, (_, i) => foundOf(offset + i)));
    }
    const perSecond = (count / (clock.elapsed() - startMs)) * 1_000;
    tables.close();
    const reopenedAtMs = clock.elapsed();
    tables = open();
    const { records } = openReplica('eu', tables.open, clock);
    const firstBatch = records.queue.listReady(clock.now(), batchSize, 'priority');
    const restartMs = clock.elapsed() - reopenedAtMs;
    if (records.queue.size !== count || firstBatch.length !== batchSize) throw new Error('changes are missing');
    const memory = process.memoryUsage().rss / mb;
    return {
      figures: {
        'changes queued': figure('1/s', [perSecond]),
        'restart with a full queue': figure('ms', [restartMs]),
        'memory with a full queue': figure('MB', [memory]),
      },
      bars: [
        bar('restart with a full queue', restartMs, 'ms', '<=', 3_000),
        bar('memory with a full queue', memory, 'MB', '<=', 400),
      ],
    };
  } finally {
    tables.close();
    rmSync(root, { recursive: true, force: true });
  }
};
