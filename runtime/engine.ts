/**
 * Engine: runs one machine as an XState actor with the effects of its definition. A machine is provided once for all its
 * instances, and an effect finds its instance by the XState actor system: calling `provide` for each instance takes eight
 * times as long. Observers are told of dispatches here, because XState's `inspect` costs 40 %.
 *
 * Price: which action names are placeholders is known at run time only, so `checkEffects` checks them and not the
 * compiler.
 */
import {
  type ActorScope,
  type AnyActor,
  type AnyActorRef,
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  createActor,
  type Snapshot,
  type Subscription,
} from 'xstate';
import { errorText } from '../protocol/errors.ts';
import { isPromiseLike } from './clock/timing.ts';
import { placeholdersOf } from './define.ts';
import { type EventPreview, previewEvent } from './preview.ts';
import type { Scope } from './scope.ts';
import { isActive, MachineState, type StateToRestore, snapshotOf } from './store/machineState.ts';
import { UnrestorableError } from './store/restore.ts';
import { board } from './watchdog/watchdogBoard.ts';
import type { Clock } from './world.ts';
import { delayedSendsOf, isHandledIn, keepBack, microstepsOf, type Taken } from './xstatePrivate.ts';

export type Effects = Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;

/** What the engine needs from the instance whose machine it runs. */
export interface EngineHost {
  /** The event being handled, for crash reports; the engine sets it, the host clears it. */
  handling: AnyEventObject | undefined;
  /** The effect whose code runs now, until its first `await`: the id of invoked work, `''` for an action. */
  effect: string | undefined;
  /** XState's own, for what happens inside its actors too. */
  readonly inspect: ((event: object) => void) | undefined;
  /** Whether there is an observer; checked before an observation is built. */
  readonly watched: boolean;
  readonly effects: Effects;
  /** Holds the effects that run. */
  readonly scope: Scope;
  observe(event: AnyEventObject, snapshot: MachineView, taken: readonly Taken[], isEmitted?: boolean): void;
  /** Takes an event that an activity sends to its machine. */
  deliver(event: AnyEventObject): unknown;
  /** An effect delivered something after it had ended. */
  late(): void;
  /** No active state has a transition for this event. */
  unhandled(event: AnyEventObject): void;
  /** Runs `run` and attributes its errors to the host. */
  guard(run: () => void): void;
  /** After every transition. */
  next(snapshot: MachineView): void;
  /** The machine has failed. */
  error(error: unknown): void;
  complete(): void;
  /** An action has failed after it had returned. */
  crash(error: unknown): void;
}

/** The public part of a machine snapshot, without its generics. */
export interface MachineView {
  readonly status: 'active' | 'done' | 'error' | 'stopped';
  readonly value: unknown;
  readonly context: unknown;
  readonly tags: ReadonlySet<string>;
  readonly error: unknown;
}

export class Engine {
  readonly #actor: AnyActor;
  readonly #host: EngineHost;
  readonly #clock: Clock;
  /** Undefined once the state is restored. */
  #restoring: StateToRestore | undefined;
  #state: MachineState | undefined;
  #emissions: Subscription | undefined;

