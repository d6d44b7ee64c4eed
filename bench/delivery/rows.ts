/** Measures lookup latency and memory usage with a million stored deliveries. Signature verification is excluded. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DeliveryRecords } from '../../actors/delivery/storage/records.ts';
import { deliverySchema, deliveryTablesName } from '../../actors/delivery/storage/schema.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { NodeTables } from '../../storage/sqlite/tables.ts';
import { checkThreshold, figure, type PartResult, quantile, type RunOptions } from '../report.ts';

const deliveryCount = 1_000_000;
const insertBatchSize = 100_000;
const queriesPerRound = 5_000;
const bytesPerMb = 1e6;

const insertSql = `
  WITH RECURSIVE n(i) AS (SELECT ? UNION ALL SELECT i + 1 FROM n WHERE i < ?)
  INSERT INTO delivery (delivery_id, client_id, backup_id, share, status, created_at, retry_count, last_error, due_at, kept_share)
  SELECT printf('%032x', i * 2654435761 % 4294967296), 'client' || (i % 1000), printf('%032x', i / 1000), i % 200 + 1,
    'PENDING', i, 0, '', i + 2592000000, randomblob(200) FROM n`;

export const rows = async ({ rounds, logProgress }: RunOptions): Promise<PartResult> => {
  const clock = createClock();
  const directory = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  const files = new NodeTables((name) => join(directory, `${name}.sqlite`), clock);
  try {
    const tables = files.open(deliveryTablesName, deliverySchema);
    logProgress(`writing ${deliveryCount} deliveries`);
    for (let from = 0; from < deliveryCount; from += insertBatchSize)
      await tables.write(() => tables.change(insertSql, from + 1, from + insertBatchSize));
    const records = new DeliveryRecords(tables);
    const p99: number[] = [];
    for (let round = 0; round < rounds; round++) {
      const latenciesMs: number[] = [];
      for (let i = 0; i < queriesPerRound; i++) {
        const rowNumber = 1 + Math.floor((i * deliveryCount) / queriesPerRound);
        // This is the same multiplicative hash with which `insertSql` scatters the ids.
        const id = ((rowNumber * 2_654_435_761) % 2 ** 32).toString(16).padStart(32, '0');
        const startMs = clock.elapsed();
        const delivery = records.findDelivery(id);
        latenciesMs.push(clock.elapsed() - startMs);
        if (delivery?.number !== rowNumber) throw new Error(`delivery ${id} was not found`);
      }
      p99.push(quantile(latenciesMs, 0.99));
    }
    const rssMb = process.memoryUsage().rss / bytesPerMb;
    return {
      figures: { 'lookup of a delivery, p99': figure('ms', p99), memory: figure('MB', [rssMb]) },
      bars: [
        checkThreshold('lookup of a delivery, p99', Math.max(...p99), 'ms', '<=', 5),
        checkThreshold('memory', rssMb, 'MB', '<=', 400),
      ],
    };
  } finally {
    files.close();
    rmSync(directory, { recursive: true, force: true });
  }
};
