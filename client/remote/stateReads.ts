/** Reads states from the URLs of their actors: once for `peek`, or whenever a shared stream reports a change. */
import type { WireView } from '../../protocol/keyed/messages.ts';
import { HttpError, isView, readJsonBody } from './responses.ts';
import { type ActorAddress, actorPath, type Fetch } from './transport.ts';

const readTimeoutMs = 30_000;
/**
 * A browser allows six HTTP/1.1 connections per host. Three parallel reads leave one for the event stream and two for
 * the page.
 */
const concurrentReadsMax = 3;

/** @throws HttpError; the error of `fetch` if the server is unreachable */
export const readState = async (fetch: Fetch, address: ActorAddress): Promise<WireView | null> => {
  const response = await fetch(actorPath(address), { headers: {}, signal: AbortSignal.timeout(readTimeoutMs) });
  const body = await readJsonBody(response);
  if (response.ok && isView(body)) return body;
  const error = new HttpError(response.status, body, response.headers);
  if (error.code === 'NO_STATE') return null;
  throw error;
};

/** Runs one read of an actor at a time, so that its states stay in order. A waiting read is replaced by a newer one. */
export class ReadQueue {
  readonly #queuedReads = new Map<ActorAddress, () => Promise<void>>();
  readonly #activeReads = new Set<ActorAddress>();

  add(address: ActorAddress, read: () => Promise<void>): void {
    this.#queuedReads.set(address, read);
    this.#startReads();
  }

  #startReads(): void {
    for (const [address, read] of this.#queuedReads) {
      if (this.#activeReads.size >= concurrentReadsMax) return;
      if (this.#activeReads.has(address)) continue;
      this.#queuedReads.delete(address);
      this.#activeReads.add(address);
      void read().finally(() => {
        this.#activeReads.delete(address);
        this.#startReads();
      });
    }
  }
}