  /**
   * Starts nothing: `start()` enters the initial state, and fails if the machine's context factory threw.
   * @throws UnrestorableError when the machine has no such state
   */
  constructor(machine: AnyStateMachine, input: unknown, clock: Scope, host: EngineHost, restoring?: StateToRestore) {
    this.#host = host;
    this.#clock = clock;
    this.#restoring = restoring;
    const provided = providedOf(machine);
    this.#actor = createActor(provided, {
      clock,
      // XState copies the options, and each field that its own do not have costs a hidden class for every actor.
      ...(input !== undefined && { input }),
      ...(host.inspect !== undefined && { inspect: host.inspect }),
      ...(restoring !== undefined && { snapshot: snapshotOf(provided, restoring) }),
    });
    (this.#actor.system as Hosted)[hostSymbol] = host;
    this.#actor.subscribe(host);
    const { status, error } = this.view();
    if (restoring !== undefined && status === 'error') throw new UnrestorableError(errorText(error), { cause: error });
  }

  /** Starts the machine. After a restore it schedules the delays again and reports work that was interrupted. */
  start(): void {
    this.#host.handling = started;
    this.#actor.start();
    if (this.#restoring !== undefined && this.view().status === 'active') this.state.goOn(this.#restoring);
    this.#restoring = undefined;
  }

  send(event: AnyEventObject): void {
    this.#actor.send(event);
  }

  /** Whether it is being started from a stored state: work that begins now has begun before. */
  get isGoingOn(): boolean {
    return this.#restoring !== undefined;
  }

  /** Whether the host observes what the machine emits. */
  listen(on: boolean): void {
    if (on === (this.#emissions !== undefined)) return;
    this.#emissions?.unsubscribe();
    this.#emissions = on ? this.#actor.on('*', (event) => this.#host.observe(event, this.view(), [], true)) : undefined;
  }

  /** Calls `listener` after every event until the machine ends. Returns a function that stops this. */
  onEvent(listener: () => void): () => void {
    // Without its own `error` handler, XState would throw the machine's error as an uncaught one.
    const subscription = this.#actor.subscribe({ next: listener, error: () => {} });
    return () => subscription.unsubscribe();
  }

  view(): MachineView {
    return this.#actor.getSnapshot() as MachineView;
  }

  /** For saving its state. */
  get state(): MachineState {
    this.#state ??= new MachineState(this.#actor, this.#clock);
    return this.#state;
  }

  /** Whether an active state handles that event. */
  handles(type: string): boolean {
    return isHandledIn(this.#actor.getSnapshot(), type);
  }

  /** Whether it has spawned or invoked something that still runs. */
  get hasChildren(): boolean {
    const { children } = this.#actor.getSnapshot() as AnyMachineSnapshot;
    return (Object.values(children) as (AnyActorRef | undefined)[]).some(isActive);
  }

  /** How many events it waits for that it sends itself after a delay. */
  get delayCount(): number {
    return delayedSendsOf(this.#actor).length;
  }

  /** `machine` is the definition's own, without this engine's effects. @throws what the machine throws */
  preview(machine: AnyStateMachine, event: AnyEventObject): EventPreview {
    return previewEvent(this.#actor, machine, this.view(), event);
  }

  /** Its machine gets nothing until the returned function is called. */
  keepBack(): () => void {
    return keepBack(this.#actor);
  }

  stop(): void {
    this.#actor.stop();
  }
}

/** Reported as the event being handled while the machine starts. */
const started: AnyEventObject = { type: 'xstate.init' };

// ── A machine with its effects ──────────────────────────────────────────────

const hostSymbol: unique symbol = Symbol('host');

/** An XState actor system, with the instance whose effects it uses. */
type Hosted = object & { [hostSymbol]?: EngineHost };

const hostOf = (system: Hosted): EngineHost => {
  const host = system[hostSymbol];
  if (host === undefined) throw new Error('an effect ran outside its system');
  return host;
};

const provided = new WeakMap<AnyStateMachine, AnyStateMachine>();

/** Effects are found by instance, so all definitions with the same machine share one copy. */
const providedOf = (machine: AnyStateMachine): AnyStateMachine => {
  const known = provided.get(machine);
  if (known !== undefined) return known;
  const { actions, actors, tasks } = placeholdersOf(machine);
  const withEffects = bounded(machine, {
    actions: Object.fromEntries(
      actions.map((name) => [name, ({ system }: { system: object }, params: unknown) => act(system, name, params)]),
    ),
    actors: Object.fromEntries(actors.map((name) => [name, effectLogic(name, tasks.includes(name))])),
  });
  const fresh = observable(withEffects);
  provided.set(machine, fresh);
  return fresh;
};

/**
 * Limit of eventless transitions after one event. More means an endless loop of `always` or `raise`. Statecharts need a
 * handful; this many take some tens of milliseconds.
 */
const iterationsMax = 1_000;

type Parts = { readonly actions: object; readonly actors: object };

/** A copy that stops endless loops of transitions, also in machines that it invokes by name. */
const bounded = (machine: AnyStateMachine, parts: Parts): AnyStateMachine => {
  const inner = Object.entries(machine.implementations.actors as Record<string, unknown>)
    .filter((entry): entry is [string, AnyStateMachine] => isMachine(entry[1]))
    .map(([name, one]) => [name, bounded(one, { actions: {}, actors: {} })]);
  const copy = machine.provide({ actions: parts.actions, actors: { ...Object.fromEntries(inner), ...parts.actors } });
  copy.options = {
    ...copy.options,
    maxIterations: Math.min(copy.options.maxIterations ?? iterationsMax, iterationsMax),
  };
  return copy;
};

const isMachine = (logic: unknown): boolean =>
  typeof (logic as { readonly provide?: unknown } | undefined)?.provide === 'function';

type AnySystem = AnyActorRef['system'];
type ScopeOf = ActorScope<Snapshot<unknown>, AnyEventObject, AnySystem>;

/** A copy that tells its host of every event: what it is, and what became of it. */
const observable = (machine: AnyStateMachine): AnyStateMachine =>
  Object.create(machine, {
    transition: {
      value: (snapshot: Snapshot<unknown>, event: AnyEventObject, scope: ScopeOf) => {
        const host = hostOf(scope.system);
        host.handling = event;
        board.handles(event.type);
        const next = host.watched
          ? observed(machine, snapshot, event, scope)
          : machine.transition(snapshot as never, event, scope as never);
        if (next === snapshot && !isHandledIn(snapshot, event.type)) host.unhandled(event);
        return next;
      },
    },
  }) as AnyStateMachine;

const observed = (machine: AnyStateMachine, snapshot: Snapshot<unknown>, event: AnyEventObject, scope: ScopeOf) => {
  const { next, taken } = microstepsOf(scope, () => machine.transition(snapshot as never, event, scope as never));
  hostOf(scope.system).observe(event, next as MachineView, taken);
  return next;
};

// ── Effects ─────────────────────────────────────────────────────────────────

/** An action. If it returns a promise, a stop waits for it, and a rejection crashes the instance. */
const act = (system: object, name: string, params: unknown): void => {
  const host = hostOf(system);
  const outer = host.effect;
  host.effect = '';
  try {
    const result: unknown = host.effects[name]?.(params);
    if (isPromiseLike(result)) host.scope.settle(result.then(undefined, (error: unknown) => host.crash(error)));
  } finally {
    host.effect = outer;
  }
};

type EffectSnapshot = Snapshot<unknown> & { readonly input: unknown };
const effectDone = 'effect.done';
const effectFailed = 'effect.failed';

const controllers = new WeakMap<object, AbortController>();

/**
 * Logic of an invoked effect. A task ends when its promise settles. An activity lasts until its state is left; if it
 * returns a promise, only a rejection matters.
 */
const effectLogic = (name: string, isTask: boolean) => ({
  getInitialSnapshot: (_scope: unknown, input: unknown): EffectSnapshot => ({
    status: 'active',
    output: undefined,
    error: undefined,
    input,
  }),
  start: (snapshot: EffectSnapshot, { self, system }: ScopeOf): void => {
    const host = hostOf(system);
    const controller = new AbortController();
    controllers.set(self, controller);
    const result = begin(host, name, snapshot.input, controller, self.id);
    const report = (event: AnyEventObject) => {
      if (!controller.signal.aborted) host.guard(() => self.send(event));
    };
    const done = (output: unknown) => {
      if (controller.signal.aborted) host.late();
      else report({ type: effectDone, output });
    };
    const failed = (error: unknown) => report({ type: effectFailed, error });
    if (isTask) Promise.resolve(result).then(done, failed);
    else if (isPromiseLike(result)) result.then(undefined, failed);
  },
  transition: (snapshot: EffectSnapshot, event: AnyEventObject, { self, system }: ScopeOf): EffectSnapshot => {
    switch (event.type) {
      case effectDone:
        end(self, system);
        return { ...snapshot, status: 'done', output: event.output, error: undefined };
      case effectFailed:
        end(self, system);
        return { ...snapshot, status: 'error', error: event.error, output: undefined };
      case 'xstate.stop':
        end(self, system);
        return { ...snapshot, status: 'stopped', output: undefined, error: undefined };
      default:
        return snapshot;
    }
  },
  getPersistedSnapshot: (snapshot: EffectSnapshot) => snapshot,
});

/** Runs a task or an activity until `controller` aborts. If it throws, its machine handles the error or crashes. */
const begin = (host: EngineHost, name: string, input: unknown, controller: AbortController, id: string): unknown => {
  const { scope } = host;
  const { signal } = controller;
  scope.begin(controller);
  const send = (event: AnyEventObject): void => {
    if (signal.aborted) host.late();
    else host.deliver(event);
  };
  const outer = host.effect;
  host.effect = id;
  try {
    const result = host.effects[name]?.(input, signal, send);
    if (isPromiseLike(result)) scope.settle(result);
    return result;
  } catch (error) {
    scope.end(controller);
    throw error;
  } finally {
    host.effect = outer;
  }
};

const end = (self: AnyActorRef, system: AnySystem): void => {
  const controller = controllers.get(self);
  if (controller !== undefined) hostOf(system).scope.end(controller);
};
