/**
 * Shared memory that tells the watchdog thread which dispatch of a durable actor is running. Unlike the activity board, it
 * identifies the event exactly, so that the event can be quarantined.
 *
 * A watch is the registration of one keyed definition or singleton with the watchdog. A token is an encoded actor key.
 */
import type { HungDispatch } from '../../storage/actorStorage.ts';

const cells = { watch: 0, count: 1, length: 2, isDebugged: 3 };
const cellCount = Object.keys(cells).length;
const headerBytes = cellCount * Int32Array.BYTES_PER_ELEMENT;
const descriptionBytes = 512;

export class DispatchBoard {
  readonly shared: SharedArrayBuffer;
  readonly #ints: Int32Array;
  readonly #description: Buffer;

  constructor(sharedMemory = new SharedArrayBuffer(headerBytes + descriptionBytes)) {
    this.shared = sharedMemory;
    this.#ints = new Int32Array(sharedMemory, 0, cellCount);
    this.#description = Buffer.from(sharedMemory, headerBytes);
  }

  enter(watchId: number, token: string, eventId: string, eventType: string, isDebugged: boolean): void {
    this.#ints[cells.length] = this.#description.write(`${token} ${eventId} ${eventType}`);
    this.#ints[cells.isDebugged] = isDebugged ? 1 : 0;
    Atomics.add(this.#ints, cells.count, 1);
    Atomics.store(this.#ints, cells.watch, watchId);
  }

  leave(): void {
    Atomics.store(this.#ints, cells.watch, 0);
  }

  /** The id under which the running actor's definition is registered with the watchdog, or 0 between dispatches. */
  get watch(): number {
    return Atomics.load(this.#ints, cells.watch);
  }

  /** The number of dispatches so far. */
  get count(): number {
    return Atomics.load(this.#ints, cells.count);
  }

  get isDebugged(): boolean {
    return Atomics.load(this.#ints, cells.isDebugged) === 1;
  }

  dispatch(): HungDispatch & { readonly eventType: string } {
    const text = this.#description.toString('utf8', 0, this.#ints[cells.length]);
    const [token = '', eventId = '', ...typeParts] = text.split(' ');
    return { token, eventId, eventType: typeParts.join(' ') };
  }
}
