/** Reads a stream completely, even if the replica that serves the scan lags behind the leader. */
import type { BusClock } from '../../bus/bus.ts';
import { BrokerError, type ScanOptions, type StoredMessage, type Stream } from '../broker.ts';
import { retry } from '../retry.ts';

/** Up to this many missed messages are fetched from the leader one by one. For more, the scan is repeated. */
const leaderReadsMax = 256;
const catchUpTimeoutMs = 10_000;
/** A stream that is written all the time never stops moving, and each pass is much shorter than the one before. */
const passesMax = 32;
const concurrentReads = 16;

export interface ReadAllOptions extends ScanOptions {
  readonly clock: Pick<BusClock, 'after' | 'elapsed'>;
  /** The leader's last sequence number, if the caller has just read it. */
  readonly lastSeq?: number;
}

/**
 * Visits every message up to the leader's last sequence number. If a message is replaced before it is reached, its
 * replacement lies beyond that number, so the read continues while the stream keeps growing, and finally fetches the
 * subjects that it has not seen. A message may be visited twice.
 * @returns the sequence number that the read has reached. A deposed leader ends it early, so callers compare it with a
 * write that they know of.
 * @throws BrokerError if no replica catches up in time
 */
export const readAll = async (
  stream: Stream,
  { clock, lastSeq: known, ...options }: ReadAllOptions,
  visit: (message: StoredMessage) => void,
): Promise<number> => {
  const seen = new Set<string>();
  let lastSeq = known ?? (await stream.state()).lastSeq;
  let last: StoredMessage | undefined;
  const track = (message: StoredMessage): void => {
    last = message;
    seen.add(message.subject);
    visit(message);
  };
  const position = (): number => last?.seq ?? options.from - 1;
  const lagging = new BrokerError('unavailable', 'the replica that serves this read lags behind its leader');
  const attempt = async (): Promise<void> => {
    if (position() < lastSeq) await stream.scan({ ...options, from: position() + 1 }, track);
    // Only the leader can tell whether the messages after the last visited one are missing or were deleted.
    for (let fetched = 0; position() < lastSeq; fetched++) {
      if (fetched === leaderReadsMax) throw lagging;
      const next = await stream.next(position(), options.filter ?? '>');
      if (next === undefined) return;
      track(next);
    }
  };
  const visitRemaining = async (): Promise<void> => {
    const current = await stream.state(options.filter ?? '>');
    if (current.lastSeq < position()) throw lagging;
    const unseen = Object.keys(current.subjects).filter((subject) => !seen.has(subject));
    await inParallel(unseen, concurrentReads, async (subject) => {
      const message = await stream.last(subject);
      if (message !== undefined && message.seq > position()) visit(message);
    });
  };
  for (let pass = 1; position() < lastSeq; pass++) {
    await retry(attempt, { clock, withinMs: catchUpTimeoutMs, isTransient: (error) => error === lagging });
    // The position falls short only if the leader has said that no later message exists. A deposed leader says so too.
    const isShort = position() < lastSeq;
    if (isShort && options.filter === undefined && (await stream.state()).lastSeq < lastSeq)
      throw new BrokerError('unavailable', 'the stream ends before a message that it has acknowledged');
    if (isShort) break;
    if (pass === passesMax) {
      await visitRemaining();
      break;
    }
    ({ lastSeq } = await stream.state());
  }
  return position();
};

export const readMessages = async (stream: Stream, options: ReadAllOptions): Promise<readonly StoredMessage[]> => {
  const messages = new Map<number, StoredMessage>();
  await readAll(stream, options, (message) => messages.set(message.seq, message));
  return [...messages.values()];
};

const pageBytes = 16_000_000;
const pageMessages = 1_000;

/**
 * Yields the messages of a stream that nothing writes to, in pages that fit into memory. Each message is read from the
 * leader, because a replica that lags may still hold removed messages.
 */
export async function* pagesOf(stream: Stream): AsyncGenerator<readonly StoredMessage[]> {
  let [page, bytes]: [StoredMessage[], number] = [[], 0];
  for (let next = await stream.next(0, '>'); next !== undefined; next = await stream.next(next.seq, '>')) {
    page.push(next);
    bytes += next.data.length;
    if (bytes < pageBytes && page.length < pageMessages) continue;
    yield page;
    [page, bytes] = [[], 0];
  }
  if (page.length > 0) yield page;
}

/** Runs at most `limit` calls at a time. After a failure it starts no more, and rejects when the others have ended. */
export const inParallel = async <T>(items: readonly T[], limit: number, run: (item: T) => Promise<unknown>) => {
  const failures: unknown[] = [];
  const remaining = items.values();
  const lane = async (): Promise<void> => {
    for (const item of remaining) if (failures.length === 0) await run(item).catch((error) => failures.push(error));
  };
  await Promise.all(Array.from({ length: Math.min(limit, items.length) }, lane));
  if (failures.length > 0) throw failures[0];
};

const removalBatchSize = 16;

/**
 * Deletes messages individually. A purge would be cheaper, but a replicated nats-server before 2.9.18 that restarts
 * soon after a partial purge deletes everything that preceded it.
 */
export const removeAll = (stream: Stream, sequences: readonly number[]): Promise<void> =>
  inParallel(sequences, removalBatchSize, (seq) => stream.remove(seq));
