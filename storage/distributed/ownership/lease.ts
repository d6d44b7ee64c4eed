/**
 * A lease with fencing tokens (Gray and Cheriton, 1989). It elects one process for work that cannot be divided, such as
 * running a singleton or serving deliveries. The lease is a key that its holder renews twice a second. It rewrites the
 * key at first and after any disturbance, and otherwise renews with heartbeats (`leaseHeartbeats.ts`).
 *
 * - The holder stops two seconds after it *sent* the last renewal that succeeded.
 * - Others take over two and a half seconds after they *saw* a renewal, which is later. Clocks therefore need not
 *   agree, as long as they run at about the same speed.
 * - With several replicas, nats-server before 2.9.21 may let two processes overwrite the key at the same moment. A
 *   candidate therefore first creates a key in a second bucket, named after the previous term, which only one can do.
 *
 * A holder may be paused between checking its lease and writing. Each term therefore has a higher `fence` than all
 * earlier ones: pass it with every change, or write through a `FencedWriter`.
 *
 * Trade-off: when the server that leads the bucket dies, no process can renew for 4 to 8 seconds, so the holder stops.
 *
 * `storage/README.md` describes the stored format.
 */
import { z } from 'zod';
import type { BusRandom } from '../../../bus/bus.ts';
import { randomId, utf8 } from '../../../protocol/bytes.ts';
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import { type Broker, type BucketOptions, isBrokerFailure } from '../../broker.ts';
import type { FailureReporter } from '../../retry.ts';
import { Bucket, type BucketEntry } from '../bucket.ts';
import type { Ballast } from '../space/ballast.ts';
import { getBucketMonitor } from './bucketMonitor.ts';
import { type HeartbeatSettings, LeaseHeartbeats } from './leaseHeartbeats.ts';

export interface LeaseOptions {
  readonly broker: Broker;
  /** The bucket is created if it is missing. Several leases may share it. */
  readonly bucket: string;
  readonly key: string;
  /** The name of this process, for display. */
  readonly holder: string;
  readonly clock: Clock;
  readonly random: Pick<BusRandom, 'bytes'>;
  /** The interval between renewals, 500 ms by default. The other periods are multiples of it. */
  readonly renewalMs?: number;
  /** Without these settings, every renewal is a write. */
  readonly heartbeats?: HeartbeatSettings;
  readonly reporter?: FailureReporter;
  /** Reserved space that lets the lease be acquired and renewed even in a full store. */
  readonly ballast?: Ballast;
  readonly onHeld?: (fence: number) => void;
  readonly onLost?: () => void;
  /**
   * With this callback, an expired term is *in doubt* for one more renewal interval, during which `fence` is undefined.
   * A stored renewal proves that no other process has taken over, and continues the term.
   */
  readonly onDoubt?: (isInDoubt: boolean) => void;
}

const claimSchema = z.object({
  /** The name of the holding process, or an empty string after a graceful release. */
  holder: z.string(),
  /**
   * The random id of the holder's `Lease` object, so that a restarted process does not mistake its old claim for a
   * current one.
   */
  id: z.string(),
  fence: z.int(),
  /** When the claim was sent, on the holder's monotonic clock. */
  sentMs: z.number(),
  /** Makes the claim *quiet*: the holder need not write while the leases with these ids acknowledge its heartbeats. */
  standbys: z.array(z.string()).readonly().optional(),
});
/** The value of the lease key. */
type Claim = z.infer<typeof claimSchema>;

interface ObservedClaim {
  readonly claim: Claim;
  readonly revision: number;
  /** The monotonic time from which this process may take the lease, unless the key changes first. */
  readonly freeAtMs: number;
}

/** One uninterrupted period in which this process holds the lease. `untilMs` is on the monotonic clock. */
interface Term {
  readonly fence: number;
  readonly untilMs: number;
}

const defaultRenewalMs = 500;
/** A lease is valid for this many renewal intervals. Other processes wait one interval longer before they take over. */
const leaseDurationIntervals = 4;
const takeoverIntervals = 5;
/** A doubt lasts for this many timers, so that another slow handler cannot use up the time for the renewal. */
const doubtSteps = 5;
/** After this many stored renewals, the holder checks whether heartbeats can replace them. */
const writesPerStandbySearch = 8;
/** How long successor keys are retained. After a day, no process can still be competing for the same term. */
const successorRetentionMs = 86_400_000;

