/** The change log on the in-memory broker, with lagging replicas, lost replies and competing writers. */
import { describe, expect, test } from 'vitest';
import { fromUtf8, utf8 } from '../../../protocol/bytes.ts';
import { BrokerError } from '../../../storage/broker.ts';
import { leaderStepDownMs } from '../../../storage/distributed/deposedLeader.ts';
import { BrokerChangeLog } from '../../../storage/replicatedTables/changeLog.ts';
import type { LogEntry } from '../../../storage/replicatedTables/tables.ts';
import { noFaults } from '../../support/broker/brokerServer.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';

const name = 'changes';
/** A lagging replica answers only some reads, so these tests try several seeds. */
const seeds = Array.from({ length: 12 }, (_, index) => index + 1);
/** An entry of this size is stored as two messages. */
const largeEntry = new Uint8Array(800_000);

const collect = async <T>(items: AsyncIterable<T>): Promise<T[]> => {
  const collected: T[] = [];
  for await (const item of items) collected.push(item);
  return collected;
};
const textsOf = (entries: readonly LogEntry[]): string[] => entries.map(({ bytes }) => fromUtf8(bytes));

const snapshotAt = (at: number, ...texts: readonly string[]) => ({
  at,
  async *pieces() {
    yield* texts.map(utf8);
  },
});

const setUp = async (seed = 1) => {
  const { clock, connect, random, server, settled } = memoryNetwork(seed);
  const open = (): Promise<BrokerChangeLog> => {
    const broker = connect();
    return settled(BrokerChangeLog.open({ broker, clock: broker.clock, name }));
  };
  const writer = await open();
  await settled(writer.readState());
  const append = (text: string): Promise<number> => settled(writer.append(utf8(text)));
  /** Cuts off the stream's leader. The returned function lets it answer reads from its old data until it steps down. */
  const deposeLeader = (): (() => void) => {
    const outdated = server.log(name).snapshot();
    return () => {
      server.deposed.set(name, outdated);
      clock.clockOf().after(leaderStepDownMs, () => server.deposed.clear());
    };
  };
  return { append, clock, deposeLeader, open, random, server, settled, writer };
};

describe('a replica that is behind', () => {
  test('cannot end a read early by replying "message not found"', async () => {
    let staleReplies = 0;
    for (const seed of seeds) {
      const { append, deposeLeader, open, server, settled } = await setUp(seed);
      const reader = await open();
      await append('first');
      const answerFromOldData = deposeLeader();
      await append('second');
      const newestSeq = await append('third');
      answerFromOldData();
      const entries = await settled(collect(reader.read(0, newestSeq)));
      expect(textsOf(entries), `seed ${seed}`).toEqual(['first', 'second', 'third']);
      staleReplies += server.deposedReplies;
    }
    expect(staleReplies).toBeGreaterThan(0);
  });

  test('fails a read if it keeps lacking a known entry', async () => {
    const { append, server, settled, writer } = await setUp();
    const firstSeq = await append('first');
    const newestSeq = await append('second');
    server.streams.set(name, server.log(name).copyUpTo(firstSeq));
    await expect(settled(collect(writer.read(0, newestSeq)))).rejects.toMatchObject({ kind: 'unavailable' });
  });

  test.each([
    { ending: 'an entry', hasSnapshot: false },
    { ending: 'an older snapshot', hasSnapshot: true },
  ])('cannot hide the newest entry from the next writer of a log that ends with $ending', async ({ hasSnapshot }) => {
    const outcomes = new Set<string>();
    for (const seed of seeds) {
      const { append, deposeLeader, open, settled, writer } = await setUp(seed);
      const successor = await open();
      const firstSeq = await append('first');
      const answerFromOldData = deposeLeader();
      const newestSeq = await append('second');
      if (hasSnapshot) await settled(writer.writeSnapshot(snapshotAt(firstSeq, 'a', 'b')));
      answerFromOldData();
      const { newest } = await settled(successor.readState());
      const outcome = await settled(successor.append(utf8('third'))).then(
        () => (newest?.at === newestSeq ? 'continued the log' : `forked the log with seed ${seed}`),
        (error: BrokerError) => error.kind,
      );
      outcomes.add(outcome);
    }
    expect(outcomes).toEqual(new Set(['continued the log', 'conflict']));
  });

  test('cannot make a snapshot look incomplete', async () => {
    for (const seed of seeds) {
      const { deposeLeader, settled, writer } = await setUp(seed);
      const answerFromOldData = deposeLeader();
      await settled(writer.writeSnapshot(snapshotAt(0, 'a', 'b', 'c')));
      const { copy } = await settled(writer.readState());
      answerFromOldData();
      const pieces = copy && (await settled(collect(copy.pieces())));
      expect(
        pieces?.map((piece) => fromUtf8(piece)),
        `seed ${seed}`,
      ).toEqual(['a', 'b', 'c']);
    }
  });

  test.each([0, 60_000])('cannot shorten a long read whose consumer lags by %i ms', async (followerLagMs) => {
    const { append, server, settled, writer } = await setUp();
    server.faults.followerLagMs = followerLagMs;
    const texts = Array.from({ length: 50 }, (_, index) => String(index));
    for (const text of texts) await append(text);
    expect(textsOf(await settled(collect(writer.read(0)), 10_000))).toEqual(texts);
  });
});

