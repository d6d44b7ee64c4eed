/** Checks the drawing against XState itself, on generated machines whose state names contain spaces and dots. */
// @module-tag slow
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type AnyMachineSnapshot, createActor, createMachine } from 'xstate';
import { isPathActive, stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import { activePaths } from '../../../visualizer/chart/activity.ts';
import { collapseStates, compoundPaths } from '../../../visualizer/chart/collapse.ts';
import { buildChartPlan, type ChartPlan, flattenBoxes } from '../../../visualizer/chart/plan.ts';
import { readStatechart, StateTree } from '../../../visualizer/chart/statechart.ts';
import { eventText, shortEnteredText, shortStateText, stateParts } from '../../../visualizer/chart/wording.ts';

interface StateConfig {
  readonly id: string;
  readonly states: Record<string, StateConfig>;
  readonly on: Record<string, object>;
  type?: 'parallel';
  initial?: string;
}

const names = ['v1', 'v1.2', 'Checked In', 'Waiting Room', 'St. Mary', 'idle', 'busy', 'a b.c', 'x', 'y'];

/** Each transition has an event of its own, so the drawing of one cannot stand in for another. */
const configs = fc
  .record({
    states: fc.array(fc.record({ parent: fc.nat(), isParallel: fc.nat(3) }), { minLength: 3, maxLength: names.length }),
    transitions: fc.array(fc.record({ from: fc.nat(), to: fc.option(fc.nat()), reenter: fc.boolean() }), {
      minLength: 12,
      maxLength: 24,
    }),
  })
  .map(({ states, transitions }) => {
    const nodes: StateConfig[] = [{ id: 'root', states: {}, on: {} }];
    for (const [i, { parent: index, isParallel }] of states.entries()) {
      const parent = nodes[index % nodes.length]!;
      if (Object.keys(parent.states).length === 0)
        Object.assign(parent, isParallel === 0 ? { type: 'parallel' } : { initial: names[i] });
      nodes.push({ id: `s${i}`, states: {}, on: {} });
      parent.states[names[i]!] = nodes.at(-1)!;
    }
    for (const [i, { from, to, reenter }] of transitions.entries())
      nodes[from % nodes.length]!.on[`e${i}e`] = { target: `#${nodes[(to ?? from) % nodes.length]!.id}`, reenter };
    return nodes[0]!;
  });

const walks = fc.array(fc.nat(23), { minLength: 40, maxLength: 40 });

const stepsOf = (config: StateConfig, walk: readonly number[]) => {
  const actor = createActor(createMachine(config)).start();
  return walk.map((index) => {
    const before = actor.getSnapshot();
    actor.send({ type: `e${index}e` });
    return { event: `e${index}e`, before, after: actor.getSnapshot() };
  });
};

const pathsOf = ({ _nodes }: AnyMachineSnapshot): readonly string[] => _nodes.map(({ path }) => path.join('.'));

/** Returns the ends of the event's arrows, and of its rows of the form `event → target`. */
const edgesOf = ({ links, root }: ChartPlan, tree: StateTree, event: string) => [
  ...links.filter(({ transitions }) => transitions.some((transition) => transition.event === event)),
  ...flattenBoxes(root).flatMap(({ state, title, rows }) => {
    const texts = [title, ...rows.map(({ line }) => line)].flat().map(({ text }) => text);
    const target = texts.includes(event) && texts.slice(texts.indexOf(event)).find((text) => text.startsWith('→ '));
    const to = tree.states.find(({ path }) => target === `→ ${tree.nameOf(path)}`)?.path;
    return state === undefined || to === undefined ? [] : { from: state.path, to };
  }),
];

test('every visible state change has an edge from a state that was active to one that is active', () => {
  const property = fc.property(
    configs,
    walks,
    fc.array(fc.nat(9), { maxLength: 3 }),
    (config, walk, collapsedIndices) => {
      const fullChart = readStatechart(config, 'root');
      const collapsed = new Set(compoundPaths(fullChart).filter((_, i) => collapsedIndices.includes(i)));
      const chart = collapsed.size === 0 ? fullChart : collapseStates(fullChart, collapsed);
      const tree = new StateTree(chart);
      const plan = buildChartPlan(chart, 'DOWN');
      for (const { event, before, after } of stepsOf(config, walk)) {
        const [wasActive, isActive] = [pathsOf(before), pathsOf(after)];
        const hasChanged = tree.states.some(({ path }) => wasActive.includes(path) !== isActive.includes(path));
        if (!hasChanged) continue;
        const edges = edgesOf(plan, tree, event);
        const step = `${event}: ${stateText(before.value)} → ${stateText(after.value)}`;
        expect(edges.length, step).toBeGreaterThan(0);
        for (const { from, to } of edges)
          expect([wasActive.includes(from), isActive.includes(to)], step).toEqual([true, true]);
      }
    },
  );
  fc.assert(property, { numRuns: 200 });
});

test('state names stay intact', () => {
  const property = fc.property(configs, walks, (config, walk) => {
    for (const { before, after } of stepsOf(config, walk)) {
      const { value } = after;
      expect(activePaths(value).toSorted()).toEqual(pathsOf(after).toSorted());
      expect(
        stateParts(value)
          .map(({ text }) => text)
          .join(''),
      ).toBe(stateText(value));
      for (const name of names) expect(isPathActive(name, value)).toBe(pathsOf(after).includes(name));
      const shownNames = `${shortStateText(value)}, ${shortEnteredText(before.value, value)}`
        .split(/ \| |, |[()]/)
        .filter(Boolean);
      expect(names).toEqual(expect.arrayContaining(shownNames));
    }
  });
  fc.assert(property, { numRuns: 20 });
  expect(eventText({ type: 'xstate.done.actor.0.(machine).v1.2' })).toBe('v1.2 done');
});
