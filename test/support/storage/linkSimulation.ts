/**
 * Simulates processes with keyed actors and a singleton on three servers, while single links are cut or delayed in one
 * or both directions. Each phase keeps its faults for long enough to check that ownership has settled.
 *
 * The invariants are that every shard comes to rest with one owner, that a keyed actor's snapshot is fresh or fails, and
 * that two processes never run the singleton together. As the manual assumes, clocks run at about the same speed, and a
 * stream's leader does not receive its followers' replies seconds late.
 */
import { assign, setup } from 'xstate';
import {
  type ActorSystem,
  createSystem,
  createVirtualWorld,
  defineActor,
  delay,
  keyed,
  singleton,
  task,
} from '../../../index.ts';
import type { NodeClock } from '../../../runtime/clock/virtualClock.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';
import { shardOf } from '../../../storage/distributed/layout.ts';
import type { MemoryBroker } from '../broker/broker.ts';
import { serverNumbers } from '../broker/network.ts';
import { numberedTokens } from '../durable/brokerScenario.ts';
// The runtime loads the storage lazily, and this module does so in advance.
import '../durable/deployment.ts';
import { memoryNetwork } from '../durable/memoryBroker.ts';

interface Process {
  readonly name: string;
  readonly clock: NodeClock;
  readonly broker: MemoryBroker;
  readonly shards: Set<string>;
  system?: ActorSystem;
  runsSingleton: boolean;
}

/** The number of each sender's last event. */
type Marks = Readonly<Record<string, number>>;

const shardCount = 4;
const phaseCount = 2;
/** The last claim must come within this time after the faults have changed. */
const settleMs = 15_000;
/** An idle owner needs this long to probe all of its shards, and so to notice any loss. */
const quietMs = 9_000;
const electionMs = 4_000;
/** After this time, a process leaves a server without a quorum, and TCP ends a connection that works in one direction. */
const giveUpMs = 4_000;
/** Longer delays on the way to the leader would exceed the timeouts of single requests. */
const storeDelayMaxMs = 150;

const tally = defineActor({
  name: 'tally',
  durable: { version: 1 },
  machine: setup({
    types: { context: {} as { marks: Marks }, events: {} as { type: 'mark'; sender: string; number: number } },
  }).createMachine({
    context: { marks: {} },
    on: {
      mark: {
        actions: assign({ marks: ({ context, event }) => ({ ...context.marks, [event.sender]: event.number }) }),
      },
    },
  }),
});

/** One key in each of two shards. The other shards stay idle, so that no commit shows that their owner is alive. */
const keys = [0, 1].flatMap((shard) => numberedTokens(20).find((key) => shardOf(key, { shardCount }) === shard) ?? []);

class LinkSimulation {
  readonly violations: string[] = [];
  readonly #network: ReturnType<typeof memoryNetwork>;
  readonly #onTrace: ((line: string) => void) | undefined;
  readonly #processes = new Set<Process>();
  readonly #acknowledged = new Map<string, Marks>();
  #startCount = 0;
  #lastClaimMs = 0;
  #snapshotCount = 0;
  #hasClients = true;

  constructor(seed: number, onTrace?: (line: string) => void) {
    this.#network = memoryNetwork(seed);
    this.#onTrace = onTrace;
    const { server } = this.#network;
    server.shardCount = shardCount;
    server.faults.latencyMs = this.#pick([1, 1, 10]);
  }

  #pick<T>(items: readonly T[]): T {
    return items[Math.floor(items.length * this.#network.random.fraction())] as T;
  }

  #trace(text: string): void {
    this.#onTrace?.(`${this.#network.clock.elapsed().toFixed(0)} ms: ${text}`);
  }

