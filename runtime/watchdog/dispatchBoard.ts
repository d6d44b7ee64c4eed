/**
 * Shared memory that tells the watchdog thread which dispatch of a durable actor is running. Unlike the activity board, it
 * identifies the event exactly, so that the event can be quarantined.
 *
 * A watch is the registration of one keyed definition or singleton with the watchdog. A token is an encoded actor key.
 */
import type { HungDispatch } from '../../storage/actorStorage.ts';

const headerIndexes = { watch: 0, count: 1, length: 2, isDebugged: 3 };
const headerFieldCount = Object.keys(headerIndexes).length;
const headerBytes = headerFieldCount * Int32Array.BYTES_PER_ELEMENT;
const descriptionBytes = 512;

export class DispatchBoard {
  readonly shared: SharedArrayBuffer;
  readonly #ints: Int32Array;
  readonly #description: Buffer;

  constructor(sharedMemory = new SharedArrayBuffer(headerBytes + descriptionBytes)) {
    this.shared = sharedMemory;
    this.#ints = new Int32Array(sharedMemory, 0, headerFieldCount);
    this.#description = Buffer.from(sharedMemory, headerBytes);
  }

  enter(watchId: number, token: string, eventId: string, eventType: string, isDebugged: boolean): void {
    this.#ints[headerIndexes.length] = this.#description.write(`${token} ${eventId} ${eventType}`);
    this.#ints[headerIndexes.isDebugged] = isDebugged ? 1 : 0;
    Atomics.add(this.#ints, headerIndexes.count, 1);
    Atomics.store(this.#ints, headerIndexes.watch, watchId);
  }

  leave(): void {
    Atomics.store(this.#ints, headerIndexes.watch, 0);
  }

  /** The id under which the running actor's definition is registered with the watchdog, or 0 between dispatches. */
  get watch(): number {
    return Atomics.load(this.#ints, headerIndexes.watch);
  }

  /** The number of dispatches so far. */
  get count(): number {
    return Atomics.load(this.#ints, headerIndexes.count);
  }

  get isDebugged(): boolean {
    return Atomics.load(this.#ints, headerIndexes.isDebugged) === 1;
  }

  dispatch(): HungDispatch & { readonly eventType: string } {
    const text = this.#description.toString('utf8', 0, this.#ints[headerIndexes.length]);
    const [token = '', eventId = '', ...typeParts] = text.split(' ');
    return { token, eventId, eventType: typeParts.join(' ') };
  }
}
