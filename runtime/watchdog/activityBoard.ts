/**
 * The activity board is shared memory to which a thread writes its heartbeat and current activity, so that another
 * thread can read them even while it hangs. This file also has the rule that decides whether a thread is hung.
 *
 * The board is written on every dispatch, so it holds small integers that index a string table. An actor's slot in that
 * table is reused after the actor exits.
 *
 * A dispatch is one synchronous run of an actor's code. The monitor is the thread that reads the board.
 */
import { Fifo } from '../base/fifo.ts';
import { busyThresholdMs } from '../clock/busyThreshold.ts';

/** The indexes of the 32-bit header fields in the shared memory. */
const heartbeatCountIndex = 0;
/** This field is 1 while an isolated actor waits for a blocking call, which is not a hang. */
const waitingFlagIndex = 1;
const depthIndex = 2;
const stringCountIndex = 3;
const debuggerFlagIndex = 4;
/** The first of three fields in which the monitor records the actor, state and event that blocked the event loop. */
const blockingActivityIndex = 5;
/** This field is 1 while the thread has little to do, and writes its heartbeat at the idle interval. */
const idleFlagIndex = 8;
const stackOffset = 9;
/**
 * Maximum number of nested dispatches that are recorded. Deeper ones overwrite the oldest. It must be a power of two.
 */
const stackDepthMax = 16;
/** Each stack level holds the string slots of an actor, its state and its event, in that order. */
const fieldsPerLevel = 3;
/** The capacity of the string table, for ids, states and event types. While it is full, new strings read as empty. */
export const stringsMax = 16_384;
/** The size of one string slot. Longer strings are truncated. */
const stringSlotBytes = 72;
const headerBytes = (stackOffset + stackDepthMax * fieldsPerLevel) * Int32Array.BYTES_PER_ELEMENT;

/** What an event loop is doing. */
export interface Activity {
  /** The actor's id. */
  readonly actor: string;
  readonly state: string;
  /** Empty if the actor's code is running outside a dispatch, for example in an effect's timer. */
  readonly event: string;
}

const allocateBoardMemory = (): SharedArrayBuffer => new SharedArrayBuffer(headerBytes + stringsMax * stringSlotBytes);

/** Is told about every dispatch, while that dispatch is still the innermost one on the board. */
export interface DispatchObserver {
  onOutermostBegin(): void;
  onEnd(): void;
}

/** One thread writes a board and others read it. The operating system allocates only the pages that are written. */
export class ActivityBoard {
  readonly shared: SharedArrayBuffer;
  observer: DispatchObserver | undefined;
  readonly #ints: Int32Array;
  readonly #bytes: Buffer;
  /** The slots of states and event types, which are never released. */
  readonly #internedSlots = new Map<string, number>();
  /**
   * The released string slots. The oldest is reused first, because the monitor may still be reading a recently freed
   * one.
   */
  readonly #freeSlots = new Fifo<number>();

  constructor(sharedMemory: SharedArrayBuffer = allocateBoardMemory()) {
    this.shared = sharedMemory;
    this.#ints = new Int32Array(sharedMemory, 0, headerBytes / Int32Array.BYTES_PER_ELEMENT);
    this.#bytes = Buffer.from(sharedMemory, headerBytes);
  }

  // ── Writing ───────────────────────────────────────────────────────────────

