/** One simulated process, under a service manager that restarts it whenever it ends. */

import { type ActorSystem, createSystem, createVirtualWorld, type Log } from '../../../../index.ts';
import type { NodeClock } from '../../../../runtime/clock/virtualClock.ts';
import { silentLog } from '../../../../runtime/observability/log/log.ts';
import type { Store } from '../../../../storage/store.ts';
import type { MemoryBroker } from '../../broker/broker.ts';
import type { BrokerFaults, LinkState } from '../../broker/brokerServer.ts';
import type { memoryNetwork } from '../memoryBroker.ts';

export interface Surroundings extends ReturnType<typeof memoryNetwork> {
  /** How the broker behaves between faults. */
  readonly baseline: BrokerFaults;
  /** The memory budget of each process, or undefined for the default. */
  readonly residentBytesMax: number | undefined;
  /** The streams that are deleted or rolled back right now. */
  readonly damagedStreams: Set<string>;
  /** These functions are called once, when a process next acquires a shard or a lease. */
  readonly onTakeover: (() => void)[];
  readonly trace: (...words: readonly unknown[]) => void;
  readonly violated: (message: string) => void;
}

/** What one incarnation runs. */
export interface Program {
  readonly tree: NonNullable<Parameters<typeof createSystem>[0]['tree']>;
  /** With a store, the process does not use the broker. */
  readonly store?: Store | undefined;
  readonly onLog?: (event: string, fields: object) => void;
  readonly onStart?: (system: ActorSystem) => void;
  readonly onEnd?: () => void;
}

/** The time from one start of a process to its end. */
export interface Incarnation<P extends Program = Program> {
  readonly name: string;
  readonly clock: NodeClock;
  readonly broker: MemoryBroker;
  readonly program: P;
  /** This field is set only while the process accepts work. */
  system?: ActorSystem | undefined;
  hasEnded: boolean;
}

type ProgramFactory<P> = (name: string, clock: NodeClock, hasEnded: () => boolean) => P;

const restartMs = 500;

export class Service<P extends Program = Program> {
  current: Incarnation<P>;
  readonly #surroundings: Surroundings;
  readonly #name: string;
  readonly #createProgram: ProgramFactory<P>;
  #link: LinkState = 'majority';
  #starts = 0;
  #restarts = true;

  constructor(name: string, surroundings: Surroundings, createProgram: ProgramFactory<P>) {
    this.#name = name;
    this.#surroundings = surroundings;
    this.#createProgram = createProgram;
    this.current = this.#start();
  }

  set link(link: LinkState) {
    this.#link = link;
    this.current.broker.link = link;
  }

  #start(): Incarnation<P> {
    const { clock: timeline, random, connect, residentBytesMax, trace } = this.#surroundings;
    const name = `${this.#name}-${++this.#starts}`;
    const log = this.#logOf(() => incarnation);
    const { world } = createVirtualWorld({ name: this.#name, seed: random.fork(name).seed, clock: timeline, log });
    const clock = world.clock as NodeClock;
    const broker = connect(clock);
    broker.link = this.#link;
    const program = this.#createProgram(name, clock, () => incarnation.hasEnded);
    const incarnation: Incarnation<P> = { name, clock, broker, program, hasEnded: false };
    const { tree, store } = program;
    const storage = store === undefined ? { broker } : { store };
    const options = { tree, world: { ...world, ...storage, residentBytesMax }, attributeErrors: false, metered: false };
    createSystem(options).then(
      (system) => {
        trace(name, 'is up');
        incarnation.system = system;
        program.onStart?.(system);
      },
      (error: unknown) => {
        trace(name, 'failed to start', String(error));
        this.#end(incarnation, restartMs);
      },
    );
    return incarnation;
  }

  #logOf(getIncarnation: () => Incarnation<P>): Log {
    const { trace, onTakeover } = this.#surroundings;
    const write = (event: string, fields: object = {}): void => {
      const { name, hasEnded, program } = getIncarnation();
      if (hasEnded) return;
      trace(name, event, fields);
      if ('change' in fields && fields.change === 'acquired') for (const call of onTakeover.splice(0)) call();
      program.onLog?.(event, fields);
    };
    return { ...silentLog, info: write, warn: write, error: write };
  }

  /** After the connection has closed, nothing that the process does has any effect, so it may free its resources. */
  kill(downMs: number): void {
    const { current } = this;
    const { system } = current;
    this.#end(current, downMs);
    void system?.stop({ withinMs: 0 });
  }

  stop(downMs: number): void {
    const { current } = this;
    void current.system?.stop().then(() => this.#end(current, downMs));
    current.system = undefined;
  }

  /** Ends the process without a restart. */
  shutDown(how: 'kill' | 'stop' = 'kill'): void {
    this.#restarts = false;
    this[how](0);
  }

  #end(incarnation: Incarnation<P>, downMs: number): void {
    if (incarnation.hasEnded) return;
    const { clock, broker, program } = incarnation;
    incarnation.hasEnded = true;
    incarnation.system = undefined;
    broker.close();
    program.onEnd?.();
    clock.after(1, () => clock.halt());
    this.#surroundings.clock.after(downMs, () => {
      if (this.#restarts) this.current = this.#start();
    });
  }
}
