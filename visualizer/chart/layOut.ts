/**
 * Lays out a statechart by running ELK (Eclipse Layout Kernel) in several directions and with several random seeds, and
 * keeping the result that is most readable in the pane. The input is a plan of boxes and edges (`plan.ts`). An
 * arrangement holds their coordinates, and a layout combines both. An edge that would cross text is listed as text
 * inside its source state instead.
 */
import { compactVertically } from './compact.ts';
import { chooseEffort, type Effort } from './effort.ts';
import { arrangeBox, type Elk, straightenEdges, type Variant } from './elk.ts';
import {
  type Arrangement,
  connectsAllLinks,
  countOverlaps,
  edgesCrossingText,
  layoutCost,
  mergeArrangements,
  mirrorArrangement,
  type PaneShape,
  panes,
  type Rect,
  type Route,
  rectsOverlap,
  type Size,
  scaleToFit,
  textPosition,
  translateArrangement,
  transposeArrangement,
} from './geometry.ts';
import { arrangeGrid, arrangeInRows } from './grid.ts';
import { type Box, buildChartPlan, type ChartLink, type ChartPlan, type Direction, flattenBoxes } from './plan.ts';
import { findLongBackEdges, findReversedEdges } from './shorten.ts';
import type { Statechart } from './statechart.ts';
import { legibleScale } from './text.ts';

export interface Layout {
  readonly name: string;
  readonly direction: Direction;
  readonly width: number;
  readonly height: number;
  /** Parents are listed before their children. */
  readonly boxes: readonly PlacedBox[];
  readonly links: readonly PlacedLink[];
  /** Whether the fallback layout was used, which lists transitions as text instead of drawing edges. */
  readonly isSimple: boolean;
}

export interface PlacedBox extends Rect {
  readonly box: Box;
  /** The position of the box's text. */
  readonly text: Rect;
  /** The number of ancestors that have their own background. */
  readonly depth: number;
  /** Whether this is its parent's initial state. */
  readonly isInitial: boolean;
  /** Regions in a grid share borders. Each draws its top border, and its left border if it has a neighbour there. */
  readonly border: 'solid' | 'dashed' | 'top' | 'topLeft';
}

export interface PlacedLink extends ChartLink {
  readonly route: Route;
  /** The nesting depth of the box that contains the label. */
  readonly depth: number;
}

interface LayoutOptions {
  /** The shape of the pane that will show the diagram. Default: `landscape`. */
  readonly shape?: PaneShape;
  /**
   * Aborting selects the fallback layout. ELK itself cannot be interrupted, so the caller must terminate its worker.
   */
  readonly signal?: AbortSignal;
  /** Receives the result of the first attempt, which can be shown while better ones are tried. */
  readonly onFirstLayout?: (layout: Layout) => void;
}

/** Wrapping is tried only for graphs this sparse. For denser ones, it is slow and tangles the edges. */
const chainLinksPerBoxMax = 1.25;

/** Lays out a statechart. If ELK fails or the statechart is too large, transitions are listed inside their states. */
export const layOut = async (
  chart: Statechart,
  elk: Elk,
  { shape = 'landscape', signal, onFirstLayout }: LayoutOptions = {},
): Promise<Layout> => {
  const pane = panes[shape];
  const effort = chooseEffort(buildChartPlan(chart, 'DOWN'));
  const undrawnEdgeIds = new Set(effort?.undrawnEdgeIds);
  for (let correctionRound = 0; effort !== undefined; correctionRound += 1) {
    const arrangerFor = (direction: Direction): Arranger =>
      new Arranger(
        buildChartPlan(chart, direction, (id) => undrawnEdgeIds.has(id)),
        elk,
        pane,
      );
    const arrangers = { DOWN: arrangerFor('DOWN'), RIGHT: arrangerFor('RIGHT') };
    const best = await (correctionRound === 0
      ? findBestAttempt(arrangers, pane, effort, signal, onFirstLayout)
      : findBestAttempt(arrangers, pane, { ...effort, attempts: effort.retryAttempts }, signal));
    if (best === undefined) break;
    const { plan, arrangement } = best;
    const overlappingEdges = edgesCrossingText(plan.root, arrangement);
    if (overlappingEdges.length === 0 || correctionRound === effort.correctionRounds) {
      const scale = scaleToFit(arrangement, pane);
      const isNearMiss = !effort.isQuick && scale < legibleScale && scale > squeezableScaleMin;
      const squeezed = isNearMiss ? await squeeze(chart, elk, pane, effort, signal) : undefined;
      return squeezed ?? buildLayout(plan, arrangement);
    }
    for (const id of overlappingEdges) undrawnEdgeIds.add(id);
  }
  const fallbackPlan = buildChartPlan(chart, 'DOWN', () => true);
  return buildLayout(fallbackPlan, arrangeInRows(fallbackPlan.root), { isSimple: true });
};

