/** A paced scan reads a whole stream from a real server, in batches that its reader asks for. */
// @module-tag slow
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { createClock } from '../../../index.ts';
import type { Stream } from '../../../storage/broker.ts';
import { inParallel, readAll } from '../../../storage/distributed/readAll.ts';
import { JetStreamBroker } from '../../../storage/jetstream/broker.ts';
import { connectJetStream } from '../../../storage/jetstream/connection.ts';
import { withoutPauses } from '../../../storage/turns.ts';
import { type PlainServer, startConfigured, startRouted } from '../../support/servers/jetStreamServer.ts';
import { sharedDirectory } from '../../support/temporary.ts';

const directory = sharedDirectory();
const users = `authorization { users = [
  { user: full, password: test }
  { user: pushOnly, password: test, permissions: { publish: { deny: "$JS.API.CONSUMER.MSG.NEXT.>" } } }
] }`;
let server: PlainServer;
let streamCount = 0;

beforeAll(async () => {
  server = await startConfigured(join(directory, 'nats'), users);
});
afterAll(() => server?.down());

const setUp = async (sizes: readonly number[], user = 'full', { url } = server, replicas = 1) => {
  const connection = await connectJetStream({ servers: url.replace('//', `//${user}:test@`), node: 'reader' });
  onTestFinished(() => connection.close());
  const broker = new JetStreamBroker(connection, { replicas }, createClock());
  const name = `scanned${++streamCount}`;
  await broker.createStream({ name, subject: `${name}.>` });
  const stream = broker.stream(name);
  await inParallel(sizes, 64, (size) => stream.append({ subject: `${name}.a`, data: new Uint8Array(size) }));
  return { broker, name, stream, all: sizes.map((_, index) => index + 1) };
};

/** Returns the visited sequence numbers, and the most messages and bytes that arrived without being asked for. */
const scan = async (stream: Stream, onFirstPause?: () => Promise<unknown>) => {
  const seqs: number[] = [];
  const batches = [{ count: 0, bytes: 0 }];
  const whenReady = async (): Promise<void> => {
    if (batches.length === 1) await onFirstPause?.();
    batches.unshift({ count: 0, bytes: 0 });
  };
  await stream.scan({ from: 1, whenReady }, ({ seq, data }) => {
    seqs.push(seq);
    batches[0] = { count: (batches[0]?.count ?? 0) + 1, bytes: (batches[0]?.bytes ?? 0) + data.length };
  });
  const maxOf = (field: 'count' | 'bytes'): number => Math.max(...batches.map((batch) => batch[field]));
  return { seqs, countMax: maxOf('count'), bytesMax: maxOf('bytes') };
};

const repeat = (count: number, size: number): readonly number[] => Array.from({ length: count }, () => size);

test('batches are limited in messages and in bytes, but even the largest message arrives', async () => {
  const { stream, all } = await setUp([...repeat(4_500, 1), ...repeat(20, 300_000), 1_040_000, 1_040_000, 1]);
  const { seqs, countMax, bytesMax } = await scan(stream);
  expect(seqs).toEqual(all);
  expect(countMax).toBeLessThanOrEqual(2_000);
  expect(bytesMax).toBeLessThanOrEqual(2_000_000);
});

test("scans and followers respect the server's `max_request_batch`", async () => {
  const limited = await startConfigured(join(directory, 'limited'), users, 'limits { max_request_batch: 10 }');
  onTestFinished(() => limited.down());
  const { stream, all } = await setUp(repeat(300, 1), 'full', limited);
  expect(await scan(stream)).toMatchObject({ seqs: all, countMax: 10 });
  const followed: number[] = [];
  for await (const { seq } of stream.follow({ from: 1 }, AbortSignal.timeout(10_000)))
    if (followed.push(seq) === all.length) break;
  expect(followed).toEqual(all);
});

test('a scan reads a replicated stream', async () => {
  const servers = await startRouted(join(directory, 'cluster'));
  onTestFinished(async () => void (await Promise.all(servers.map((member) => member.down()))));
  const { stream, all } = await setUp(repeat(2_500, 1), 'full', servers[0], 3);
  const seqs = new Set<number>();
  // The consumer may be placed on a follower that lags, for which `readAll` makes up.
  await readAll(stream, { clock: createClock(), from: 1, turns: withoutPauses }, ({ seq }) => seqs.add(seq));
  expect([...seqs]).toEqual(all);
});

test('a scan ends although its last messages are removed', async () => {
  const { stream, all } = await setUp(repeat(8, 300_000));
  expect((await scan(stream, () => stream.remove(8))).seqs).toEqual(all.slice(0, -1));
});

test('a scan continues after its consumer has been deleted', async () => {
  const { broker, name, stream, all } = await setUp(repeat(8, 300_000));
  const { consumers } = await broker.clients(2_000).manager;
  const deleteConsumers = async (): Promise<void> => {
    for (const consumer of await consumers.list(name).next()) await consumers.delete(name, consumer.name);
  };
  expect((await scan(stream, deleteConsumers)).seqs).toEqual(all);
});

test('a user who may not pull still reads everything', async () => {
  const { stream, all } = await setUp(repeat(8, 10), 'pushOnly');
  expect((await scan(stream)).seqs).toEqual(all);
});

test("the visitor's error fails the scan, but not the connection", async () => {
  const { stream, all } = await setUp(repeat(3, 10));
  const fail = (): never => {
    throw new Error('a bug');
  };
  await expect(stream.scan({ from: 1, whenReady: async () => {} }, fail)).rejects.toThrow('a bug');
  expect((await scan(stream)).seqs).toEqual(all);
});
