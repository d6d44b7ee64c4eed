/**
 * Precomputed layouts of the built-in statecharts for a landscape pane, which `npm run docs` writes to `savedLayouts.json`. They are looked up
 * by a digest of the diagram, so a statechart from another version is simply laid out again.
 */
import { toHex, utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import type { Rect, Route } from './geometry.ts';
import { buildLayout, type Layout } from './layOut.ts';
import { type Box, buildChartPlan, type Direction } from './plan.ts';
import savedLayouts from './savedLayouts.json' with { type: 'json' };
import type { Statechart } from './statechart.ts';

interface SavedLayout {
  readonly digest: string;
  readonly direction: string;
  readonly width: number;
  readonly height: number;
  readonly boxes: readonly (Rect & { readonly id: string })[];
  /** The routes of the drawn edges. A transition that has no route here is listed as text inside its state. */
  readonly routes: readonly (Route & { readonly id: string })[];
}

const layoutInputs = ({ id, state, title, rows, children }: Box): unknown => [
  id,
  state?.type,
  title.slice(1),
  rows,
  children.map(layoutInputs),
];

/** Hashes a statechart. The machine's name is excluded, because it holds the actor's id and so differs between instances. */
const digestOf = (chart: Statechart): string => {
  const { root, links } = buildChartPlan(chart, 'DOWN');
  return toHex(sha256(utf8(JSON.stringify([layoutInputs(root), links.map(({ id, label }) => [id, label])]))));
};

export const toSavedLayout = (chart: Statechart, layout: Layout): SavedLayout => ({
  digest: digestOf(chart),
  direction: layout.direction,
  width: layout.width,
  height: layout.height,
  boxes: layout.boxes.map(({ box, x, y, width, height }) => ({ id: box.id, x, y, width, height })),
  routes: layout.links.map(({ id, route }) => ({ id, ...route })),
});

export const findSavedLayout = (chart: Statechart): Layout | undefined => {
  const digest = digestOf(chart);
  const savedLayout = Object.values<SavedLayout>(savedLayouts).find((layout) => layout.digest === digest);
  if (savedLayout === undefined) return undefined;
  const boxes = new Map(savedLayout.boxes.map(({ id, ...rect }) => [id, rect]));
  const routes = new Map(savedLayout.routes.map(({ id, ...route }) => [id, route]));
  const plan = buildChartPlan(chart, savedLayout.direction as Direction, (id) => !routes.has(id));
  const isTitleTooWide = plan.root.width > savedLayout.width;
  return isTitleTooWide ? undefined : buildLayout(plan, { ...savedLayout, boxes, routes });
};
