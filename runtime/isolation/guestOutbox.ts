/**
 * The transactional outbox of a singleton that runs in a thread or process (the guest). Asynchronous messages and
 * blocking calls reach the host over separate channels, in any order. Events for durable actors are therefore buffered
 * here, and attached to the blocking call that stores the new state, so that the host commits both or neither.
 */
import type { AnyEventObject } from 'xstate';
import { finishedKey } from '../core/state/finished.ts';
import { encodeValue, encodeWithSizeEstimate, isStorable } from '../core/state/values.ts';
import { callHost } from './guestWorld.ts';
import type { GuestPort, OutboxSend, SyncCall } from './messages.ts';

/** A storable event of this size is far below every limit, so the host need not check it. */
const smallEventBytes = 100_000;

export const isDurable = (port: GuestPort, id: string): boolean =>
  callHost(port, { port: 'router', method: 'lastingPlace', args: [id] }) !== undefined;

export class GuestOutbox {
  /** A wrapper of the guest's port that attaches the buffered events to state writes. The guest's store must use it. */
  readonly port: GuestPort;
  readonly #stateKeys: readonly unknown[];
  #bufferedSends: OutboxSend[] = [];
  /** Whether the host holds emitted events of the current dispatch, which it accepts together with the sends. */
  #hasEmitted = false;

  constructor(id: string, port: GuestPort) {
    this.#stateKeys = [`actor.${id}`, finishedKey(id)];
    const call: GuestPort['call'] = (syncCall) => {
      if (this.#isEmpty || !this.#writesState(syncCall)) return port.call(syncCall);
      const result = port.call({ ...syncCall, dispatchSends: this.#bufferedSends });
      if ('value' in result) this.take();
      return result;
    };
    this.port = { ...port, call };
  }

  get #isEmpty(): boolean {
    return this.#bufferedSends.length === 0 && !this.#hasEmitted;
  }

  #writesState({ port, method, args: [keyOrEntries] }: SyncCall): boolean {
    if (port !== 'store' || method === 'get' || method === 'keys') return false;
    const keys = method === 'putAll' ? Object.keys(keyOrEntries as object) : [keyOrEntries];
    return keys.some((key) => this.#stateKeys.includes(key));
  }

  /** @throws if the event could never reach its durable receiver, so that the sending dispatch fails */
  checkSendable(id: string, event: AnyEventObject): void {
    if (isStorable(event) && encodeWithSizeEstimate(event, 'event').bytesMax <= smallEventBytes) return;
    if (!isDurable(this.port, id)) return;
    // This throws for an unstorable event, which must not be copied. The host checks the exact size.
    encodeValue(event, 'event');
    callHost(this.port, { port: 'router', method: 'checkSendable', args: [id, event] });
  }

  /** Whether the receiver is durable and the event can be stored. */
  accepts(id: string, event: AnyEventObject): boolean {
    return isStorable(event) && isDurable(this.port, id);
  }

  add(callId: number, id: string, event: AnyEventObject, isInDispatch: boolean, trace: string | undefined): void {
    const send = { call: callId, id, encodedEvent: encodeValue(event, 'event'), trace };
    if (isInDispatch) this.#bufferedSends.push(send);
    // A task sent this event outside a dispatch. Forward it with a blocking call, so that later events cannot overtake
    // it.
    else callHost(this.port, { port: 'outbox', method: 'send', args: [send] });
  }

  /** @throws if the events cannot be stored, so that their dispatch fails */
  emit(events: readonly AnyEventObject[]): void {
    callHost(this.port, { port: 'outbox', method: 'emit', args: [events.map((event) => encodeValue(event, 'event'))] });
    this.#hasEmitted = true;
  }

  /** Sends the events that are still buffered after a successful dispatch, which happens if it wrote no state. */
  flush(): void {
    if (this.#isEmpty) return;
    callHost(this.port, { port: 'outbox', method: 'send', args: [], dispatchSends: this.take() });
  }

  /** Removes and returns the buffered events, because their dispatch has ended. */
  take(): readonly OutboxSend[] {
    this.#hasEmitted = false;
    return this.#bufferedSends.splice(0);
  }
}