export class Lease {
  /** Whether the previous holder did not release the lease. */
  followsCrash = false;
  readonly id: string;
  readonly #options: LeaseOptions;
  readonly #renewalMs: number;
  readonly #leases: Bucket;
  readonly #successors: Bucket;
  readonly #heartbeats: LeaseHeartbeats | undefined;
  /** The standbys to list in the next stored renewal. */
  #foundStandbys: Claim['standbys'];
  #storedRenewalCount = 0;
  #hasBuckets = false;
  #lastObservation: ObservedClaim | undefined;
  #term: Term | undefined;
  readonly #timeout: Timeout;
  readonly #termExpiry: Timeout;
  #currentTick: Promise<void> | undefined;
  #isClosed = false;

  /** Starts competing for the lease. */
  constructor(options: LeaseOptions) {
    const { broker, bucket, clock, heartbeats, key, random, renewalMs = defaultRenewalMs } = options;
    this.#options = options;
    this.#timeout = new Timeout(options.clock);
    this.#termExpiry = new Timeout(options.clock);
    this.#renewalMs = renewalMs;
    this.id = randomId(random);
    this.#leases = new Bucket(broker, bucket, renewalMs);
    this.#successors = new Bucket(broker, `${bucket}-followers`, renewalMs);
    this.#heartbeats =
      heartbeats &&
      new LeaseHeartbeats({
        ...heartbeats,
        broker,
        clock,
        bucket: this.#leases,
        monitor: getBucketMonitor(broker, bucket, clock),
        key,
        leaseId: this.id,
        timeoutMs: renewalMs,
        onHeartbeat: (id) => this.noteAlive(id),
      });
    this.#schedule(0);
  }

  static async createBuckets(broker: Broker, bucket: string, options: BucketOptions = {}): Promise<void> {
    await broker.createBucket(bucket, options);
    await broker.createBucket(`${bucket}-followers`, {
      ...options,
      allowsProvenReads: false,
      maxAgeMs: successorRetentionMs,
    });
  }

  /** The fencing token of the current term, or undefined if this process does not hold the lease. */
  get fence(): number | undefined {
    // Check the time too, because a process that was frozen may get here before its expiry timer fires.
    return this.#term !== undefined && this.#options.clock.elapsed() < this.#term.untilMs
      ? this.#term.fence
      : undefined;
  }

  /** The name of the holder, as far as this process knows. */
  get holder(): string | undefined {
    return this.#lastObservation?.claim.holder || undefined;
  }

  /**
   * Whether `fence` belongs to this process's current term. Unlike the `fence` getter, this ignores an expiry whose
   * timer has not fired yet.
   */
  isInTerm(fence: number | undefined): boolean {
    return fence !== undefined && this.#term?.fence === fence;
  }

  /** Reports that the process with this lease id is alive. If it is the holder, the takeover timeout restarts. */
  noteAlive(id: string): void {
    const { claim, revision = 0 } = this.#lastObservation ?? {};
    if (claim?.id === id && claim.holder !== '') this.#observe(claim, revision);
  }

  /** Stops competing without a release, as if this process had died. */
  abandon(): void {
    this.#isClosed = true;
    this.#timeout.cancel();
    this.#heartbeats?.close();
  }

