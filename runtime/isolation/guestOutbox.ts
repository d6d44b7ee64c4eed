/**
 * The guest's half of a singleton's transactional outbox. Messages and blocking calls reach the host over separate channels,
 * in any order. The events that a dispatch sends to durable actors therefore wait here, and go to the host in the same
 * blocking call as the dispatch's state. The host then commits both or neither.
 */
import type { AnyEventObject } from 'xstate';
import { finishedKey } from '../durable/state/finished.ts';
import { encodeValue, isStorable } from '../durable/state/values.ts';
import { callHost } from './guestWorld.ts';
import type { GuestPort, OutboxSend, SyncCall } from './messages.ts';

export class GuestOutbox {
  /** The guest's store must use this port. */
  readonly port: GuestPort;
  readonly #stateKeys: readonly unknown[];
  #pending: OutboxSend[] = [];

  constructor(id: string, port: GuestPort) {
    this.#stateKeys = [`actor.${id}`, finishedKey(id)];
    const call: GuestPort['call'] = (syncCall) => {
      if (this.#pending.length === 0 || !this.#writesState(syncCall)) return port.call(syncCall);
      const result = port.call({ ...syncCall, dispatchSends: this.#pending });
      if ('value' in result) this.#pending = [];
      return result;
    };
    this.port = { ...port, call };
  }

  #writesState({ port, method, args: [keyOrEntries] }: SyncCall): boolean {
    if (port !== 'store' || method === 'get' || method === 'keys') return false;
    const keys = method === 'putAll' ? Object.keys(keyOrEntries as object) : [keyOrEntries];
    return keys.some((key) => this.#stateKeys.includes(key));
  }

  /** Whether the receiver is durable and the event can be stored. */
  accepts(id: string, event: AnyEventObject): boolean {
    return (
      isStorable(event) && callHost(this.port, { port: 'router', method: 'lastingPlace', args: [id] }) !== undefined
    );
  }

  add(call: number, id: string, event: AnyEventObject, isInDispatch: boolean): void {
    const send = { call, id, encodedEvent: encodeValue(event, 'event') };
    if (isInDispatch) this.#pending.push(send);
    // A task's event also takes a blocking call, so that the event of a later dispatch cannot overtake it.
    else callHost(this.port, { port: 'outbox', method: 'send', args: [send] });
  }

  /** Ends a successful dispatch, which may not have written a state. */
  flush(): void {
    if (this.#pending.length === 0) return;
    callHost(this.port, { port: 'outbox', method: 'send', args: [], dispatchSends: this.#pending.splice(0) });
  }

  /** Ends a failed dispatch, and returns the events that are not sent. */
  discard(): readonly OutboxSend[] {
    return this.#pending.splice(0);
  }
}
