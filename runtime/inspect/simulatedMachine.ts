/**
 * Simulates a machine without side effects. Guards, `assign`, delays and built-in actions run normally. Other actions
 * are only reported, and invoked actors wait until the user sends their result. Missing implementations get defaults.
 */
import {
  type AnyActor,
  type AnyActorScope,
  type AnyEventObject,
  type AnyStateMachine,
  createActor,
  type InspectionEvent,
} from 'xstate';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { isMachine } from '../core/definition/machineNames.ts';
import { inertLogic, replaceLogic } from '../core/machine/xstatePrivate.ts';

/** The duration of a named delay that has no implementation. */
const delayDefaultMs = 1_000;

interface PendingTimer {
  readonly run: () => void;
  readonly delayMs: number;
  readonly timeout: Timeout;
}

/**
 * The timers of a simulated machine. They are numbered in start order, so that a replay can fire the same timers at the
 * same points.
 */
export class SimulatedTimers {
  readonly #clock: Clock;
  readonly #onExpired: (timerId: number) => void;
  readonly #pendingTimers = new Map<number, PendingTimer>();
  #lastId = 0;
  #isRunning = false;

  /** @param onExpired called when a timer expires; the caller then passes its id to `fire` */
  constructor(clock: Clock, onExpired: (timerId: number) => void) {
    this.#clock = clock;
    this.#onExpired = onExpired;
  }

  readonly setTimeout = (run: () => void, delayMs: number): number => {
    this.#lastId += 1;
    this.#pendingTimers.set(this.#lastId, { run, delayMs, timeout: new Timeout(this.#clock) });
    if (this.#isRunning) this.#startTimer(this.#lastId);
    return this.#lastId;
  };

  readonly clearTimeout = (timerId: number): void => {
    this.#pendingTimers.get(timerId)?.timeout.cancel();
    this.#pendingTimers.delete(timerId);
  };

  fire(timerId: number): void {
    const run = this.#pendingTimers.get(timerId)?.run;
    this.clearTimeout(timerId);
    run?.();
  }

  /** Starts expiring timers in real time. Pending timers restart with their full duration. */
  start(): void {
    this.#isRunning = true;
    for (const timerId of this.#pendingTimers.keys()) this.#startTimer(timerId);
  }

  #startTimer(timerId: number): void {
    const pendingTimer = this.#pendingTimers.get(timerId);
    pendingTimer?.timeout.start(pendingTimer.delayMs, () => this.#onExpired(timerId));
  }
}

interface SimulationOptions {
  readonly delays: SimulatedTimers;
  readonly input?: unknown;
  readonly inspect: (event: InspectionEvent) => void;
  /**
   * Called with an error that would crash the actor. If it returns true, the actor is left unchanged. Otherwise the
   * error is rethrown.
   */
  readonly refuse?: ErrorHandler;
}

type ErrorHandler = (actor: object, error: unknown) => boolean;

/** Creates a simulated actor without starting it. */
export const createSimulatedActor = (
  machine: AnyStateMachine,
  { delays: timers, input, inspect, refuse: handleError = () => false }: SimulationOptions,
): AnyActor => {
  const inspectAndStub = (event: InspectionEvent): void => {
    // An invoked actor finishes only when the web UI sends its result.
    if (event.type === '@xstate.actor')
      replaceLogic(event.actorRef, (logic) => (isMachine(logic) ? simulatedMachine(logic, handleError) : inertLogic));
    inspect(event);
  };
  const actor = createActor(machine, { input, clock: timers, inspect: inspectAndStub, logger: () => {} });
  // Without an error listener, XState would rethrow a machine's error as an uncaught exception.
  actor.subscribe({ error: () => {} });
  return actor;
};

const simulatedMachine = (machine: AnyStateMachine, handleError: ErrorHandler): AnyStateMachine => {
  const copy = machine.provide({});
  const { implementations } = copy;
  implementations.guards = withDefault(implementations.guards, () => true);
  implementations.delays = withDefault(implementations.delays, delayDefaultMs);
  implementations.actors = withDefault(implementations.actors, inertLogic);
  return Object.create(copy, {
    getInitialSnapshot: {
      value: (scope: AnyActorScope, input: never) => copy.getInitialSnapshot(withoutEffects(scope), input),
    },
    transition: {
      value: (snapshot: never, event: AnyEventObject, scope: AnyActorScope) => {
        try {
          return copy.transition(snapshot, event, withoutEffects(scope));
        } catch (error) {
          if (!handleError(scope.self, error)) throw error;
          return snapshot;
        }
      },
    },
  }) as AnyStateMachine;
};

/** Wraps a table of implementations so that missing names return a default. */
const withDefault = <T extends object>(implementations: T, fallback: unknown): T =>
  new Proxy(implementations, { get: (target, name) => Reflect.get(target, name) ?? fallback });

/** Disables custom actions and ignores undeliverable events. XState still reports both to the inspector. */
const withoutEffects = (scope: AnyActorScope): AnyActorScope => ({
  ...scope,
  defer: (send) =>
    scope.defer(() => {
      try {
        send();
      } catch {
        // Drop the event. In a simulation its target may not exist, because an action was skipped or input is missing.
      }
    }),
  actionExecutor: (action) =>
    scope.actionExecutor(action.type.startsWith('xstate.') ? action : { ...action, exec: undefined }),
});
