/** Implements `RemoteRef`: ordered requests, and one subscription that all observers of the reference share. */
import { type AnyEventObject, matchesState, type StateValue, type Subscription } from 'xstate';
import type { WireView } from '../../protocol/keyed/messages.ts';
import { remoteRequestOptions } from '../../protocol/libraryOptions.ts';
import { refuseUnknownOptions } from '../../protocol/optionNames.ts';
import { markHandled } from '../../timing/promises.ts';
import { EventRequest } from './eventRequest.ts';
import { type Listener, Observers } from './observers.ts';
import { toRequestBody } from './requestBody.ts';
import { HttpError } from './responses.ts';
import { sleep } from './retry.ts';
import { readState } from './stateReads.ts';
import type { Subscriptions } from './subscriptions.ts';
import { type ActorAddress, actorPath, type Fetch } from './transport.ts';
import type { RemoteOutcome, RemoteRequestOptions, RemoteView } from './types.ts';

const defaultTimeoutMs = 30_000;
const idBytes = 16;

type Snapshot = RemoteView | null;

const toRemoteView = (view: WireView): RemoteView =>
  Object.defineProperty({ ...view, tags: new Set(view.tags) }, 'matches', {
    value: (state: StateValue) => matchesState(state, view.value as StateValue),
  }) as unknown as RemoteView;

/** Returns a random request id. `crypto.randomUUID` is not used, because pages served over plain HTTP lack it. */
const randomId = (): string =>
  Array.from(crypto.getRandomValues(new Uint8Array(idBytes)), (byte) => byte.toString(16).padStart(2, '0')).join('');

export class RemoteActorRef {
  readonly #address: ActorAddress;
  readonly #fetch: Fetch;
  readonly #subscriptions: Subscriptions;
  readonly #observers = new Observers<Snapshot>();
  #lastRequest: Promise<unknown> = Promise.resolve();
  #unsubscribe: (() => void) | undefined;
  #snapshot: Snapshot | undefined;
  #snapshotJson: string | undefined;
  #error: unknown;

  constructor(address: ActorAddress, fetch: Fetch, subscriptions: Subscriptions) {
    this.#address = address;
    this.#fetch = fetch;
    this.#subscriptions = subscriptions;
  }

  readonly request = async (event: AnyEventObject, options: RemoteRequestOptions = {}): Promise<RemoteOutcome> => {
    refuseUnknownOptions('request', options, remoteRequestOptions);
    return this.#write('POST', event, options);
  };

  readonly create = (input?: unknown): Promise<RemoteOutcome> => this.#write('PUT', { input }, {});

  async #write(method: 'POST' | 'PUT', payload: object, options: RemoteRequestOptions): Promise<RemoteOutcome> {
    const { id = randomId(), withinMs = defaultTimeoutMs } = options;
    // Construct `Headers` here so that an invalid request ID throws at once. The same error from `fetch` would be
    // mistaken for a network error and retried.
    const headers = Object.fromEntries(new Headers({ 'content-type': 'application/json', 'idempotency-key': id }));
    const body = toRequestBody(payload);
    const abortController = new AbortController();
    const { signal } = abortController;
    const request = new EventRequest(() => this.#fetch(actorPath(this.#address), { method, headers, body, signal }));
    const pendingOutcome = this.#lastRequest.then(() => request.run(signal));
    // The next request waits for this one whether it succeeds or not. A rejection reaches this call's caller below.
    this.#lastRequest = Promise.allSettled([pendingOutcome]);
    try {
      const wireOutcome = await Promise.race([pendingOutcome, sleep(withinMs, signal)]);
      const { cause } = request;
      if (wireOutcome === undefined) return { outcome: 'unknown', id, ...(cause !== undefined && { cause }) };
      const { view, ...result } = wireOutcome;
      return { ...result, ...(view && { view: toRemoteView(view) }) } as RemoteOutcome;
    } finally {
      abortController.abort();
    }
  }

  readonly send = (event: AnyEventObject): Promise<boolean> =>
    markHandled(
      this.request(event).then((result) => {
        if (result.outcome === 'handled' || result.outcome === 'refused') return result.outcome === 'handled';
        const [status, code] = result.outcome === 'unknown' ? [504, 'SEND_UNCONFIRMED'] : [500, 'SEND_FAILED'];
        const message = `the outcome of the event '${event.type}' is '${result.outcome}'`;
        throw new HttpError(status, { error: { code, message, details: result } });
      }),
    );

  readonly peek = async (): Promise<Snapshot> => {
    const view = await readState(this.#fetch, this.#address);
    return view && toRemoteView(view);
  };

  readonly getSnapshot = (): Snapshot | undefined => {
    if (this.#error !== undefined) throw this.#error;
    return this.#snapshot;
  };

  readonly subscribe = (listener: Listener<Snapshot>): Subscription => {
    const observer = this.#observers.register(listener);
    this.#error = undefined;
    this.#unsubscribe ??= this.#subscriptions.add({
      ...this.#address,
      onState: (json) => this.#receive(json),
      onRejected: (error) => {
        this.#reset(error);
        this.#observers.error(error);
      },
    });
    if (this.#snapshot !== undefined) observer.next(this.#snapshot);
    return {
      unsubscribe: () => {
        if (this.#observers.delete(observer) && this.#observers.size === 0) this.#reset(undefined);
      },
    };
  };

  #receive(json: string): void {
    if (json === this.#snapshotJson) return;
    const view = JSON.parse(json) as WireView | null;
    this.#snapshotJson = json;
    this.#snapshot = view && toRemoteView(view);
    this.#observers.next(this.#snapshot);
  }

  /**
   * Ends the subscription and clears the cached state, which the user may no longer be allowed to see by the next
   * subscription.
   */
  #reset(error: unknown): void {
    const unsubscribe = this.#unsubscribe;
    this.#unsubscribe = undefined;
    this.#error = error;
    this.#snapshot = undefined;
    this.#snapshotJson = undefined;
    unsubscribe?.();
  }
}
