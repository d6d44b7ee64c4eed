/** Sets up races on three clustered servers: for the next entry of a stream, and for leases whose holder has gone. */
import { type JetStreamClient, jetstream } from '@nats-io/jetstream';
import type { NatsConnection } from 'nats';
import { createClock } from '../../../index.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { Lease } from '../../../storage/distributed/ownership/lease.ts';
import { JetStreamBroker } from '../../../storage/jetstream/broker.ts';
import { connectJetStream } from '../../../storage/jetstream/connection.ts';
import { isWriteConflict } from '../../../storage/jetstream/jetStream.ts';
import type { Clock, Timer } from '../../../timing/clock.ts';
import { type PlainServer, startRouted } from '../servers/jetStreamServer.ts';
import { temporaryDirectory } from '../temporary.ts';
import { until } from '../until.ts';

const replicas = 3;

/** Timers are aligned to this tick, so that competitors act at the same moment. */
const tickMs = 100;
const tickingClock = (): Clock => {
  const clock = createClock();
  return {
    now: () => clock.now(),
    elapsed: () => clock.elapsed(),
    after: (delayMs, run) => clock.after(delayMs + tickMs - ((clock.elapsed() + delayMs) % tickMs), run),
    cancel: (timer) => clock.cancel(timer as Timer),
    soon: (run) => clock.soon(run),
  };
};

export interface Arena {
  readonly servers: readonly PlainServer[];
  /** Connects, trying the server with index `first` first. */
  readonly connect: (first: number) => Promise<NatsConnection>;
  readonly close: () => Promise<void>;
}

export const openArena = async (): Promise<Arena> => {
  const servers = await startRouted(temporaryDirectory());
  const urls = servers.map(({ url }) => url);
  const connections: NatsConnection[] = [];
  return {
    servers,
    connect: async (first) => {
      const rotatedUrls = [...urls.slice(first), ...urls.slice(0, first)];
      const connection = await connectJetStream({ servers: rotatedUrls, node: `n${first}` });
      connections.push(connection);
      return connection;
    },
    close: async () => {
      await Promise.all(connections.map((connection) => connection.close()));
      await Promise.all(servers.map((server) => server.down('SIGKILL')));
    },
  };
};

/** Returns a function that repeatedly races two compare-and-set writes to a stream and reports each outcome. */
export const createWriteRace = async ({ connect }: Arena) => {
  const writers: readonly JetStreamClient[] = (await Promise.all([connect(0), connect(1)])).map((connection) =>
    jetstream(connection),
  );
  const manager = await until('JetStream', () => writers[0]?.jetstreamManager());
  await until('a stream', () => manager.streams.add({ name: 'log', subjects: ['log'], num_replicas: replicas }));
  const readLastSequence = async () =>
    (await until('the last entry', () => manager.streams.info('log'))).state.last_seq;
  const write = (js: JetStreamClient, after: number) => js.publish('log', 'entry', { expect: { lastSequence: after } });
  // The second server may learn about the stream slightly later.
  for (const js of writers) await until('a writer', async () => write(js, await readLastSequence()));
  let last = await readLastSequence();
  const racePair = async (): Promise<string> => {
    const results = await Promise.allSettled(writers.map((js) => write(js, last)));
    last = await readLastSequence();
    const outcomes = results.map((result) => {
      if (result.status === 'fulfilled') return 'stored';
      return isWriteConflict(result.reason) ? 'overtaken' : 'failed';
    });
    return outcomes.sort().join(' and ');
  };
  return async (pairs: number): Promise<readonly string[]> => {
    const outcomes: string[] = [];
    while (outcomes.length < pairs) outcomes.push(await racePair());
    return outcomes;
  };
};

/** Creates contested leases and records their holders and any safety violations. */
export const createLeaseRace = (arena: Arena, bucket: string, count: number) => {
  const holders = Array.from({ length: count }, () => new Set<string>());
  const fences = Array.from({ length: count }, () => 0);
  const faults: string[] = [];
  const join = async (name: string, first: number) => {
    const connection = await arena.connect(first);
    const broker = new JetStreamBroker(connection, { replicas }, createClock());
    const leases = holders.map((leaseHolders, i) => {
      const onHeld = (fence: number): void => {
        if (leaseHolders.size > 0) faults.push(`${name} and ${[...leaseHolders]} hold ${i}`);
        if (fence <= (fences[i] ?? 0)) faults.push(`${name} holds ${i} with ${fence} after ${fences[i]}`);
        leaseHolders.add(name);
        fences[i] = fence;
      };
      const options = { broker, bucket, clock: tickingClock(), random: createRandom() };
      return new Lease({ ...options, key: `k${i}`, holder: name, onHeld, onLost: () => leaseHolders.delete(name) });
    });
    return {
      connection,
      leases,
      close: async () => void (await Promise.all(leases.map((lease) => lease.close()))),
    };
  };
  const areHeld = () => until('all leases to be held', () => holders.every(({ size }) => size > 0) || undefined);
  return { join, areHeld, faults };
};
