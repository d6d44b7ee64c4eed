/** Translates the messages and headers of nats.js to those of the broker port. */
import type { StoredMsg } from '@nats-io/jetstream';
import { errors, type Msg, type MsgHdrs, headers as natsHeaders } from 'nats';
import { mayHaveHeader } from '../../bus/nats/natsPrivate.ts';
import type { IncomingMessage, MessageHeaders, StoredMessage } from '../broker.ts';
import { sequenceOf, storedMsOf } from './streamReader.ts';

export const toNatsHeaders = (fields: MessageHeaders = {}): MsgHdrs => {
  const headers = natsHeaders();
  for (const name in fields) headers.set(name, fields[name] ?? '');
  return headers;
};

const fromNatsHeaders = (headers: MsgHdrs | undefined): MessageHeaders =>
  Object.fromEntries(headers?.keys().map((name) => [name, headers.get(name)]) ?? []);

export const fromLeaderReply = (message: StoredMsg | null): StoredMessage | undefined =>
  message === null ? undefined : toStoredMessage(message, message.header, message.time.getTime());

export const toStoredMessage = (
  { seq, subject, data }: Pick<StoredMessage, 'seq' | 'subject' | 'data'>,
  headers: MsgHdrs | undefined,
  storedMs: number,
): StoredMessage => ({
  seq,
  subject,
  data,
  storedMs,
  header: (name) => headers?.get(name) || undefined,
  headers: () => fromNatsHeaders(headers),
});

/** Wraps a nats.js message and parses its metadata lazily, because a scan may visit millions of messages. */
export class DeliveredMessage implements StoredMessage, IncomingMessage {
  readonly #message: Msg;

  constructor(message: Msg) {
    this.#message = message;
  }

  get seq(): number {
    return sequenceOf(this.#message);
  }

  get subject(): string {
    return this.#message.subject;
  }

  get data(): Uint8Array {
    return this.#message.data;
  }

  get storedMs(): number {
    return storedMsOf(this.#message);
  }

  header(name: string): string | undefined {
    return (mayHaveHeader(this.#message, name) && this.#message.headers?.get(name)) || undefined;
  }

  headers(): MessageHeaders {
    return fromNatsHeaders(this.#message.headers);
  }

  respond(data?: Uint8Array): void {
    try {
      this.#message.respond(data);
    } catch (error) {
      // After the connection has closed, the requester times out and retries with the next owner.
      if (!(error instanceof errors.ClosedConnectionError)) throw error;
    }
  }
}
