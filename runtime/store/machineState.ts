/**
 * The state of a running machine, taken so that another machine can go on from it, also in another process. With its
 * delayed events and the machines that it spawned, which XState 5 loses.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  type AnyActor,
  type AnyActorRef,
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  getInitialSnapshot,
  type Snapshot,
} from 'xstate';
import type { AnyDefinition } from '../define.ts';
import { InterruptedError } from '../errors.ts';
import type { Clock } from '../world.ts';
import { type DelayedSend, delayedSendsOf, hasStateId, isInvokedIn, sendLater } from '../xstatePrivate.ts';
import {
  type DelayedEvent,
  type InvokedWork,
  type PersistedState,
  type RestorePolicies,
  UnrestorableError,
  waitOf,
} from './restore.ts';

/** A state to restore, and how. */
export interface StateToRestore {
  readonly state: PersistedState;
  readonly delays: RestorePolicies;
  /** Names of invoked actors that may run again. */
  readonly idempotent: readonly string[];
}

/** A state by reference: cheap to take, and turned into a `PersistedState` when needed. */
export interface TakenState {
  readonly snapshot: AnyMachineSnapshot;
  readonly delayed: readonly TakenDelay[];
  readonly children: readonly AnyActorRef[];
  /** The states of the machines among them that were spawned: they change without the machine around them. */
  readonly spawned: readonly object[];
}

interface TakenDelay {
  readonly send: DelayedSend;
  readonly delayMs: number;
  /** On the monotonic clock, which nobody sets. */
  readonly dueElapsedMs: number;
}

export class MachineState {
  readonly #actor: AnyActor;
  readonly #clock: Clock;
  /** Full delays of restored events; they may be scheduled with only the rest of it. */
  readonly #wholeDelays = new Map<AnyEventObject, number>();

  constructor(actor: AnyActor, clock: Clock) {
    this.#actor = actor;
    this.#clock = clock;
  }

  /** The present state: `before` itself if nothing has changed since, undefined if the machine has ended. */
  take(before: TakenState | undefined): TakenState | undefined {
    const snapshot = this.#actor.getSnapshot() as AnyMachineSnapshot;
    if (snapshot.status !== 'active') return undefined;
    const children = (Object.values(snapshot.children) as (AnyActorRef | undefined)[]).filter(isActive);
    const machines = children.filter((child) => isSpawnedMachine(snapshot, child));
    const spawned = machines.map((child) => child.getSnapshot() as object);
    const delayed = this.#delayed(before?.delayed ?? [], [this.#actor, ...machines]);
    const isSame =
      before?.snapshot === snapshot &&
      sameItems(before.delayed, delayed) &&
      sameItems(before.children, children) &&
      sameItems(before.spawned, spawned);
    return isSame ? before : { snapshot, delayed, children, spawned };
  }

