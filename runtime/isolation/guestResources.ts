/**
 * Tracks what an isolated actor's thread or process (the guest) leaves behind when it exits: unhandled events and
 * running subprocesses.
 */
import { Fifo } from '../base/fifo.ts';
import type { Envelope } from '../core/messaging/envelope.ts';
import { Descendants, type GuestTask, killProcessTrees } from './descendants.ts';
import { getTransferList } from './transfer.ts';

/** The events that were sent to a guest and have not been acknowledged yet. */
export class InFlightEvents {
  /** The events, oldest first. */
  readonly #events = new Fifo<Envelope>();
  /** How many of the newest events never reached the guest. */
  #unsentCount = 0;
  /** Whether the guest exited while handling the oldest event. Undefined until the guest reports it. */
  #wasHandlingAtExit: boolean | undefined;

  get size(): number {
    return this.#events.size;
  }

  put(event: Envelope): void {
    this.#events.put(event);
  }

  acknowledgeOldest(): Envelope | undefined {
    return this.#events.take();
  }

  recordUnsent(): void {
    this.#unsentCount++;
  }

  /** Records whether the guest was handling an event when it exited. */
  recordExit(wasHandling: boolean): void {
    this.#wasHandlingAtExit = wasHandling;
  }

  /**
   * Removes all events and splits them into two lists. Events that the guest may have started to handle must not be
   * redelivered. The others go to the restarted actor.
   */
  takeAll(isolation: 'thread' | 'process'): {
    readonly lostEvents: Envelope[];
    readonly unstartedEvents: Envelope[];
  } {
    const events = this.#events.takeAll();
    const startedCount = this.#countStarted(isolation, events.length);
    // Buffers that were transferred to the thread are lost with it.
    const isLost = ({ event }: Envelope, index: number): boolean =>
      index < startedCount || (isolation === 'thread' && getTransferList(event).length > 0);
    return {
      lostEvents: events.filter(isLost),
      unstartedEvents: events.filter((event, index) => !isLost(event, index)),
    };
  }

  /** Returns how many of the oldest events the guest may have started to handle. */
  #countStarted(isolation: 'thread' | 'process', pendingCount: number): number {
    if (this.#wasHandlingAtExit !== undefined) return this.#wasHandlingAtExit ? 1 : 0;
    // A thread acknowledges each event immediately, but a killed process may have lost its last acknowledgements.
    return isolation === 'thread' ? 1 : pendingCount - this.#unsentCount;
  }
}

/**
 * Tracks the subprocesses that a guest reports (guestSubprocesses.ts), so that they can be killed with the guest.
 *
 * Only the thread that spawned a process can reap it, because libuv waits only for the children of its own loop. A
 * responsive thread therefore gets time to do so. If a thread hangs, runs out of memory or calls `process.exit`, its
 * subprocesses are killed but remain zombies until the host exits. The subprocesses of an actor's process are adopted
 * and reaped by the operating system.
 */
export class SubprocessTracker {
  /** The guests that have not terminated. A thread's subprocesses would outlive a host that exits without stopping. */
  static readonly #open = new Set<SubprocessTracker>();

  static #killAllOnExit(): void {
    for (const tracker of SubprocessTracker.#open) tracker.killAll();
  }

  /** The guest's thread or process, while it is known and has not terminated. */
  guest: GuestTask | undefined;
  readonly #descendants = new Descendants();
  readonly #onKilled: (pid: number) => void;
  readonly #runningPids = new Set<number>();
  /** The processes that were killed but not yet reaped. */
  readonly #unreapedPids = new Set<number>();
  #isKilling = false;
  #onAllReaped: (() => void) | undefined;

  /** `onKilled` is called for each process that was still running when the guest exited. */
  constructor(onKilled: (pid: number) => void) {
    this.#onKilled = onKilled;
    if (SubprocessTracker.#open.size === 0) process.on('exit', SubprocessTracker.#killAllOnExit);
    SubprocessTracker.#open.add(this);
  }

  get marker(): string {
    return this.#descendants.marker;
  }

  /** Whether any process that the guest has started is running, even one that it has not reported. */
  hasRunningProcesses(): boolean {
    return this.#runningPids.size > 0 || this.#descendants.find(this.guest).length > 0;
  }

  get isEmpty(): boolean {
    return this.#runningPids.size === 0 && this.#unreapedPids.size === 0;
  }

  recordSpawned(pid: number): void {
    this.#runningPids.add(pid);
    if (this.#isKilling) this.killAll();
  }

  recordReaped(pid: number): void {
    this.#runningPids.delete(pid);
    this.#unreapedPids.delete(pid);
    if (this.isEmpty) this.#onAllReaped?.();
  }

  /**
   * Kills the running processes and any that start later. Calls `whenReaped` when the guest has reaped the last one.
   */
  killAll(whenReaped = this.#onAllReaped): void {
    this.#isKilling = true;
    this.#onAllReaped = whenReaped;
    for (const pid of killProcessTrees([...this.#runningPids, ...this.#descendants.find(this.guest)])) {
      if (!this.#runningPids.has(pid)) continue;
      this.#unreapedPids.add(pid);
      this.#onKilled(pid);
    }
    this.#runningPids.clear();
  }

  /** Kills what is left after the guest has terminated. */
  close(): void {
    this.guest = undefined;
    this.killAll();
    SubprocessTracker.#open.delete(this);
    if (SubprocessTracker.#open.size === 0) process.off('exit', SubprocessTracker.#killAllOnExit);
  }
}
