/**
 * Detects a handler that blocks the event loop. Each dispatch is noted in shared memory (the `DispatchBoard`), which a
 * watchdog thread polls. If a dispatch exceeds `hungAfterMs`, that thread records the event and kills the process, and
 * the next owner quarantines the event. The `StandIn` tells the thread how to reach the storage on behalf of the
 * blocked main thread.
 */
import type { AnyEventObject } from 'xstate';
import type { StandIn } from '../../../storage/actorStorage.ts';
import { source } from '../../../storage/jetstream/standIn.embedded.ts';
import { enterWatchedDispatch, leaveWatchedDispatch } from '../../core/instance/watchedDispatch.ts';
import { DispatchBoard } from '../../watchdog/dispatchBoard.ts';
import { isInspectorOpen } from '../../watchdog/inspector.ts';
import { startWatch, type Watch } from '../../watchdog/watches.ts';
import type { RuntimeWorld } from '../../world/runtimeWorld.ts';
import type { Log } from '../../world/world.ts';

const board = new DispatchBoard();

type DispatchHooks = NonNullable<RuntimeWorld['holders']>;

export class HangWatchdog {
  readonly #unit: string;
  #watch: Watch | undefined;

  constructor(unit: string) {
    this.#unit = unit;
  }

  start(hungAfterMs: number, standIn: StandIn | undefined, log: Log): void {
    const standInSource = standIn?.kind === 'shared' ? source : '';
    const settings = { unit: this.#unit, hungAfterMs, standIn, standInSource };
    this.#watch = startWatch({ kind: 'dispatch', shared: board.shared, ...settings }, log);
  }

  stop(): void {
    this.#watch?.stop();
  }

  /** Returns the hooks that an actor's instance calls around each dispatch. */
  createDispatchHooks(
    innerHooks: DispatchHooks | undefined,
    token: string,
    currentDispatch: () => { readonly id: string; readonly event: AnyEventObject } | undefined,
  ): DispatchHooks {
    return {
      begins: () => {
        if (enterWatchedDispatch()) {
          const { id = '', event } = currentDispatch() ?? {};
          board.enter(this.#watch?.number ?? 0, token, id, event?.type ?? '', isInspectorOpen());
        }
        return innerHooks?.begins() ?? 0;
      },
      ends: (...dispatch) => {
        if (leaveWatchedDispatch()) board.leave();
        innerHooks?.ends(...dispatch);
      },
    };
  }
}
