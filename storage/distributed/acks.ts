/**
 * Write acknowledgements that two processes receive: the owner that commits a record, and the process that sent the
 * event. The owner can therefore send its reply while the write is in flight, and the sender accepts the reply once the
 * server has acknowledged the write. This saves a network hop.
 */
import type { Clock } from '../../timing/clock.ts';
import { type Broker, BrokerError, type IncomingMessage, type Subscription } from '../broker.ts';

/** Maximum number of buffered acknowledgements that arrived before a caller began to wait for them. */
const earlyAcksMax = 256;

export class AckReceiver {
  readonly #broker: Broker;
  readonly #prefix: string;
  readonly #clock: Clock;
  readonly #subscriptions: readonly Subscription[];
  readonly #resolversByName = new Map<string, (ack: Uint8Array) => void>();
  readonly #earlyAcks = new Map<string, Uint8Array>();

  constructor(broker: Broker, baseSubject: string, processId: string, clock: Clock) {
    this.#broker = broker;
    this.#prefix = `${baseSubject}.stored.`;
    this.#clock = clock;
    this.#subscriptions = [`${processId}.*.*`, `*.${processId}.*`].map((names) =>
      broker.subscribe(this.subjectOf(names), (message) => this.#receive(message)),
    );
  }

  /** Returns the acknowledgement subject of a write, whose `name` is `<owner>.<waiting process>.<write>`. */
  subjectOf(name: string): string {
    return this.#prefix + name;
  }

  /** Resolves with the sequence number of the write. @throws BrokerError as `Stream.append` does */
  async waitForAck(name: string, timeoutMs: number): Promise<number> {
    const ack = this.#earlyAcks.get(name) ?? (await this.#wait(name, timeoutMs));
    this.#earlyAcks.delete(name);
    return this.#broker.readAck(ack);
  }

  close(): void {
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
  }

  #wait(name: string, timeoutMs: number): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const timer = this.#clock.after(timeoutMs, () => {
        this.#resolversByName.delete(name);
        reject(new BrokerError('timeout', `the server did not acknowledge a write within ${timeoutMs} ms`));
      });
      this.#resolversByName.set(name, (ack) => {
        this.#clock.cancel(timer);
        this.#resolversByName.delete(name);
        resolve(ack);
      });
    });
  }

  #receive({ subject, data }: IncomingMessage): void {
    const name = subject.slice(this.#prefix.length);
    const resolve = this.#resolversByName.get(name);
    if (resolve !== undefined) {
      resolve(data);
      return;
    }
    this.#earlyAcks.set(name, data);
    if (this.#earlyAcks.size > earlyAcksMax) this.#earlyAcks.delete(this.#earlyAcks.keys().next().value ?? '');
  }
}
