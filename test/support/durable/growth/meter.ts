/** Counts what a process reads, writes and does in each turn of its event loop, in virtual time. */
import type { NodeClock } from '../../../../runtime/clock/virtualClock.ts';
import type { Broker } from '../../../../storage/broker.ts';
import type { Store } from '../../../../storage/store.ts';
import type { Clock } from '../../../../timing/clock.ts';

/** The time that passes for each handler, store call and row, so that time slices end as they do on a real clock. */
const msPerWork = 0.25;
/** The virtual time between two turns. It is a power of two, so that sums are exact. */
const turnMs = 1 / 64;

/** This entry lists the ids of the latest 1,000 dead letters. It would only seem to grow, because the stores are smaller. */
const isCapped = (key: unknown): boolean => typeof key === 'string' && key.startsWith('letters.');

const sizeOf = (value: unknown): number => {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length;
  if (typeof value !== 'object' || value === null) return typeof value === 'number' ? 8 : 0;
  const parts =
    value instanceof Map
      ? [...value.values()]
      : Object.entries(value).flatMap(([key, part]) => (isCapped(key) ? [] : [part]));
  return parts.reduce((sum: number, part) => sum + sizeOf(part), 0);
};

/** Returns an object whose method calls pass through `around`. */
const intercept = <T extends object>(
  target: T,
  around: (name: string, args: unknown[], call: (...args: unknown[]) => unknown) => unknown,
  wrapField = (_name: string, value: unknown): unknown => value,
): T =>
  new Proxy(target, {
    get: (_, property) => {
      const [name, value] = [String(property), Reflect.get(target, property)];
      if (typeof value !== 'function') return wrapField(name, value);
      return (...args: unknown[]) => around(name, args, value.bind(target));
    },
  });

const noCosts = () => ({ bytesRead: 0, bytesWritten: 0, flushes: 0, workPerTurn: 0 });

export class Meter {
  costs = noCosts();
  /** Like a real clock, it runs all timers of one millisecond in the same turn. */
  readonly clock: Clock;
  readonly #base: NodeClock;
  #workMs = 0;
  #turn = { atMs: -1, work: 0 };

  constructor(base: NodeClock) {
    this.#base = base;
    const delayToTickMs = (delayMs: number) =>
      delayMs === 0 ? turnMs : Math.ceil(base.elapsed() + delayMs) - base.elapsed();
    this.clock = {
      now: () => base.now() + this.#workMs,
      elapsed: () => base.elapsed() + this.#workMs,
      after: (delayMs, run) => base.after(delayToTickMs(delayMs), run),
      cancel: (timer) => base.cancel(timer),
      soon: (run) => base.soon(run),
      immediate: (run) => void base.after(turnMs, run),
    };
  }

  reset(): void {
    this.costs = noCosts();
  }

  readonly work = (amount = 1): void => {
    const atMs = this.#base.elapsed();
    if (this.#turn.atMs !== atMs) this.#turn = { atMs, work: 0 };
    this.#turn.work += amount;
    this.#workMs += amount * msPerWork;
    this.costs.workPerTurn = Math.max(this.costs.workPerTurn, this.#turn.work);
  };

  #noteRead<T>(value: T): T {
    this.costs.bytesRead += sizeOf(value);
    return value;
  }

  #noteWrite(args: unknown): void {
    this.costs.bytesWritten += sizeOf(args);
    this.costs.flushes++;
  }

  *#notePages(pages: Iterable<unknown>): Iterable<unknown> {
    for (const page of pages) yield this.#noteRead(page);
  }

  /** Reading a record counts as work, because decoding it and starting its machine follow. */
  wrapStore(store: Store): Store {
    const around: Parameters<typeof intercept>[1] = (name, args, call) => {
      const result = call(...args);
      if (name === 'keysBetween') return this.#notePages(result as Iterable<unknown>);
      if (isCapped(args[0])) return result;
      if (/^(put|delete|write)/.test(name)) this.#noteWrite(args);
      else if (/^(get|next|keys|last)/.test(name)) this.#noteRead(result);
      if (name.startsWith('get') && String(args[0]).startsWith('keyed.')) this.work();
      return result;
    };
    return intercept(store, around, (name, value) =>
      name === 'dueIndex' ? intercept(value as object, around) : value,
    );
  }

  wrapBroker(broker: Broker): Broker {
    const aroundStream: Parameters<typeof intercept>[1] = (name, args, call) => {
      if (name === 'scan')
        return call(args[0], (message: unknown) => (args[1] as CallableFunction)(this.#noteRead(message)));
      if (/^(append|replaceAll)/.test(name)) this.#noteWrite(args[0]);
      const result = call(...args);
      return result instanceof Promise ? result.then((value) => this.#noteRead(value)) : result;
    };
    return intercept(broker, (name, args, call) =>
      name === 'stream' ? intercept(call(...args) as object, aroundStream) : call(...args),
    );
  }
}
