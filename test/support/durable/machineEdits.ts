/**
 * Edits generated machines as a developer would. Each edit also says how an actor that is never interrupted behaves
 * once the edit is deployed, so that plain XState can serve as the reference.
 */
import { assign, createMachine, fromPromise, raise, sendTo, spawnChild } from 'xstate';
import type { DurableOptions } from '../../../index.ts';
import { type Draft, tickMs, type Untyped } from './randomMachines.ts';

/** A state of a draft. Its name is unique among all machines of one seed. */
export interface EditSite {
  readonly draft: Draft;
  readonly name: string;
  readonly path: readonly string[];
  readonly state: Untyped;
  readonly parent: Untyped;
}

export const listEditSites = (
  draft: Draft,
  state = draft.config,
  path: string[] = [],
  parent?: Untyped,
): EditSite[] => [
  { draft, name: state.id, path, state, parent },
  ...Object.entries(state.states ?? {}).flatMap(([key, child]) => listEditSites(draft, child, [...path, key], state)),
];

const listDelays = ({ state }: EditSite): number[] => Object.keys(state.after ?? {}).map(Number);
const extractNumber = (name: string): number => Number(name.replace(/\D/g, ''));

const listTransitions = ({ on = {}, after = {}, always, onDone, invoke = [] }: Untyped): Untyped[] =>
  [
    ...Object.values(on),
    ...Object.values(after),
    always,
    onDone,
    ...invoke.flatMap((child: Untyped) => [child.onDone, child.onError]),
  ].filter(Boolean);

/** Makes a draft resemble hand-written code: several timers in a state, invokes without ids, and distinct actions. */
export const makeRealistic = (draft: Draft): void => {
  for (const site of listEditSites(draft)) {
    const { state, name } = site;
    const [delay] = listDelays(site);
    if (delay !== undefined && extractNumber(name) % 2 === 0)
      state.after[(delay % (3 * tickMs)) + tickMs] = { actions: [() => draft.outside.effects.push(`${name} reminds`)] };
    const addressed = listTransitions(state).flatMap(({ actions = [] }) => actions.map(({ to }: Untyped) => to));
    for (const invoke of state.invoke ?? []) if (!addressed.includes(invoke.id)) invoke.id = undefined;
    for (const [index, transition] of listTransitions(state).entries()) {
      const action = `${name} action ${index}`;
      draft.actions[action] = () => {};
      transition.actions = [...(transition.actions ?? []), action];
    }
  }
  draft.config.entry = [assign({ note: 1 }), ...draft.config.entry];
  if (draft.level > 0) return;
  draft.actors.greeting = createMachine({ initial: 'sent', states: { sent: { type: 'final' } } });
  draft.config.invoke = [...(draft.config.invoke ?? []), { id: 'greeting', src: 'greeting' }];
};

/** Replaces most explicit state ids with generated ones, which change with the state's name and the machine's id. */
export const withGeneratedIds = (draft: Draft): void => {
  const sites = listEditSites(draft);
  const generated = sites.filter(({ name, parent }) => parent !== undefined && extractNumber(name) % 4 !== 0);
  const targets = new Map(generated.map(({ name, path }) => [`#${name}`, `#${[draft.config.id, ...path].join('.')}`]));
  for (const transition of sites.flatMap(({ state }) => listTransitions(state)))
    transition.target = targets.get(transition.target) ?? transition.target;
  for (const { state } of generated) state.id = undefined;
};

export interface Edit {
  readonly appliesTo?: (site: EditSite) => boolean;
  readonly apply?: (site: EditSite) => void;
  readonly durable?: (site: EditSite) => Partial<DurableOptions>;
  /** The state's new delays, in the order of the old ones. */
  readonly delays?: (old: number[]) => number[];
  /** Changes the state's list of invokes in place. */
  readonly invokes?: (list: Untyped[]) => unknown;
  /** `continues` holds for every actor, and `reported` for one that is in the edited state. */
  readonly expected?: 'continues' | 'reported';
  /** Whether only `check` fails, while a deployment would resume the actor. */
  readonly failsOnlyCheck?: boolean;
  /** Whether the reference cannot imitate the edit, so that it is made only where it must be reported. */
  readonly needsActiveState?: boolean;
  /** The schedules of the edited definition. */
  readonly every?: object;
}

