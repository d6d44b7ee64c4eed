/** Diagram layout and rendering for all statecharts, including the fallback when ELK fails. */
// @module-tag slow
import { readdirSync, readFileSync } from 'node:fs';
import ElkApi from 'elkjs';
import { beforeAll, describe, expect, test, vi } from 'vitest';
import { allMachines } from '../../../cli/allMachines.ts';
import { toPlainDefinition } from '../../../runtime/observability/plain.ts';
import { machineDrawings, machineLayouts } from '../../../scripts/reference/machineDrawings.ts';
import { chartSvg } from '../../../visualizer/chart/chartSvg.ts';
import { collapsedForms } from '../../../visualizer/chart/collapse.ts';
import type { Elk, ElkGraph } from '../../../visualizer/chart/elk.ts';
import {
  connectsAllLinks,
  countOverlaps,
  type PaneShape,
  panes,
  scaleToFit,
} from '../../../visualizer/chart/geometry.ts';
import { type Layout, layOut } from '../../../visualizer/chart/layOut.ts';
import { indent } from '../../../visualizer/chart/plan.ts';
import { findSavedLayout } from '../../../visualizer/chart/savedLayouts.ts';
import { flattenStates, readStatechart } from '../../../visualizer/chart/statechart.ts';
import { legibleScale, widthOf } from '../../../visualizer/chart/text.ts';
import { chainMachine, tangledMachine } from '../../support/web/generatedMachines.ts';

const none = { labelsOnLabels: 0, labelsOnStates: 0, linesOnLabels: 0, linesOnStates: 0 };

const arrangementOf = ({ width, height, boxes, links }: Layout) => ({
  width,
  height,
  boxes: new Map(boxes.map((placed) => [placed.box.id, placed])),
  routes: new Map(links.map(({ id, route }) => [id, route])),
});

const overlapsIn = (layout: Layout) => {
  const [root] = layout.boxes;
  if (root === undefined) throw new Error('nothing is drawn');
  return countOverlaps(root.box, arrangementOf(layout));
};

/** Finds the rows that are wider than their box. */
const spilled = ({ boxes }: Layout): readonly string[] =>
  boxes.flatMap(({ width, box: { title, rows } }) =>
    [{ line: title, isContinued: false }, ...rows]
      .filter(({ line, isContinued }) => widthOf(line) + (isContinued ? indent : 0) > width)
      .map(({ line }) => line.map(({ text }) => text).join('')),
  );

/** Laying out every built-in chart takes much longer than any single unit test. */
const allLayoutsTimeoutMs = 120_000;

let layouts: ReadonlyMap<string, Layout>;
beforeAll(async () => {
  layouts = new Map((await machineLayouts()).map((layout) => [layout.name, layout]));
}, allLayoutsTimeoutMs);

describe.each(Object.keys(allMachines))('%s', (name) => {
  test('is drawn completely, without overlaps', () => {
    const layout = layouts.get(name) as Layout;
    expect(layout.isSimple).toBe(false);
    expect(overlapsIn(layout)).toEqual(none);
    expect(spilled(layout)).toEqual([]);
    expect(connectsAllLinks(arrangementOf(layout), layout.links)).toBe(true);
    const states = flattenStates(readStatechart(allMachines[name]?.config, name).root);
    const svg = chartSvg(layout, { theme: 'light' });
    expect(states.filter(({ path }) => !svg.includes(`data-state="${path}"`))).toEqual([]);
  });
});

test('the diagrams in docs/machines/ are up to date (run npm run docs)', () => {
  const folder = new URL('../../../docs/machines/', import.meta.url);
  const drawings = machineDrawings([...layouts.values()]);
  expect(readdirSync(folder).sort()).toEqual([...drawings.keys()].sort());
  for (const [name, text] of drawings) expect(readFileSync(new URL(name, folder), 'utf8'), name).toBe(text);
});

