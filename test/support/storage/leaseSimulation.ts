/**
 * Simulates the processes that compete for one lease. Faults are far enough apart for the holder to stop writing in
 * between. Some visitors acknowledge no heartbeats, so the holder does not know of them.
 */
import type { NodeClock } from '../../../runtime/clock/virtualClock.ts';
import { Lease } from '../../../storage/distributed/ownership/lease.ts';
import { every } from '../../../timing/waiting.ts';
import type { MemoryBroker } from '../broker/broker.ts';
import { memoryNetwork } from '../durable/memoryBroker.ts';

interface Candidate {
  readonly clock: NodeClock;
  readonly broker: MemoryBroker;
  readonly lease: Lease;
}

const bucketStream = 'KV_b';
const heartbeatSubject = 'beat';
const faultCount = 8;
const latencyMs = 20;
/** The takeover timeout, one interval until a standby reads the last renewal, and the round trips of a claim. */
const failoverMaxMs = 2_500 + 500 + 12 * latencyMs;

/**
 * Makes a standby miss all messages after its next acknowledgement, which then arrives again in every later round.
 * Returns the function that ends this.
 */
const repeatNextAcknowledgement = ({ broker, clock }: Candidate): (() => void) => {
  const controller = new AbortController();
  const publish = broker.publish.bind(broker);
  broker.publish = (subject, data) => {
    publish(subject, data);
    if (subject === heartbeatSubject) return;
    Object.assign(broker, { publish, missesMessages: true });
    every(clock, 100, () => publish(subject, data), controller.signal);
  };
  return () => {
    controller.abort();
    Object.assign(broker, { publish, missesMessages: false });
  };
};

class LeaseSimulation {
  readonly violations: string[] = [];
  readonly #network: ReturnType<typeof memoryNetwork>;
  readonly #candidates = new Set<Candidate>();
  #lastFence = 0;

  constructor(seed: number) {
    this.#network = memoryNetwork(seed);
    this.#network.server.faults.latencyMs = latencyMs;
  }

  get #holders(): readonly Candidate[] {
    return [...this.#candidates].filter(({ lease }) => lease.fence !== undefined);
  }

  #expect(isTrue: boolean, violation: string): void {
    if (!isTrue) this.violations.push(`at ${this.#network.clock.elapsed().toFixed(0)} ms: ${violation}`);
  }

  #start(isSilent = false): Candidate {
    const { random, connect } = this.#network;
    const clock = this.#network.clock.clockOf({ driftPpm: 1_000 * random.fraction() });
    const broker = connect(clock);
    const onHeld = (fence: number): void => {
      this.#expect(this.#holders.length <= 1, 'two processes hold the lease');
      if (lease.fence === undefined) return;
      this.#expect(fence > this.#lastFence, 'the fence has not increased');
      this.#lastFence = fence;
    };
    const options = { broker, bucket: 'b', key: 'k', holder: 'process', clock, random, onHeld };
    const lease = new Lease(isSilent ? options : { ...options, heartbeats: { subject: heartbeatSubject } });
    const candidate = { clock, broker, lease };
    this.#candidates.add(candidate);
    return candidate;
  }

  #kill(candidate: Candidate): void {
    candidate.clock.halt();
    candidate.broker.close();
    this.#candidates.delete(candidate);
  }

  #pick<T>(items: readonly T[]): T {
    return items[Math.floor(items.length * this.#network.random.fraction())] as T;
  }

  /** Starts a fault, and returns the function that ends it. */
  #injectFault(forMs: number): () => unknown {
    const { server } = this.#network;
    const target = this.#pick([...this.#candidates, ...this.#holders]);
    const set = <T extends object>(object: T, fault: Partial<T>, normal: Partial<T>) => {
      Object.assign(object, fault);
      return () => Object.assign(object, normal);
    };
    const visit = (visitor: Candidate) => () => this.#kill(visitor);
    return this.#pick<() => () => unknown>([
      () => set(target.broker, { link: this.#pick(['down', 'minority'] as const) }, { link: 'majority' }),
      () => set(target.broker, { missesMessages: true }, { missesMessages: false }),
      () => repeatNextAcknowledgement(this.#pick([...this.#candidates])),
      () => set(server, { stalledUntilMs: server.elapsed() + forMs }, {}),
      () => set(server.faults, { lostAckRate: 0.3, lateRate: 0.2 }, { lostAckRate: 0, lateRate: 0 }),
      () => () => target.clock.stall(forMs),
      () => visit(this.#start(/* isSilent */ true)),
      () => {
        const stranger = this.#start();
        stranger.broker.missesMessages = true;
        return visit(stranger);
      },
      () => {
        const outdated = server.log(bucketStream).snapshot();
        const leaders = [server.cutOffLeaders, server.deposed].map((map) => map.set(bucketStream, outdated));
        return () => leaders.map((map) => map.delete(bucketStream));
      },
      () => {
        this.#start();
        void target.lease.close();
        return visit(target);
      },
    ])();
  }

  async run(): Promise<void> {
    const { clock, random, server } = this.#network;
    for (let count = this.#pick([1, 2, 3]); count > 0; count--) this.#start();
    for (let fault = 0; fault < faultCount; fault++) {
      await clock.advance(500 + 10_000 * random.fraction());
      const forMs = 6_000 * random.fraction();
      const endFaults = Array.from({ length: this.#pick([1, 1, 2]) }, () => this.#injectFault(forMs));
      await clock.advance(forMs);
      // Two faults may replace the same method, so they end in reverse order.
      for (const end of endFaults.reverse()) end();
      if (this.#candidates.size === 0) this.#start();
    }
    await clock.advance(20_000);
    const { writes } = server.disk;
    const fence = this.#lastFence;
    server.stalledUntilMs = server.elapsed() + 4_000;
    await clock.advance(5_000 + 500 * random.fraction());
    this.#expect(server.disk.writes === writes, 'an idle holder writes');
    this.#expect(this.#holders[0]?.lease.fence === fence, 'a stalled disk has ended an idle lease');
    for (const holder of this.#holders) this.#kill(holder);
    // A process manager restarts the holder, which must not delay a standby.
    clock.after(this.#candidates.size === 0 ? 0 : 1_500 * random.fraction(), () => this.#start());
    // If a candidate registered as the successor during a fault and then lost, it gets a takeover timeout of its own.
    const hasFormerSuccessor = server.log('KV_b-followers').last(`$KV.b-followers.k.${fence}`) !== undefined;
    await clock.advance(failoverMaxMs * (hasFormerSuccessor ? 2 : 1));
    this.#expect(this.#holders.length === 1, 'the failover is late');
  }
}

/** Returns the violated invariants. */
export const simulateLease = async (seed: number): Promise<readonly string[]> => {
  const simulation = new LeaseSimulation(seed);
  await simulation.run();
  return simulation.violations;
};
