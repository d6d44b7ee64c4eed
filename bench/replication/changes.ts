/** Replicates 20,000 small changes between two disk-backed replicas, and compares the rate with PouchDB on LevelDB. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { utf8 } from '../../protocol/bytes.ts';
import { hashOf } from '../../replication/messages/content.ts';
import type { ScannedFile } from '../../replication/replica/comparing.ts';
import { delay } from '../../timing/waiting.ts';
import { checkThreshold, figure, findComparisonManifest, median, type PartResult } from '../report.ts';
import { clock, type LoadOptions, openBenchReplica, openTestbed, type Testbed } from './regions.ts';

const totalChanges = 20_000;
const batchSize = 1_000;

const createDocument = (i: number) => ({ name: `document ${i}`, count: i });

/** Builds a small JSON file such as an application would write. */
export const createScannedFile = (i: number): ScannedFile => {
  const data = utf8(JSON.stringify(createDocument(i)));
  const file = {
    kind: 'file',
    size: data.length,
    hash: hashOf(data),
    data,
    modifiedMs: 0,
    isExecutable: false,
  } as const;
  return { file: { path: `documents/${i}`, ...file }, stamp: String(i) };
};

const measureIsochron = async (testbed: Testbed, syncGroup: string, count: number): Promise<number> => {
  const sourceReplica = await openBenchReplica(testbed, 'eu', syncGroup);
  const targetReplica = await openBenchReplica(testbed, 'us', syncGroup);
  const startMs = clock.elapsed();
  for (let offset = 0; offset < count; offset += batchSize) {
    await sourceReplica.context.replica.recordLocalChanges(
      Array.from({ length: batchSize }, (_, i) => createScannedFile(offset + i)),
    );
    sourceReplica.notifyQueued();
  }
  // Polling is infrequent because `counts` scans every row.
  while (targetReplica.context.replica.records.counts().files < count) await delay(clock, 50);
  const durationMs = clock.elapsed() - startMs;
  await sourceReplica.stop();
  await targetReplica.stop();
  return (count / durationMs) * 1_000;
};

interface Pouch {
  bulkDocs(documents: readonly object[]): Promise<unknown>;
  readonly replicate: { to(target: Pouch, options: object): Promise<{ readonly docs_written: number }> };
  close(): Promise<void>;
}

const measurePouchDb = async ({ root }: Testbed, syncGroup: string, count: number): Promise<number> => {
  const PouchDB = createRequire(findComparisonManifest())('pouchdb') as new (path: string) => Pouch;
  const eu = new PouchDB(join(root, `${syncGroup}-eu`));
  const us = new PouchDB(join(root, `${syncGroup}-us`));
  const startMs = clock.elapsed();
  for (let offset = 0; offset < count; offset += batchSize)
    await eu.bulkDocs(
      Array.from({ length: batchSize }, (_, i) => ({ _id: `documents-${offset + i}`, ...createDocument(offset + i) })),
    );
  const { docs_written } = await eu.replicate.to(us, { batch_size: batchSize });
  const durationMs = clock.elapsed() - startMs;
  if (docs_written !== count) throw new Error(`PouchDB wrote ${docs_written} of ${count}`);
  await eu.close();
  await us.close();
  return (count / durationMs) * 1_000;
};

export const changes = async ({ rounds, logProgress, loadFraction }: LoadOptions): Promise<PartResult> => {
  const count = Math.round((totalChanges * loadFraction) / batchSize) * batchSize;
  const testbed = await openTestbed();
  const rates: Record<'isochron' | 'PouchDB', number[]> = { isochron: [], PouchDB: [] };
  try {
    for (let round = 0; round < rounds; round++) {
      rates.isochron.push(await measureIsochron(testbed, `round-${round}`, count));
      rates.PouchDB.push(await measurePouchDb(testbed, `pouch-${round}`, count));
      logProgress(
        `isochron ${Math.round(rates.isochron.at(-1) ?? 0)}, PouchDB ${Math.round(rates.PouchDB.at(-1) ?? 0)} changes a second`,
      );
    }
  } finally {
    testbed.close();
  }
  return {
    figures: {
      'small changes, isochron over NATS': figure('1/s', rates.isochron),
      'small changes, PouchDB in one process': figure('1/s', rates.PouchDB),
    },
    bars: [
      checkThreshold('small changes, times PouchDB', median(rates.isochron) / median(rates.PouchDB), '×', '>=', 3),
    ],
  };
};
