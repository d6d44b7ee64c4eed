/** Cleans up the subprocesses of an isolated actor, from inside its thread or process (the guest). */

import { channel } from 'node:diagnostics_channel';
import type { Clock } from '../../timing/clock.ts';
import { killProcessTrees } from './descendants.ts';
import type { GuestPort } from './messages.ts';

/** How long to wait for killed subprocesses to exit. */
const exitTimeoutMs = 500;

/**
 * Tracks the actor's subprocesses, reports them to the host, and kills them when the actor exits. If the guest cannot
 * kill them, the host does.
 */
export class GuestSubprocesses {
  readonly #port: GuestPort;
  readonly #clock: Clock;
  readonly #pids = new Set<number>();
  #onAllExited = (): void => {};

  constructor(port: GuestPort, clock: Clock) {
    this.#port = port;
    this.#clock = clock;
    channel('child_process').subscribe((message) =>
      this.#track((message as { readonly process: NodeJS.EventEmitter }).process),
    );
  }

  /** Kills the remaining subprocesses and waits for them, because they would become zombies once the thread is gone. */
  end(onExited: () => void): void {
    if (this.#pids.size === 0) {
      onExited();
      return;
    }
    const exitTimer = this.#clock.after(exitTimeoutMs, onExited);
    this.#onAllExited = () => {
      this.#clock.cancel(exitTimer);
      onExited();
    };
    killProcessTrees(this.#pids);
  }

  /**
   * Tracks a subprocess that is about to be spawned. Its pid is reported as soon as it is set, in case the event loop
   * hangs right afterwards.
   */
  #track(child: NodeJS.EventEmitter): void {
    let pid: number | undefined;
    Object.defineProperty(child, 'pid', {
      configurable: true,
      enumerable: true,
      get: () => pid,
      set: (value: number | undefined) => {
        pid = value;
        if (value === undefined) return;
        this.#pids.add(value);
        this.#port.send({ type: 'spawned', pid: value });
      },
    });
    child.once('exit', () => {
      if (pid === undefined) return;
      this.#pids.delete(pid);
      this.#port.send({ type: 'reaped', pid });
      if (this.#pids.size === 0) this.#onAllExited();
    });
  }
}