/** A delay so long that its timer never fires during a test, which emulates removing the timer. */
const neverMs = 1_000 * tickMs;
const newName = (name: string): string => `${name}New`;
const hasTimers = (count: number) => (site: EditSite) => listDelays(site).length >= count;
const hasInvokes = (count: number) => (site: EditSite) => site.state.invoke?.length >= count;
const isRoot = ({ parent }: EditSite): boolean => parent === undefined;
const isSubstate = (site: EditSite): boolean => !isRoot(site);
const misrouted = ({ draft }: EditSite) => ({ actions: [() => draft.outside.effects.push('misrouted')] });

const rename = ({ parent, name }: EditSite): void => {
  const states = Object.entries(parent.states).map(([key, state]) => [key === name ? newName(name) : key, state]);
  parent.states = Object.fromEntries(states);
  if (parent.initial === name) parent.initial = newName(name);
};

const renamedOption = ({ draft, path }: EditSite) => {
  const child = draft.level === 0 ? '' : `${draft.config.id}/`;
  return { renamed: { [child + path.join('.')]: newName(path.join('.')) } };
};

/** Changes the plain parts of a stored state, except for contexts and inputs. */
const mapStored = (value: Untyped, mapText: (text: string) => string, dropped: readonly string[] = []): Untyped => {
  if (typeof value === 'string') return mapText(value);
  if (Array.isArray(value)) return value.map((item) => mapStored(item, mapText, dropped));
  if (value?.constructor !== Object) return value;
  const fields = Object.entries(value).filter(([name]) => !dropped.includes(name));
  const isKept = (name: string): boolean => ['context', 'input', 'data', 'origin'].includes(name);
  return Object.fromEntries(
    fields.map(([name, part]) => [mapText(name), isKept(name) ? part : mapStored(part, mapText, dropped)]),
  );
};

/** Renames a state in the four fields that the manual of release 0.5 lists. */
const renameByHand = ({ name }: EditSite): Partial<DurableOptions> => ({
  version: 2,
  migrate: (old) => {
    const { value, history, delayed, invoked } = old;
    const mapText = (text: string): string => text.replace(new RegExp(`\\b${name}\\b`), newName(name));
    return { ...old, ...mapStored({ value, history, delayed, invoked }, mapText) };
  },
});

const insertInvoke = (site: EditSite, src: unknown): void => {
  site.state.invoke.unshift({ src, onDone: misrouted(site) });
};
const addEntryAction = ({ state }: EditSite, action: unknown): void => {
  state.entry = [...(state.entry ?? []), action];
};
const endless = () => fromPromise(() => new Promise(() => {}));