  /** Delayed events that these machines send to themselves. */
  #delayed(before: readonly TakenDelay[], owners: readonly AnyActorRef[]): readonly TakenDelay[] {
    return delayedSendsOf(this.#actor)
      .filter(({ source, target }) => source === target && owners.includes(source))
      .map((send) => before.find((known) => known.send === send) ?? this.#takenDelay(send));
  }

  #takenDelay(send: DelayedSend): TakenDelay {
    const { event } = send;
    const delayMs = Math.max(send.delay, 0);
    return { send, delayMs: this.#wholeDelays.get(event) ?? delayMs, dueElapsedMs: this.#clock.elapsed() + delayMs };
  }

  /** Plain data, provided that the context and the events are. */
  persisted({ snapshot, delayed, children }: TakenState, idempotent: readonly string[]): PersistedState {
    const elapsedMs = this.#clock.elapsed();
    const nowMs = this.#clock.now();
    const delaysOf = (owner: AnyActorRef): readonly DelayedEvent[] =>
      delayed
        .filter(({ send }) => send.source === owner)
        .map(({ send: { id, event }, delayMs, dueElapsedMs }) => ({
          id,
          event,
          delayMs,
          dueMs: nowMs + dueElapsedMs - elapsedMs,
          leftMs: Math.max(dueElapsedMs - elapsedMs, 0),
        }));
    const { historyValue } = snapshot;
    return {
      value: snapshot.value,
      context: snapshot.context,
      history: Object.fromEntries(Object.entries(historyValue).map(([id, nodes]) => [id, nodes.map((one) => one.id)])),
      delayed: delaysOf(this.#actor),
      invoked: children.map((child) =>
        isSpawnedMachine(snapshot, child)
          ? { ...workOf(child), snapshot: child.getPersistedSnapshot(), delayed: delaysOf(child) }
          : withSnapshot(child, idempotent),
      ),
    };
  }

  /** After the start from a state: schedules the delays again, and reports work that was interrupted. */
  goOn({ state, delays, idempotent }: StateToRestore): void {
    this.#delayAgain(this.#actor, state.delayed, delays);
    const { children } = this.#actor.getSnapshot() as AnyMachineSnapshot;
    for (const work of state.invoked) {
      const child = children[work.id] as AnyActorRef | undefined;
      if (isMachineState(work) && child !== undefined) {
        this.#delayAgain(child, work.delayed, delays);
        for (const [id, { src }] of childrenIn(work)) if (!idempotent.includes(src)) child.send(interrupted(id, src));
      } else if (!runsAgain(work, idempotent)) this.#actor.send(interrupted(work.id, work.source));
    }
  }

  #delayAgain(owner: AnyActorRef, events: readonly DelayedEvent[], delays: RestorePolicies): void {
    for (const delayed of events) {
      // A copy: XState schedules the same object for every visit of a state.
      const event = { ...delayed.event };
      this.#wholeDelays.set(event, delayed.delayMs);
      sendLater(owner, event, waitOf(delayed, delays, this.#clock.now()), delayed.id);
    }
  }
}

/** Whether these fields of the context are all that has changed. */
export const differOnlyIn = (fields: readonly string[], a: TakenState, b: TakenState): boolean => {
  const [before, now] = [a.snapshot, b.snapshot];
  const names = new Set([...Object.keys(before.context), ...Object.keys(now.context)]);
  return (
    [...names].every((name) => fields.includes(name) || before.context[name] === now.context[name]) &&
    isDeepStrictEqual([before.value, Object.keys(before.historyValue)], [now.value, Object.keys(now.historyValue)]) &&
    sameItems(Object.values(before.historyValue).flat(), Object.values(now.historyValue).flat()) &&
    sameItems(a.delayed, b.delayed) &&
    sameItems(a.children, b.children) &&
    sameItems(a.spawned, b.spawned)
  );
};

const sameItems = (a: readonly unknown[], b: readonly unknown[]): boolean =>
  a.length === b.length && a.every((item, index) => item === b[index]);

// ── Children of a machine ───────────────────────────────────────────────────

export const isActive = (child: AnyActorRef | undefined): child is AnyActorRef =>
  child?.getSnapshot().status === 'active';

/** A machine with a name that no state invokes: nobody would start it again, so its state is saved with that around it. */
const isSpawnedMachine = (
  snapshot: AnyMachineSnapshot,
  { id, src, logic }: AnyActorRef & { logic?: object },
): boolean => typeof src === 'string' && logic !== undefined && 'provide' in logic && !isInvokedIn(snapshot, id);

const workOf = ({ id, src }: AnyActorRef): InvokedWork => ({ id, source: typeof src === 'string' ? src : 'inline' });

/** The child was running when the state was taken, but may have stopped since. */
const withSnapshot = (child: AnyActorRef, idempotent: readonly string[]): InvokedWork => {
  const work = workOf(child);
  if (!idempotent.includes(work.source)) return work;
  return { ...work, snapshot: { ...(child.getPersistedSnapshot() as object), status: 'active' } };
};

const interrupted = (id: string, source: string): AnyEventObject => ({
  type: `xstate.error.actor.${id}`,
  error: new InterruptedError(id, source),
  actorId: id,
});

type MachineWork = InvokedWork & { readonly delayed: readonly DelayedEvent[] };

const isMachineState = (work: InvokedWork): work is MachineWork => work.delayed !== undefined;

/** What a spawned machine had running itself. */
const childrenIn = ({ snapshot }: InvokedWork): [id: string, child: { readonly src: string }][] =>
  Object.entries(
    (snapshot as { readonly children?: Readonly<Record<string, { readonly src: string }>> }).children ?? {},
  );

/** Whether it begins anew when its machine goes on. */
export const runsAgain = ({ source, snapshot }: InvokedWork, idempotent: readonly string[]): boolean =>
  snapshot !== undefined && idempotent.includes(source);

/** Whether work was running that does not run again: a machine that goes on from this state gets an `InterruptedError`. */
export const hasInterrupted = ({ invoked }: PersistedState, idempotent: readonly string[]): boolean =>
  invoked.some((work) =>
    isMachineState(work)
      ? childrenIn(work).some(([, { src }]) => !idempotent.includes(src))
      : !runsAgain(work, idempotent),
  );

/** What people see of a stored state. */
export const viewOfStored = (
  machine: AnyStateMachine,
  { value, context }: Pick<PersistedState, 'value' | 'context'>,
) => {
  const { tags } = machine.resolveState({ value, context } as never);
  return { status: 'active', value, context, tags, error: undefined } as const;
};

// ── Restoring ───────────────────────────────────────────────────────────────

/** The state with what a new start brings: fields that are not stored, and what the definition makes of new input. */
export const renewed = (
  { machine, durable, restore }: AnyDefinition,
  restoring: StateToRestore,
  input: unknown,
): StateToRestore => {
  const { except = [] } = durable ?? {};
  const { state } = restoring;
  let context = state.context as Readonly<Record<string, unknown>>;
  if (except.length > 0) {
    const fresh: Readonly<Record<string, unknown>> = getInitialSnapshot(machine, input).context;
    context = { ...context, ...Object.fromEntries(except.map((field) => [field, fresh[field]])) };
  }
  if (restore?.renew !== undefined) context = restore.renew(context, input);
  return context === state.context ? restoring : { ...restoring, state: { ...state, context } };
};

/** Converts to the form that XState restores. @throws UnrestorableError when the machine has no such state */
export const snapshotOf = (machine: AnyStateMachine, { state, idempotent }: StateToRestore): Snapshot<unknown> => {
  const { value, context, history, invoked } = state;
  if (!isValueOf(machine.root as unknown as StateNode, value))
    throw new UnrestorableError(`the machine has no state ${JSON.stringify(value)}`);
  const again = invoked.filter((work) => isMachineState(work) || runsAgain(work, idempotent));
  const known = (ids: readonly string[]) => ids.filter((id) => hasStateId(machine, id)).map((id) => ({ id }));
  return {
    status: 'active',
    output: undefined,
    error: undefined,
    value,
    context: context ?? {},
    historyValue: Object.fromEntries(Object.entries(history).map(([id, ids]) => [id, known(ids)])),
    children: Object.fromEntries(
      again.map((work) => [work.id, { src: work.source, snapshot: restorable(work, idempotent) }]),
    ),
  } as unknown as Snapshot<unknown>;
};

/** The state of a spawned machine without the work that must not run twice. */
const restorable = (work: InvokedWork, idempotent: readonly string[]): unknown => {
  if (!isMachineState(work)) return work.snapshot;
  const children = childrenIn(work).filter(([, { src }]) => idempotent.includes(src));
  return { ...(work.snapshot as object), children: Object.fromEntries(children) };
};

interface StateNode {
  readonly type: string;
  readonly states: Readonly<Record<string, StateNode>>;
}

/** Accepts only a complete state value: XState also accepts a partial one, and then enters no state for the rest. */
const isValueOf = (node: StateNode, value: unknown): boolean => {
  const names = Object.keys(node.states).filter((name) => node.states[name]?.type !== 'history');
  if (typeof value === 'string') {
    return (
      node.type === 'compound' && names.includes(value) && Object.keys(node.states[value]?.states ?? {}).length === 0
    );
  }
  if (typeof value !== 'object' || value === null) return false;
  const entries = Object.entries(value);
  const wanted = node.type === 'parallel' ? names.length : Math.min(names.length, 1);
  if (entries.length !== wanted) return false;
  return entries.every(([name, inner]) => names.includes(name) && isValueOf(node.states[name] as StateNode, inner));
};
