/**
 * Generates XState machines from a seed, using only XState's own API: nested, parallel and history states, timers,
 * eventless transitions, every kind of child actor, messages between actors, and final output.
 */
import {
  assign,
  cancel,
  emit,
  enqueueActions,
  fromCallback,
  fromObservable,
  fromPromise,
  fromTransition,
  raise,
  sendParent,
  sendTo,
  setup,
  spawnChild,
} from 'xstate';
import { createSeededRandom } from '../../../runtime/world/random.ts';

// biome-ignore lint/suspicious/noExplicitAny: a generated machine has no static type
export type Untyped = any;

/** Running work, by a name that is unique within a run. Calling an entry makes the work produce its next result. */
export type RunningWork = Map<string, (fails: boolean) => void>;

/** Records the side effects and running tasks of a generated machine. */
export interface Surroundings {
  readonly work: RunningWork;
  /** Every custom action that has run, in order. */
  readonly effects: string[];
  /** While this is set, callbacks that started earlier queue their replies here instead of sending them. */
  heldReplies?: (() => void)[] | undefined;
}

/** The parts of a machine before it is created. `level` is 0 for the root machine. */
export interface Draft {
  readonly config: Untyped;
  readonly actions: Untyped;
  readonly actors: Untyped;
  readonly delays: Untyped;
  readonly level: number;
  readonly outside: Surroundings;
}

/** Changes a draft in place. */
export type Revise = (draft: Draft) => void;

export const eventTypes = ['a', 'b', 'c', 'd'];
/** Every delay in a generated machine is a multiple of this duration. */
export const tickMs = 1_000;
/**
 * Transitions that a machine triggers by itself are disabled after this many actions, so that no machine loops
 * endlessly.
 */
const actionsMax = 120;
/** Each new child has its own count, so a few machines multiply their actions. They fail at this many in one step. */
const effectsMax = 3_000;

const logicFor = (outside: Surroundings) => {
  const { work } = outside;
  const register = (name: string, next: (fails: boolean) => void) => {
    work.set(name, next);
    return () => void (work.get(name) === next && work.delete(name));
  };
  return {
    promise: fromPromise(
      ({ input, signal }: Untyped) =>
        new Promise((resolve, reject) => {
          const end = register(`promise ${input.name}`, (fails) => {
            end();
            if (fails && input.mayFail) reject(Object.assign(new RangeError(input.name), { code: 7 }));
            else resolve(new Map([[input.name, new Date(input.name.length)]]));
          });
          signal.addEventListener('abort', end);
        }),
    ),
    callback: fromCallback(({ input, sendBack, receive }: Untyped) => {
      const heldAtStart = outside.heldReplies;
      receive(({ type }: Untyped) => {
        const reply = () => sendBack({ type: 'up', data: `echo ${type}` });
        if (outside.heldReplies === undefined || outside.heldReplies === heldAtStart) reply();
        else outside.heldReplies.push(reply);
      });
      return register(`callback ${input.name}`, () => sendBack({ type: 'up', data: input.name }));
    }),
    observable: fromObservable(({ input }: Untyped) => ({
      subscribe: (observer: Untyped) => {
        const unsubscribe = register(`observable ${input.name}`, () => {
          unsubscribe();
          observer.complete();
        });
        return { unsubscribe };
      },
    })),
    reducer: fromTransition((count: number) => count + 1, 0),
  };
};

const hasFuel = ({ context }: Untyped): boolean => context.count < actionsMax;
const inputFor =
  (site: string, mayFail = false) =>
  (args: Untyped) => ({
    name: `${args.context.name}/${site}#${args.context.count}`,
    parent: args.self,
    mayFail,
  });

/** The manual lists one difference here: after `stopChild`, the last snapshot of a child is not stored. */
const readChildOutput = (slot: string, { context, self }: Untyped): unknown => {
  const ref = context.refs[slot];
  return ref?.getSnapshot().status === 'done' && self.getSnapshot().children[ref.id] === ref
    ? ref.getSnapshot().output
    : undefined;
};

class Generator {
  readonly #random: ReturnType<typeof createSeededRandom>;
  readonly #outside: Surroundings;
  #count = 0;

  constructor(seed: number, outside: Surroundings) {
    this.#random = createSeededRandom(seed);
    this.#outside = outside;
  }

