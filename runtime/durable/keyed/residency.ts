/**
 * Decides when one keyed actor leaves memory (is *passivated*), and when it must be activated again. An actor leaves
 * after `idleMs` without an event, sooner if no caller has used it, and at once if it finishes or the memory budget
 * evicts it.
 */
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import type { Activation } from '../activation/activation.ts';
import type { KeyedMachine } from './keyedMachine.ts';
import type { Evictable, MemoryBudget } from './memoryBudget.ts';
import { estimateObjectBytes } from './objectBytes.ts';
import type { KeyedSettings } from './options.ts';

/** The services that the actors of one definition share. */
export interface ResidencyHost {
  readonly settings: Pick<KeyedSettings, 'idleMs' | 'preloadMs'>;
  readonly budget: MemoryBudget;
  readonly onEvicted: () => void;
  /** Returns the delay after which an evicted actor next offers its dead letters to a full queue. */
  readonly nextLetterRetryMs: () => number;
}

export interface ResidentActor {
  readonly activation: Activation<KeyedMachine>;
  /** When the machine will be started without an event, for example after a restart backoff. */
  readonly startAtMs: number | undefined;
  wake(): Promise<void>;
  /** @param dueMs when the actor must be activated again */
  onPassivated(dueMs: number | undefined): void;
}

/** Caps `idleMs` for an actor that only a timer, a schedule, an expiry or a deployment has woken. */
const uncalledActorIdleMaxMs = 1_000;
/** The heap that a running machine with a small context takes, together with its activation. */
const actorBytes = 16_000;
/** A record is in memory both encoded and decoded, and decoded text can take two bytes for a character. */
const heapBytesPerStoredByte = 3;
/** A record's objects are counted again once its size has changed by this much, and by this fraction. */
const recountAfter = { bytes: 500, fraction: 1 / 8 };

export class Residency implements Evictable {
  readonly #host: ResidencyHost;
  readonly #actor: ResidentActor;
  readonly #clock: Clock;
  readonly #idleTimer: Timeout;
  #lastUsedMs: number;
  #hasCaller = false;
  #countedBytes = 0;
  /** The size of the record when it was last read or written. */
  #storedBytes = 0;
  #objectBytes = 0;
  #storedBytesAtLastCount = 0;

  constructor(host: ResidencyHost, actor: ResidentActor, clock: Clock) {
    this.#host = host;
    this.#actor = actor;
    this.#clock = clock;
    this.#idleTimer = new Timeout(clock);
    this.#lastUsedMs = clock.elapsed();
    this.#checkIdleAfter(host.settings.idleMs);
  }

  /** Notes an event, a read or a deletion. */
  markCalled(): void {
    this.#hasCaller = true;
    this.markUsed();
  }

  markUsed(): void {
    this.#lastUsedMs = this.#clock.elapsed();
  }

