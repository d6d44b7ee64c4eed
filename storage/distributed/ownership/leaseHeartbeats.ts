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
import type { Broker, StreamState, Subscription } from '../../broker.ts';
import type { Bucket } from '../bucket.ts';
import { hasLeaderLease } from './leaderLease.ts';

export interface HeartbeatSettings {
  readonly subject: string;
  /**
   * Counts the processes that may compete for the lease, including this one. It must not rely on heartbeats, because
   * releases up to 0.8 acknowledge none.
   */
  readonly countCandidates: (bucketState: StreamState) => number | Promise<number>;
  readonly onSent?: () => void;
}

interface LeaseHeartbeatsOptions extends HeartbeatSettings {
  readonly broker: Broker;
  readonly clock: Clock;
  readonly bucket: Bucket;
  readonly key: string;
  readonly leaseId: string;
  readonly timeoutMs: number;
  /** Called with the sender's lease id, before its heartbeat is acknowledged. */
  readonly onHeartbeat: (leaseId: string) => void;
}

interface Round {
  readonly number: number;
  readonly expectedCount: number;
  readonly standbyIds: Set<string>;
  readonly completed: Deferred<void>;
}

export class LeaseHeartbeats {
  readonly #options: LeaseHeartbeatsOptions;
  readonly #subscriptions: readonly Subscription[];
  #round: Round | undefined;
  /** Identifies the bucket's content when the claim was last read, which saves that read while nothing is written. */
  #verifiedContent: string | undefined;
  #isClosed = false;

  constructor(options: LeaseHeartbeatsOptions) {
    const { broker, subject, leaseId } = options;
    this.#options = options;
    this.#subscriptions = [
      broker.subscribe(subject, ({ data }) => this.#onHeartbeat(fromUtf8(data))),
      broker.subscribe(`${subject}.${leaseId}`, ({ data }) => this.#onAcknowledgement(fromUtf8(data))),
    ];
  }

  /** Returns the ids of all standbys, or undefined if the lease cannot be renewed by heartbeats at present. */
  findStandbys(): Promise<readonly string[] | undefined> {
    return this.#pollInTime();
  }

  /** Returns whether the key still has this revision, and exactly these standbys have acknowledged a heartbeat. */
  async confirm(revision: number, standbyIds: readonly string[]): Promise<boolean> {
    return (await this.#pollInTime(revision))?.join() === standbyIds.join();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#round?.completed.resolve();
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
  }

  async #pollInTime(revision?: number): Promise<readonly string[] | undefined> {
    const { clock, timeoutMs } = this.#options;
    // After a failure, the holder renews with a write, which reports the error if it persists.
    const poll = this.#poll(revision, clock.elapsed() + timeoutMs).catch(() => undefined);
    return (await settlesWithin(clock, timeoutMs, poll)) ? poll : undefined;
  }

  /** The reads come first, so that a holder that has lost the store does not delay the takeover with heartbeats. */
  async #poll(revision: number | undefined, endMs: number): Promise<readonly string[] | undefined> {
    const { broker, bucket, clock, countCandidates, leaseId, onSent, subject } = this.#options;
    const state = await bucket.stream.state();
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
    return round.standbyIds.size === expectedCount ? [...round.standbyIds].sort() : undefined;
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