  #chance(probability: number): boolean {
    return this.#random.fraction() < probability;
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#random.fraction() * choices.length)] as T;
  }

  #name(prefix: string): string {
    return `${prefix}${++this.#count}`;
  }

  /** Records a step in the context, with the event's payload, and as a side effect. */
  #log(label: string): Untyped[] {
    return [
      assign(({ context, event }: Untyped) => ({
        count: context.count + 1,
        log: [...context.log.slice(-5), label],
        seen: new Set([...context.seen, event.type.replace(/x:\d+/, 'anonymous')].slice(-4)),
        last: event.error ?? event.output ?? event.data ?? event.snapshot?.context?.count ?? event.snapshot?.context,
      })),
      ({ context }: Untyped) => {
        const count = this.#outside.effects.push(`${context.name} ${label} ${context.count}`);
        if (count > effectsMax) throw new Error('the machine does not come to rest');
      },
    ];
  }

  machine(level: number, revise?: Revise): Untyped {
    const actors: Untyped = logicFor(this.#outside);
    if (level < 2 && this.#chance(level === 0 ? 0.8 : 0.4)) actors.machine = this.machine(level + 1, revise);
    const scope = { actors, level };
    const root = this.#state(scope, this.#name('m'), 0, []);
    const config = {
      ...root,
      context: ({ input }: Untyped) => ({
        name: input?.name ?? 'root',
        parent: input?.parent,
        count: 0,
        log: [],
        seen: new Set(),
        refs: {},
      }),
      on: { ...root.on, up: { guard: hasFuel, actions: this.#log('up') }, alarm: { actions: this.#log('alarm') } },
      output: ({ context }: Untyped) => ({ count: context.count, at: new Date(context.count), none: undefined }),
    };
    const [actions, delays] = [{}, {}];
    revise?.({ config, actions, actors, delays, level, outside: this.#outside });
    return setup({ actions, actors, delays }).createMachine(config);
  }

  #state(scope: Untyped, id: string, depth: number, targets: readonly string[]): Untyped {
    const transition = (guard?: Untyped) => ({
      ...(targets.length > 0 && this.#chance(0.75) && { target: this.#pick(targets), reenter: this.#chance(0.3) }),
      ...(guard && { guard }),
      actions: [...this.#log(this.#name('t')), ...this.#actions(scope)],
    });
    const on = Object.fromEntries(eventTypes.filter(() => this.#chance(0.4)).map((type) => [type, transition()]));
    const invoke = Array.from({ length: this.#pick([0, 0, 1, 1, 2]) }, () => this.#invoke(scope, transition));
    for (const { id: child } of invoke)
      if (this.#chance(0.6)) on[this.#pick(eventTypes)] = { actions: [sendTo(child, ({ event }: Untyped) => event)] };
    const isDue = (args: Untyped): boolean => hasFuel(args) && args.context.count % 7 === 3;
    return {
      id,
      entry: [...this.#log(`enter ${id}`), ...this.#actions(scope)],
      exit: this.#log(`exit ${id}`),
      on,
      invoke,
      ...(this.#chance(0.35) && { after: { [this.#pick([1, 2, 3]) * tickMs]: transition(hasFuel) } }),
      ...(depth > 0 && this.#chance(0.15) && { always: transition(isDue) }),
      ...((depth === 0 || (depth < 3 - scope.level && this.#chance(0.3))) &&
        this.#substates(scope, depth, targets, transition)),
    };
  }

  #substates(
    scope: Untyped,
    depth: number,
    outer: readonly string[],
    transition: (guard: Untyped) => Untyped,
  ): Untyped {
    const ids = Array.from({ length: this.#pick([2, 2, 3]) }, () => this.#name('s'));
    if (depth < 2 && this.#chance(0.25)) {
      const region = (id: string) => ({ id, ...this.#substates(scope, depth + 1, outer, transition) });
      return { type: 'parallel', states: Object.fromEntries(ids.slice(0, 2).map((id) => [id, region(id)])) };
    }
    const final = this.#chance(0.4) && this.#name('f');
    const history = this.#chance(0.5) && this.#name('h');
    const siblings = [...ids, ...ids, ...(final ? [final] : [])].map((id) => `#${id}`);
    const states = Object.fromEntries(
      ids.map((id) => [id, this.#state(scope, id, depth + 1, [...siblings, ...outer.slice(0, 2)])]),
    );
    // A sibling returns to each compound state through its history.
    for (const state of Object.values<Untyped>(states)) {
      const historyState = Object.values<Untyped>(state.states ?? {}).find(({ type }) => type === 'history');
      const sibling = Object.values<Untyped>(states).find((candidate) => candidate !== state);
      if (historyState) sibling.on[this.#pick(eventTypes)] = { target: `#${historyState.id}` };
    }
    if (final) states[final] = { id: final, type: 'final', entry: this.#log(`enter ${final}`) };
    if (history) states[history] = { id: history, type: 'history', history: this.#pick(['shallow', 'deep']) };
    return { initial: ids[0], states, ...(final && depth > 0 && { onDone: transition(hasFuel) }) };
  }

  #invoke(scope: Untyped, transition: (guard?: Untyped) => Untyped): Untyped {
    const kind = this.#pick([...Object.keys(scope.actors), 'promise', ...(scope.actors.machine ? ['machine'] : [])]);
    const id = this.#name('i');
    const hasOnError = kind !== 'reducer' && this.#chance(0.15);
    return {
      id,
      src: this.#chance(0.25) ? scope.actors[kind] : kind,
      input: inputFor(id, hasOnError),
      onDone: transition(hasFuel),
      ...(hasOnError && { onError: transition(kind === 'promise' ? undefined : hasFuel) }),
      ...(scope.level === 0 && this.#chance(0.4) && { systemId: `system-${this.#count % 3}-${id}` }),
      ...((kind === 'reducer' || kind === 'machine') &&
        this.#chance(0.3) && { onSnapshot: { guard: hasFuel, actions: this.#log('snapshot') } }),
    };
  }

  #actions(scope: Untyped): Untyped[] {
    if (this.#chance(0.55)) return [];
    const site = this.#name('p');
    const slot = this.#pick(['x', 'y']);
    const kind = this.#pick([...Object.keys(scope.actors), ...(scope.actors.machine ? ['machine', 'machine'] : [])]);
    const event = { type: this.#pick(eventTypes) };
    const delay = this.#pick([undefined, undefined, tickMs, 2 * tickMs]);
    const later = delay === undefined ? {} : { delay };
    const up = ({ context }: Untyped) => ({ type: 'up', data: context.log });
    const ifFuel = (run: (args: Untyped) => void) =>
      enqueueActions((args: Untyped) => void (hasFuel(args) && run(args)));
    const spawnIntoSlot = (hasId: boolean) =>
      ifFuel(({ context, enqueue }) => {
        if (context.refs[slot]) enqueue.stopChild(context.refs[slot]);
        enqueue.assign((args: Untyped) => {
          const options = { input: inputFor(site)(args), ...(hasId && { id: `${slot}-${args.context.count}` }) };
          return { refs: { ...args.context.refs, [slot]: args.spawn(kind, options) } };
        });
      });
    const choices = [
      [spawnIntoSlot(true)],
      [spawnIntoSlot(false)],
      [
        spawnChild(this.#pick([kind, scope.actors[kind]]), {
          input: inputFor(site),
          id: ({ context }: Untyped) => `${site}-${context.count}`,
        }),
      ],
      [ifFuel(({ context, enqueue }) => context.refs[slot] && enqueue.sendTo(context.refs[slot], event, later))],
      [ifFuel(({ context, enqueue }) => context.refs[slot] && enqueue.stopChild(context.refs[slot]))],
      [assign((args: Untyped) => ({ last: readChildOutput(slot, args) }))],
      [
        ifFuel(({ system, enqueue }) => {
          const [name] = Object.keys(system.getAll()).sort();
          if (name !== undefined) enqueue.sendTo(system.get(name), event, later);
        }),
      ],
      [cancel(slot), raise({ type: 'alarm' }, { id: slot, delay: delay ?? 3 * tickMs })],
      [cancel(slot)],
      [emit(({ context }: Untyped) => ({ type: 'notice', count: context.count }))],
      ...(scope.level > 0
        ? [[sendParent(up, later)], [sendTo(({ context }: Untyped) => context.parent, up, later)]]
        : []),
    ];
    return this.#pick(choices);
  }
}

/** The same seed always gives the same machine. */
export const randomMachine = (seed: number, outside: Surroundings, revise?: Revise) =>
  new Generator(seed, outside).machine(0, revise);
