/**
 * Detects a handler that blocks the event loop. Terminating it halfway would skip its `finally` blocks, so a watchdog
 * thread only observes it. The thread reads the current dispatch from shared memory (the `DispatchBoard`):
 *
 * - While a handler is merely slow, the thread sends the process's heartbeats, so that no peer runs the event again.
 * - After `hungAfterMs`, the thread records which event hangs and kills the process. The next owner quarantines that
 *   event without running it.
 *
 * `standIn` holds the settings with which the thread acts on behalf of the blocked main thread.
 */
import type { AnyEventObject } from 'xstate';
import type { WatchdogReportSettings } from '../../../storage/actorStorage.ts';
import { enterWatchedDispatch, leaveWatchedDispatch } from '../../core/instance/watchedDispatch.ts';
import type { RuntimeWorld } from '../../core/runtimeWorld.ts';
import { DispatchBoard } from '../../watchdog/dispatchBoard.ts';
import { isInspectorOpen } from '../../watchdog/inspector.ts';
import { startWatch, type Watch } from '../../watchdog/watches.ts';
import type { Log } from '../../world/world.ts';

const sharedDispatchState = new DispatchBoard();

type DispatchHooks = NonNullable<RuntimeWorld['holders']>;

export class HangWatchdog {
  readonly #childId: string;
  #watch: Watch | undefined;

  constructor(unit: string) {
    this.#childId = unit;
  }

  start(hungAfterMs: number, standIn: WatchdogReportSettings | undefined, log: Log): void {
    const settings = { unit: this.#childId, hungAfterMs, standIn };
    this.#watch = startWatch({ kind: 'dispatch', shared: sharedDispatchState.shared, ...settings }, log);
  }

  stop(): void {
    this.#watch?.stop();
  }

  /**
   * Returns the hooks that an actor's instance calls around each dispatch.
   * @param token the actor's escaped key, which the report of a hang contains
   */
  createDispatchHooks(
    innerHooks: DispatchHooks | undefined,
    token: string,
    currentDispatch: () => { readonly id: string; readonly event: AnyEventObject } | undefined,
  ): DispatchHooks {
    return {
      begins: () => {
        if (enterWatchedDispatch()) {
          const { id = '', event } = currentDispatch() ?? {};
          sharedDispatchState.enter(this.#watch?.number ?? 0, token, id, event?.type ?? '', isInspectorOpen());
        }
        return innerHooks?.begins() ?? 0;
      },
      ends: (...dispatch) => {
        if (leaveWatchedDispatch()) sharedDispatchState.leave();
        innerHooks?.ends(...dispatch);
      },
    };
  }
}
