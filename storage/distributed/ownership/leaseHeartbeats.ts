/**
 * Renews a lease without writing. The holder checks with a read that its claim is unchanged, and then has each listed
 * standby acknowledge a heartbeat. An acknowledgement promises that the standby has restarted its takeover timeout, as
 * it does for a stored renewal. `storage/README.md` gives the safety argument.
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

interface Round {
  readonly number: number;
  /** The standbys whose acknowledgements complete the round. A search has none, and lasts until its timeout. */
  readonly expectedIds: readonly string[] | undefined;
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

  /**
   * Returns the ids of the standbys that acknowledge a heartbeat in time, or undefined if the lease cannot be renewed by
   * heartbeats at present. Missing a standby is safe, because it then ends the quiet renewals itself.
   */
  async findStandbys(): Promise<readonly string[] | undefined> {
    if ((await this.#readInTime()) === undefined) return undefined;
    const standbyIds = await this.#collectAcknowledgements(this.#options.timeoutMs);
    return standbyIds && [...standbyIds];
  }

  /**
   * Checks that the key still has this revision, and that these standbys acknowledge a heartbeat. Returns the monotonic
   * time from which the renewal counts, or undefined if the check fails. The reads come first, so that a holder that has
   * lost the store does not delay the takeover with heartbeats.
   */
  async confirm(revision: number, expectedIds: readonly string[]): Promise<number | undefined> {
    const { clock, timeoutMs } = this.#options;
    const endMs = clock.elapsed() + timeoutMs;
    const startMs = await this.#readInTime(revision);
    if (startMs === undefined) return undefined;
    const standbyIds = await this.#collectAcknowledgements(endMs - clock.elapsed(), expectedIds);
    return standbyIds !== undefined && expectedIds.every((id) => standbyIds.has(id)) ? startMs : undefined;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#round?.completed.resolve();
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
  }

  async #readInTime(revision?: number): Promise<number | undefined> {
    const { clock, timeoutMs } = this.#options;
    // After a failure, the holder renews with a write, which reports the error if it persists.
    const read = this.#read(revision).catch(() => undefined);
    return (await settlesWithin(clock, timeoutMs, read)) ? read : undefined;
  }

  /** Returns when the first read was sent, or undefined if it may be stale or the key has another revision. */
  async #read(revision: number | undefined): Promise<number | undefined> {
    const { clock, monitor } = this.#options;
    const nowMs = clock.elapsed();
    const read = monitor.read();
    const state = await read.state;
    if (!hasLeaderLease(state)) return undefined;
    return revision === undefined || (await this.#hasRevision(revision, state)) ? nowMs - read.ageMs : undefined;
  }

  /** Sends a heartbeat and returns the standbys that acknowledge it, or undefined if it is too late to send one. */
  async #collectAcknowledgements(withinMs: number, expectedIds?: readonly string[]): Promise<Set<string> | undefined> {
    const { broker, clock, leaseId, onSent, subject } = this.#options;
    if (this.#isClosed || withinMs <= 0) return undefined;
    const number = (this.#round?.number ?? 0) + 1;
    const round: Round = { number, expectedIds, standbyIds: new Set(), completed: deferred() };
    this.#round = round;
    broker.publish(subject, utf8(`lives ${leaseId} ${number}`));
    onSent?.();
    if (expectedIds?.length !== 0) await settlesWithin(clock, withinMs, round.completed.promise);
    return round.standbyIds;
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
    round.standbyIds.add(standbyId);
    if (round.expectedIds?.every((id) => round.standbyIds.has(id))) round.completed.resolve();
  }
}