/** A diagram that needs a smaller scale than this to fit cannot be squeezed into its pane. */
const squeezableScaleMin = 0.66;

/**
 * Looks for a layout that fits the pane whole, with a shorter main path. If that is not enough, the longest back edges
 * are listed as text. Returns undefined if nothing fits.
 */
const squeeze = async (
  chart: Statechart,
  elk: Elk,
  pane: Size,
  { attempts }: Effort,
  signal: AbortSignal | undefined,
): Promise<Layout | undefined> => {
  const fullPlan = buildChartPlan(chart, 'DOWN');
  const longEdgeIds = findLongBackEdges(fullPlan);
  const sparsePlan = buildChartPlan(chart, 'DOWN', (id) => longEdgeIds.has(id));
  const whenAborted = waitForAbort(signal);
  for (let seed = 1; seed <= Math.ceil(attempts / 2); seed += 1) {
    const plan = seed === 1 ? fullPlan : sparsePlan;
    let best: ScoredArrangement | undefined;
    for (const savedLayers of [1, 2, 3, 'outermost'] as const) {
      if (savedLayers === 'outermost' && (best !== undefined || seed > 2)) break;
      const attempt = new Arranger(plan, elk, pane).arrange({ direction: 'DOWN', isQuick: false, seed, savedLayers });
      // As in the first round, a variant for which ELK throws is skipped.
      const candidate = await Promise.race([attempt.catch(() => undefined), whenAborted]);
      if (signal?.aborted) return undefined;
      if (candidate === undefined || !fitsCleanly(plan, candidate.arrangement, pane)) continue;
      if (best === undefined || candidate.cost < best.cost) best = candidate;
    }
    if (best !== undefined) return buildLayout(plan, best.arrangement);
  }
  return undefined;
};

const fitsCleanly = ({ root, links }: ChartPlan, arrangement: Arrangement, pane: Size): boolean =>
  scaleToFit(arrangement, pane) >= legibleScale &&
  connectsAllLinks(arrangement, links) &&
  Object.values(countOverlaps(root, arrangement)).every((count) => count === 0);

interface Attempt extends ScoredArrangement {
  readonly plan: ChartPlan;
  readonly variant: Variant;
}

/** Tries each direction once, and spends the remaining attempts on other seeds for the best variant so far. */
const findBestAttempt = async (
  arrangers: Readonly<Record<Direction, Arranger>>,
  pane: Size,
  { attempts, isQuick }: Effort,
  signal: AbortSignal | undefined,
  onFirstLayout?: LayoutOptions['onFirstLayout'],
): Promise<Attempt | undefined> => {
  const { root, links } = arrangers.DOWN.plan;
  const isChain = links.length <= chainLinksPerBoxMax * flattenBoxes(root).length;
  const wrappings = [{}, ...(isChain ? [{ wrapRatio: pane.width / pane.height }] : [])];
  // A large chart gets too few attempts to try every variant, and a long chain needs wrapping most.
  const firstVariants = (isQuick ? wrappings.toReversed() : wrappings).flatMap((wrapping) =>
    (['DOWN', 'RIGHT'] as const).map((direction): Variant => ({ direction, seed: 1, isQuick, ...wrapping })),
  );
  const whenAborted = waitForAbort(signal);
  let best: Attempt | undefined;
  const needsAttempt = (attempt: number): boolean =>
    attempt < attempts || (best === undefined && attempt < firstVariants.length);
  for (let attempt = 0; needsAttempt(attempt) && !signal?.aborted; attempt += 1) {
    const variant = firstVariants[attempt] ?? { direction: 'DOWN', isQuick, ...best?.variant, seed: attempt };
    const arranger = arrangers[variant.direction];
    // ELK throws for some combinations of statechart and variant, and another variant usually works.
    const candidate = await Promise.race([arranger.arrange(variant).catch(() => undefined), whenAborted]);
    if (signal?.aborted) return undefined;
    if (candidate === undefined || !connectsAllLinks(candidate.arrangement, arranger.plan.links)) continue;
    if (best === undefined) onFirstLayout?.(buildLayout(arranger.plan, candidate.arrangement));
    if (best === undefined || candidate.cost < best.cost) best = { ...candidate, plan: arranger.plan, variant };
  }
  return best;
};

