/** Measures memory usage and restart time with a million changes queued for an unreachable server. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openReplica } from '../../replication/replica/replica.ts';
import { NodeTables } from '../../storage/sqlite/tables.ts';
import { checkThreshold, figure, type PartResult } from '../report.ts';
import { createScannedFile } from './changes.ts';
import { clock, type LoadOptions } from './regions.ts';

const totalChanges = 1_000_000;
const batchSize = 5_000;
const reportEvery = 100_000;
const bytesPerMb = 1e6;

export const queue = async ({ logProgress, loadFraction }: LoadOptions): Promise<PartResult> => {
  const root = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  const openTables = () => new NodeTables((name) => join(root, `${name}.sqlite`), clock);
  const count = totalChanges * loadFraction;
  let tables = openTables();
  try {
    const replica = openReplica('eu', tables.open, clock);
    logProgress(`queueing ${count} changes`);
    const startMs = clock.elapsed();
    for (let offset = 0; offset < count; offset += batchSize) {
      if (offset > 0 && offset % reportEvery === 0) logProgress(`${offset} changes queued`);
      await replica.recordLocalChanges(Array.from({ length: batchSize }, (_, i) => createScannedFile(offset + i)));
    }
    const perSecond = (count / (clock.elapsed() - startMs)) * 1_000;
    tables.close();
    const reopenedAtMs = clock.elapsed();
    tables = openTables();
    const { records } = openReplica('eu', tables.open, clock);
    const firstBatch = records.queue.listReady(clock.now(), batchSize, 'priority');
    const restartMs = clock.elapsed() - reopenedAtMs;
    if (records.queue.size !== count || firstBatch.length !== batchSize) throw new Error('changes are missing');
    const rssMb = process.memoryUsage().rss / bytesPerMb;
    return {
      figures: {
        'changes queued': figure('1/s', [perSecond]),
        'restart with a full queue': figure('ms', [restartMs]),
        'memory with a full queue': figure('MB', [rssMb]),
      },
      bars: [
        checkThreshold('restart with a full queue', restartMs, 'ms', '<=', 3_000),
        checkThreshold('memory with a full queue', rssMb, 'MB', '<=', 400),
      ],
    };
  } finally {
    tables.close();
    rmSync(root, { recursive: true, force: true });
  }
};