  recordHeartbeat(isDebugged = false): void {
    Atomics.store(this.#ints, debuggerFlagIndex, isDebugged ? 1 : 0);
    this.recordProgress();
  }

  /** Counts as a heartbeat, for a thread that is working normally but cannot run its heartbeat timer. */
  recordProgress(): void {
    Atomics.add(this.#ints, heartbeatCountIndex, 1);
  }

  setIdle(isIdle: boolean): void {
    Atomics.store(this.#ints, idleFlagIndex, isIdle ? 1 : 0);
  }

  setWaiting(isWaiting: boolean): void {
    Atomics.store(this.#ints, waitingFlagIndex, isWaiting ? 1 : 0);
  }

  /** Returns the permanent slot of a string, or 0 if the table is full. */
  intern(text: string): number {
    const existingSlot = this.#internedSlots.get(text);
    if (existingSlot !== undefined) return existingSlot;
    const slot = this.allocateString(text);
    if (slot !== 0) this.#internedSlots.set(text, slot);
    return slot;
  }

  /** Allocates a slot for a string until it is released. Returns 0 if the table is full. */
  allocateString(text: string): number {
    const slot = this.#allocateSlot();
    if (slot === 0) return 0;
    const start = (slot - 1) * stringSlotBytes;
    const writtenBytes = this.#bytes.write(text, start, stringSlotBytes);
    if (writtenBytes < stringSlotBytes) this.#bytes[start + writtenBytes] = 0;
    return slot;
  }

  releaseString(slot: number): void {
    if (slot !== 0) this.#freeSlots.put(slot);
  }

  #allocateSlot(): number {
    const count = this.#ints[stringCountIndex] ?? 0;
    if (count === stringsMax) return this.#freeSlots.take() ?? 0;
    Atomics.store(this.#ints, stringCountIndex, count + 1);
    return count + 1;
  }

  /** Marks the start of a dispatch. The caller must call `endDispatch` afterwards. */
  beginDispatch(actor: number, state: number): void {
    const ints = this.#ints;
    const depth = ints[depthIndex] ?? 0;
    const offset = stackOffset + (depth & (stackDepthMax - 1)) * fieldsPerLevel;
    ints[offset] = actor;
    ints[offset + 1] = state;
    ints[offset + 2] = 0;
    ints[depthIndex] = depth + 1;
    if (depth === 0) this.observer?.onOutermostBegin();
  }

  /** Sets the event of the innermost dispatch. */
  setCurrentEvent(event: string): void {
    const ints = this.#ints;
    const level = ((ints[depthIndex] ?? 0) - 1) & (stackDepthMax - 1);
    const offset = stackOffset + level * fieldsPerLevel;
    ints[offset + 2] = this.intern(event);
  }

  endDispatch(): void {
    this.observer?.onEnd();
    const ints = this.#ints;
    ints[depthIndex] = (ints[depthIndex] ?? 1) - 1;
  }

  /** The current nesting depth of dispatches. */
  get depth(): number {
    return this.#ints[depthIndex] ?? 0;
  }

  /** Resets the depth after dispatches were interrupted and so never called `endDispatch`. */
  set depth(depth: number) {
    this.#ints[depthIndex] = depth;
  }

  /** Returns and clears the activity that the monitor saw blocking the loop. */
  takeBlocker(): Activity | undefined {
    const activity = this.#activityAt(blockingActivityIndex);
    this.#ints.fill(0, blockingActivityIndex, blockingActivityIndex + fieldsPerLevel);
    return activity.actor === '' ? undefined : activity;
  }

  // ── Reading ───────────────────────────────────────────────────────────────

  /** Records what is blocking the loop now, so that the loop can log it afterwards. */
  recordBlocker(): void {
    const offset = this.#topFrameOffset();
    if (offset !== undefined) this.#ints.copyWithin(blockingActivityIndex, offset, offset + fieldsPerLevel);
  }

  /** The heartbeat counter, which increases as long as the event loop is running. */
  get heartbeatCount(): number {
    return Atomics.load(this.#ints, heartbeatCountIndex);
  }

  /** Whether the thread writes heartbeats at the idle interval, and is not running a dispatch. */
  get isResting(): boolean {
    return Atomics.load(this.#ints, idleFlagIndex) === 1 && this.#topFrameOffset() === undefined;
  }

  /** Whether the loop is waiting for a blocking call, or may be waiting at a breakpoint. */
  get isWaiting(): boolean {
    return Atomics.load(this.#ints, waitingFlagIndex) === 1 || Atomics.load(this.#ints, debuggerFlagIndex) === 1;
  }

  /** Returns the current activity, or undefined between dispatches and in code that belongs to no actor. */
  activity(): Activity | undefined {
    const offset = this.#topFrameOffset();
    return offset === undefined ? undefined : this.#activityAt(offset);
  }

  #topFrameOffset(): number | undefined {
    const depth = Atomics.load(this.#ints, depthIndex);
    return depth < 1 ? undefined : stackOffset + ((depth - 1) & (stackDepthMax - 1)) * fieldsPerLevel;
  }

  #activityAt(offset: number): Activity {
    const [actor = 0, state = 0, event = 0] = this.#ints.subarray(offset, offset + fieldsPerLevel);
    return { actor: this.#readString(actor), state: this.#readString(state), event: this.#readString(event) };
  }

  #readString(slot: number): string {
    if (slot < 1) return '';
    const start = (slot - 1) * stringSlotBytes;
    const end = this.#bytes.subarray(start, start + stringSlotBytes).indexOf(0);
    return this.#bytes.toString('utf8', start, start + (end < 0 ? stringSlotBytes : end));
  }
}

/** This thread's board. It is written even if no monitor reads it. */
export let board = new ActivityBoard();

/** Switches to the shared memory that the host provided. Call it before any actor is created. */
export const setBoard = (sharedMemory: SharedArrayBuffer): void => {
  board = new ActivityBoard(sharedMemory);
};

// ── Hang detection ──────────────────────────────────────────────────────────

/** A loop that is blocked or silent for this long is hung. */
export const hungAfterMsDefault = 10_000;
/** The heartbeat interval of a thread that has work. It is short enough to detect a busy loop. */
export const heartbeatMs = 100;
/** The maximum heartbeat interval of an idle thread. */
const idleHeartbeatMsMax = 2_000;
/** The maximum interval between heartbeats from one process to another. */
const processHeartbeatMsMax = 1_000;

/** Returns the heartbeat interval of an idle thread. It delays the detection of a hang by a fraction of the timeout. */
export const idleHeartbeatMs = (hungAfterMs: number): number =>
  Math.max(heartbeatMs, Math.min(idleHeartbeatMsMax, hungAfterMs / 5));

/** Returns how often to check the heartbeat of a thread that has work. */
export const hangCheckIntervalMs = (hungAfterMs: number): number =>
  Math.max(heartbeatMs / 2, Math.min(heartbeatMs * 2, hungAfterMs / 5));

/** Returns the interval at which heartbeats are sent to another process and checked there. */
export const processHeartbeatIntervalMs = (hungAfterMs: number): number =>
  Math.min(processHeartbeatMsMax, hungAfterMs / 5);

/**
 * A failure detector that decides when an event loop is hung, by comparing a heartbeat counter at regular checks. It
 * does not rely on the clock alone: after the machine is suspended, the gap between two checks is long although nothing
 * hung. A gap therefore counts as at most twice the normal interval.
 */
export class HangDetector {
  readonly #hungAfterMs: number;
  readonly #intervalMs: number;
  #lastHeartbeatCount: number;
  #lastCheckMs: number;
  #blockedMs = 0;

  /** `intervalMs` is the time between two checks. */
  constructor(
    hungAfterMs: number,
    heartbeatCount: number,
    nowMs: number,
    intervalMs = hangCheckIntervalMs(hungAfterMs),
  ) {
    this.#hungAfterMs = hungAfterMs;
    this.#intervalMs = intervalMs;
    this.#lastHeartbeatCount = heartbeatCount;
    this.#lastCheckMs = nowMs;
  }

  /** How long the loop has been blocked, as far as the checks can tell. */
  get blockedMs(): number {
    return this.#blockedMs;
  }

  get isBusy(): boolean {
    return this.#blockedMs >= busyThresholdMs;
  }

  /**
   * Runs one check and returns whether the loop is hung. `isWaiting` means that the loop is waiting for something
   * external.
   */
  check(heartbeatCount: number, isWaiting: boolean, nowMs: number): boolean {
    const gapMs = Math.min(nowMs - this.#lastCheckMs, this.#intervalMs * 2);
    this.#lastCheckMs = nowMs;
    this.#blockedMs = heartbeatCount === this.#lastHeartbeatCount && !isWaiting ? this.#blockedMs + gapMs : 0;
    this.#lastHeartbeatCount = heartbeatCount;
    return this.#blockedMs >= this.#hungAfterMs;
  }
}