const waitForAbort = (signal: AbortSignal | undefined): Promise<undefined> =>
  new Promise((resolve) => {
    if (signal?.aborted === true) resolve(undefined);
    signal?.addEventListener('abort', () => resolve(undefined), { once: true });
  });

// ── A single attempt ────────────────────────────────────────────────────────

interface ScoredArrangement {
  readonly arrangement: Arrangement;
  readonly cost: number;
}

class Arranger {
  readonly plan: ChartPlan;
  readonly #pane: Size;
  readonly #elk: Elk;
  readonly #parallelBoxes: readonly Box[];
  /** The best arrangement of each region so far. */
  readonly #bestByRegion = new Map<string, ScoredArrangement>();

  constructor(plan: ChartPlan, elk: Elk, pane: Size) {
    this.#pane = pane;
    this.plan = plan;
    this.#elk = elk;
    this.#parallelBoxes = findSelfContainedParallels(plan);
  }

  /** Lays out the whole statechart in one variant. */
  async arrange(variant: Variant): Promise<ScoredArrangement> {
    const { root } = this.plan;
    const arrangedBoxes = new Map<string, Arrangement>();
    for (const parallelBox of this.#parallelBoxes) {
      const regions: Arrangement[] = [];
      for (const region of parallelBox.children)
        regions.push(await this.#arrangeRegion(region, variant, arrangedBoxes));
      arrangedBoxes.set(parallelBox.id, arrangeGrid(parallelBox, regions, this.#pane));
    }
    const arrangement = arrangedBoxes.get(root.id) ?? (await this.#arrangeBox(root, variant, arrangedBoxes));
    return { arrangement, cost: layoutCost(root, arrangement, this.#pane) };
  }

  async #arrangeRegion(
    region: Box,
    variant: Variant,
    arrangedBoxes: ReadonlyMap<string, Arrangement>,
  ): Promise<Arrangement> {
    const arrangement = arrangedBoxes.get(region.id) ?? (await this.#arrangeBox(region, variant, arrangedBoxes));
    const candidate = { arrangement, cost: layoutCost(region, arrangement, this.#pane) };
    const previousBest = this.#bestByRegion.get(region.id);
    const links = this.plan.links.filter(({ id }) => arrangement.routes.has(id));
    const isBetter =
      previousBest === undefined || (candidate.cost < previousBest.cost && connectsAllLinks(arrangement, links));
    const best = isBetter ? candidate : previousBest;
    this.#bestByRegion.set(region.id, best);
    return best.arrangement;
  }

  async #arrangeBox(box: Box, variant: Variant, arrangedBoxes: ReadonlyMap<string, Arrangement>): Promise<Arrangement> {
    const reversedIds = variant.savedLayers ? findReversedEdges(this.plan, variant.savedLayers) : undefined;
    // From here on, a back edge is one that runs against the main direction. The drawing keeps the plan's meaning.
    const links = this.plan.links.map((link) => ({
      ...link,
      isBackEdge: reversedIds?.has(link.id) ?? link.isBackEdge,
    }));
    const raw = await arrangeBox(box, links, this.#elk, variant, arrangedBoxes);
    const tidied =
      variant.direction === 'DOWN'
        ? compactVertically(straightenEdges(withInitialStateOnLeft(raw, box), links), box, links)
        : transposeArrangement(straightenEdges(transposeArrangement(raw), links));
    return withNestedLayouts(tidied, arrangedBoxes);
  }
}

/** Mirrors the layout if necessary, so that the initial state is on the left, where reading starts. */
const withInitialStateOnLeft = (arrangement: Arrangement, { state, children }: Box): Arrangement => {
  const initialBox = children.find((child) => child.state?.path === state?.initial);
  const bounds = initialBox === undefined ? undefined : arrangement.boxes.get(initialBox.id);
  if (bounds === undefined || bounds.x + bounds.width / 2 <= arrangement.width / 2) return arrangement;
  return mirrorArrangement(arrangement);
};

/** Inserts the layouts of nested parallel states into their boxes. */
const withNestedLayouts = (
  outerArrangement: Arrangement,
  arrangedBoxes: ReadonlyMap<string, Arrangement>,
): Arrangement => {
  const nestedArrangements = [...arrangedBoxes].flatMap(([id, arrangement]) => {
    const bounds = outerArrangement.boxes.get(id);
    return bounds === undefined ? [] : [translateArrangement(arrangement, bounds.x, bounds.y)];
  });
  return mergeArrangements(outerArrangement, [outerArrangement, ...nestedArrangements], []);
};

/**
 * Finds the parallel states in which no edge crosses a region boundary, innermost first. Their regions are laid out
 * separately.
 */
const findSelfContainedParallels = ({ root, links }: ChartPlan): readonly Box[] =>
  flattenBoxes(root)
    .filter(
      ({ state, children }) => state?.type === 'parallel' && children.every((region) => isSelfContained(region, links)),
    )
    .reverse();

const isSelfContained = (region: Box, links: readonly ChartLink[]): boolean => {
  const ids = new Set(flattenBoxes(region).map(({ id }) => id));
  return links.every(({ start, end }) => ids.has(start) === ids.has(end));
};

// ── Final positions ─────────────────────────────────────────────────────────

export const buildLayout = (plan: ChartPlan, arrangement: Arrangement, { isSimple = false } = {}): Layout => {
  const gridIds = new Set(isSimple ? [] : findSelfContainedParallels(plan).map(({ id }) => id));
  const boxes = placeBoxes(plan.root, undefined, arrangement, gridIds);
  const links = plan.links.flatMap((link): readonly PlacedLink[] => {
    const route = arrangement.routes.get(link.id);
    return route === undefined ? [] : [{ ...link, route, depth: depthAt(route.label, boxes) }];
  });
  const { width, height } = arrangement;
  return { name: plan.name, direction: plan.direction, width, height, boxes, links, isSimple };
};

const placeBoxes = (
  box: Box,
  parent: PlacedBox | undefined,
  arrangement: Arrangement,
  gridIds: ReadonlySet<string>,
): readonly PlacedBox[] => {
  const rect = arrangement.boxes.get(box.id);
  if (rect === undefined) return [];
  const placedBox: PlacedBox = {
    ...rect,
    box,
    text: textPosition(box, rect, arrangement.routes),
    depth: parent === undefined ? 0 : parent.depth + (hasBackground(parent) ? 1 : 0),
    isInitial: box.state !== undefined && box.state.path === parent?.box.state?.initial,
    border: chooseBorder(rect, parent, gridIds),
  };
  return [placedBox, ...box.children.flatMap((child) => placeBoxes(child, placedBox, arrangement, gridIds))];
};

const chooseBorder = (
  { x }: Rect,
  parent: PlacedBox | undefined,
  gridIds: ReadonlySet<string>,
): PlacedBox['border'] => {
  if (parent?.box.state?.type !== 'parallel') return 'solid';
  if (!gridIds.has(parent.box.id)) return 'dashed';
  return x > parent.x ? 'topLeft' : 'top';
};

/** Whether a box has its own background. Regions in a grid share their parent's. */
const hasBackground = ({ border }: PlacedBox): boolean => border === 'solid' || border === 'dashed';

/** Returns the depth of the innermost box that has a background and lies under the label. */
const depthAt = (label: Rect | undefined, boxes: readonly PlacedBox[]): number =>
  label === undefined ? 0 : (boxes.findLast((box) => hasBackground(box) && rectsOverlap(box, label))?.depth ?? 0);
