/**
 * Lets the running tasks of keyed actors finish before their partition (a group of keys) moves to another process, or
 * this process stops (connection draining). The partition keeps serving its other keys meanwhile.
 *
 * Under load, new tasks start as fast as old ones end, so draining alternates between two phases. In the open phase,
 * all events are served until the initially busy actors have finished. In the closed phase, events that could start a
 * task are rejected, and their senders retry them.
 *
 * One slow task therefore delays no other actor. Under a steady load, new tasks are delayed by about the duration of
 * one task.
 */
import type { AnyStateMachine, AnyStateNode } from 'xstate';
import type { Clock } from '../../../timing/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import { hasEventlessTransitions, stateNodesOf } from '../../core/definition/machineNames.ts';
import type { Shutdown } from '../../supervisor/model.ts';

export interface DrainableActor {
  readonly isRunningTask: boolean;
  /** Returns a promise if events are in progress, which resolves when they have been dispatched. */
  whenDispatched(): Promise<unknown> | undefined;
}

export const interruptedReason = 'the task did not finish within the shutdown time';
/**
 * With a virtual clock, `system.stop()` stops waiting for tasks if the test has not advanced the clock for this many
 * real milliseconds.
 */
export const stalledClockTimeoutMs = 100;
/** The share of the shutdown time for accepted events and running tasks. The rest is for releasing the actors. */
const drainFraction = 0.8;

/** Returns how long a child with this shutdown timeout waits for running tasks. */
export const taskTimeoutMsOf = (shutdown: Shutdown): number =>
  typeof shutdown === 'number' ? drainFraction * shutdown : { kill: 0, infinity: Number.POSITIVE_INFINITY }[shutdown];

const pollMs = 20;
/** The longest time for which events are turned away. Senders retry for twice as long, so their events do not fail. */
const rejectionPhaseMaxMs = 10_000;
/**
 * The fraction of the drain timeout that is reserved for the final phase, in which events that start tasks are
 * rejected.
 */
const rejectionPhaseFraction = 0.8;

export class TaskDrainer {
  /** Whether events that could start a task are turned away. */
  isClosed = false;
  readonly #clock: Clock;
  #deadlineMs: number;

  constructor(clock: Clock, withinMs: number) {
    this.#clock = clock;
    this.#deadlineMs = clock.elapsed() + withinMs;
  }

  /**
   * Resolves when no actor is running a task, or at the deadline. Events that could start a task stay blocked
   * afterwards.
   */
  async run(actors: () => readonly DrainableActor[]): Promise<void> {
    const clock = this.#clock;
    const listBusyActors = () => actors().filter(({ isRunningTask }) => isRunningTask);
    const finalRejectionPhaseMs = Math.min(
      rejectionPhaseMaxMs,
      rejectionPhaseFraction * (this.#deadlineMs - clock.elapsed()),
    );
    const acceptEventsUntilMs = this.#deadlineMs - finalRejectionPhaseMs;
    do {
      this.isClosed = false;
      const initiallyBusy = listBusyActors();
      if (initiallyBusy.length > 0) await this.waitForTasks(initiallyBusy, acceptEventsUntilMs);
      this.isClosed = true;
      const untilMs = clock.elapsed() + rejectionPhaseMaxMs;
      await Promise.all(actors().flatMap((actor) => actor.whenDispatched() ?? []));
      let busyActors = listBusyActors();
      while (busyActors.length > 0 && this.#isBeforeDeadline(untilMs)) {
        await this.waitForTasks(busyActors, untilMs);
        busyActors = listBusyActors();
      }
    } while (listBusyActors().length > 0 && this.#isBeforeDeadline(this.#deadlineMs));
  }

  /** Resolves when each of these actors has been seen without a task, or the time is up. */
  async waitForTasks(actors: readonly DrainableActor[], untilMs = this.#deadlineMs): Promise<void> {
    for (let remainingActors = actors; this.#isBeforeDeadline(untilMs); await delay(this.#clock, pollMs)) {
      remainingActors = remainingActors.filter(({ isRunningTask }) => isRunningTask);
      if (remainingActors.length === 0) return;
    }
  }

  /** Moves the deadline to `endMs` on the monotonic clock, if that is earlier. */
  shortenDeadline(endMs: number): void {
    this.#deadlineMs = Math.min(this.#deadlineMs, endMs);
  }

  #isBeforeDeadline(untilMs: number): boolean {
    return this.#clock.elapsed() < Math.min(untilMs, this.#deadlineMs);
  }
}

/**
 * Returns a function that tells whether an event type may lead into a state that invokes something. A wrong guess is
 * harmless: it either delays an event, or starts a task that is then waited for.
 */
export const createTaskStartPredicate = (machine: AnyStateMachine): ((type: string) => boolean) => {
  const nodes = stateNodesOf(machine.root);
  const hasInvoke = (node: AnyStateNode): boolean => node.invoke.length > 0;
  if (!nodes.some(hasInvoke)) return () => false;
  // A nested final state or a history state may lead anywhere, so both are assumed to start a task.
  const entersInvokingState = (target: AnyStateNode, source: AnyStateNode): boolean =>
    target.type === 'final'
      ? target.parent !== machine.root
      : target.type === 'history' || enteredStates(target, source).some(hasInvoke);
  const isEventless = hasEventlessTransitions(machine);
  const types = new Set(
    nodes
      .flatMap(({ transitions }) => [...transitions.values()].flat())
      .filter(({ source, target = [] }) => target.some((node) => isEventless || entersInvokingState(node, source)))
      .map(({ eventType }) => String(eventType)),
  );
  // Any event may create an actor, which then enters its initial states.
  const mayAnyEventStartTask =
    initialNodesOf(machine.root).some(hasInvoke) || [...types].some((type) => type.endsWith('*'));
  return (type) => mayAnyEventStartTask || types.has(type);
};

const initialNodesOf = (node: AnyStateNode): readonly AnyStateNode[] => {
  const children = node.type === 'parallel' ? Object.values(node.states) : (node.initial.target ?? []);
  return [node, ...children.flatMap(initialNodesOf)];
};

/** Returns the states that a transition enters: the target, its initial states, and its ancestors outside the source. */
const enteredStates = (target: AnyStateNode, source: AnyStateNode): readonly AnyStateNode[] => {
  const nodes = [...initialNodesOf(target)];
  for (let node = target.parent; node !== undefined && !stateNodesOf(node).includes(source); node = node.parent)
    nodes.push(node);
  return nodes;
};