  /** Stops competing, and releases the lease so that another process can take it without waiting. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.abandon();
    await this.#currentTick;
    const { fence } = this;
    this.#endTerm();
    if (fence === undefined) return;
    await this.#replaceOwnClaim({ ...this.#newClaim(fence), holder: '' }).catch((error: unknown) =>
      this.#options.reporter?.failed('lease', error),
    );
  }

  #schedule(delayMs: number): void {
    if (this.#isClosed) return;
    this.#timeout.start(delayMs, () => {
      this.#currentTick = this.#tick().then((waitMs) => this.#schedule(waitMs));
    });
  }

  /** Acquires or renews the lease, and returns the delay until the next tick. After an error, the next tick retries. */
  async #tick(): Promise<number> {
    const { broker, bucket, clock, reporter } = this.#options;
    const nextMs = clock.elapsed() + this.#renewalMs;
    let waitMs: number | undefined;
    try {
      if (!this.#hasBuckets) await Lease.createBuckets(broker, bucket, { timeoutMs: this.#renewalMs });
      this.#hasBuckets = true;
      waitMs = await (this.#term === undefined ? this.#tryAcquire() : this.#renewQuietly());
      if (waitMs === undefined) await this.#renew();
      reporter?.succeeded('lease');
    } catch (error) {
      // A request that a blocked event loop has timed out says nothing about the server.
      if (!isBrokerFailure(error, 'conflict') && !this.#isInDoubt) reporter?.failed('lease', error);
      // The server may have lost the buckets, so let the next tick create them again.
      if (this.#term === undefined) this.#hasBuckets = false;
    }
    return waitMs ?? Math.max(0, nextMs - clock.elapsed());
  }

  /** Returns how long to wait before the next tick, or undefined if the lease must be renewed with a write. */
  async #renewQuietly(): Promise<number | undefined> {
    const { claim, revision = 0 } = this.#lastObservation ?? {};
    if (claim?.standbys === undefined || claim.id !== this.id || this.fence !== claim.fence) return undefined;
    const sentMs = await this.#heartbeats?.confirm(revision, claim.standbys);
    if (sentMs === undefined || this.#isInDoubt) return undefined;
    this.#extend({ ...claim, sentMs });
    // Counting from a shared read brings the leases into step, so that none of them is shortened again.
    return Math.max(0, sentMs + this.#renewalMs - this.#options.clock.elapsed());
  }

  /** Rewrites the key. If that fails, the stored claim decides whether the term continues. */
  async #renew(): Promise<void> {
    if (this.#term === undefined) return;
    const { fence } = this.#term;
    const claim = { ...this.#newClaim(fence), standbys: this.#foundStandbys };
    this.#foundStandbys = undefined;
    try {
      await this.#replaceOwnClaim(claim);
      this.#extend(claim);
      if (++this.#storedRenewalCount % writesPerStandbySearch === 0) void this.#findStandbys();
    } catch (error) {
      const { claim: storedClaim } = await this.#read();
      // A renewal of this term was stored, and only its acknowledgement was lost.
      if (storedClaim.id === this.id && storedClaim.fence === fence) this.#extend(storedClaim);
      else if (storedClaim.fence >= fence) this.#endTerm();
      // A power cut has rolled the key back to an older claim. Keep the term, because the next renewal overwrites that
      // claim.
      else throw error;
    }
  }

  /** Runs beside the renewals, so that a standby that does not reply cannot delay them. */
  async #findStandbys(): Promise<void> {
    if (!this.#isClosed) this.#foundStandbys = await this.#heartbeats?.findStandbys();
  }

  /** Replaces this term's claim, even if a new standby has just rewritten it to end the quiet renewals. */
  async #replaceOwnClaim(claim: Claim): Promise<void> {
    const wasQuiet = this.#lastObservation?.claim.standbys !== undefined;
    try {
      await this.#write(claim);
    } catch (error) {
      if (!wasQuiet || !isBrokerFailure(error, 'conflict')) throw error;
      const { claim: storedClaim } = await this.#read();
      if (storedClaim.id !== this.id || storedClaim.fence !== claim.fence) throw error;
      await this.#write(claim);
    }
  }

  /**
   * Extends the term after a renewal. If the term expired first, it ends, because another process may hold the lease by
   * now. Only a recent renewal resolves a doubt.
   */
  #extend(claim: Claim): void {
    const { clock, onDoubt } = this.#options;
    if (this.fence === claim.fence) this.#startOrExtendTerm(claim);
    else if (!this.#isInDoubt) this.#endTerm();
    else if (clock.elapsed() < claim.sentMs + leaseDurationIntervals * this.#renewalMs) {
      this.#startOrExtendTerm(claim);
      onDoubt?.(false);
    }
  }

  get #isInDoubt(): boolean {
    return this.#options.onDoubt !== undefined && this.#term !== undefined && this.fence === undefined;
  }

  #onExpired(stepsLeft = doubtSteps): void {
    const { onDoubt } = this.#options;
    if (onDoubt === undefined || stepsLeft === 0) this.#endTerm();
    else this.#termExpiry.start(this.#renewalMs / doubtSteps, () => this.#onExpired(stepsLeft - 1));
    if (stepsLeft === doubtSteps) onDoubt?.(true);
  }

  /** Acquires the lease if it is free, and returns how long to wait before the next tick. */
  async #tryAcquire(): Promise<number> {
    const { clock } = this.#options;
    const readMs = clock.elapsed();
    const { claim, freeAtMs } = await this.#read();
    if (claim.id !== this.id && claim.standbys?.includes(this.id) === false) {
      // The holder does not wait for this process's acknowledgements, so its silence proves nothing until it must write.
      await this.#write({ ...claim, standbys: undefined });
      return this.#renewalMs;
    }
    if (readMs < freeAtMs) return Math.min(freeAtMs - readMs, this.#renewalMs);
    // The fencing token is at least the current time, so that it also exceeds tokens that the servers lost in a power
    // cut.
    const ownClaim = this.#newClaim(Math.max(claim.fence + 1, Math.floor(clock.now())));
    if (await this.#registerAsSuccessor(claim, ownClaim)) {
      this.followsCrash = claim.holder !== '' && claim.id !== this.id;
      await this.#write(ownClaim);
      this.#startOrExtendTerm(ownClaim);
    }
    return this.#renewalMs;
  }

  /**
   * Registers this process as the next lease holder, and returns false if another process registered first. That
   * process may die before it takes the lease, so this process then waits to succeed the last registered process.
   */
  async #registerAsSuccessor(claim: Claim, ownClaim: Claim): Promise<boolean> {
    const { key } = this.#options;
    try {
      await this.#put(this.#successors, `${key}.${claim.fence}`, ownClaim, 0);
      return true;
    } catch (error) {
      if (!isBrokerFailure(error, 'conflict')) throw error;
    }
    let last = claim;
    for (let next: Claim | undefined = claim; next !== undefined; ) {
      last = next;
      next = parseClaim(await this.#successors.get(`${key}.${last.fence}`));
    }
    this.#observe(last, this.#lastObservation?.revision ?? 0);
    return false;
  }

  /** Reads the key. If it has changed, the wait before a takeover starts again. */
  async #read(): Promise<ObservedClaim> {
    const entry = await this.#leases.get(this.#options.key);
    const revision = entry?.revision ?? 0;
    const previousObservation = this.#lastObservation;
    if (previousObservation?.revision === revision) return previousObservation;
    const claim = parseClaim(entry) ?? { holder: '', id: '', fence: revision, sentMs: 0 };
    // A new standby's rewrite is no sign of life, so it must not delay the takeover by a listed standby.
    if (previousObservation?.claim.standbys?.includes(this.id) && isRewriteOf(previousObservation.claim, claim)) {
      this.#lastObservation = { ...previousObservation, claim, revision };
      return this.#lastObservation;
    }
    // Only an explicit, newer release frees the lease at once. A deleted, damaged or rolled-back key may still have a
    // holder.
    const isReleased = claim.holder === '' && claim.id !== '' && revision > (previousObservation?.revision ?? 0);
    const wasNeverHeld = entry === undefined && previousObservation === undefined;
    return this.#observe(claim, revision, isReleased || wasNeverHeld);
  }

  async #write(claim: Claim): Promise<void> {
    const revision = this.#lastObservation?.revision ?? 0;
    this.#observe(claim, await this.#put(this.#leases, this.#options.key, claim, revision));
  }

  #put(bucket: Bucket, key: string, claim: Claim, revision: number): Promise<number> {
    const put = () => bucket.put(key, utf8(JSON.stringify(claim)), revision);
    return this.#options.ballast?.writeUsingReserve(put) ?? put();
  }