  /** Notes the record that has been read or is being written. */
  noteRecord(data: Uint8Array | undefined): void {
    this.#storedBytes = data?.length ?? 0;
    const changeBytes = Math.abs(this.#storedBytes - this.#storedBytesAtLastCount);
    if (changeBytes < Math.max(recountAfter.bytes, recountAfter.fraction * this.#storedBytesAtLastCount)) return;
    this.#storedBytesAtLastCount = this.#storedBytes;
    this.#objectBytes = data === undefined ? 0 : estimateObjectBytes(data);
  }

  /** Called whenever the activation has finished its queued work. */
  onSettled(): void {
    const { budget, settings } = this.#host;
    const requests = this.#actor.activation.runner?.record.requests;
    const recordBytes = heapBytesPerStoredByte * (this.#storedBytes + (requests?.pagedBytes ?? 0));
    const bytes = actorBytes + this.#objectBytes + recordBytes + (requests?.archive?.loadedBytes ?? 0);
    budget.use(this, bytes - this.#countedBytes);
    this.#countedBytes = bytes;
    if (!this.#hasCaller && settings.idleMs > uncalledActorIdleMaxMs) this.#checkIdleAfter(uncalledActorIdleMaxMs);
  }

  /** Passivates the actor without waiting for `idleMs`, unless it has work to do. */
  passivateIfIdle(): void {
    if (this.#actor.activation.hasEnded) return;
    this.#lastUsedMs = Number.NEGATIVE_INFINITY;
    this.#checkIdleAfter(0);
  }

  /**
   * Passivates an actor that has just finished, and returns whether it could. Few finished actors are used again, and
   * a stream of short workflows or jobs would otherwise fill the memory budget.
   */
  passivateFinished(expiresInMs = Number.POSITIVE_INFINITY): boolean {
    if (this.#isBusy || this.#mustDeliver || expiresInMs <= 2 * this.#host.settings.preloadMs) return false;
    this.#passivate();
    return true;
  }

  evict(): void {
    const record = this.#actor.activation.runner?.record;
    // Dead letters can wait for days, and are safe in the record. An outbox must keep running to deliver its events.
    const mayLeave = !this.#mustDeliver || (record?.outbox.isEmpty === true && record.letters.isWaitingToRetry);
    if (this.#isBusy || !mayLeave) return;
    this.#host.onEvicted();
    this.#passivate();
  }

  close(): void {
    this.#idleTimer.cancel();
    this.#host.budget.release(this, this.#countedBytes);
    this.#countedBytes = 0;
  }

  get #isBusy(): boolean {
    const { runner: machine, isSettled, hasOversizedBatch } = this.#actor.activation;
    return !isSettled || hasOversizedBatch || machine?.isIdle === false;
  }

  get #mustDeliver(): boolean {
    const record = this.#actor.activation.runner?.record;
    return record?.hasUndelivered === true && record.unreadableReason === undefined;
  }

  get #nextTimerAtMs(): number | undefined {
    const machine = this.#actor.activation.runner;
    return machine?.record.finalState === undefined ? machine?.dueMs : undefined;
  }

  /** An actor that is failing stays, because its restart backoff and the report of its state exist only in memory. */
  get #leavesEarly(): boolean {
    return !this.#hasCaller && this.#actor.activation.runner?.isFailing !== true;
  }

  /** Whether an actor would have to be reloaded almost at once for this time. */
  #isImminent(atMs: number | undefined): atMs is number {
    const remainingMs = (atMs ?? 0) - this.#clock.now();
    return remainingMs > 0 && remainingMs <= 2 * this.#host.settings.preloadMs;
  }

  #checkIdleAfter(delayMs: number): void {
    this.#idleTimer.start(delayMs, () => this.#checkIdle());
  }

  /** Passivates the actor if it is idle and has nothing to commit or deliver. Otherwise it checks again later. */
  #checkIdle(): void {
    const { settings, budget } = this.#host;
    const machine = this.#actor.activation.runner;
    const idleMs = this.#leavesEarly ? Math.min(settings.idleMs, uncalledActorIdleMaxMs) : settings.idleMs;
    const remainingMs = this.#lastUsedMs + idleMs - this.#clock.elapsed();
    const nextWorkAtMs = this.#nextTimerAtMs ?? (this.#leavesEarly ? this.#actor.startAtMs : undefined);
    if (this.#isImminent(nextWorkAtMs))
      this.#checkIdleAfter(Math.max(remainingMs, nextWorkAtMs - this.#clock.now() + idleMs));
    else if (remainingMs > 0) this.#checkIdleAfter(Math.max(remainingMs, idleMs / 4, 1));
    else if (this.#isBusy) this.#checkIdleAfter(Math.max(settings.idleMs / 4, 1));
    else if (machine !== undefined && this.#mustDeliver) {
      // An actor with undelivered outbox events stays active, possibly for days. Stop its machine unless a timer needs
      // it.
      if (machine.dueMs === undefined) machine.stop();
      else if (machine.needsStart) void this.#actor.wake();
      this.#checkIdleAfter(settings.idleMs);
      budget.offer(this);
    } else this.#passivate();
  }

  #passivate(): void {
    const { activation } = this.#actor;
    const isQueued = activation.runner?.isQueued === true;
    // The backlog wakes a queued job.
    const timerAtMs = isQueued ? undefined : this.#wakeTimeOf(this.#nextTimerAtMs);
    activation.passivate();
    const machine = activation.runner;
    if (this.#mustDeliver) {
      const retryAtMs = this.#clock.now() + this.#host.nextLetterRetryMs();
      this.#actor.onPassivated(Math.min(retryAtMs, timerAtMs ?? retryAtMs));
    } else if (isQueued || machine === undefined) this.#actor.onPassivated(undefined);
    else if (timerAtMs === undefined) this.#actor.onPassivated(activation.dueMsOf(machine));
    else this.#actor.onPassivated(machine.record.withRequestExpiry(timerAtMs));
  }

  /** An evicted actor is neither preloaded for an imminent timer, nor does it skip the rest of a restart backoff. */
  #wakeTimeOf(timerAtMs: number | undefined): number | undefined {
    if (timerAtMs === undefined) return undefined;
    const wakeAtMs = this.#isImminent(timerAtMs) ? timerAtMs : timerAtMs - this.#host.settings.preloadMs;
    // Any other start time is the expiry of an earlier actor with this key, which may be days away.
    const backoffEndMs = this.#actor.activation.runner?.isFailing === true ? this.#actor.startAtMs : undefined;
    return Math.max(wakeAtMs, backoffEndMs ?? wakeAtMs);
  }
}
