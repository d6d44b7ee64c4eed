/**
 * The World (the injected environment: clock, bus, store and log) as the runtime sees it inside a running system. Each
 * actor's World is derived from it.
 */
import type { AnyEventObject } from 'xstate';
import type { SlowDispatchMonitor } from '../watchdog/slowDispatchMonitor.ts';
import type { MemoStore } from '../world/memory.ts';
import type { World } from '../world/world.ts';
import type { MachineView } from './machine/view.ts';
import type { TakenTransition } from './machine/xstatePrivate.ts';
import type { FactBoard } from './messaging/facts.ts';
import type { Notices } from './messaging/notices.ts';

/** Receives every dispatch of an instance and every event that its machine emits. It must not throw. */
export type Observer = ((
  event: AnyEventObject,
  snapshot: MachineView,
  taken: readonly TakenTransition[],
  isEmitted?: boolean,
  /** The event whose dispatch caused this observation, as its sender passed it. Only a singleton reports it. */
  sentEvent?: AnyEventObject,
) => void) & {
  /** Whether it may receive a `lazyView`, because it rarely needs more than the state value. */
  readonly acceptsLazyView?: boolean;
  /** Called when a key seems to have no actor. The report may be outdated or repeated (runtime/system/lives.ts). */
  readonly onAbsent?: (() => void) | undefined;
};

/** Publishes a keyed actor's events in the order of these calls. */
export interface Viewer {
  /** The promise resolves once the steps are committed, with the version of the actor's state. */
  onSteps(committed: Promise<{ steps: readonly Parameters<Observer>[]; version: number }>): void;
  onFailure(event: AnyEventObject, error: string | undefined): void;
}

export interface RuntimeWorld extends World {
  /** The retained values that the actors of this node publish to each other. */
  readonly facts: FactBoard;
  /** In-memory values that the actors of this node share. */
  readonly memory: MemoStore;
  /** Returns the observer of the child with this id. Called once per incarnation. */
  readonly observerOf: (id: string) => Observer | undefined;
  /** Returns undefined unless a remote viewer, such as the web UI, is watching this keyed actor. */
  readonly viewerOf?: (id: string) => Viewer | undefined;
  /** The lifecycle events of the other actors. Absent outside a system. */
  readonly notices?: Pick<Notices, 'hear'>;
  /** Whether the whole system has been asked to stop. */
  readonly isStopping?: () => boolean;
  /**
   * Times each dispatch, to identify actors that block the event loop. Absent if the watchdog does this, or if it is
   * disabled.
   */
  readonly holders?: Pick<SlowDispatchMonitor, 'begins' | 'ends'> | undefined;
  /**
   * Declares in advance the fields that are set per actor. Each actor's copy of this object then has the same V8 hidden
   * class as the original, which makes copying much faster.
   */
  readonly self?: undefined;
  readonly actor?: undefined;
  readonly pool?: undefined;
  readonly idempotencyKey?: undefined;
}