  /** Remembers a claim, and the time from which this process may replace it. With `isFree`, it may do so at once. */
  #observe(claim: Claim, revision: number, isFree = false): ObservedClaim {
    const mustWait = !isFree && claim.id !== this.id;
    const freeAtMs = mustWait ? this.#options.clock.elapsed() + takeoverIntervals * this.#renewalMs : 0;
    this.#lastObservation = { claim, revision, freeAtMs };
    return this.#lastObservation;
  }

  #newClaim(fence: number): Claim {
    return { holder: this.#options.holder, id: this.id, fence, sentMs: this.#options.clock.elapsed() };
  }

  #startOrExtendTerm({ fence, sentMs }: Claim): void {
    const { clock, onHeld } = this.#options;
    const previous = this.#term;
    // The stored claim may be older than the last quiet renewal.
    const untilMs = Math.max(previous?.untilMs ?? 0, sentMs + leaseDurationIntervals * this.#renewalMs);
    this.#termExpiry.start(Math.max(0, untilMs - clock.elapsed()), () => this.#onExpired());
    this.#term = { fence, untilMs };
    if (previous === undefined) onHeld?.(fence);
  }

  #endTerm(): void {
    if (this.#term === undefined) return;
    this.#termExpiry.cancel();
    this.#term = undefined;
    this.#options.onLost?.();
  }
}

const isRewriteOf = (quietClaim: Claim, { holder, id, sentMs }: Claim): boolean =>
  holder === quietClaim.holder && id === quietClaim.id && sentMs === quietClaim.sentMs;

const parseClaim = (entry: BucketEntry | undefined): Claim | undefined => {
  if (entry?.value === undefined) return undefined;
  try {
    return claimSchema.safeParse(JSON.parse(Buffer.from(entry.value).toString())).data;
  } catch {
    // A damaged key counts as a claim by an unknown holder.
    return undefined;
  }
};
