/** Sets up an in-memory broker on a virtual clock. */
import { createVirtualClock, type NodeClock } from '../../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import type { StorageObserver } from '../../../storage/actorStorage.ts';
import { MemoryBroker } from '../broker/broker.ts';
import { MemoryBrokerServer } from '../broker/brokerServer.ts';

export const unobserved: StorageObserver = { failed: () => {}, succeeded: () => {}, ownershipChanged: () => {} };

export const memoryNetwork = (seed = 1) => {
  const clock = createVirtualClock({ startMs: 1_000_000 });
  const random = createSeededRandom(seed);
  const server = new MemoryBrokerServer(clock, random.fork('server'));
  const connect = (own: NodeClock = clock.clockOf()): MemoryBroker => new MemoryBroker(server, own);
  /** Advances virtual time until the promise has settled. */
  const settled = async <T>(work: Promise<T>, limitMs = 60_000): Promise<T> => {
    let isDone = false;
    const done = (): void => {
      isDone = true;
    };
    work.then(done, done);
    await clock.runUntil(() => isDone, limitMs, 'the operation');
    return work;
  };
  return { clock, random, server, connect, settled };
};
