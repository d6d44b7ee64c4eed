/**
 * Explores every reachable state of a machine with `xstate/graph`, records each step with the transitions it took, and
 * selects a small set of paths that covers them all. Timeouts and task results are ordinary steps.
 */
import type { AnyEventObject, AnyMachineSnapshot, AnyStateMachine, AnyTransitionDefinition } from 'xstate';
import { getAdjacencyMap } from 'xstate/graph';
import type { AnyModel, EffectCall, ModelState, Step, Wait } from './model.ts';
import { delayOf, pathOf } from './parts.ts';
import { stubbed } from './stubs.ts';

/** A recorded step. */
export interface Edge extends Step<unknown> {
  readonly taken: readonly AnyTransitionDefinition[];
  readonly from: AnyMachineSnapshot;
  readonly to: AnyMachineSnapshot;
}

/** A sequence of events from the initial state, and the state that it leads to. */
export interface Path {
  readonly input: unknown;
  readonly events: readonly AnyEventObject[];
  /** The last step of the path. */
  readonly edge?: Edge;
  /** Whether no shorter path reaches the same state. */
  readonly isNew: boolean;
  readonly end: AnyMachineSnapshot;
}

export interface Walk {
  readonly machine: AnyStateMachine;
  readonly edges: readonly Edge[];
  /** The shortest path to every distinct state, and each of those extended by one event. Shortest paths come first. */
  readonly paths: readonly Path[];
}

/** Exceeding this limit means that the model's equivalence class includes an unbounded value. */
const stepsMax = 40_000;

const moments = new WeakMap<AnyMachineSnapshot, ModelState<unknown>>();

export const momentOf = (snapshot: AnyMachineSnapshot): ModelState<unknown> => {
  const known = moments.get(snapshot) ?? {
    at: snapshot._nodes
      .filter(({ type }) => type === 'atomic' || type === 'final')
      .map(pathOf)
      .sort(),
    context: snapshot.context,
    tags: [...snapshot.tags].sort(),
    hasFailed: snapshot.status === 'error',
  };
  moments.set(snapshot, known);
  return known;
};

/** Returns the key under which equivalent snapshots are merged. */
export const equivalenceKey = (model: AnyModel, { value, context }: AnyMachineSnapshot): string =>
  `${JSON.stringify(value)} ${model.equivalenceClass(context)}`;

// ── Possible events ──

const delaysOf = ({ _nodes }: AnyMachineSnapshot): AnyEventObject[] => [
  ...new Map(
    _nodes.flatMap(({ after }) => after.map(({ eventType: type }) => [type, { type: String(type) }])),
  ).values(),
];

const taskResultsOf = (model: AnyModel, { _nodes, context }: AnyMachineSnapshot): AnyEventObject[] => {
  const outcomes = model.outcomes(context);
  return _nodes
    .flatMap(({ invoke }) => invoke)
    .flatMap(({ id: actorId, src }) => {
      const { done = [], failed = [] } = outcomes[String(src)] ?? {};
      return [
        ...done.map((output) => ({ type: `xstate.done.actor.${actorId}`, output, actorId })),
        ...failed.map((error) => ({ type: `xstate.error.actor.${actorId}`, error, actorId })),
      ];
    });
};

const possibleEvents = (model: AnyModel, snapshot: AnyMachineSnapshot): AnyEventObject[] =>
  snapshot.status === 'active'
    ? [...model.events(snapshot.context), ...delaysOf(snapshot), ...taskResultsOf(model, snapshot)]
    : [];

// ── Recording ──

type Action = { readonly type: string; readonly params?: unknown };

const actOf = (effects: ReadonlySet<string>, { type, params }: Action): EffectCall[] => {
  if (effects.has(type)) return [{ effect: type, params }];
  if (type !== 'xstate.spawnChild') return [];
  const { src, input } = params as { readonly src: string; readonly input: unknown };
  return [{ effect: src, params: input }];
};

