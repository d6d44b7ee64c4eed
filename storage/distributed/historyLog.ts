/**
 * Stores the histories (past steps) of one kind of actor in a stream. Each message is a segment, which is a batch of
 * steps. Each actor has one subject, which ends with its token: the actor's encoded key.
 */
import type { Clock } from '../../timing/clock.ts';
import type { HistoryLog } from '../actorStorage.ts';
import { type Broker, type StoredMessage, type Stream, type StreamConfig, undefinedIfMissing } from '../broker.ts';
import type { MessageLocation } from './layout.ts';
import { readLatestMessage } from './provenRead.ts';
import { inParallel, readMessages } from './readAll.ts';

const concurrentReads = 16;

export class SharedHistoryLog implements HistoryLog {
  readonly #broker: Broker;
  readonly #clock: Clock;
  readonly #createsStream: boolean;
  readonly #config: StreamConfig;
  readonly #prefix: string;
  readonly #stream: Stream;
  #streamCreation: Promise<void> | undefined;

  /** @param options `createsStream` is false in a process that only reads */
  constructor(
    broker: Broker,
    { config, prefix }: MessageLocation,
    clock: Clock,
    options: { readonly createsStream: boolean },
  ) {
    this.#broker = broker;
    this.#clock = clock;
    this.#createsStream = options.createsStream;
    this.#config = config;
    this.#prefix = prefix;
    this.#stream = broker.stream(config.name);
  }

  async add(token: string, segment: Uint8Array): Promise<void> {
    await this.#ensureStream();
    await this.#stream.append({ subject: this.#prefix + token, data: segment });
  }

  async read(token: string, count = Number.POSITIVE_INFINITY): Promise<readonly Uint8Array[]> {
    const newest = Number.isFinite(count) ? await this.#readNewest(token, count) : undefined;
    return (newest ?? (await this.#readSegments(token, { headersOnly: false }))).map(({ data }) => data);
  }

  /** Returns undefined if all segments have to be read. A stream cannot be read backwards, so it lists them first. */
  async #readNewest(token: string, count: number): Promise<readonly StoredMessage[] | undefined> {
    if (count === 1) {
      const last = await readLatestMessage(this.#stream, this.#clock, this.#prefix + token).catch(undefinedIfMissing);
      return last && [last];
    }
    const listed = await this.#readSegments(token, { headersOnly: true });
    if (listed.length <= count) return undefined;
    const messages: StoredMessage[] = [];
    await inParallel(listed.slice(-count), concurrentReads, async ({ seq }) => {
      const message = await this.#stream.get(seq);
      if (message !== undefined) messages.push(message);
    });
    return messages.length === count ? messages.sort((a, b) => a.seq - b.seq) : undefined;
  }

  async removeAll(token: string): Promise<void> {
    const newest = await this.#stream.last(this.#prefix + token).catch(undefinedIfMissing);
    if (newest !== undefined) await this.#stream.purge(newest.subject, newest.seq);
  }

  async #readSegments(token: string, { headersOnly }: { headersOnly: boolean }): Promise<readonly StoredMessage[]> {
    await this.#ensureStream();
    const options = { clock: this.#clock, filter: this.#prefix + token, headersOnly };
    return (await readMessages(this.#stream, options).catch(undefinedIfMissing)) ?? [];
  }

  async #ensureStream(): Promise<void> {
    if (!this.#createsStream) return;
    this.#streamCreation ??= this.#broker.createStream(this.#config);
    await this.#streamCreation.catch((error: unknown) => {
      this.#streamCreation = undefined;
      throw error;
    });
  }
}