describe('snapshots', () => {
  test('a reader of a replaced snapshot never receives pieces of its successor', async () => {
    const { append, settled, writer } = await setUp();
    await settled(writer.writeSnapshot(snapshotAt(0, 'old')));
    const { copy } = await settled(writer.readState());
    await settled(writer.writeSnapshot(snapshotAt(await append('entry'), 'new')));
    await expect(copy && settled(collect(copy.pieces()))).rejects.toThrow('snapshot is incomplete');
  });

  test('an entry whose first part a snapshot has removed is not delivered', async () => {
    const { append, settled, writer } = await setUp();
    const largeSeq = await settled(writer.append(largeEntry));
    await settled(writer.writeSnapshot(snapshotAt(largeSeq, 'tables')));
    const nextSeq = await append('next');
    const entries = await settled(collect(writer.read(0)));
    expect(entries.map(({ at }) => at)).toEqual([nextSeq]);
  });

  test('the snapshot is the newest state if only an unfinished entry follows it', async () => {
    const { append, open, server, settled, writer } = await setUp();
    const at = await append('first');
    await settled(writer.writeSnapshot(snapshotAt(at, 'tables')));
    server.faults.streamBytesMax = 790_000;
    await expect(settled(writer.append(largeEntry))).rejects.toMatchObject({ kind: 'full' });
    const successor = await open();
    expect((await settled(successor.readState())).newest?.at).toBe(at);
    await settled(successor.append(utf8('second')));
    expect(textsOf(await settled(collect(successor.read(at))))).toEqual(['second']);
  });
});

test('a log whose newest message has vanished can still be continued', async () => {
  const { append, server, settled, writer } = await setUp();
  const firstSeq = await append('first');
  server.log(name).remove(await append('lost'));
  expect((await settled(writer.readState())).newest?.at).toBe(firstSeq);
  await append('second');
  expect(textsOf(await settled(collect(writer.read(0))))).toEqual(['first', 'second']);
});

test('a removed log starts again empty, and fences its former writer', async () => {
  const { append, open, settled } = await setUp();
  await append('first');
  const successor = await open();
  await settled(successor.remove());
  expect(await settled(successor.readState())).toEqual({});
  await expect(append('stale')).rejects.toMatchObject({ kind: 'conflict' });
});

test('a log is not replicated while one of its replicas is cut off', async () => {
  const { server, settled, writer } = await setUp();
  expect(await settled(writer.isReplicated())).toBe(true);
  server.cutOffLeaders.set(name, server.log(name).snapshot());
  expect(await settled(writer.isReplicated())).toBe(false);
});

test.each([1, 2, 3])('competing writers form one chain with every acknowledged entry (seed %i)', async (seed) => {
  const { deposeLeader, open, random, server, settled, writer } = await setUp(seed);
  const rival = await open();
  Object.assign(server.faults, { latencyMs: 20, lostRequestRate: 0.05, lostAckRate: 0.05, lateRate: 0.05 });
  server.faults.lateMs = 8_000;
  const acknowledged: number[] = [];
  let answerFromOldData = deposeLeader();
  // Each entry contains the sequence number of the entry that its writer believed to be the newest.
  const appendToNewest = async (log: BrokerChangeLog): Promise<void> => {
    const { newest } = await log.readState();
    acknowledged.push(await log.append(utf8(String(newest?.at ?? 0))));
  };
  const ignoreBrokerError = (error: unknown): void => {
    if (!(error instanceof BrokerError)) throw error;
  };
  for (let round = 0; round < 40; round++) {
    if (random.fraction() < 0.3) {
      answerFromOldData();
      answerFromOldData = deposeLeader();
    }
    await settled(Promise.all([writer, rival].map((log) => appendToNewest(log).catch(ignoreBrokerError))));
  }
  Object.assign(server.faults, noFaults);
  server.deposed.clear();

  const entries = await settled(collect(writer.read(0)));
  const storedSeqs = entries.map(({ at }) => at);
  expect(acknowledged.length).toBeGreaterThan(10);
  expect(storedSeqs).toEqual(expect.arrayContaining(acknowledged));
  expect(textsOf(entries).map(Number)).toEqual([0, ...storedSeqs.slice(0, -1)]);
});
