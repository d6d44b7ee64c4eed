/** Each test stages the race that one guard of the shared storage exists for. */
import { expect, test } from 'vitest';
import { utf8 } from '../../protocol/bytes.ts';
import type { Stream } from '../../storage/broker.ts';
import { emptyLogEntry } from '../../storage/commitLog/logEntry.ts';
import { readNewestEntry } from '../../storage/commitLog/logTail.ts';
import { shardNames } from '../../storage/commitLog/names.ts';
import { RecordStream } from '../../storage/commitLog/recordStream.ts';
import { reshard } from '../../storage/commitLog/resharding.ts';
import { Bucket } from '../../storage/distributed/bucket.ts';
import { actorsBucket } from '../../storage/distributed/layout.ts';
import { listSubjects, readLatestMessage } from '../../storage/distributed/provenRead.ts';
import { indexHeader } from '../../storage/distributed/recordTime.ts';
import { inboxStream, stateKey } from '../../storage/distributed/singleton/singletonRecord.ts';
import { dropTombstones } from '../../storage/distributed/space/tombstones.ts';
import { createSingletonCopy } from '../../storage/distributed/stateCopies.ts';
import { type MemoryNetwork, onMemoryBroker } from '../support/durable/brokerScenario.ts';
import { joinStorage } from '../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const subject = 'test.of.a';
const data = utf8('live');

const createStream = async ({ connect }: MemoryNetwork, name = 'test') => {
  const broker = connect();
  await broker.createStream({ name, subject: 'test.>', maxPerSubject: 1, allowsProvenReads: true });
  return { broker, stream: broker.stream(name) };
};

/** Returns a stream whose next reply to each kind of read is the one that it would give now. */
const withStaleReplies = async (stream: Stream): Promise<Stream> => {
  const states = [await stream.state('test.>')];
  const views = [await stream.lastPerSubject([subject])];
  const reads: Pick<Stream, 'readIndex' | 'state' | 'lastPerSubject'> = {
    readIndex: () => stream.readIndex(),
    state: async (filter) => states.pop() ?? stream.state(filter),
    lastPerSubject: async (subjects) => views.pop() ?? stream.lastPerSubject(subjects),
  };
  return reads as Stream;
};

test('a compaction does not purge a live record that it has failed to move', () =>
  onMemoryBroker(1, async (network) => {
    const { stream } = await createStream(network);
    await stream.append({ subject, data });
    const endSeq = await stream.append({ subject: 'test.filler', data: new Uint8Array() });
    const filler = { subject: 'test.filler', firstSeq: endSeq, endSeq };
    await expect(dropTombstones(stream, filler)).rejects.toThrow('has not moved');
    expect((await stream.last(subject))?.data).toEqual(data);
  }));

test("a former owner's deletion does not remove a record that was created after it", () =>
  onMemoryBroker(1, async (network) => {
    const { stream } = await createStream(network);
    await stream.append({ subject, data, headers: { [indexHeader]: '7' } });
    const records = new RecordStream(stream, 1, (name) => stream.last(name));
    const removeAt = (index: number) =>
      records.removeDeleted(
        new Map([[subject, { data: undefined, dueMs: undefined, entry: { ...emptyLogEntry, index } }]]),
      );
    await removeAt(6);
    expect(await stream.last(subject)).toBeDefined();
    await removeAt(8);
    expect(await stream.last(subject)).toBeUndefined();
  }));

test('a lagging replica cannot make a message look absent', () =>
  onMemoryBroker(1, async (network) => {
    const { stream } = await createStream(network);
    const lagging = await withStaleReplies(stream);
    await stream.append({ subject, data });
    expect((await readLatestMessage(lagging, network.clock, subject))?.data).toEqual(data);
  }));

test('a listing from a replica that is one write behind is repeated', () =>
  onMemoryBroker(1, async (network) => {
    const { stream } = await createStream(network);
    const lagging = await withStaleReplies(stream);
    const seq = await stream.append({ subject, data });
    expect(await listSubjects(lagging, network.clock, 'test.>', seq)).toEqual([subject]);
  }));

test('a backup notices that a singleton has committed between two of its passes', () =>
  onMemoryBroker(1, async (network) => {
    const { broker } = await createStream(network, inboxStream(address));
    await broker.createBucket(actorsBucket(address.cluster));
    const copy = createSingletonCopy({ broker, address, clock: network.clock });
    await copy.update();
    await copy.readInbox?.();
    expect(await copy.update()).toBe(false);
    await new Bucket(broker, actorsBucket(address.cluster)).put(stateKey(address), data, 0);
    expect(await copy.update()).toBe(true);
  }));

/** Commits a few versions of one record with four shards, and changes to two once `prepare` has run. */
const reshardAfter = async (network: MemoryNetwork, prepare: () => Promise<unknown>): Promise<void> => {
  const { connect, clock, random } = network;
  const owner = await joinStorage(network);
  for (let version = 0; version < 20; version++) await owner.commit('a', `${version}`);
  owner.kill();
  await prepare();
  await reshard({ broker: connect(), address, clock, random }, 2);
};

test('after resharding, every log continues above the highest index of the old logs', () =>
  onMemoryBroker(4, async (network) => {
    const readIndex = async (shard: number): Promise<number> => {
      const { logs, log } = shardNames(address, shard);
      return (await readNewestEntry(network.connect().stream(logs.name), log)).index;
    };
    let oldIndexes: readonly number[] = [];
    await reshardAfter(network, async () => {
      oldIndexes = await Promise.all([0, 1, 2, 3].map(readIndex));
    });
    for (const shard of [0, 1]) expect(await readIndex(shard)).toBeGreaterThan(Math.max(...oldIndexes));
  }));

test('resharding passes a pending erasure on to the new shard', () =>
  onMemoryBroker(4, async (network) => {
    const [oldShard, newShard] = [shardNames(address, 3), shardNames(address, 1)];
    const records = network.connect().stream(oldShard.records.name);
    await reshardAfter(network, () => records.append({ subject: oldShard.erasure, data }));
    expect((await records.last(newShard.erasure))?.data).toEqual(data);
  }));
