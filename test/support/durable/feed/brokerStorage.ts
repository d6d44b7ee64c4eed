/** The simulated broker, with the faults of a JetStream cluster. */
import { readServerItems } from '../../../../runtime/durable/admin/stores.ts';
import { decodeEntry } from '../../../../storage/commitLog/logEntry.ts';
import { describeLogStream, describeRecordStream, streamPairNumbers } from '../../../../storage/commitLog/names.ts';
import { reshard } from '../../../../storage/commitLog/resharding.ts';
import { findDataLosses } from '../../../../storage/distributed/losses.ts';
import { faults } from '../simulation/faults.ts';
import type { Surroundings } from '../simulation/service.ts';
import type { Commits } from './commits.ts';
import { chance, pick } from './draws.ts';
import { restore, type Storage } from './storage.ts';

const address = { cluster: 'local', name: 'order' };
const fileBytes = 32_000;

/**
 * Most other faults concern the bank's streams, or would delay timers by an hour. In a full store, a `forget` that fails
 * can remove a record without a commit (`forcedDeletion.ts`), and the feed learns of that only when it is repeated.
 */
const faultNames = [
  ...['kill', 'stop', 'pause', 'processClockJump', 'minority', 'disconnect', 'failover', 'election'],
  ...['latency', 'lostRequests', 'lostAcks', 'lateOperations', 'stalledDisk', 'delayedCheckpoint'],
  ...['laggingFollower', 'serverReplaced', 'deposedLeader', 'serverCrash'],
];

/**
 * Records the commits. Returns a function that tells whether a deletion has followed a moment, and a record stream has
 * also dropped its oldest messages. The store then cannot know whether a tombstone was among them. Without proven
 * reads, it cannot tell when they were dropped either.
 */
const observe = ({ server }: Surroundings, commits: Commits): Storage['mayHaveLostDeletion'] => {
  const logPrefixes = streamPairNumbers.map((pair) => describeLogStream(address, pair).prefix);
  const recordStreams = streamPairNumbers.map((pair) => describeRecordStream(address, pair).config.name);
  let [deletedAt, droppedAt, firstSeqs] = [-1, -1, ''];
  const noticeDrops = (): void => {
    const current = recordStreams.map((name) => server.streams.get(name)?.next(0)?.seq).join();
    if (current !== firstSeqs) droppedAt = commits.tick();
    firstSeqs = current;
  };
  server.onAppend = ({ subject, data }) => {
    noticeDrops();
    if (!logPrefixes.some((prefix) => subject.startsWith(prefix))) return;
    const { index, deletedIndex, changes } = decodeEntry(data);
    if (deletedIndex === index) deletedAt = commits.tick();
    for (const [token, record] of changes) commits.add(token, record ?? undefined);
  };
  return (moment) => {
    noticeDrops();
    return deletedAt > moment && (droppedAt > moment || !server.provesReads);
  };
};

export const createBrokerStorage = (surroundings: Surroundings, commits: Commits): Storage => {
  const { server, clock, random, connect, baseline } = surroundings;
  let shardCount = pick(random, [2, 2, 4]);
  Object.assign(server, { shardCount, fileBytes, provesReads: chance(random, 0.8) });
  baseline.latencyMs = 1 + 30 * random.fraction() ** 2;
  // A size limit shortens the logs, so that checkpoints follow most commits.
  if (chance(random, 1 / 3)) baseline.streamBytesMax = 256_000;
  Object.assign(server.faults, baseline);
  const restoreInto = (backup: Parameters<typeof restore>[0]) =>
    restore(backup, surroundings, { location: 'nats://memory', broker: connect() });
  let hasLostLog = false;
  const loseStream = async (): Promise<void> => {
    const describe = pick(random, [describeLogStream, describeRecordStream]);
    hasLostLog ||= describe === describeLogStream;
    server.streams.delete(describe(address, pick(random, streamPairNumbers)).config.name);
    await findDataLosses({ broker: connect(), cluster: address.cluster, clock, accepts: true });
  };
  return {
    processNames: ['a', 'b'],
    readsInBulk: true,
    faults: Object.fromEntries(Object.entries(faults).filter(([name]) => faultNames.includes(name))),
    operations: {
      restart: { pass: 'never', run: () => {} },
      restore: { pass: 'required', run: restoreInto },
      move: {
        pass: 'required',
        run: (backup) => {
          server.streams.clear();
          return restoreInto(backup);
        },
      },
      'start from scratch': { pass: 'required', run: () => server.streams.clear() },
      reshard: {
        pass: 'allowed',
        run: () => {
          shardCount = shardCount === 2 ? 4 : 2;
          return reshard({ broker: connect(), address, clock, random }, shardCount);
        },
      },
      'accepted data loss': { pass: 'allowed', run: loseStream },
    },
    attach: () => ({}),
    readItems: () => readServerItems(connect(), address.cluster, clock),
    copyFiles: () => {},
    close: () => {},
    mayReadStale: () => !server.provesReads && server.deposedReplies > 0,
    mayRepeat: () => hasLostLog,
    mayHaveLostDeletion: observe(surroundings, commits),
  };
};
