/** Leases on a real server have at most one holder, whatever fails. */
// @module-tag slow
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { type KV, Kvm } from '@nats-io/kv';
import type { NatsConnection } from 'nats';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createClock } from '../../../../index.ts';
import { createRandom } from '../../../../runtime/world/random.ts';
import { Lease, type LeaseOptions } from '../../../../storage/distributed/ownership/lease.ts';
import { JetStreamBroker } from '../../../../storage/jetstream/broker.ts';
import { connectJetStream } from '../../../../storage/jetstream/connection.ts';
import type { Clock } from '../../../../timing/clock.ts';
import { createLeaseRace, createWriteRace, openArena } from '../../../support/cluster/contests.ts';
import { startTestServer, type TestServer } from '../../../support/servers/natsServer.ts';
import { until } from '../../../support/until.ts';

/** This is long enough for a busy machine to renew in time. */
const renewalMs = 250;
let server: TestServer;
let kv: KV;
const connections: NatsConnection[] = [];
let leases: Lease[] = [];
let key = 0;

const connect = async (name: string) => {
  const seed = server.logins.find((one) => one.name === name)?.storeSeed ?? '';
  const connection = await connectJetStream({ servers: server.url, node: name, seed });
  connections.push(connection);
  return connection;
};

beforeAll(async () => {
  server = await startTestServer();
  kv = await new Kvm(jetstream(await connect('host'))).create('leases');
});
afterEach(async () => {
  await Promise.all(leases.map((lease) => lease.close()));
  leases = [];
  key++;
});
afterAll(async () => {
  await Promise.all(connections.map((connection) => connection.close()));
  await server?.close();
});

/** The changes of ownership, in order. */
let holdings: string[] = [];
let fences: number[] = [];

const wait = async (name: string, options: Partial<LeaseOptions> = {}): Promise<Lease> => {
  if (leases.length === 0) [holdings, fences] = [[], []];
  const lease = new Lease({
    broker: new JetStreamBroker(await connect(name), { replicas: 1 }, createClock()),
    bucket: 'leases',
    key: `work-${key}`,
    holder: name,
    clock: createClock(),
    random: createRandom(),
    renewalMs,
    onHeld: (fence) => {
      fences.push(fence);
      holdings.push(`${name} holds it`);
    },
    onLost: () => holdings.push(`${name} lost it`),
    ...options,
  });
  leases.push(lease);
  return lease;
};

const held = (lease: Lease) => until('the lease to be held', () => lease.fence);

describe('a lease', () => {
  it('passes to another process only after its disconnected holder has stopped', async () => {
    const first = await wait('validator-1');
    await held(first);
    const others = [await wait('validator-2'), await wait('validator-3')];
    await until('the others to know', () => others.every((one) => one.holder === 'validator-1') || undefined);
    await connections.at(-3)?.close();
    await until('another holder', () => others.find((one) => one.fence !== undefined));
    expect(holdings).toEqual([
      'validator-1 holds it',
      'validator-1 lost it',
      expect.stringMatching(/^validator-[23] holds it$/),
    ]);
    expect(fences[1]).toBeGreaterThan(fences[0] ?? 0);
    expect(first.fence).toBeUndefined();
  });

  it('passes to a waiting process after a graceful release', async () => {
    const first = await wait('validator-1');
    await held(first);
    const next = await wait('validator-2');
    await until('the next to know', () => next.holder);
    await first.close();
    expect(await held(next)).toBeGreaterThan(fences[0] ?? 0);
  });

  it('continues when the acknowledgement of a renewal is lost', async () => {
    const lease = await wait('validator-1');
    await held(lease);
    // A renewal whose acknowledgement was lost leaves the same claim at a later revision.
    for (let i = 0; i < 3; i++) {
      const entry = await kv.get(`work-${key}`);
      const revision = await kv.put(`work-${key}`, entry?.value ?? '');
      await until('the next beat', async () => ((await kv.get(`work-${key}`))?.revision ?? 0) > revision || undefined);
    }
    expect(holdings).toEqual(['validator-1 holds it']);
  });

  it('expires for a paused process even before its timers run', async () => {
    let pausedMs = 0;
    const clock = Object.create(createClock(), { elapsed: { value: () => performance.now() + pausedMs } }) as Clock;
    const lease = await wait('validator-1', { clock });
    await held(lease);
    pausedMs = 4 * renewalMs;
    expect(lease.fence).toBeUndefined();
  });

  it('expires during a server outage, and is acquired again with a higher fence', async () => {
    const both = [await wait('validator-1'), await wait('validator-2')];
    await until('a holder', () => both.find((one) => one.fence !== undefined));
    await server.down();
    await until('nobody to hold it', () => both.every((one) => one.fence === undefined) || undefined);
    await server.up();
    const next = await until('a holder again', () => both.find((one) => one.fence !== undefined));
    expect(next.fence).toBeGreaterThan(1);
    expect(both.filter((one) => one.fence !== undefined)).toHaveLength(1);
  });

  it('stays with its holder when an operator deletes or overwrites its key', async () => {
    const both = [await wait('validator-1')];
    const fence = await held(both[0] as Lease);
    both.push(await wait('validator-2'));
    for (const change of [() => kv.put(`work-${key}`, 'not a lease'), () => kv.delete(`work-${key}`)]) {
      await change();
      await until('the key again', async () => (await kv.get(`work-${key}`))?.json<{ fence: number }>().fence);
    }
    expect(holdings).toEqual(['validator-1 holds it']);
    expect(both[0]?.fence).toBe(fence);
  });

  it('is acquired again with a higher fence after the server has lost its buckets', async () => {
    const lease = await wait('validator-1');
    const fence = await held(lease);
    const manager = await jetstreamManager(connections[0] as NatsConnection);
    for (const bucket of ['leases', 'leases-followers']) await manager.streams.delete(`KV_${bucket}`);
    await until('the loss', () => holdings[1]);
    expect(await held(lease)).toBeGreaterThan(fence);
  });
});

describe('with three servers', () => {
  it('only one of two conflicting writes succeeds, and only one of two candidates takes a lease', async () => {
    const arena = await openArena();
    try {
      const write = await createWriteRace(arena);
      expect(new Set(await write(200))).toEqual(new Set(['overtaken and stored']));
      const { join, areHeld, faults } = createLeaseRace(arena, 'contested', 20);
      const first = await join('first', 0);
      await areHeld();
      const others = [await join('second', 1), await join('third', 2)];
      await until(
        'the others to know',
        () => others.every((one) => one.leases.every(({ holder }) => holder)) || undefined,
      );
      await first.connection.close();
      await until('the end of the first', () => first.leases.every(({ fence }) => fence === undefined) || undefined);
      await areHeld();
      await Promise.all(others.map((one) => one.close()));
      expect(faults).toEqual([]);
    } finally {
      await arena.close();
    }
  });
});
