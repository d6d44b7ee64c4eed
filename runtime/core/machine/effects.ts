/**
 * Runs the effects of one machine. An effect implements a placeholder: an action, a task (which completes with a result)
 * or an activity (which runs while its state is active).
 *
 * Trade-off: which actions are placeholders is known only at run time, so `checkEffects` checks them instead of the
 * compiler.
 */
import type { ActorScope, AnyActorRef, AnyEventObject, AnyStateMachine, Snapshot } from 'xstate';
import { isPromiseLike } from '../../../timing/promises.ts';
import { placeholdersOf } from '../definition/define.ts';
import { brandPlaceholder } from '../definition/placeholder.ts';
import type { Scope } from '../instance/scope.ts';
import type { Envelope } from '../messaging/envelope.ts';
import { pathOf } from '../state/actorRefs.ts';
import { effectFailedType } from './taskLogic.ts';
import { findRecord, recordOf } from './taskRecord.ts';
import { sendToParent } from './xstatePrivate.ts';

export type Effects = Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;
export type TransitionScope = ActorScope<Snapshot<unknown>, AnyEventObject, AnyActorRef['system']>;
type EffectSnapshot = Snapshot<unknown> & { readonly input: unknown };
type RunnerFinder = (system: object) => EffectRunner;

/** What effects need from their instance. */
export interface EffectHost {
  readonly effects: Effects;
  /** Tracks the running effects. */
  readonly scope: Scope;
  /** Delivers an event that an activity has sent to the root machine. */
  deliverEnvelope(envelope: Envelope, activity: AnyActorRef): unknown;
  /** Returns the result of the job that a restored task awaits. Returns undefined if the task must run instead. */
  resumeJobWait(task: AnyActorRef, signal: AbortSignal): Promise<unknown> | undefined;
  /** Reports a result or event from an effect that has already been aborted. */
  onLateResult(): void;
  /** Runs `run` and attributes its errors to the host. */
  guard(run: () => void): void;
  /** Reports that the promise which an action has returned has rejected. */
  onActionRejected(name: string, error: unknown): void;
}

const effectDoneType = 'effect.done';
const runningAction = { path: '' };

export class EffectRunner {
  /** The effect that is running synchronously, before its first `await`. An action has no actor, and an empty path. */
  running: { readonly path: string; readonly actor?: AnyActorRef } | undefined;
  readonly #host: EffectHost;

  constructor(host: EffectHost) {
    this.#host = host;
  }

  /** If the action returns a promise, a graceful stop waits for it and a rejection crashes the instance. */
  runAction(name: string, params: unknown): void {
    const result = this.#call(runningAction, name, params);
    if (isPromiseLike(result)) this.#host.scope.awaitOnStop(this.#watchAction(name, result));
  }

  /** Runs an action that a durable actor's machine implements itself. */
  runOwnAction(name: string, run: () => unknown): void {
    const result = this.#runAs(runningAction, run);
    if (isPromiseLike(result)) this.#watchAction(name, result);
  }

  #watchAction(name: string, result: PromiseLike<unknown>): PromiseLike<unknown> {
    return result.then(undefined, (error: unknown) => this.#host.onActionRejected(name, error));
  }

