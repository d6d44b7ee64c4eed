/** The one consumer of a table. It moves between processes, dies with them, dawdles and abandons batches. */
import { type ActorSystem, delay } from '../../../../index.ts';
import { type Deferred, deferred } from '../../../../timing/promises.ts';
import type { Incarnation, Program, Surroundings } from '../simulation/service.ts';
import type { Order } from './application.ts';
import type { Commits } from './commits.ts';
import { chance, pick } from './draws.ts';
import { type Batch, type Call, describeChange, type Table } from './table.ts';

export interface OrderProgram extends Program {
  readonly release: Order;
}

export interface Behaviour {
  /** After this many batches, the consumer pauses. */
  readonly batches: number;
  /** Whether it ends its call for that pause, or holds on to the next batch. */
  readonly pause: 'exit' | 'hold';
  readonly isErratic: boolean;
}

export const steady: Behaviour = { batches: Number.POSITIVE_INFINITY, pause: 'hold', isErratic: false };

interface RunningCall extends Call {
  readonly host: Incarnation<OrderProgram>;
  readonly abort: AbortController;
}

const reconnectMs = 100;

export class Consumer {
  /** Receives each batch that is applied. */
  onBatch: ((batch: Batch) => void) | undefined;
  /** Whether the consumer has received a batch, and is holding it. */
  isHolding = false;
  /** The calls that have not ended yet, including those that the consumer has left. */
  readonly #calls = new Set<RunningCall>();
  readonly #surroundings: Surroundings;
  readonly #table: Table;
  readonly #commits: Commits;
  readonly #listHosts: () => readonly Incarnation<OrderProgram>[];
  #behaviour: Behaviour = { ...steady, batches: 0, pause: 'exit' };
  #call: RunningCall | undefined;
  #behaviourChange: Deferred<void> = deferred();

  constructor(
    surroundings: Surroundings,
    table: Table,
    commits: Commits,
    listHosts: () => readonly Incarnation<OrderProgram>[],
  ) {
    this.#surroundings = surroundings;
    this.#table = table;
    this.#commits = commits;
    this.#listHosts = listHosts;
  }

  /** Whether a call has outlived its signal in a live process. */
  get hasStuckCall(): boolean {
    return [...this.#calls].some(({ abort, host }) => abort.signal.aborted && !host.hasEnded);
  }

  behave(behaviour: Behaviour): void {
    this.#surroundings.trace('consumer', behaviour);
    this.#behaviour = behaviour;
    this.#wake();
    if (this.#hasExited) this.restart();
    else this.connect();
  }

  get #hasExited(): boolean {
    return this.#behaviour.batches === 0 && this.#behaviour.pause === 'exit';
  }

  /** Ends the current call, and continues from the stored cursor. */
  restart(limit?: number): void {
    this.#leaveCall();
    this.connect(limit);
  }

  #leaveCall(): void {
    this.#call?.abort.abort();
    this.#call = undefined;
    this.isHolding = false;
    this.#wake();
  }

  #wake(): void {
    this.#behaviourChange.resolve();
    this.#behaviourChange = deferred();
  }

  /** Starts a call, unless one is running in a live process. */
  connect(chosenLimit?: number): void {
    if (this.#call?.host.hasEnded) this.#leaveCall();
    const { random, trace } = this.#surroundings;
    const hosts = this.#listHosts();
    if (this.#call !== undefined || this.#hasExited || hosts.length === 0) return;
    const host = pick(random, hosts);
    const limit = chosenLimit ?? pick(random, this.#table.rows.size > 100 ? [100, 500] : [1, 1, 2, 3, 500]);
    const call = {
      host,
      release: host.program.release,
      limit,
      readFrom: this.#commits.now,
      abort: new AbortController(),
    };
    trace('consumer calls in', host.name, { limit });
    this.#call = call;
    this.#table.isCurrent = false;
    this.#calls.add(call);
    void this.#run(call, host.system as ActorSystem);
  }

  #isActive(call: RunningCall): boolean {
    return this.#call === call && !call.host.hasEnded;
  }

  async #run(call: RunningCall, system: ActorSystem): Promise<void> {
    const { clock, random, violated } = this.#surroundings;
    const { host, release, limit, abort } = call;
    const options = {
      after: this.#table.cursor,
      limit,
      everyMs: pick(random, [200, 500, 1_000]),
      signal: abort.signal,
    };
    try {
      let hasLeft = false;
      for await (const batch of system.changes(release, options)) {
        hasLeft = !(await this.#consume(batch, call));
        if (hasLeft) break;
      }
      if (!hasLeft && this.#isActive(call) && host.system !== undefined) violated('the feed has ended by itself');
    } catch (error) {
      if (!host.hasEnded) violated(`the feed has thrown ${error instanceof Error ? error.stack : error}`);
    }
    this.#calls.delete(call);
    if (this.#call === call) this.#call = undefined;
    clock.after(reconnectMs, () => this.connect());
  }

  /** Returns whether the call continues. */
  async #consume(batch: Batch, call: RunningCall): Promise<boolean> {
    const { clock, random, trace } = this.#surroundings;
    const receivedAt = this.#commits.now;
    const happens = (probability: number): boolean => this.#behaviour.isErratic && chance(random, probability);
    if (happens(0.3)) await delay(clock, 1_000 * random.fraction() ** 2);
    while (this.#behaviour.batches === 0 && this.#isActive(call)) {
      this.isHolding = true;
      await this.#behaviourChange.promise;
    }
    if (!this.#isActive(call)) return false;
    this.isHolding = false;
    if (happens(0.05)) return false;
    const { changes, pass, endsPass, isCurrent } = batch;
    trace(
      'batch',
      { pass, endsPass, isCurrent },
      ...changes.map((one) => `${one.id.slice(0, 8)}=${describeChange(one)}`),
    );
    this.#table.apply(batch, call);
    this.onBatch?.(batch);
    if (isCurrent) call.readFrom = receivedAt;
    this.#behaviour = { ...this.#behaviour, batches: this.#behaviour.batches - 1 };
    return !this.#hasExited && !happens(0.05);
  }
}
