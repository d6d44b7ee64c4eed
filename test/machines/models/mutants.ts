/**
 * Mutation testing for statecharts. Each mutant differs from the machine by one plausible mistake: a missing or changed
 * transition, guard, target, action, re-entry, entry action, invocation or tag, or a constant guard. A good model
 * detects every mutant.
 */
import { type AnyStateMachine, createMachine } from 'xstate';
import { placeholderKind } from '../../../runtime/core/definition/placeholder.ts';
import { gaps, violatedInvariants, wrongTags } from './check.ts';
import type { AnyModel } from './model.ts';
import { type Walk, walk } from './walk.ts';

export interface Mutant {
  /** A description of the mutation. */
  readonly name: string;
  readonly machine: AnyStateMachine;
}

type Config = Record<string, unknown>;
type Change = (config: Config) => void;

/** Returns a deep copy of objects and arrays. */
const copy = (value: unknown): unknown => {
  if (Array.isArray(value)) return value.map(copy);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, copy(one)]));
};

const toArray = (value: unknown): readonly unknown[] =>
  value === undefined ? [] : Array.isArray(value) ? value : [value];
const at = (config: unknown, path: readonly string[]): Config =>
  path.reduce((inner, key) => (inner as Config)[key] as Config, config as Config) as Config;

// ── Mutation sites ──

interface Site {
  /** Path of the object that contains the transition. */
  readonly path: readonly string[];
  readonly key: string;
}

const statePaths = (config: Config, path: readonly string[] = []): readonly (readonly string[])[] => [
  path,
  ...Object.keys((config.states ?? {}) as Config).flatMap((name) =>
    statePaths(at(config, ['states', name]), [...path, 'states', name]),
  ),
];

const transitionSites = (root: Config): readonly Site[] =>
  statePaths(root).flatMap((path) => {
    const node = at(root, path);
    const within = (key: string): Site[] =>
      Object.keys((node[key] ?? {}) as Config).map((one) => ({ path: [...path, key], key: one }));
    const invoked = toArray(node.invoke).flatMap((_, index) => {
      const inner = Array.isArray(node.invoke) ? [...path, 'invoke', String(index)] : [...path, 'invoke'];
      return ['onDone', 'onError'].map((key) => ({ path: inner, key }));
    });
    const places = [...within('on'), ...within('after'), ...invoked, { path, key: 'always' }];
    return places.filter((place) => at(root, place.path)[place.key] !== undefined);
  });

const asObject = (transition: unknown): Config =>
  typeof transition === 'string' ? { target: transition } : ((transition ?? {}) as Config);