  /**
   * Starts an invoked effect. A task completes when its promise settles, and for an activity only a rejection matters.
   * If the effect throws, the machine handles the error or crashes.
   */
  start(name: string, isTask: boolean, input: unknown, actor: AnyActorRef): void {
    const host = this.#host;
    const controller = new AbortController();
    const { signal } = controller;
    const path = pathOf(actor).join('/');
    const { execution } = recordOf(actor);
    const { scope } = execution ?? host;
    if (execution === undefined) recordOf(actor).controller = controller;
    else execution.abort = () => scope.endEffect(controller);
    scope.beginEffect(controller);
    const finish = (event: AnyEventObject): void =>
      execution === undefined ? host.guard(() => actor.send(event)) : execution.onResult(event);
    const send = (event: AnyEventObject): void => {
      if (signal.aborted) host.onLateResult();
      else if (path === actor.id) host.deliverEnvelope({ event, source: 'activity' }, actor);
      else host.guard(() => sendToParent(actor, event));
    };
    const onDone = (output: unknown): void => {
      if (signal.aborted) host.onLateResult();
      else finish({ type: effectDoneType, output });
    };
    const onFailed = (error: unknown): void => {
      if (!signal.aborted) finish({ type: effectFailedType, error });
    };
    try {
      const jobWait = host.resumeJobWait(actor, signal);
      const result = jobWait ?? this.#call({ path, actor }, name, input, signal, send);
      if (jobWait === undefined && isPromiseLike(result)) scope.awaitOnStop(result);
      if (isTask) Promise.resolve(result).then(onDone, onFailed);
      else if (isPromiseLike(result)) result.then(undefined, onFailed);
    } catch (error) {
      this.end(actor);
      throw error;
    }
  }

  /** Aborts the signal of a task or an activity. */
  end(actor: AnyActorRef): void {
    const controller = findRecord(actor)?.controller;
    if (controller !== undefined) this.#host.scope.endEffect(controller);
  }

  #call(running: EffectRunner['running'], name: string, ...args: unknown[]): unknown {
    const { effects } = this.#host;
    const effect = effects[name];
    // `checkEffects` requires only the root machine's effects.
    if (effect === undefined) throw new Error(`unprovided effect: add '${name}' to \`effects\`, for a child machine`);
    return this.#runAs(running, () => effect.apply(effects, args));
  }

  /** Runs the runtime's own code like an action, so that the events which it sends go through the outbox. */
  runAsAction(run: () => unknown): void {
    this.#runAs(runningAction, run);
  }

  #runAs(running: EffectRunner['running'], run: () => unknown): unknown {
    const outerEffect = this.running;
    this.running = running;
    try {
      return run();
    } finally {
      this.running = outerEffect;
    }
  }
}

/** Returns a function that implements a machine's placeholders. Each finds its runner through its XState actor system. */
export const createEffectBinder = (runnerOf: RunnerFinder) => (machine: AnyStateMachine) => {
  const { actions, actors, tasks } = placeholdersOf(machine);
  const bindAction = (name: string) => (args: { system: object }, params: unknown) =>
    runnerOf(args.system).runAction(name, params);
  const bindActor = (name: string, isTask: boolean) =>
    brandPlaceholder(isTask ? 'task' : 'activity', createEffectLogic(runnerOf, name, isTask));
  return {
    runOwnAction: (system: object, name: string, run: () => unknown) => runnerOf(system).runOwnAction(name, run),
    actions: Object.fromEntries(actions.map((name) => [name, bindAction(name)])),
    actors: Object.fromEntries(actors.map((name) => [name, bindActor(name, tasks.includes(name))])),
  };
};

const noResult = { output: undefined, error: undefined };

const createEffectLogic = (runnerOf: RunnerFinder, name: string, isTask: boolean) => ({
  getInitialSnapshot: (_scope: unknown, input: unknown): EffectSnapshot => ({ status: 'active', ...noResult, input }),
  start: ({ input }: EffectSnapshot, { self, system }: TransitionScope) =>
    runnerOf(system).start(name, isTask, input, self),
  transition: (snapshot: EffectSnapshot, event: AnyEventObject, { self, system }: TransitionScope): EffectSnapshot => {
    if (event.type !== effectDoneType && event.type !== effectFailedType && event.type !== 'xstate.stop')
      return snapshot;
    runnerOf(system).end(self);
    if (event.type === effectDoneType) return { ...snapshot, status: 'done', output: event.output, error: undefined };
    if (event.type === effectFailedType) return { ...snapshot, status: 'error', error: event.error, output: undefined };
    return { ...snapshot, status: 'stopped', ...noResult };
  },
  getPersistedSnapshot: (snapshot: EffectSnapshot) => snapshot,
});
