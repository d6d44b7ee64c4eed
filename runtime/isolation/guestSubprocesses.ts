/** Cleans up the subprocesses of an isolated actor, from inside its thread or process (the guest). */

import { channel } from 'node:diagnostics_channel';
import type { Clock } from '../../timing/clock.ts';
import type { GuestPort } from './messages.ts';

/** How long to wait for killed subprocesses to exit. */
const exitTimeoutMs = 500;

interface StartedProcess extends NodeJS.EventEmitter {
  kill(signal: 'SIGKILL'): boolean;
}

/**
 * Tracks the actor's subprocesses, reports them to the host, and kills them when the actor exits. If the guest cannot
 * kill them, the host does.
 */
export class GuestSubprocesses {
  readonly #port: GuestPort;
  readonly #clock: Clock;
  readonly #processesByPid = new Map<number, StartedProcess>();
  #onAllExited = (): void => {};

  constructor(port: GuestPort, clock: Clock) {
    this.#port = port;
    this.#clock = clock;
    channel('child_process').subscribe((message) =>
      this.#track((message as { readonly process: StartedProcess }).process),
    );
  }

  /** Kills the remaining subprocesses and waits for them, because they would become zombies once the thread is gone. */
  end(onExited: () => void): void {
    if (this.#processesByPid.size === 0) {
      onExited();
      return;
    }
    const exitTimer = this.#clock.after(exitTimeoutMs, onExited);
    this.#onAllExited = () => {
      this.#clock.cancel(exitTimer);
      onExited();
    };
    for (const child of this.#processesByPid.values()) child.kill('SIGKILL');
  }

  /**
   * Tracks a subprocess that is about to be spawned. Its pid is reported as soon as it is set, in case the event loop
   * hangs right afterwards.
   */
  #track(child: StartedProcess): void {
    let pid: number | undefined;
    Object.defineProperty(child, 'pid', {
      configurable: true,
      enumerable: true,
      get: () => pid,
      set: (value: number | undefined) => {
        pid = value;
        if (value === undefined) return;
        this.#processesByPid.set(value, child);
        this.#port.send({ type: 'spawned', pid: value });
      },
    });
    child.once('exit', () => {
      if (pid === undefined) return;
      this.#processesByPid.delete(pid);
      this.#port.send({ type: 'reaped', pid });
      if (this.#processesByPid.size === 0) this.#onAllExited();
    });
  }
}
