/**
 * A fenced writer for one subject of a stream. Each write is a compare-and-set on the last sequence number
 * that the writer knows. Once another process has written, a paused or partitioned writer can change nothing, so safety
 * does not depend on clocks. Leases and heartbeats only decide which process should try to write.
 *
 * If an acknowledgement is lost, the writer looks for the message by its id and resends it if it is absent. It writes
 * nothing else in the meantime. If the writer ends first, the next writer's first message fences the one in flight.
 *
 * Trade-off: each subject has only one write in flight.
 */

import { LeaseLostError } from '../../bus/errors.ts';
import type { Clock } from '../../timing/clock.ts';
import type { CommitWaiter } from '../actorStorage.ts';
import { isBrokerFailure, type NewMessage, type Stream } from '../broker.ts';
import { type FailureReporter, retry } from '../retry.ts';
import type { AckReceiver } from './acks.ts';
import { hasLeaderLease } from './ownership/leaderLease.ts';
import { currentView } from './provenRead.ts';
import { withAdvancedClock } from './recordTime.ts';

export interface FencedWriterOptions {
  readonly stream: Stream;
  /** The fenced subject. Other processes may write to the rest of the stream. */
  readonly subject: string;
  /** An id of letters and digits that no other writer has. */
  readonly id: string;
  /** The name of the data, for error messages. */
  readonly name: string;
  readonly clock: Clock;
  readonly reporter: FailureReporter;
  /** Lets a second process receive a write's acknowledgement. Without it, a write's `CommitWaiter` is ignored. */
  readonly sharedAcks?: { readonly acks: AckReceiver; readonly processId: string };
  /** Whether this process may still write. Once it returns false, even an acknowledged write counts as failed. */
  readonly mayWrite: () => boolean;
}

export const writeIdHeader = 'Isochron-Write';
const ackTimeoutMs = 2_000;

export class FencedWriter {
  readonly #options: FencedWriterOptions;
  #lastSeq: number;
  #writeCount = 0;
  #hasEnded = false;
  #queue: Promise<unknown> = Promise.resolve();

  /** @param lastSeq the current last sequence number. The first write fences every earlier writer. */
  constructor(options: FencedWriterOptions, lastSeq: number) {
    this.#options = options;
    this.#lastSeq = lastSeq;
  }

  /** Whether this writer was fenced or stopped with `end`, or could not find out what happened to a write. */
  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** The sequence number of the last acknowledged write. */
  get lastSeq(): number {
    return this.#lastSeq;
  }

  end(): void {
    this.#hasEnded = true;
  }

  /**
   * Stores a message after the earlier ones, and resolves with its sequence number.
   * @param waiter another process, to which the server sends the acknowledgement too
   * @throws LeaseLostError if this writer has ended, in which case the message may or may not be stored
   * @throws BrokerError if the server has definitely not stored the message
   */
  write(message: NewMessage, waiter?: CommitWaiter): Promise<number> {
    const createdMs = this.#options.clock.elapsed();
    return this.#enqueue(() => this.#write(message, waiter, createdMs));
  }

  /**
   * Checks with a read that no other writer has written. It replaces a confirming write when the store is full.
   * @throws LeaseLostError
   */
  checkNotFenced(): Promise<void> {
    const { stream, subject, clock } = this.#options;
    return this.#enqueue(async () => {
      const view = await currentView(stream, clock);
      const lastSeq = (await view.last(subject))?.seq;
      if (lastSeq !== this.#lastSeq) this.#throwFenced();
    });
  }

  /**
   * Returns a recent monotonic time at which no other writer had written, or undefined if only a write can tell. Unlike
   * `checkNotFenced`, it adds nothing to the servers' Raft logs. It runs beside the writes, so that it delays none.
   * @throws BrokerError
   */
  async findUnfencedTime(): Promise<number | undefined> {
    const { stream, subject, clock } = this.#options;
    // A stream that serves reads may still be failing to store a write.
    await this.#queue;
    const sentMs = clock.elapsed();
    const state = await stream.state();
    if (!hasLeaderLease(state)) return undefined;
    const lastSeq = (await stream.last(subject))?.seq;
    return lastSeq === this.#lastSeq && !this.#hasEnded ? sentMs - state.followerSilenceMs : undefined;
  }

  #enqueue<T>(run: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(run);
    // The caller receives the error through `result`.
    this.#queue = result.catch(() => undefined);
    return result;
  }

  /** @param createdMs when the message was queued, so that its clock header can be advanced by the time since then */
  async #write(
    { subject, data, headers }: NewMessage,
    waiter: CommitWaiter | undefined,
    createdMs: number,
  ): Promise<number> {
    const { clock, mayWrite, reporter } = this.#options;
    const isWanted = (): boolean => !this.#hasEnded && mayWrite();
    if (!isWanted()) return this.#throwFenced();
    const id = `${this.#options.id}.${++this.#writeCount}`;
    const allHeaders = { ...headers, [writeIdHeader]: id };
    const message = () => ({ subject, data, headers: withAdvancedClock(allHeaders, clock.elapsed() - createdMs) });
    try {
      this.#lastSeq = await this.#send(message(), waiter);
      reporter.succeeded('write');
    } catch (error) {
      // A refusal of the first attempt proves that nothing was stored. Other errors leave the outcome open, so look for
      // the write.
      if (isBrokerFailure(error, 'full', 'overflow', 'rejected')) throw error;
      if (!isBrokerFailure(error, 'conflict')) reporter.failed('write', error);
      const findOrResend = async (): Promise<number> => (await this.#findUnackedWrite(id)) ?? this.#send(message());
      const isTransient = (failure: unknown): boolean => !isBrokerFailure(failure, 'missing');
      this.#lastSeq = await retry(findOrResend, { clock, isWanted, isTransient }).catch((cause) =>
        this.#throwFenced(cause),
      );
    }
    return mayWrite() ? this.#lastSeq : this.#throwFenced();
  }

  async #send(message: NewMessage, waiter?: CommitWaiter): Promise<number> {
    const { stream, id, sharedAcks } = this.#options;
    const condition = { lastSubjectSeq: this.#lastSeq };
    // The waiter can be this process, if it claimed the shard just after forwarding the request. Use a plain append
    // then, because `AckReceiver` supports only one local waiter per write.
    if (sharedAcks === undefined || waiter === undefined || waiter.processId === sharedAcks.processId)
      return stream.append(message, condition);
    const { acks, processId } = sharedAcks;
    const name = `${processId}.${waiter.processId}.${id}-${this.#writeCount}`;
    waiter.onSent(name);
    stream.appendAndNotify(message, condition, acks.subjectOf(name));
    return acks.waitForAck(name, ackTimeoutMs);
  }

  /** Returns the sequence number of an unacknowledged write, or undefined if nothing has been stored since. */
  async #findUnackedWrite(id: string): Promise<number | undefined> {
    const { stream, subject } = this.#options;
    const newest = await stream.last(subject);
    if ((newest?.seq ?? 0) === this.#lastSeq) return undefined;
    return newest?.header(writeIdHeader) === id ? newest.seq : this.#throwFenced();
  }

  /** Ends this writer, and throws a `LeaseLostError`. */
  #throwFenced(cause?: unknown): never {
    this.#hasEnded = true;
    throw cause instanceof LeaseLostError ? cause : new LeaseLostError(this.#options.name, cause);
  }
}