/** XState implements a delay as a delayed `raise` action. */
const waitOf = ({ _nodes }: AnyMachineSnapshot, { type, params }: Action): Wait[] => {
  if (type !== 'xstate.raise') return [];
  const { event, delay: ms = 0 } = params as { readonly event: AnyEventObject; readonly delay?: number };
  const delay = _nodes.map((node) => delayOf(event.type, node)).find((found) => found !== undefined);
  return delay === undefined ? [] : [{ delay, ms }];
};

type Scope = Parameters<AnyStateMachine['transition']>[2];

/** Wraps the machine to report every step, because `xstate/graph` does not expose the transitions that it takes. */
const instrumented = (machine: AnyStateMachine, onStep: (edge: Edge) => void): AnyStateMachine => {
  const systems = new WeakSet<object>();
  const effects: ReadonlySet<string> = new Set(Object.keys(machine.implementations.actions));
  let taken: AnyTransitionDefinition[] = [];
  const listen = ({ system }: Scope): void => {
    if (systems.has(system)) return;
    systems.add(system);
    system.inspect((seen) => {
      if (seen.type === '@xstate.microstep') taken.push(...seen._transitions);
    });
  };
  const transition = (from: AnyMachineSnapshot, event: AnyEventObject, scope: Scope): AnyMachineSnapshot => {
    listen(scope);
    taken = [];
    const actions: Action[] = [];
    const actionExecutor: Scope['actionExecutor'] = (action) => void actions.push(action);
    const to = machine.transition(from as never, event, { ...scope, actionExecutor }) as AnyMachineSnapshot;
    const acts = actions.flatMap((action) => actOf(effects, action));
    const waits = actions.flatMap((action) => waitOf(to, action));
    onStep({ before: momentOf(from), event, after: momentOf(to), acts, waits, taken, from, to });
    return to;
  };
  return Object.create(machine, { transition: { value: transition } }) as AnyStateMachine;
};

// ── Traversal ──

export const walk = (model: AnyModel): Walk => {
  const machine = stubbed(model.machine);
  const walks = model.inputs.map((input) => walkFrom(model, machine, input));
  return {
    machine,
    edges: walks.flatMap(({ edges }) => edges),
    paths: walks.flatMap(({ paths }) => paths).sort((a, b) => a.events.length - b.events.length),
  };
};

const walkFrom = (model: AnyModel, machine: AnyStateMachine, input: unknown): Pick<Walk, 'edges' | 'paths'> => {
  const edges: Edge[] = [];
  const onStep = (edge: Edge) => void edges.push(edge);
  const reached = getAdjacencyMap(instrumented(machine, onStep), {
    input,
    events: (snapshot: AnyMachineSnapshot) => possibleEvents(model, snapshot),
    serializeState: (snapshot: AnyMachineSnapshot) => equivalenceKey(model, snapshot),
    limit: stepsMax,
  });
  const [start] = Object.values(reached);
  if (start === undefined) return { edges, paths: [] };
  return { edges, paths: pathsAlong(model, edges, { input, events: [], end: start.state, isNew: true }) };
};

/** The traversal is breadth-first, so the first edge into a state ends a shortest path to it. */
const pathsAlong = (model: AnyModel, edges: readonly Edge[], start: Path): readonly Path[] => {
  const first = new Map([[start.end, start]]);
  const known = new Set([equivalenceKey(model, start.end)]);
  const paths = edges.map((edge): Path => {
    const events = [...(first.get(edge.from)?.events ?? []), edge.event];
    const like = equivalenceKey(model, edge.to);
    const path = { input: start.input, events, edge, end: edge.to, isNew: !known.has(like) };
    if (path.isNew) first.set(edge.to, path);
    known.add(like);
    return path;
  });
  return [start, ...paths];
};

/** Selects the shortest paths that together cover every reachable state and transition. */
export const pick = (paths: readonly Path[]): readonly Path[] => {
  const seen = new Set<object>();
  return paths.filter(({ edge, end }) => {
    const parts = [...end._nodes, ...(edge?.taken ?? [])].filter((part) => !seen.has(part));
    for (const part of parts) seen.add(part);
    return parts.length > 0;
  });
};