/** Returns a different target state, preferably a sibling of the original. */
const otherTarget = (root: Config, target: string, path: readonly string[]): string | undefined => {
  const prefix = /^(#\w+\.|\.)?/.exec(target)?.[0] ?? '';
  const name = target.slice(prefix.length);
  const depth = path.lastIndexOf('states', path.length);
  // A target that starts with a dot names a child of the source state.
  const end = prefix === '.' ? depth + 2 : depth;
  const parent = prefix.startsWith('#') || depth < 0 ? [] : path.slice(0, end);
  const names = Object.keys((at(root, parent).states ?? {}) as Config);
  const other = names[(names.indexOf(name) + 1) % names.length];
  return other === undefined || other === name ? undefined : `${prefix}${other}`;
};

// ── Mutants ──

type Named = readonly [name: string, change: Change];

const changesOf = (root: Config, { path, key }: Site): readonly Named[] => {
  const all = toArray(at(root, path)[key]).map(asObject);
  return all.flatMap((transition, index): Named[] => {
    const where = `${path.filter((one) => one !== 'states').join('.')}.${key}#${index}`;
    const set = (next: (before: Config) => readonly Config[]): Change => {
      return (config) => {
        const holder = at(config, path);
        const list = toArray(holder[key]).map(asObject);
        holder[key] = list.flatMap((one, place) => (place === index ? next(one) : [one]));
        if (toArray(holder[key]).length === 0) delete holder[key];
      };
    };
    const { target, actions, guard, reenter } = transition;
    const other = typeof target === 'string' ? otherTarget(root, target, path) : undefined;
    return [
      [`${where} is missing`, set(() => [])],
      ...(guard === undefined
        ? []
        : [[`${where} has no guard`, set((one) => [{ ...one, guard: undefined }])] as Named]),
      ...(reenter === undefined
        ? []
        : [[`${where} does not reenter`, set((one) => [{ ...one, reenter: false }])] as Named]),
      ...(target === undefined
        ? []
        : [[`${where} has no target`, set((one) => [{ ...one, target: undefined }])] as Named]),
      ...(other === undefined
        ? []
        : [[`${where} leads to ${other}`, set((one) => [{ ...one, target: other }])] as Named]),
      ...toArray(actions).map(
        (_, dropped): Named => [
          `${where} lacks its action ${dropped}`,
          set((one) => [{ ...one, actions: toArray(one.actions).filter((__, place) => place !== dropped) }]),
        ],
      ),
    ];
  });
};

const stateChanges = (root: Config): readonly Named[] =>
  statePaths(root).flatMap((path) => {
    const node = at(root, path);
    const where = path.filter((one) => one !== 'states').join('.');
    return ['entry', 'exit', 'tags', 'invoke'].flatMap((key) =>
      toArray(node[key]).map(
        (_, dropped): Named => [
          `${where} lacks its ${key} ${dropped}`,
          (config) => {
            at(config, path)[key] = toArray(at(config, path)[key]).filter((__, place) => place !== dropped);
          },
        ],
      ),
    );
  });

type Parts = Record<'actions' | 'guards' | 'delays' | 'actors', Record<string, unknown>>;

const partMutants = (machine: AnyStateMachine): readonly Mutant[] => {
  const { actions, guards, delays } = machine.implementations as unknown as Parts;
  const provide = (name: string, parts: Partial<Parts>): Mutant => ({ name, machine: machine.provide(parts as never) });
  const complete = Object.keys(actions).filter((name) => placeholderKind(actions[name]) === undefined);
  return [
    ...complete.map((name) => provide(`${name} does nothing`, { actions: { [name]: () => undefined } })),
    ...Object.keys(guards).flatMap((name) =>
      [true, false].map((says) => provide(`${name} says always ${says}`, { guards: { [name]: () => says } })),
    ),
    ...Object.keys(delays).map((name) => provide(`${name} is another time`, { delays: { [name]: 7 } })),
  ];
};

export const mutantsOf = (machine: AnyStateMachine): readonly Mutant[] => {
  const root = machine.config as unknown as Config;
  const changes = [...transitionSites(root).flatMap((place) => changesOf(root, place)), ...stateChanges(root)];
  const drawn = changes.map(([name, change]): Mutant => {
    const config = copy(root) as Config;
    change(config);
    return { name, machine: createMachine(config as never, machine.implementations as never) };
  });
  return [...drawn, ...partMutants(machine)];
};

/** Returns one mutant per guard, in which that guard gives the opposite answer. */
export const invertedGuards = (machine: AnyStateMachine): readonly Mutant[] =>
  Object.entries((machine.implementations as unknown as Parts).guards).map(([name, guard]) => {
    const inverted = (...args: unknown[]): boolean => !(guard as (...args: unknown[]) => boolean)(...args);
    return { name, machine: machine.provide({ guards: { [name]: inverted } }) };
  });

/** Checks whether a mutant fails the model-based tests of its statechart. */
export const isDetected = (name: string, model: AnyModel, { machine }: Mutant): boolean => {
  const mutated = { ...model, machine };
  let walked: Walk;
  try {
    walked = walk(mutated);
  } catch {
    // The mutant has an invalid context or an infinite transition loop, so it counts as detected.
    return true;
  }
  return [violatedInvariants(name, mutated, walked), wrongTags(mutated, walked), gaps(name, mutated, walked)].some(
    (found) => found.length > 0,
  );
};
