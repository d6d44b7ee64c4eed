/**
 * Renews a lease without writing. The holder checks with a read that its claim is unchanged, and then has each standby
 * acknowledge a heartbeat. An acknowledgement promises that the standby has restarted its takeover timeout, as it does
 * for a stored renewal. `storage/README.md` gives the safety argument.
 *
 * A heartbeat is the text `lives <lease id> <round>`. A watchdog thread sends the round 0, which needs no reply. An
 * acknowledgement is `<lease id of the standby> <round>`, on the subject `<subject>.<lease id of the holder>`.
 */
import { fromUtf8, utf8 } from '../../../protocol/bytes.ts';
import type { Clock } from '../../../timing/clock.ts';
import { type Deferred, deferred } from '../../../timing/promises.ts';
import { settlesWithin } from '../../../timing/waiting.ts';
import type { Broker, IncomingMessage, StreamState, Subscription } from '../../broker.ts';
import type { Bucket } from '../bucket.ts';
import type { BucketMonitor } from './bucketMonitor.ts';
import { hasLeaderLease } from './leaderLease.ts';

export interface HeartbeatSettings {
  readonly subject: string;
  /**
   * Counts the processes that may compete for the lease, including this one. It must not rely on heartbeats, because
   * releases up to 0.8 acknowledge none.
   */
  readonly countCandidates: (bucketState: StreamState) => number | Promise<number>;
  /** A filter for relayed signals that a process is blocked. Their subjects end with its lease id. */
  readonly blockedFilter?: string;
  readonly onSent?: () => void;
}

interface LeaseHeartbeatsOptions extends HeartbeatSettings {
  readonly broker: Broker;
  readonly clock: Clock;
  readonly bucket: Bucket;
  readonly monitor: BucketMonitor;
  readonly key: string;
  readonly leaseId: string;
  readonly timeoutMs: number;
  /** Called with the sender's lease id, before its heartbeat is acknowledged. */
  readonly onHeartbeat: (leaseId: string) => void;
}

interface PollResult {
  readonly standbyIds: readonly string[];
  /** When the poll's first read was sent, on the monotonic clock. */
  readonly startMs: number;
}

interface Round {
  readonly number: number;
  readonly expectedCount: number;
  readonly standbyIds: Set<string>;
  readonly completed: Deferred<void>;
}

export class LeaseHeartbeats {
  readonly #options: LeaseHeartbeatsOptions;
  readonly #subscriptions: Subscription[];
  #round: Round | undefined;
  /** Identifies the bucket's content when the claim was last read, which saves that read while nothing is written. */
  #verifiedContent: string | undefined;
  #isClosed = false;

  constructor(options: LeaseHeartbeatsOptions) {
    const { broker, subject, leaseId, blockedFilter, onHeartbeat } = options;
    this.#options = options;
    this.#subscriptions = [
      broker.subscribe(subject, ({ data }) => this.#onHeartbeat(fromUtf8(data))),
      broker.subscribe(`${subject}.${leaseId}`, ({ data }) => this.#onAcknowledgement(fromUtf8(data))),
    ];
    const onBlocked = (signal: IncomingMessage): void => onHeartbeat(signal.subject.split('.').at(-1) ?? '');
    if (blockedFilter !== undefined) this.#subscriptions.push(broker.subscribe(blockedFilter, onBlocked));
  }

  /** Returns the ids of all standbys, or undefined if the lease cannot be renewed by heartbeats at present. */
  async findStandbys(): Promise<readonly string[] | undefined> {
    return (await this.#pollInTime())?.standbyIds;
  }

  /**
   * Checks that the key still has this revision, and that exactly these standbys acknowledge a heartbeat. Returns the
   * monotonic time from which the renewal counts, or undefined if the check fails.
   */
  async confirm(revision: number, standbyIds: readonly string[]): Promise<number | undefined> {
    const result = await this.#pollInTime(revision);
    return result?.standbyIds.join() === standbyIds.join() ? result.startMs : undefined;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#round?.completed.resolve();
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
  }

  async #pollInTime(revision?: number): Promise<PollResult | undefined> {
    const { clock, timeoutMs } = this.#options;
    // After a failure, the holder renews with a write, which reports the error if it persists.
    const poll = this.#poll(revision, clock.elapsed() + timeoutMs).catch(() => undefined);
    return (await settlesWithin(clock, timeoutMs, poll)) ? poll : undefined;
  }

  /** The reads come first, so that a holder that has lost the store does not delay the takeover with heartbeats. */
  async #poll(revision: number | undefined, endMs: number): Promise<PollResult | undefined> {
    const { broker, clock, countCandidates, leaseId, monitor, onSent, subject } = this.#options;
    const nowMs = clock.elapsed();
    const read = monitor.read();
    const state = await read.state;
    if (!hasLeaderLease(state)) return undefined;
    if (revision !== undefined && !(await this.#hasRevision(revision, state))) return undefined;
    const expectedCount = (await countCandidates(state)) - 1;
    if (this.#isClosed || clock.elapsed() >= endMs) return undefined;
    const number = (this.#round?.number ?? 0) + 1;
    const round: Round = { number, expectedCount, standbyIds: new Set(), completed: deferred() };
    this.#round = round;
    broker.publish(subject, utf8(`lives ${leaseId} ${number}`));
    onSent?.();
    if (expectedCount > 0) await round.completed.promise;
    if (round.standbyIds.size !== expectedCount) return undefined;
    return { standbyIds: [...round.standbyIds].sort(), startMs: nowMs - read.ageMs };
  }

  async #hasRevision(revision: number, { lastSeq, messages }: StreamState): Promise<boolean> {
    const { bucket, key } = this.#options;
    const content = `${revision} ${lastSeq} ${messages}`;
    if (content !== this.#verifiedContent && (await bucket.get(key))?.revision !== revision) return false;
    this.#verifiedContent = content;
    return true;
  }

  #onHeartbeat(heartbeat: string): void {
    const { broker, leaseId, onHeartbeat, subject } = this.#options;
    const [, holderId, round] = /^lives ([\w-]+) (\d+)/.exec(heartbeat) ?? [];
    if (holderId === undefined || holderId === leaseId) return;
    onHeartbeat(holderId);
    if (round !== '0') broker.publish(`${subject}.${holderId}`, utf8(`${leaseId} ${round}`));
  }

  #onAcknowledgement(acknowledgement: string): void {
    const [standbyId = '', number] = acknowledgement.split(' ');
    const round = this.#round;
    if (round?.number !== Number(number)) return;
    if (round.standbyIds.add(standbyId).size >= round.expectedCount) round.completed.resolve();
  }
}