  #expect(isTrue: boolean, violation: string): void {
    if (!isTrue) this.violations.push(`at ${this.#network.clock.elapsed().toFixed(0)} ms: ${violation}`);
  }

  #definePoller(process: Process) {
    const poll = (_: unknown, signal: AbortSignal): Promise<never> => {
      const rival = [...this.#processes].find((other) => other !== process && other.runsSingleton);
      this.#expect(rival === undefined, `${process.name} runs the singleton beside ${rival?.name}`);
      process.runsSingleton = true;
      signal.addEventListener('abort', () => Object.assign(process, { runsSingleton: false }));
      return new Promise(() => {});
    };
    return defineActor({
      name: 'poller',
      durable: { version: 1 },
      restore: { idempotent: true },
      machine: setup({ actors: { poll: task() } }).createMachine({ invoke: { src: 'poll' } }),
      effects: () => ({ poll }),
    });
  }

  #start(serverNumber: number = this.#pick(serverNumbers)): void {
    const { clock: timeline, random, connect } = this.#network;
    const name = `p${++this.#startCount}`;
    const write = (event: string, fields: Readonly<Record<string, unknown>> = {}): void => {
      if (!this.#processes.has(process)) return;
      this.#trace(`${name} ${event} ${JSON.stringify(fields)}`);
      if (event !== 'ownership_changed' || !String(fields.unit).endsWith(tally.name)) return;
      if (fields.change === 'acquired') this.#lastClaimMs = timeline.elapsed();
      if (fields.change === 'acquired' || fields.change === 'resumed') process.shards.add(String(fields.partition));
      else process.shards.delete(String(fields.partition));
    };
    const log = { ...silentLog, info: write, warn: write, error: write };
    const { world } = createVirtualWorld({ name, seed: random.fork(name).seed, clock: timeline, log });
    const clock = world.clock as NodeClock;
    const broker = Object.assign(connect(clock), { serverNumber });
    const process: Process = { name, clock, broker, shards: new Set(), runsSingleton: false };
    this.#processes.add(process);
    // Most processes stay on their server, because ownership must settle without the help of a working route.
    if (this.#network.server.happens(1 / 4))
      broker.onPeerUnreachable = () => {
        broker.onPeerUnreachable = undefined;
        this.#move(process);
      };
    this.#trace(`${name} starts on the server ${serverNumber}`);
    const children = [keyed(tally), singleton(this.#definePoller(process))];
    const options = { children, namespace: '', world: { ...world, broker }, attributeErrors: false, metered: false };
    createSystem(options).then(
      (system) => {
        process.system = system;
        for (const key of keys) void Promise.all([this.#write(process, system, key), this.#read(process, system, key)]);
      },
      (error: unknown) => this.#expect(!this.#processes.has(process), `${name} failed to start: ${error}`),
    );
  }

  #kill(process: Process): void {
    this.#trace(`${process.name} dies`);
    process.broker.close();
    process.clock.halt();
    this.#processes.delete(process);
  }

  async #write({ name, clock }: Process, system: ActorSystem, key: string): Promise<void> {
    for (let number = 1; ; number++) {
      if (this.#hasClients && (await system.actor(tally, key).send({ type: 'mark', sender: name, number })))
        this.#acknowledged.set(key, { ...this.#acknowledged.get(key), [name]: number });
      await delay(clock, this.#pick([100, 700, 3_000]));
    }
  }

  async #read({ name, clock }: Process, system: ActorSystem, key: string): Promise<void> {
    for (; ; await delay(clock, this.#network.server.happens(1 / 20) ? 3_000 : 200)) {
      if (!this.#hasClients) continue;
      const acknowledged = Object.entries(this.#acknowledged.get(key) ?? {});
      // A snapshot may fail.
      const snapshot = await system
        .actor(tally, key)
        .snapshot()
        .catch(() => undefined);
      if (snapshot === undefined) continue;
      this.#snapshotCount++;
      const isFresh = acknowledged.every(([sender, number]) => (snapshot.context.marks[sender] ?? 0) >= number);
      this.#expect(isFresh, `a snapshot of ${key} in ${name} lacks an acknowledged event`);
    }
  }

  #breakLink(): void {
    const { server, clock, random } = this.#network;
    const { routes } = server;
    const from = this.#pick(serverNumbers);
    const [to = 0, third = 0] = serverNumbers.filter((number) => number !== from).sort(() => random.fraction() - 0.5);
    const { name, broker } = this.#pick([...this.#processes]);
    const direction = this.#pick(['uplink', 'downlink'] as const);
    const delayMs = Math.round(storeDelayMaxMs * random.fraction());
    const faults: Readonly<Record<string, () => unknown>> = {
      'the route closes': () => routes.close(from, to),
      'both routes close': () => [to, third].map((other) => routes.close(from, other)),
      'the route is cut in one direction': () => Object.assign(routes.link(from, to), { isCut: true }),
      'the route is delayed': () => Object.assign(routes.link(from, to), { delayMs }),
      [`the ${direction} of ${name} is delayed`]: () => Object.assign(broker[direction], { delayMs }),
      [`the ${direction} of ${name} is cut`]: () => {
        broker[direction].isCut = true;
        clock.after(giveUpMs, () => Object.assign(broker, { link: 'down' }));
      },
    };
    const [description, inject] = this.#pick([...Object.entries(faults), ...Object.entries(faults).slice(0, 3)]);
    this.#trace(`${description} (${from} to ${to})`);
    inject();
  }

  /** Elections continue until the leader reaches as many followers as any server does. */
  #electLeader(): void {
    const { routes } = this.#network.server;
    const reachOf = (number: number): number => serverNumbers.filter((other) => routes.connects(number, other)).length;
    for (const number of serverNumbers) if (reachOf(number) > reachOf(routes.leader)) routes.leader = number;
    this.#trace(`the server ${routes.leader} leads`);
  }

  /** Moves the processes that cannot reach the leader, as `QuorumWatch` does. Some know no other server, and stay. */
  #switchServers(): void {
    const { server } = this.#network;
    const { routes } = server;
    for (const process of this.#processes) {
      const { broker } = process;
      if (broker.link === 'down' || routes.connects(broker.serverNumber, routes.leader)) continue;
      const others = serverNumbers.filter((number) => number !== broker.serverNumber);
      if (others.every((other) => routes.isClosed(broker.serverNumber, other)) && server.happens(1 / 2)) continue;
      this.#move(process);
    }
  }

  #move({ name, broker }: Process): void {
    const { routes } = this.#network.server;
    if (broker.link === 'down') return;
    broker.link = 'down';
    broker.serverNumber = this.#pick(serverNumbers.filter((number) => routes.connects(number, routes.leader)));
    broker.link = 'majority';
    this.#trace(`${name} moves to the server ${broker.serverNumber}`);
  }

  /** Delays the heartbeats and requests between the two followers by seconds. */
  #congestFollowers(): void {
    const { server, random } = this.#network;
    const [one = 0, other = 0] = serverNumbers.filter((number) => number !== server.routes.leader);
    const link = server.happens(1 / 2) ? server.routes.link(one, other) : server.routes.link(other, one);
    link.delayMs = Math.round(5_000 * random.fraction());
    this.#trace(`the route between the followers is delayed by ${link.delayMs} ms`);
  }

  #heal(): void {
    this.#trace('all links work');
    this.#network.server.routes.heal();
    for (const { broker } of this.#processes) {
      broker.uplink.heal();
      broker.downlink.heal();
      broker.link = 'majority';
    }
  }

  /** Waits until no shard has been claimed for `quietMs`, and each has one owner among the connected processes. */
  async #expectSettled(): Promise<void> {
    const { clock, server } = this.#network;
    const startMs = clock.elapsed();
    const isQuiet = (): boolean => clock.elapsed() >= Math.max(startMs, this.#lastClaimMs) + quietMs;
    const connected = () => [...this.#processes].filter(({ broker }) => broker.reachesStreams);
    const ownedShards = () => connected().flatMap(({ shards }) => [...shards]);
    const hasOneOwnerEach = (): boolean =>
      connected().length === 0 || (ownedShards().length === shardCount && new Set(ownedShards()).size === shardCount);
    this.#hasClients = server.happens(1 / 3);
    while (!(isQuiet() && hasOneOwnerEach()) && clock.elapsed() < startMs + settleMs + quietMs)
      await clock.advance(500);
    this.#expect(isQuiet(), 'shards keep changing their owners');
    this.#expect(hasOneOwnerEach(), `the owned shards are [${ownedShards().sort()}]`);
    this.#hasClients = true;
  }

  async #runPhase(): Promise<void> {
    const { clock, random, server } = this.#network;
    await clock.advance(3_000 + 500 * random.fraction());
    for (let count = this.#pick([1, 1, 2]); count > 0; count--) this.#breakLink();
    if (this.#processes.size > 1 && server.happens(1 / 4)) this.#kill(this.#pick([...this.#processes]));
    if (this.#processes.size < 5 && server.happens(1 / 2)) this.#start();
    await clock.advance(electionMs);
    this.#electLeader();
    this.#switchServers();
    // A process manager restarts a process whose start has not got through.
    for (const process of [...this.#processes].filter(({ system }) => system === undefined)) {
      this.#kill(process);
      this.#start(server.routes.leader);
    }
    if (server.happens(1 / 4)) this.#congestFollowers();
    await this.#expectSettled();
    this.#heal();
  }

  async run(): Promise<void> {
    for (let count = this.#pick([1, 2, 3, 3, 4]); count > 0; count--) this.#start();
    for (let phase = 0; phase < phaseCount; phase++) await this.#runPhase();
    await this.#expectSettled();
    const processes = [...this.#processes];
    this.#expect(this.#snapshotCount > 0 && this.#acknowledged.size > 0, 'the clients made no progress');
    this.#expect(
      processes.some(({ runsSingleton }) => runsSingleton),
      'no process runs the singleton',
    );
    for (const process of processes) this.#kill(process);
  }
}

/** Returns the violated invariants. */
export const simulateLinks = async (seed: number, onTrace?: (line: string) => void): Promise<readonly string[]> => {
  const simulation = new LinkSimulation(seed, onTrace);
  await simulation.run();
  return simulation.violations;
};
