/** One stream of the in-memory broker: JetStream's limits, compare-and-set and deduplication, without any network. */
import {
  type AppendCondition,
  BrokerError,
  type MessageHeaders,
  messageIdHeader,
  type NewMessage,
  type StoredMessage,
  type StreamConfig,
  type StreamState,
} from '../../../storage/broker.ts';

const duplicateWindowMs = 120_000;
const defaultFileBytes = 8_388_608;
/** Removed messages are retained for this long, because a lagging follower still has them. */
const followerLagMaxMs = 60_000;

/** Returns whether a subject matches a NATS filter with the wildcards `*` and `>`. */
export const matchesFilter = (filter: string, subject: string): boolean => {
  // The simulation calls this for every message and subscriber, so it allocates nothing.
  let position = 0;
  for (let index = 0; index < filter.length; index++) {
    const character = filter[index];
    if (character === '>') return position < subject.length;
    if (character === '*') while (position < subject.length && subject[position] !== '.') position++;
    else if (character !== subject[position++]) return false;
  }
  return position === subject.length;
};

/** Returns whether some subject matches both filters. */
export const overlaps = (leftFilter: string, rightFilter: string): boolean => {
  const left = leftFilter.split('.');
  const right = rightFilter.split('.');
  for (const [index, token] of left.entries()) {
    if (right[index] === undefined) return false;
    if (token === '>' || right[index] === '>') return true;
    if (token !== right[index] && token !== '*' && right[index] !== '*') return false;
  }
  return left.length === right.length;
};

export class LoggedMessage implements StoredMessage {
  readonly seq: number;
  readonly subject: string;
  readonly data: Uint8Array;
  readonly storedMs: number;
  /** When the message was appended and removed, on the monotonic clock. */
  readonly appendedMs: number;
  /** The number of the server's file that holds the message. */
  file = 0;
  removedMs = Number.POSITIVE_INFINITY;
  readonly #headers: MessageHeaders;

  constructor(seq: number, { subject, data, headers = {} }: NewMessage, storedMs: number, appendedMs: number) {
    this.seq = seq;
    this.subject = subject;
    this.data = data;
    this.storedMs = storedMs;
    this.appendedMs = appendedMs;
    this.#headers = headers;
  }

  header(name: string): string | undefined {
    return this.#headers[name] || undefined;
  }

  headers(): MessageHeaders {
    return this.#headers;
  }
}

export interface StreamHost {
  readonly fileBytes?: number | undefined;
  readonly onAppend?: ((message: NewMessage) => void) | undefined;
  now(): number;
  elapsed(): number;
}

export class StreamLog {
  config: StreamConfig;
  subjects: readonly string[];
  /** Consumers that wait for the next append. */
  readonly waiting = new Set<() => void>();
  readonly #host: StreamHost;
  readonly #messages = new Map<number, LoggedMessage>();
  readonly #bySubject = new Map<string, LoggedMessage[]>();
  readonly #byId = new Map<string, LoggedMessage>();
  readonly #removed: LoggedMessage[] = [];
  /** The last message of each subject that a newer one has displaced. The server does not record that on disk. */
  readonly #displaced = new Map<string, LoggedMessage>();
  #writtenBytes = 0;
  #lastSeq = 0;
  #bytes = 0;

