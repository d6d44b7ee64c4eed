/**
 * Reads a stream completely, even if the replica that serves the scan lags behind the leader. A deposed leader is one
 * that was replaced during a network partition, but still answers reads with stale data.
 */
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import { BrokerError, type ScanOptions, type StoredMessage, type Stream, type StreamState } from '../broker.ts';
import { StringSet } from '../offHeap/stringSet.ts';
import { retry } from '../retry.ts';
import { forEachItem, TurnQueue, type Turns, withoutPauses } from '../turns.ts';
import { leaderStepDownMs } from './deposedLeader.ts';
import { currentState, currentView, readUntilCurrent } from './provenRead.ts';

/** Up to this many missed messages are fetched from the leader one by one. For more, the scan is repeated. */
const leaderReadsMax = 256;
const catchUpTimeoutMs = 10_000;
/** Maximum number of catch-up passes, because the end of a stream that is written continuously may never be reached. */
const passesMax = 32;
const concurrentReads = 16;

export interface ReadAllOptions extends ScanOptions {
  readonly clock: Clock;
  /** The leader's last sequence number, if the caller has just read it. */
  readonly lastSeq?: number;
  /** Makes the read take turns with other work, and fetch messages no faster than they are visited. */
  readonly turns?: Turns | undefined;
  /** Divides the wanted subjects into parts that are listed one at a time, because a listing must fit into the heap. */
  readonly listingFilters?: readonly string[];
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
  options: ReadAllOptions,
  visit: (message: StoredMessage) => void,
): Promise<number> => {
  if (options.turns === undefined) return readInPasses(stream, options, visit);
  const queue = new TurnQueue(options.turns, visit);
  const whenReady = () => queue.drained();
  return readInPasses(stream, { ...options, whenReady }, (message) => queue.put(message)).finally(whenReady);
};

const readInPasses = async (
  stream: Stream,
  { clock, lastSeq: knownLastSeq, turns = withoutPauses, listingFilters, ...options }: ReadAllOptions,
  visit: (message: StoredMessage) => void,
): Promise<number> => {
  const seenSubjects = new StringSet();
  const commonPrefixLength = Math.max(0, options.filter?.search(/[*>]/) ?? 0);
  /** Whether a later pass has skipped a sequence number. The first pass counts as if it had. */
  let hasGap = true;
  const fetchLastSeq = async (): Promise<number> => (await stream.readIndex()) || (await stream.state()).lastSeq;
  let lastSeq = knownLastSeq ?? (await fetchLastSeq());
  let lastVisited: StoredMessage | undefined;
  const trackAndVisit = (message: StoredMessage): void => {
    hasGap ||= message.seq > lastVisitedSeq() + 1;
    lastVisited = message;
    seenSubjects.add(message.subject.slice(commonPrefixLength));
    visit(message);
  };
  const lastVisitedSeq = (): number => lastVisited?.seq ?? options.from - 1;
  const lagError = new BrokerError('unavailable', 'the replica that serves this read lags behind its leader');
  const attempt = async (): Promise<void> => {
    if (lastVisitedSeq() < lastSeq) await stream.scan({ ...options, from: lastVisitedSeq() + 1 }, trackAndVisit);
    // Only the leader can tell whether the messages after the last visited one are missing or were deleted.
    for (let fetchCount = 0; lastVisitedSeq() < lastSeq; fetchCount++) {
      if (fetchCount === leaderReadsMax) throw lagError;
      const next = await stream.next(lastVisitedSeq(), options.filter ?? '>');
      if (next === undefined) return;
      trackAndVisit(next);
    }
  };
  const visitUnseenSubjects = async (filter: string): Promise<void> => {
    const view = await currentView(stream, clock);
    const current = await view.state(filter);
    if (current.lastSeq < lastVisitedSeq()) throw lagError;
    const unseenSubjects: string[] = [];
    await forEachItem(turns, Object.keys(current.subjects), (subject) => {
      if (!seenSubjects.has(subject.slice(commonPrefixLength))) unseenSubjects.push(subject);
    });
    await visitLastPerSubject(view, unseenSubjects, lastVisitedSeq(), visit);
  };
  for (let pass = 1; lastVisitedSeq() < lastSeq; pass++) {
    await retry(attempt, { clock, withinMs: catchUpTimeoutMs, isTransient: (error) => error === lagError });
    // The leader has reported no further message before `lastSeq`. It may be a deposed leader, so check its position.
    const hasEndedEarly = lastVisitedSeq() < lastSeq;
    if (hasEndedEarly && options.filter === undefined && (await stream.state()).lastSeq < lastSeq)
      throw new BrokerError('unavailable', 'the stream ends before a message that it has acknowledged');
    // Without a gap, no message was replaced before it was reached.
    if (hasEndedEarly || !hasGap) break;
    if (pass === passesMax) {
      for (const filter of listingFilters ?? [options.filter ?? '>']) await visitUnseenSubjects(filter);
      break;
    }
    lastSeq = await fetchLastSeq();
    hasGap = false;
  }
  return lastVisitedSeq();
};

