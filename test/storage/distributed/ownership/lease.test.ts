/** Leases in virtual time, between processes that pause, die and lose their network. */
import { expect, test } from 'vitest';
import { fromUtf8, utf8 } from '../../../../protocol/bytes.ts';
import type { NodeClock } from '../../../../runtime/clock/virtualClock.ts';
import { Lease } from '../../../../storage/distributed/ownership/lease.ts';
import type { MemoryBroker } from '../../../support/broker/broker.ts';
import { memoryNetwork } from '../../../support/durable/memoryBroker.ts';

type Network = ReturnType<typeof memoryNetwork>;

const subject = '$KV.b.k';

const storedClaim = ({ server }: Network): { readonly holder: string; readonly sentMs: number } =>
  JSON.parse(fromUtf8(server.log('KV_b').last(subject)?.data ?? utf8('{}')));

interface Process {
  readonly name: string;
  readonly own: NodeClock;
  readonly lease: Lease;
  readonly broker: MemoryBroker;
}

const start = (name: string, { clock, random, connect }: Network, fences: number[] = []): Process => {
  const own = clock.clockOf({ offsetMs: (random.fraction() - 0.5) * 100_000, driftPpm: random.fraction() * 1_000 });
  const broker = connect(own);
  const onHeld = (fence: number): void => void fences.push(fence);
  const lease = new Lease({ broker, bucket: 'b', key: 'k', holder: name, clock: own, random, onHeld });
  return { name, own, broker, lease };
};

const holdersOf = (processes: readonly Process[]): readonly Process[] =>
  processes.filter(({ lease }) => lease.fence !== undefined);

test('under any faults, a lease has one holder at a time, and each term has a higher fence', async () => {
  let holdings = 0;
  for (let seed = 1; seed <= 8; seed++) {
    const network = memoryNetwork(seed);
    const { clock, random, server } = network;
    const faults = { latencyMs: 30, lostRequestRate: 0.05, lostAckRate: 0.05, lateRate: 0.03, overwriteRaceMs: 100 };
    Object.assign(server.faults, faults);
    const fences: number[] = [];
    const begin = (name: string): Process => start(name, network, fences);
    const processes = ['a', 'b', 'c'].map(begin);
    const disturb = (one: Process, step: number): void => {
      const fault = random.fraction();
      if (fault < 0.3) one.own.stall(5_000 * random.fraction());
      else if (fault < 0.6) {
        one.broker.link = 'down';
        clock.after(5_000 * random.fraction(), () => {
          one.broker.link = 'majority';
        });
      } else {
        if (fault < 0.8) void one.lease.close();
        else one.own.halt();
        processes[processes.indexOf(one)] = begin(`${one.name}${step}`);
      }
    };
    for (let step = 0; step < 600; step++) {
      await clock.advance(100);
      const [holder, ...others] = holdersOf(processes);
      expect(others, `with seed ${seed} after ${step} steps`).toEqual([]);
      if (holder === undefined) continue;
      const claim = storedClaim(network);
      if (claim.holder === holder.name) expect(holder.own.elapsed() - claim.sentMs).toBeLessThan(2_000);
      if (random.fraction() < 0.03) disturb(holder, step);
    }
    expect(fences, `with seed ${seed}`).toEqual([...new Set(fences)].sort((one, other) => one - other));
    holdings += fences.length;
  }
  expect(holdings).toBeGreaterThan(40);
});

test('a damaged key does not transfer the lease, and a key with a later term ends it', async () => {
  const network = memoryNetwork();
  const { clock, server } = network;
  const overwrite = (text: string) => server.log('KV_b').append({ subject, data: utf8(text) });
  const { lease } = start('a', network);
  await clock.runUntil(() => lease.fence !== undefined, 5_000);
  const { fence } = lease;
  const other = start('c', network);
  await clock.runUntil(() => other.lease.holder === 'a', 5_000);
  overwrite('damaged');
  await clock.advance(2_000);
  expect([lease.fence, other.lease.fence]).toEqual([fence, undefined]);
  overwrite(JSON.stringify({ holder: 'b', id: 'b', fence: 9_999_999, sentMs: 0 }));
  await clock.advance(1_000);
  expect([lease.fence, lease.holder]).toEqual([undefined, 'b']);
});

test('a released lease is taken at the next poll, long before it would expire', async () => {
  const network = memoryNetwork();
  const first = start('a', network).lease;
  await network.clock.runUntil(() => first.fence !== undefined, 5_000);
  const next = start('b', network).lease;
  await network.clock.runUntil(() => next.holder === 'a', 5_000);
  await Promise.all([first.close(), network.clock.advance(1_000)]);
  expect(next.fence).toBeDefined();
});