  constructor(config: StreamConfig, host: StreamHost) {
    this.config = config;
    this.subjects = [config.subject];
    this.#host = host;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns the sequence number of an earlier message with the same id. @throws BrokerError if the append must fail */
  check(subject: string, { id, lastSeq, lastSubjectSeq }: AppendCondition): number | undefined {
    const { maxAgeMs = duplicateWindowMs, maxMessages = Number.POSITIVE_INFINITY, rejectsOverflow } = this.config;
    const earlier = id === undefined ? undefined : this.#byId.get(id);
    if (earlier && this.#host.elapsed() < earlier.appendedMs + Math.min(maxAgeMs, duplicateWindowMs))
      return earlier.seq;
    if (lastSeq !== undefined && lastSeq !== this.#lastSeq)
      throw new BrokerError('conflict', `wrong last sequence: ${this.#lastSeq}`);
    if (lastSubjectSeq !== undefined && lastSubjectSeq !== (this.last(subject)?.seq ?? 0))
      throw new BrokerError('conflict', `wrong last sequence: ${this.last(subject)?.seq ?? 0}`);
    if (rejectsOverflow && this.#messages.size >= maxMessages)
      throw new BrokerError('overflow', 'maximum messages exceeded');
    return undefined;
  }

  append(message: NewMessage, id?: string): number {
    const { maxPerSubject, maxMessages, maxBytes } = this.config;
    const withId = id === undefined ? message : { ...message, headers: { ...message.headers, [messageIdHeader]: id } };
    const logged = new LoggedMessage(++this.#lastSeq, withId, Math.floor(this.#host.now()), this.#host.elapsed());
    const ofSubject = [...(this.#bySubject.get(message.subject) ?? []), logged];
    this.#messages.set(logged.seq, logged);
    this.#bySubject.set(message.subject, ofSubject);
    this.#bytes += message.data.length;
    if (id !== undefined) this.#byId.set(id, logged);
    this.#writtenBytes += message.data.length;
    logged.file = Math.floor(this.#writtenBytes / (this.#host.fileBytes ?? defaultFileBytes));
    for (const displaced of maxPerSubject === undefined ? [] : ofSubject.slice(0, -maxPerSubject)) {
      this.remove(displaced.seq);
      this.#displaced.set(displaced.subject, displaced);
    }
    this.#discardWhile(
      () => this.#messages.size > (maxMessages ?? this.#messages.size) || this.#bytes > (maxBytes ?? this.#bytes),
    );
    this.#host.onAppend?.(message);
    for (const wake of [...this.waiting]) wake();
    return logged.seq;
  }

  /** After a crash, a displaced message returns if its successors were removed and its file still exists. */
  recover(): void {
    const messages = [...this.#messages.values()];
    const files = new Set(messages.map(({ file }) => file));
    for (const [subject, message] of this.#displaced) {
      if (this.#bySubject.has(subject) || !files.has(message.file)) continue;
      this.#displaced.delete(subject);
      this.#bySubject.set(subject, [message]);
      this.#bytes += message.data.length;
      messages.push(message);
    }
    this.#messages.clear();
    for (const message of messages.sort((a, b) => a.seq - b.seq)) this.#messages.set(message.seq, message);
  }

  expire(): void {
    const { maxAgeMs } = this.config;
    if (maxAgeMs !== undefined) this.#discardWhile(({ storedMs }) => storedMs + maxAgeMs <= this.#host.now());
  }

  #discardWhile(isExcess: (oldest: LoggedMessage) => boolean): void {
    for (const oldest of this.#messages.values()) {
      if (!isExcess(oldest)) return;
      this.remove(oldest.seq);
    }
  }

  remove(seq: number): boolean {
    const message = this.#messages.get(seq);
    if (message === undefined) return false;
    const others = this.#bySubject.get(message.subject)?.filter((other) => other !== message) ?? [];
    if (others.length === 0) this.#bySubject.delete(message.subject);
    else this.#bySubject.set(message.subject, others);
    this.#messages.delete(seq);
    this.#bytes -= message.data.length;
    message.removedMs = this.#host.elapsed();
    this.#removed.push(message);
    while ((this.#removed[0] ?? message).removedMs < message.removedMs - followerLagMaxMs) this.#removed.shift();
    return true;
  }

  purge(filter: string, upTo: number): void {
    for (const { seq, subject } of this.#messages.values()) {
      if (seq > upTo) return;
      if (matchesFilter(filter, subject)) this.remove(seq);
    }
  }

  get(seq: number): LoggedMessage | undefined {
    return this.#messages.get(seq);
  }

  last(subject: string): LoggedMessage | undefined {
    return this.#bySubject.get(subject)?.at(-1);
  }

  next(after: number, filter = '>'): LoggedMessage | undefined {
    for (const message of this.#messages.values())
      if (message.seq > after && matchesFilter(filter, message.subject)) return message;
    return undefined;
  }

  /** Returns the messages that a follower holds if it is `lagMs` behind the leader. */
  replicated(lagMs: number, from: number, filter = '>'): readonly LoggedMessage[] {
    const atMs = this.#host.elapsed() - lagMs;
    return [...this.#messages.values(), ...this.#removed.filter(({ removedMs }) => removedMs > atMs)]
      .filter(({ seq, appendedMs, subject }) => seq >= from && appendedMs <= atMs && matchesFilter(filter, subject))
      .sort((a, b) => a.seq - b.seq);
  }

  /** Returns the stored messages and the recently removed ones, in order. */
  history(): readonly LoggedMessage[] {
    return [...this.#messages.values(), ...this.#removed].sort((a, b) => a.seq - b.seq);
  }

  /** Returns a copy for reading, which is unaffected by later changes to the stream. */
  snapshot(): StreamLog {
    const copy = new StreamLog(this.config, this.#host);
    for (const [seq, message] of this.#messages) copy.#messages.set(seq, message);
    for (const [subject, messages] of this.#bySubject) copy.#bySubject.set(subject, messages);
    copy.#lastSeq = this.#lastSeq;
    copy.#bytes = this.#bytes;
    return copy;
  }

  /** Returns the stream as an old copy of the server's files would hold it. */
  copyUpTo(lastSeq: number): StreamLog {
    const copy = new StreamLog(this.config, this.#host);
    copy.subjects = this.subjects;
    for (const message of this.history().filter(({ seq }) => seq <= lastSeq)) {
      copy.#lastSeq = message.seq - 1;
      copy.append({ subject: message.subject, data: message.data, headers: message.headers() });
    }
    copy.#lastSeq = lastSeq;
    return copy;
  }

  state(filter?: string): StreamState {
    const listed = filter === undefined ? [] : [...this.#bySubject].filter(([name]) => matchesFilter(filter, name));
    return {
      firstSeq: this.#messages.keys().next().value ?? (this.#lastSeq === 0 ? 0 : this.#lastSeq + 1),
      lastSeq: this.#lastSeq,
      messages: this.#messages.size,
      bytes: this.#bytes,
      subjectCount: this.#bySubject.size,
      subjects: Object.fromEntries(listed.map(([subject, { length }]) => [subject, length])),
    };
  }
}
