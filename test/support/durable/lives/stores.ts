/** SQLite and the simulated broker, with commits that are slow or fail in virtual time. */
import { StoreError } from '../../../../storage/errors.ts';
import { SqliteCommitQueue } from '../../../../storage/sqlite/commitQueue.ts';
import { openApplicationStore } from '../../../../storage/sqlite/store.ts';
import type { Transactions } from '../../../../storage/sqlite/transactions.ts';
import type { Store } from '../../../../storage/store.ts';
import type { Clock } from '../../../../timing/clock.ts';
import { delay } from '../../../../timing/waiting.ts';
import type { MemoryBrokerServer } from '../../broker/brokerServer.ts';
import type { Period } from './linearize.ts';
import type { Timing } from './model.ts';

export interface FaultyStore extends Pick<Timing, 'committedMs'> {
  readonly store?: Store;
  /** Without a fault, every call ends and every due change is visible within this time. */
  readonly latenessMs: number;
  /** How long after a fault the runtime may need to catch up, because of its backoffs and leases. */
  readonly recoveryMs: number;
  slow(forMs: number): void;
  failing(forMs: number): void;
}

const writeMethods: readonly PropertyKey[] = ['put', 'putAll', 'delete', 'deleteAll', 'writeAll'];

/** A real database and commit queue. Only the flush is simulated, because libsql's thread runs in real time. */
export const faultySqlite = (
  clock: Clock,
  stamp: () => number,
  latencyMs: number,
  database = openApplicationStore(':memory:'),
): FaultyStore => {
  const commits: { readonly startMs: number; endMs: number }[] = [];
  let [slowUntilMs, failingUntilMs, isInTransaction] = [0, 0, false];
  const endCommit = (commit = commits.at(-1)): void => {
    if (commit !== undefined) commit.endMs = Math.min(commit.endMs, stamp());
  };
  const flushMs = () => Math.max(latencyMs, slowUntilMs - clock.elapsed());
  const transactions: Pick<Transactions, 'isDiskSlow' | 'writeTogether'> = {
    get isDiskSlow() {
      return flushMs() > 0;
    },
    writeTogether: (writes) => {
      if (flushMs() === 0) return void writes();
      const commit = { startMs: stamp(), endMs: Number.POSITIVE_INFINITY };
      isInTransaction = true;
      const written = (async () => {
        writes();
        commits.push(commit);
      })();
      isInTransaction = false;
      return Promise.allSettled([written, delay(clock, flushMs())]).then(() => {
        endCommit(commit);
        return written;
      });
    },
  };
  // A failure that reaches no caller has been repaired by repeating the writes.
  const commitQueue = new SqliteCommitQueue(transactions as Transactions, clock, () => {});
  const store = new Proxy(database, {
    get: (_, name) => {
      const member: unknown = name === 'commitQueue' ? commitQueue : Reflect.get(database, name);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]) => {
        const isWrite = writeMethods.includes(name);
        // Any other use of the connection blocks until the flush has ended. Here, the flush ends early instead.
        if (!isInTransaction) endCommit();
        if (isWrite && clock.elapsed() < failingUntilMs) throw new StoreError('STORE_FAILED', 'app.db', 'I/O error');
        if (isWrite && !isInTransaction) commits.push({ startMs: stamp(), endMs: stamp() });
        return member.apply(database, args);
      };
    },
  });
  return {
    store,
    latenessMs: 200,
    recoveryMs: 8_000,
    slow: (forMs) => {
      slowUntilMs = clock.elapsed() + forMs;
    },
    failing: (forMs) => {
      failingUntilMs = clock.elapsed() + forMs;
    },
    committedMs: (changedMs) => commits.find(({ startMs }) => startMs >= changedMs)?.endMs ?? Number.POSITIVE_INFINITY,
  };
};

export const faultyBroker = (server: MemoryBrokerServer, stamp: () => number, latencyMs: number): FaultyStore => {
  const { clock, faults } = server;
  const outages: Period[] = [];
  let failureCount = 0;
  const noteOutage = (forMs: number) => outages.push({ startMs: stamp(), endMs: clock.elapsed() + forMs });
  server.shardCount = 1;
  faults.latencyMs = Math.max(1, latencyMs);
  return {
    latenessMs: 1_000,
    recoveryMs: 16_000,
    slow: (forMs) => {
      noteOutage(forMs);
      server.stalledUntilMs = Math.max(server.stalledUntilMs, clock.elapsed() + forMs);
    },
    failing: (forMs) => {
      noteOutage(forMs);
      faults.isFull = ++failureCount > 0;
      clock.after(forMs, () => {
        faults.isFull = --failureCount > 0;
      });
    },
    committedMs: (changedMs) =>
      Math.max(changedMs, ...outages.filter(({ startMs }) => startMs <= changedMs).map(({ endMs }) => endMs)),
  };
};