export const edits: Readonly<Record<string, Edit>> = {
  'no change': { expected: 'continues' },
  'no change, stored by 0.5': {
    durable: () => ({
      version: 2,
      migrate: (old) => mapStored(old, String, ['origin', 'logic', 'fields', 'outline', 'spent']),
    }),
    expected: 'continues',
  },
  'edit every action': {
    apply: ({ draft }) => {
      draft.actions.audit = () => {};
      for (const { state } of listEditSites(draft))
        for (const { actions } of listTransitions(state)) actions.push('audit');
    },
    expected: 'continues',
  },
  'change the machine id': {
    apply: ({ draft }) => Object.assign(draft.config, { id: 'other' }),
  },
  'change a delay': { appliesTo: hasTimers(1), delays: (old) => old.with(-1, 4 * tickMs), expected: 'continues' },
  'shift two delays': {
    appliesTo: hasTimers(2),
    delays: (old) => [...old.slice(1), 4 * tickMs],
    expected: 'continues',
  },
  'swap two delays': { appliesTo: hasTimers(2), delays: (old) => old.toReversed(), expected: 'continues' },
  'name a delay': {
    appliesTo: hasTimers(1),
    apply: (site) => {
      const delay = listDelays(site)[0] as number;
      const { [delay]: named, ...others } = site.state.after;
      site.state.after = { ...others, named };
      site.draft.delays.named = delay;
    },
    expected: 'continues',
  },
  'remove a timer': { appliesTo: hasTimers(1), delays: (old) => old.with(0, neverMs) },
  'add a timer': {
    appliesTo: hasInvokes(0),
    apply: (site) => Object.assign(site.state, { after: { ...site.state.after, [neverMs]: misrouted(site) } }),
    expected: 'reported',
  },
  'reorder invokes': { appliesTo: hasInvokes(2), invokes: (list) => list.reverse(), expected: 'continues' },
  'give an invoke an id': {
    appliesTo: (site) => hasInvokes(1)(site) && site.state.invoke[0].id === undefined,
    apply: ({ state }) => Object.assign(state.invoke[0], { id: 'named' }),
    expected: 'continues',
  },
  'remove an invoke': {
    appliesTo: (site) => hasInvokes(1)(site) && site.state.invoke[0].id === undefined,
    invokes: (list) => list.shift(),
  },
  'insert a named invoke': {
    appliesTo: hasInvokes(1),
    apply: (site) => {
      site.draft.actors.endless = endless();
      insertInvoke(site, 'endless');
    },
    expected: 'reported',
  },
  'insert an inline invoke': {
    appliesTo: hasInvokes(1),
    apply: (site) => insertInvoke(site, endless()),
    expected: 'reported',
  },
  'rename a state with `renamed`': {
    appliesTo: isSubstate,
    apply: rename,
    durable: renamedOption,
    expected: 'continues',
  },
  'rename a state with `migrate`': { appliesTo: isSubstate, apply: rename, durable: renameByHand },
  'rename a state without either': { appliesTo: isSubstate, apply: rename, expected: 'reported' },
  'add substates': {
    appliesTo: ({ state }) => state.type === undefined && state.states === undefined,
    apply: ({ state }) => Object.assign(state, { initial: 'inner', states: { inner: { id: 'inner' } } }),
    expected: 'reported',
  },
  'add a context field': {
    appliesTo: isRoot,
    apply: ({ state, draft }) => {
      const { context } = state;
      state.context = (args: Untyped) => ({ ...context(args), credit: 7 });
      const verify = (args: Untyped) => args.context.credit === 7 || draft.outside.effects.push('no credit');
      for (const site of listEditSites(draft))
        for (const { actions } of listTransitions(site.state)) actions.push(verify);
    },
    expected: 'continues',
  },
  'add a context field from the input': {
    appliesTo: isRoot,
    apply: ({ state }) => {
      const { context } = state;
      state.context = (args: Untyped) => ({ ...context(args), limit: args.input?.plan === 'pro' ? 100 : 10 });
    },
    expected: 'reported',
  },
  'add a nested constant next to the input': {
    appliesTo: isRoot,
    apply: ({ state }) => {
      const { context } = state;
      state.context = (args: Untyped) => ({ ...context(args), totals: { net: 1 / 2 } });
    },
    expected: 'continues',
  },
  'rename a field that only `assign` sets': {
    appliesTo: isRoot,
    apply: ({ state }) => Object.assign(state, { entry: state.entry.with(0, assign({ remark: 1 })) }),
    expected: 'reported',
  },
  'replace a timer': {
    needsActiveState: true,
    appliesTo: hasTimers(1),
    apply: (site) => {
      const { [listDelays(site)[0] as number]: _, ...others } = site.state.after;
      site.state.after = { ...others, [neverMs]: misrouted(site) };
    },
    expected: 'reported',
  },
  'replace an invoke by a named one': {
    needsActiveState: true,
    appliesTo: (site) => hasInvokes(1)(site) && site.state.invoke[0].id === undefined,
    apply: (site) => {
      site.draft.actors.endless = endless();
      site.state.invoke[0] = { src: 'endless', onDone: misrouted(site) };
    },
    expected: 'reported',
  },
  'replace an invoke by an inline one': {
    needsActiveState: true,
    appliesTo: (site) => hasInvokes(1)(site) && site.state.invoke[0].id === undefined,
    apply: (site) => {
      site.state.invoke[0] = { src: endless(), onDone: { target: `#${site.draft.config.id}`, ...misrouted(site) } };
    },
    expected: 'reported',
  },
  'replace an invoke by another use of its logic': {
    needsActiveState: true,
    appliesTo: (site) => hasInvokes(1)(site) && site.state.invoke[0].id === undefined,
    apply: (site) => {
      const onDone = { target: `#${site.draft.config.id}`, ...misrouted(site) };
      site.state.invoke[0] = { id: 'deposit', src: site.state.invoke[0].src, input: 'deposit', onDone };
    },
    expected: 'reported',
  },
  'make a substate final': {
    needsActiveState: true,
    appliesTo: ({ state, parent, path }) => path.length > 1 && parent.initial && !state.type && !state.states,
    apply: ({ state, parent, draft }) => {
      state.type = 'final';
      parent.onDone = { target: `#${draft.config.id}` };
    },
    expected: 'reported',
    failsOnlyCheck: true,
  },
  'add an enabled `always`': {
    needsActiveState: true,
    appliesTo: ({ parent }) => parent?.initial !== undefined,
    apply: ({ state, parent }) => {
      parent.states.elsewhere = { id: 'elsewhere' };
      state.always = { guard: ({ context }: Untyped) => context.count > 0, target: 'elsewhere' };
    },
    expected: 'reported',
    failsOnlyCheck: true,
  },
  'spawn a child on entry': {
    apply: (site) => addEntryAction(site, spawnChild('reducer', { id: 'new' })),
    expected: 'reported',
    failsOnlyCheck: true,
  },
  'raise a delayed event on entry': {
    apply: (site) => addEntryAction(site, raise({ type: 'overdue' }, { delay: neverMs })),
    expected: 'reported',
    failsOnlyCheck: true,
  },
  'send a delayed event on entry': {
    apply: (site) =>
      addEntryAction(
        site,
        sendTo(({ self }) => self, { type: 'overdue' }, { delay: neverMs }),
      ),
    expected: 'reported',
    failsOnlyCheck: true,
  },
  'add an `onDone` to a finished invoke': {
    appliesTo: (site) => isRoot(site) && site.draft.level === 0,
    apply: (site) => Object.assign(site.state.invoke.at(-1), { onDone: misrouted(site) }),
    expected: 'reported',
    failsOnlyCheck: true,
  },
  'add a schedule': { every: { alarm: '0 0 29 2 *' }, expected: 'continues' },
  'add a schedule that throws': {
    every: { alarm: ({ context }: Untyped) => context.plan.renewsAt },
    expected: 'reported',
    failsOnlyCheck: true,
  },
  'raise the version without `migrate`': { durable: () => ({ version: 2 }), expected: 'reported' },
};

export const applyEdit = ({ apply, delays, invokes }: Edit, site: EditSite): void => {
  const { state } = site;
  apply?.(site);
  invokes?.(state.invoke);
  if (delays === undefined) return;
  const old = listDelays(site);
  const timers = delays(old).map((delay, index) => [delay, state.after[old[index] as number]]);
  state.after = Object.fromEntries(timers.filter(([delay]) => delay !== neverMs));
};

/** Lets the reference change its delays while it is running. */
export const withSwitchableDelays = (draft: Draft, deployed: (name: string) => Edit | undefined): void => {
  for (const site of listEditSites(draft)) {
    const { state, name } = site;
    const old = listDelays(site);
    for (const [index, delay] of old.entries())
      draft.delays[`${name}-${delay}`] = () => deployed(name)?.delays?.(old)[index] ?? delay;
    state.after = Object.fromEntries(old.map((delay) => [`${name}-${delay}`, state.after[delay]]));
  }
};
