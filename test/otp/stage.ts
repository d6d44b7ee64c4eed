/**
 * The environment of an OTP case: a World and a way to wait in it. Inline cases use virtual time, so they are fast and
 * reproducible. Threads and processes use real time, where each wait rechecks its condition after every event until a
 * timeout.
 */

import assert from 'node:assert/strict';
import type { Bus } from '../../bus/bus.ts';
import { MemoryHub } from '../../bus/memory.ts';
import { verbs } from '../../protocol/verbs.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createVirtualWorld, createWorld } from '../../runtime/system/libraryWorld.ts';
import { createRandom } from '../../runtime/world/random.ts';
import type { Log, LogFields, World } from '../../runtime/world/world.ts';
import { createMemoryStore } from '../../storage/memory/store.ts';
import { delay } from '../../timing/waiting.ts';

/** One log line of a case. */
export interface Line {
  readonly level: 'debug' | 'info' | 'warn' | 'error';
  readonly action: string;
  readonly fields: LogFields;
}

/** The timeout of a wait in real time. It far exceeds what a busy machine needs to start many children in sequence. */
const timeoutMs = 90_000;
/** The timeout of a wait in virtual time. It exceeds every shutdown timeout and backoff in the cases. */
const virtualTimeoutMs = 600_000;

export interface Stage {
  readonly world: World;
  readonly hub: MemoryHub;
  /** A second node, which sends requests. */
  readonly operator: Bus;
  readonly lines: readonly Line[];
  /** Makes pending waits recheck their conditions. */
  happened(): void;
  /** Resolves once `condition` returns true, and rejects if it throws. */
  until(description: string, condition: () => boolean): Promise<void>;
  /** Waits for a promise that may need time to pass. */
  settled<T>(description: string, promise: Promise<T>): Promise<T>;
  /** Lets `ms` milliseconds pass. */
  pass(ms: number): Promise<void>;
  /** Closes the bus. No timers may be left afterwards. */
  close(): Promise<void>;
}

const recordingLog = (lines: Line[], happened: () => void, bound: LogFields = {}): Log => {
  const write =
    (level: Line['level']) =>
    (action: string, fields: LogFields = {}): void => {
      lines.push({ level, action, fields: { ...bound, ...fields } });
      happened();
    };
  return {
    debug: write('debug'),
    info: write('info'),
    warn: write('warn'),
    error: write('error'),
    child: (fields) => recordingLog(lines, happened, { ...bound, ...fields }),
  };
};

export const virtualStage = (): Stage => {
  const lines: Line[] = [];
  const { world, clock, hub, pending } = createVirtualWorld({ log: recordingLog(lines, () => {}) });
  const operator = hub.connect({
    cluster: 'local',
    node: 'operator',
    role: 'operator',
    clock,
    random: world.random,
    verbs,
  });
  const until = async (description: string, condition: () => boolean): Promise<void> => {
    await clock.settle();
    await clock.runUntil(condition, virtualTimeoutMs, description);
  };
  const settled = async <T>(description: string, promise: Promise<T>): Promise<T> => {
    let isSettled = false;
    const note = (): void => {
      isSettled = true;
    };
    promise.then(note, note);
    await until(description, () => isSettled);
    return promise;
  };
  return {
    world,
    hub,
    operator,
    lines,
    happened: () => {},
    until,
    settled,
    pass: (ms) => clock.advance(ms),
    close: async () => {
      await settled('the end of the bus', world.bus.drain());
      assert.equal(pending(), 0, 'timers are left');
    },
  };
};

/** Tracks pending waits and rechecks their conditions after events. */
class Waiting {
  readonly #checks = new Set<() => void>();
  #due = false;

  /** Schedules one recheck for a batch of events, after their immediate consequences. */
  happened(): void {
    if (this.#due || this.#checks.size === 0) return;
    this.#due = true;
    setImmediate(() => {
      this.#due = false;
      for (const check of [...this.#checks]) check();
    });
  }

  until(description: string, condition: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = (settle: () => void): void => {
        clearTimeout(timer);
        this.#checks.delete(check);
        settle();
      };
      const timer = setTimeout(() => end(() => reject(new Error(`timed out: ${description}`))), timeoutMs);
      const check = (): void => {
        try {
          if (condition()) end(resolve);
        } catch (error) {
          end(() => reject(error));
        }
      };
      this.#checks.add(check);
      check();
    });
  }
}

export const realStage = (): Stage => {
  const waiting = new Waiting();
  const happened = (): void => waiting.happened();
  const lines: Line[] = [];
  const clock = createClock();
  const random = createRandom();
  const hub = new MemoryHub({ clock });
  const on = { cluster: 'local', clock, random } as const;
  const bus = hub.connect({ ...on, node: 'node-1', role: 'validator' });
  const operator = hub.connect({ ...on, node: 'operator', role: 'operator', verbs });
  const world = createWorld({
    name: 'node-1',
    clock,
    random,
    bus,
    store: createMemoryStore(),
    log: recordingLog(lines, happened),
  });
  return {
    world,
    hub,
    operator,
    lines,
    happened,
    until: (description, condition) => waiting.until(description, condition),
    settled: async (description, promise) => {
      let settled = false;
      const note = (): void => {
        settled = true;
        happened();
      };
      promise.then(note, note);
      await waiting.until(description, () => settled);
      return promise;
    },
    pass: (ms) => delay(clock, ms),
    close: () => bus.drain(),
  };
};