test.each<PaneShape>(['landscape', 'portrait'])('a long chain wraps to fit a %s pane', async (shape) => {
  const layout = await layOut(readStatechart(chainMachine(30), 'chain'), new ElkApi.default(), { shape });
  expect(layout.links).toHaveLength(29);
  expect(layout.width).toBeLessThan(panes[shape].width);
  expect(layout.height).toBeLessThan(panes[shape].height);
  expect(layout.width > layout.height).toBe(shape === 'landscape');
});

test("a state's tooltip lists the actions that the drawing omits", () => {
  const svg = chartSvg(layouts.get('election') as Layout, { theme: 'light' });
  expect(svg).toMatch(/<title>[^<]*entry \/ sendCandidacy/);
  expect(svg.replace(/<title>[^<]*/g, '')).not.toContain('sendCandidacy');
});

test('text from a machine is escaped, in any writing system', async () => {
  const names = ['<script>1</script>', '"&amp;\u0000', '🚦 green', 'שלום', 'x'.repeat(10_000)];
  const states = Object.fromEntries(names.map((name) => [name, { description: name, on: { [name]: name } }]));
  const layout = await layOut(readStatechart({ states }, '<b>'), { layout: () => Promise.reject(new Error('no')) });
  const svg = chartSvg(layout, { theme: 'dark' });
  expect(svg).not.toMatch(/<script|<b>|x{100}[^"]*<\/text>/);
  expect(svg).not.toContain('\u0000');
  for (const text of ['&lt;script&gt;1', '&quot;&amp;amp;\ufffd', '🚦 green', 'שלום', 'xxx…'])
    expect(svg).toContain(text);
});

const large = readStatechart(
  {
    initial: 's0',
    states: Object.fromEntries(
      Array.from({ length: 300 }, (_, i) => [`s${i}`, { on: { go: `s${(i * 7) % 300}` }, states: { a: {}, b: {} } }]),
    ),
  },
  'large',
);

test('an edge that would cross text is listed inside its state instead', async () => {
  const chart = readStatechart({ initial: 'a', states: { a: { on: { go: 'c', next: 'b' } }, b: {}, c: {} } }, 'm');
  /** A layout engine that stacks the states vertically and connects them with straight edges. */
  const stacked = async (graph: ElkGraph): Promise<ElkGraph> => {
    const [root] = graph.children ?? [];
    const children = (root?.children ?? []).map((child, i) => ({ ...child, x: 20, y: 60 + i * 100 }));
    const boxOf = (id = '') => children.find((child) => child.id === id) ?? { y: 0, height: 0 };
    const edges = (graph.edges ?? []).map((edge) => {
      const { y, height = 0 } = boxOf(edge.sources[0]);
      const [from, to] = [y + height, boxOf(edge.targets[0]).y];
      return {
        ...edge,
        labels: [],
        sections: [{ id: '', startPoint: { x: 40, y: from }, endPoint: { x: 40, y: to } }],
      };
    });
    return { ...graph, children: [{ ...(root as ElkGraph), x: 0, y: 0, width: 300, height: 400, children }], edges };
  };
  const layout = await layOut(chart, { layout: stacked });
  expect(layout.links.map(({ id }) => id)).toEqual(['a → b']);
  expect(layout.boxes.flatMap(({ box }) => box.rows.map(({ line }) => line.map(({ text }) => text).join('')))).toEqual([
    'go → c',
  ]);
});

test('the layout does not depend on CPU load', async () => {
  const elk: Elk = new ElkApi.default();
  const chart = readStatechart(allMachines.beacon?.config, 'beacon');
  const busy = {
    layout: (graph: ElkGraph) => new Promise<ElkGraph>((resolve) => setTimeout(resolve, 100, elk.layout(graph))),
  };
  expect(await layOut(chart, busy)).toEqual(layouts.get('beacon'));
});

test.each([
  ['never answers', () => new Promise<never>(() => undefined)],
  ['fails', () => Promise.reject(new Error('no'))],
])('when ELK %s, transitions are listed inside their states', async (_, layout) => {
  const layouted = await layOut(large, { layout }, { signal: AbortSignal.timeout(20) });
  expect(layouted).toMatchObject({ isSimple: true, links: [] });
  expect(layouted.boxes).toHaveLength(901);
  const title = layouted.boxes.find(({ box }) => box.state?.key === 's1')?.box.title ?? [];
  expect(title.map(({ text }) => text).join('')).toMatch(/^s1\s+go → s7$/);
  expect({ ...overlapsIn(layouted), spilled: spilled(layouted) }).toEqual({ ...none, spilled: [] });
  expect(layouted.width / layouted.height).toBeGreaterThan(0.5);
});

test.each(Object.entries(allMachines))(
  'the saved layout of %s is up to date (run npm run docs)',
  (name, { config }) => {
    const svgOf = (layout: Layout | undefined) => layout && chartSvg(layout, { theme: 'light' });
    expect(svgOf(findSavedLayout(readStatechart(config, name)))).toBe(svgOf(layouts.get(name)));
    // The web UI receives the definition as plain data.
    expect(findSavedLayout(readStatechart(toPlainDefinition(config), name))).toBeDefined();
  },
);

test('election fits whole after it has started, with its inactive states collapsed (run npm run docs)', () => {
  const chart = readStatechart(toPlainDefinition(allMachines.election?.config), 'election');
  for (const [expanded, form] of collapsedForms(chart)) {
    const layout = findSavedLayout(form) as Layout;
    if (expanded !== 'starting')
      expect(scaleToFit(layout, panes.landscape), expanded).toBeGreaterThanOrEqual(legibleScale);
    expect(overlapsIn(layout)).toEqual(none);
  }
});

test('a saved layout is not used for another version of its statechart', () => {
  const config = { ...allMachines.beacon?.config, on: { added: { actions: 'log' } } };
  expect(findSavedLayout(readStatechart(config, 'beacon'))).toBeUndefined();
});

test('the first layout is reported after one attempt, and cancelling prevents the others', async () => {
  const elk: Elk = new ElkApi.default();
  const layout = vi.fn((graph: ElkGraph) => elk.layout(graph));
  const request = new AbortController();
  const onFirstLayout = vi.fn((_: Layout) => request.abort());
  const chart = readStatechart({ initial: 'a', states: { a: { on: { go: 'b' } }, b: {} } }, 'm');
  await layOut(chart, { layout }, { signal: request.signal, onFirstLayout });
  expect(onFirstLayout.mock.calls).toMatchObject([[{ isSimple: false, links: [{ id: 'a → b' }] }]]);
  expect(layout).toHaveBeenCalledOnce();
});

test.each([
  { size: 60, edgesMin: 120 },
  { size: 166, edgesMin: 200 },
])('a tangled chart of $size states is drawn in one quick attempt', async ({ size, edgesMin }) => {
  const elk: Elk = new ElkApi.default();
  const arrange = vi.fn((graph: ElkGraph) =>
    JSON.stringify(graph).includes('NETWORK_SIMPLEX') ? Promise.reject(new Error('too slow')) : elk.layout(graph),
  );
  const layout = await layOut(readStatechart(tangledMachine(size), 'tangled'), { layout: arrange });
  expect(arrange).toHaveBeenCalledOnce();
  expect(layout.links.length).toBeGreaterThanOrEqual(edgesMin);
  expect(overlapsIn(layout)).toEqual(none);
  expect(connectsAllLinks(arrangementOf(layout), layout.links)).toBe(true);
  // Every transition appears, on an edge or inside its state.
  const svg = chartSvg(layout, { theme: 'light' }).replace(/<title>[^<]*/g, '');
  expect(new Set(svg.match(/>jump\d+/g)).size).toBe(size);
});
