/** One simulated process of the bank, under a service manager that restarts it whenever it ends. */

import { type ActorSystem, createSystem, createVirtualWorld, type Log } from '../../../../index.ts';
import type { NodeClock } from '../../../../runtime/clock/virtualClock.ts';
import { silentLog } from '../../../../runtime/observability/log/log.ts';
import type { MemoryBroker } from '../../broker/broker.ts';
import type { BrokerFaults, LinkState } from '../../broker/brokerServer.ts';
import type { memoryNetwork } from '../memoryBroker.ts';
import { type Account, account, bankTree, rejectionMessage, watchedKey } from './bank.ts';

export interface Environment extends ReturnType<typeof memoryNetwork> {
  /** How the broker behaves between faults. */
  readonly baseline: BrokerFaults;
  readonly idleMs: number;
  /** The memory budget of each process, or undefined for the default. */
  readonly residentBytesMax: number | undefined;
  /** The streams that are deleted or rolled back right now. */
  readonly damagedStreams: Set<string>;
  /** These functions are called once, when a process next acquires a shard or a lease. */
  readonly onTakeover: (() => void)[];
  readonly onJobRun: (id: string) => string;
  readonly trace: (...words: readonly unknown[]) => void;
  readonly violated: (message: string) => void;
}

/** The time from one start of a process to its end. */
export interface Incarnation {
  readonly name: string;
  readonly clock: NodeClock;
  readonly broker: MemoryBroker;
  /** This field is set only while the process accepts work. */
  system?: ActorSystem | undefined;
  /** The last state of the watched account that this process's subscription has reported. */
  watched?: Account;
  hasEnded: boolean;
}

const restartMs = 500;

export class BankProcess {
  current: Incarnation;
  readonly #environment: Environment;
  readonly #name: string;
  #link: LinkState = 'majority';
  #starts = 0;
  #restarts = true;

  constructor(name: string, environment: Environment) {
    this.#name = name;
    this.#environment = environment;
    this.current = this.#start();
  }

  set link(link: LinkState) {
    this.#link = link;
    this.current.broker.link = link;
  }

  #start(): Incarnation {
    const { clock: timeline, random, connect, idleMs, residentBytesMax, onJobRun, trace, violated } = this.#environment;
    const name = `${this.#name}-${++this.#starts}`;
    // A handler may run again only if its uncommitted state has gone with the ownership of a shard.
    const handledIds = new Set<string>();
    const onHandled = (id: string): void => {
      if (handledIds.has(id) && !incarnation.hasEnded) violated(`${name} ran the handler of ${id} twice`);
      handledIds.add(id);
    };
    const log = this.#logOf(name, () => incarnation.hasEnded, handledIds);
    const { world } = createVirtualWorld({ name: this.#name, seed: random.fork(name).seed, clock: timeline, log });
    const clock = world.clock as NodeClock;
    const broker = connect(clock);
    broker.link = this.#link;
    const incarnation: Incarnation = { name, clock, broker, hasEnded: false };
    const tree = bankTree(clock, idleMs, onJobRun, onHandled);
    createSystem({ tree, world: { ...world, broker, residentBytesMax }, attributeErrors: false, metered: false }).then(
      (system) => {
        trace(name, 'is up');
        incarnation.system = system;
        system.actor(account, watchedKey).subscribe(({ context }) => {
          if (context.entries < (incarnation.watched?.entries ?? 0))
            violated(`the subscription in ${name} went backwards`);
          incarnation.watched = context;
        });
      },
      (error: unknown) => {
        trace(name, 'failed to start', String(error));
        this.#end(incarnation, restartMs);
      },
    );
    return incarnation;
  }

  #logOf(name: string, hasEnded: () => boolean, handledIds: Set<string>): Log {
    const { trace, violated, onTakeover } = this.#environment;
    const write = (event: string, fields: object = {}): void => {
      if (hasEnded()) return;
      trace(name, event, fields);
      if ('change' in fields && fields.change === 'acquired') for (const call of onTakeover.splice(0)) call();
      if ('change' in fields && fields.change === 'acquired') handledIds.clear();
      const crash = event === 'actor_crashed' ? JSON.stringify(fields) : undefined;
      if (crash?.includes(rejectionMessage) === false) violated(`an actor crashed in ${name}: ${crash}`);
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

  shutDown(): void {
    this.#restarts = false;
    this.kill(0);
  }

  #end(incarnation: Incarnation, downMs: number): void {
    if (incarnation.hasEnded) return;
    const { clock, broker } = incarnation;
    incarnation.hasEnded = true;
    incarnation.system = undefined;
    broker.close();
    clock.after(1, () => clock.halt());
    this.#environment.clock.after(downMs, () => {
      if (this.#restarts) this.current = this.#start();
    });
  }
}
