/**
 * Decides when a record stream is compacted, and by whom. Many definitions and processes share the stream, so the
 * decision uses only stored data: the newest entry of each log counts that shard's tombstones.
 *
 * Concurrent compactions would be safe, but each would copy all records. The owners that find one due therefore hold a
 * bully election, and the losers check again later in case the winner dies.
 */
import { fromUtf8, randomId, utf8 } from '../../protocol/bytes.ts';
import { coalesced } from '../../timing/promises.ts';
import { Timeout } from '../../timing/timeout.ts';
import { type Broker, isBrokerFailure } from '../broker.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { inParallel } from '../distributed/readAll.ts';
import { fetchCapacityBytes } from '../distributed/space/secureErasure.ts';
import { compactionThreshold } from '../distributed/space/tombstones.ts';
import { tombstonesSince, tryDecodeStoredEntry } from './logEntry.ts';
import { compactionSubject, type ShardNames, shardNames } from './names.ts';

/** A compaction flushes each live message, so waiting for this fraction limits it to half a flush per deletion. */
const tombstoneFraction = 2 / 3;
/** This delay keeps a check away from the claims of a start, and limits how often a busy owner checks. */
const checkDelayMs = 1_000;
const recheckDelayMs = 30_000;
const electionMs = 500;
const concurrentReads = 8;

/**
 * Returns how many tombstones each log may add before the stream must be checked again, or 0 if a compaction is due.
 */
const fetchAllowance = async (broker: Broker, names: ShardNames): Promise<number> => {
  const records = broker.stream(names.records.name);
  const logs = broker.stream(names.logs.name);
  const compactionSeq = (await records.last(names.filler))?.seq ?? 0;
  const { firstSeq, messages } = await records.state();
  // A compaction voids all counts when it writes its filler, and ends by purging everything before that filler.
  if (firstSeq < compactionSeq) return 0;
  const capacityBytes = await fetchCapacityBytes(broker, records);
  const logSubjects = Object.keys((await logs.state('>')).subjects);
  const threshold = compactionThreshold(broker, capacityBytes, messages * tombstoneFraction);
  const allowanceAt = (tombstones: number): number =>
    Math.max(0, threshold - tombstones) / Math.max(1, logSubjects.length);
  // The logs need not be read if the stream is too small, even if all its messages are tombstones.
  if (allowanceAt(messages) > 0) return allowanceAt(messages);
  let tombstones = 0;
  await inParallel(logSubjects, concurrentReads, async (subject) => {
    const message = await logs.last(subject);
    tombstones += tombstonesSince(compactionSeq, message && tryDecodeStoredEntry(message));
  });
  return allowanceAt(tombstones);
};

/** The definitions of one process start together, and share their checks of a stream. */
const sharedChecks = new WeakMap<Broker, Map<string, () => Promise<number>>>();

export class CompactionPolicy {
  readonly #context: LayoutContext;
  readonly #electionSubject: string;
  readonly #onDue: () => void;
  readonly #fetchAllowance: () => Promise<number>;
  readonly #timeout: Timeout;
  #allowance = 0;
  #addedCount = 0;
  #isClosed = false;

  constructor(context: LayoutContext, pair: number, onDue: () => void) {
    const { broker, address, clock } = context;
    const names = shardNames(address, pair);
    const checks = sharedChecks.get(broker) ?? new Map<string, () => Promise<number>>();
    this.#context = context;
    this.#electionSubject = compactionSubject(address, pair);
    this.#onDue = onDue;
    this.#timeout = new Timeout(clock);
    this.#fetchAllowance = checks.get(names.records.name) ?? coalesced(() => fetchAllowance(broker, names));
    sharedChecks.set(broker, checks.set(names.records.name, this.#fetchAllowance));
  }

  /** Reports tombstones that have been added to the count in a log. */
  noteTombstones(count: number): void {
    this.#addedCount += count;
    if (this.#addedCount > 0 && this.#addedCount >= this.#allowance) this.scheduleCheck();
  }

  scheduleCheck(delayMs = checkDelayMs): void {
    if (!this.#isClosed && !this.#timeout.isPending) this.#timeout.start(delayMs, () => void this.#check());
  }

  /**
   * Runs a compaction if it is still due, and no other owner is running one.
   * @param isRequired whether it must run in any case, as for a secure erasure
   */
  async run(compact: () => Promise<void>, isRequired: boolean): Promise<void> {
    const { broker, random } = this.#context;
    const ownId = randomId(random);
    let isRunning = isRequired;
    const rivals = broker.subscribe(this.#electionSubject, (request) => {
      if (isRunning || ownId > fromUtf8(request.data)) request.respond(utf8(ownId));
    });
    try {
      isRunning ||= await this.#winsElection(ownId);
      if (isRequired || (isRunning && !this.#isClosed && (await this.#fetchAllowance()) === 0)) await compact();
    } finally {
      rivals.unsubscribe();
    }
    this.scheduleCheck(isRunning ? checkDelayMs : recheckDelayMs);
  }

  close(): void {
    this.#isClosed = true;
    this.#timeout.cancel();
  }

  #winsElection(ownId: string): Promise<boolean> {
    return this.#context.broker.request(this.#electionSubject, utf8(ownId), electionMs).then(
      () => false,
      (error: unknown) => isBrokerFailure(error, 'timeout', 'unavailable') || Promise.reject(error),
    );
  }

  async #check(): Promise<void> {
    const { reporter } = this.#context;
    this.#addedCount = 0;
    try {
      this.#allowance = await this.#fetchAllowance();
      reporter.succeeded('compact');
      if (this.#allowance === 0) this.#onDue();
      else if (this.#addedCount >= this.#allowance) this.scheduleCheck();
    } catch (error) {
      if (!this.#isClosed) reporter.failed('compact', error);
      this.scheduleCheck();
    }
  }
}