/** Visits the last message of each subject, if it follows the given sequence number. */
const visitLastPerSubject = (
  source: Pick<Stream, 'last'>,
  subjects: readonly string[],
  after: number,
  visit: (message: StoredMessage) => void,
): Promise<void> =>
  inParallel(subjects, concurrentReads, async (subject) => {
    const message = await source.last(subject);
    if (message !== undefined && message.seq > after) visit(message);
  });

/**
 * Returns the messages of a stream in which nothing is replaced. A deposed leader can end a scan early, so the result
 * is checked against the current number of messages on each subject.
 */
export const readMessages = async (
  stream: Stream,
  options: Pick<ReadAllOptions, 'clock' | 'filter' | 'headersOnly'>,
): Promise<readonly StoredMessage[]> => {
  const list = () => currentState(stream, options.clock, options.filter ?? '>');
  const read = async () => {
    const { firstSeq, lastSeq, subjects } = await list();
    const unreadCounts = new Map(Object.entries(subjects));
    const messages = new Map<number, StoredMessage>();
    const collect = (message: StoredMessage) => messages.set(message.seq, message);
    const reachedSeq =
      unreadCounts.size === 0 ? lastSeq : await readAll(stream, { ...options, from: firstSeq, lastSeq }, collect);
    for (const { subject } of messages.values()) unreadCounts.set(subject, (unreadCounts.get(subject) ?? 0) - 1);
    const incompleteSubjects = reachedSeq >= lastSeq ? [] : [...unreadCounts].filter(([, count]) => count > 0);
    // List the subjects again, because unread messages may simply have been deleted during the read.
    const remaining = incompleteSubjects.length === 0 ? {} : (await list()).subjects;
    const isComplete = incompleteSubjects.every(
      ([subject, count]) => (remaining[subject] ?? 0) <= (subjects[subject] ?? 0) - count,
    );
    return { messages, isComplete };
  };
  return [...(await readUntilCurrent(options.clock, read, ({ isComplete }) => isComplete)).messages.values()];
};

/** Returns the message that follows a sequence number, in a stream that is known to have reached `lastSeq`. */
export const readNextMessage = async (
  stream: Stream,
  clock: Clock,
  after: number,
  lastSeq: number,
): Promise<StoredMessage | undefined> => {
  const message = await stream.next(after, '>');
  if (message !== undefined || after >= lastSeq) return message;
  // Either the last messages were removed, or a deposed leader that lacks them has replied.
  await delay(clock, leaderStepDownMs);
  return stream.next(after, '>');
};

const pageBytes = 16_000_000;
const messagesPerPage = 1_000;

/**
 * Yields the messages of a stream that nothing writes to, in pages that fit into memory. Each message is read from the
 * leader, because a replica that lags may still hold removed messages. A deposed leader can still return a replaced
 * message, in which case the replacement follows later.
 * @param state the stream's current state
 */
export async function* readInPages(
  stream: Stream,
  clock: Clock,
  state: StreamState,
): AsyncGenerator<readonly StoredMessage[]> {
  const readAfter = (seq: number) => readNextMessage(stream, clock, seq, state.lastSeq);
  let page: StoredMessage[] = [];
  let bytes = 0;
  for (
    let next = await readAfter(Math.max(0, state.firstSeq - 1));
    next !== undefined;
    next = await readAfter(next.seq)
  ) {
    page.push(next);
    bytes += next.data.length;
    if (bytes < pageBytes && page.length < messagesPerPage) continue;
    yield page;
    page = [];
    bytes = 0;
  }
  if (page.length > 0) yield page;
}

/** Runs at most `limit` calls at a time. After a failure it starts no more, and rejects when the others have ended. */
export const inParallel = async <T>(items: readonly T[], limit: number, run: (item: T) => Promise<unknown>) => {
  const failures: unknown[] = [];
  const remaining = items.values();
  const runWorker = async (): Promise<void> => {
    for (const item of remaining) if (failures.length === 0) await run(item).catch((error) => failures.push(error));
  };
  await Promise.all(Array.from({ length: Math.min(limit, items.length) }, runWorker));
  if (failures.length > 0) throw failures[0];
};

const removalBatchSize = 16;

/**
 * Deletes messages individually. A purge would be cheaper, but a replicated nats-server before 2.9.18 that restarts
 * soon after a partial purge deletes everything that preceded it.
 */
export const removeAll = (stream: Pick<Stream, 'remove'>, sequences: readonly number[]): Promise<void> =>
  inParallel(sequences, removalBatchSize, (seq) => stream.remove(seq));
