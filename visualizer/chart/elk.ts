/** Runs the layered layout of ELK (Eclipse Layout Kernel), then straightens small kinks in the edges. */
import { type Arrangement, type Point, type Rect, type Route, rectsOverlap, translateArrangement } from './geometry.ts';
import type { Box, ChartLink, Direction } from './plan.ts';
import type { SavedLayers } from './shorten.ts';

/** The part of the elkjs API that the layout uses. */
export interface Elk {
  layout(graph: ElkGraph): Promise<ElkGraph>;
}

type ElkOptions = Record<string, string>;
interface ElkShape {
  id?: string;
  text?: string;
  x?: number;
  y?: number;
  width?: number;
  height?: number;
  layoutOptions?: ElkOptions;
}
interface ElkEdge {
  id: string;
  sources: string[];
  targets: string[];
  labels?: ElkShape[];
  sections?: { id: string; startPoint: Point; endPoint: Point; bendPoints?: Point[] }[];
}
export interface ElkGraph extends ElkShape {
  id: string;
  children?: ElkGraph[];
  edges?: ElkEdge[];
}

/** The settings of one layout attempt. */
export interface Variant {
  readonly direction: Direction;
  /** If this is set, a long path wraps like text, aiming for this ratio of width to height. */
  readonly wrapRatio?: number;
  /** The number of layers to save by turning the main path back (`shorten.ts`). */
  readonly savedLayers?: SavedLayers;
  readonly seed: number;
  /** Whether to use faster algorithms, which give a less compact drawing. */
  readonly isQuick: boolean;
}

/** Boxes that are already laid out, by id. ELK receives them as leaf nodes. */
type ArrangedBoxes = ReadonlyMap<string, Arrangement>;

/** Lays out a box and its descendants with ELK. */
export const arrangeBox = async (
  box: Box,
  links: readonly ChartLink[],
  elk: Elk,
  variant: Variant,
  arrangedBoxes: ArrangedBoxes,
): Promise<Arrangement> => {
  const node = toElkNode(box, variant, arrangedBoxes);
  const ids = new Set(collectNodeIds(node));
  const innerLinks = links.filter(({ start, end }) => ids.has(start) && ids.has(end));
  const result = await elk.layout({
    id: 'drawing',
    layoutOptions: {
      ...layeredOptions(variant),
      'elk.hierarchyHandling': 'INCLUDE_CHILDREN',
      'elk.json.edgeCoords': 'ROOT',
      'elk.json.shapeCoords': 'ROOT',
      'elk.padding': '[top=0,left=0,bottom=0,right=0]',
    },
    children: [node],
    edges: innerLinks.map(toElkEdge),
  });
  return readArrangement(result, box, innerLinks);
};

const toElkNode = (box: Box, variant: Variant, arrangedBoxes: ArrangedBoxes): ElkGraph => {
  const { id, width, height, children } =
    arrangedBoxes.get(box.id) === undefined ? box : { ...box, ...arrangedBoxes.get(box.id), children: [] };
  if (children.length === 0) return { id, width, height };
  return {
    id,
    width,
    height,
    layoutOptions: parentOptions(box, variant),
    children: children.map((child) => toElkNode(child, variant, arrangedBoxes)),
  };
};

const collectNodeIds = (node: ElkGraph): readonly string[] => [
  node.id,
  ...(node.children ?? []).flatMap(collectNodeIds),
];

/**
 * Converts a link to an ELK edge. Back edges are reversed, so that ELK sees no cycles and the main path runs one way.
 */
const toElkEdge = ({ id, start, end, isBackEdge, label: { lines, width, height } }: ChartLink): ElkEdge => ({
  id,
  sources: [isBackEdge ? end : start],
  targets: [isBackEdge ? start : end],
  labels:
    lines.length === 0
      ? []
      : [
          {
            id: `${id}-label`,
            // ELK ignores labels that have no text, so the id serves as a placeholder.
            text: id,
            width,
            height,
            layoutOptions: {
              'elk.edgeLabels.placement': 'CENTER',
              'elk.edgeLabels.inline': 'true',
              // The label stays near the source, so that the ways out of a state can be read without scrolling.
              'elk.layered.edgeLabels.centerLabelPlacementStrategy': isBackEdge ? 'HEAD_LAYER' : 'TAIL_LAYER',
            },
          },
        ],
});

const boxPadding = 12;
/** The gap below a parent's header, in pixels. It is larger if there is an initial-state marker. */
const headerGap = 4;
const headerGapWithMarker = 15;

/**
 * These options were tuned on this repository's statecharts. ELK does not inherit options, so every parent gets them.
 */
const layeredOptions = ({ direction, wrapRatio, seed, isQuick }: Variant): ElkOptions => ({
  'elk.algorithm': 'layered',
  'elk.direction': direction,
  'elk.edgeRouting': 'ORTHOGONAL',
  'elk.randomSeed': String(seed),
  'elk.layered.nodePlacement.strategy': 'NETWORK_SIMPLEX',
  'elk.spacing.nodeNode': '18',
  'elk.spacing.edgeNode': '11',
  'elk.spacing.edgeEdge': '8',
  'elk.spacing.edgeLabel': '2',
  'elk.spacing.labelNode': '4',
  'elk.layered.spacing.nodeNodeBetweenLayers': '13',
  'elk.layered.spacing.edgeNodeBetweenLayers': '11',
  'elk.layered.spacing.edgeEdgeBetweenLayers': '7',
  ...(isQuick && {
    'elk.layered.nodePlacement.strategy': 'LINEAR_SEGMENTS',
    'elk.layered.thoroughness': '1',
    'elk.layered.crossingMinimization.greedySwitch.type': 'OFF',
  }),
  ...(wrapRatio !== undefined && {
    'elk.layered.wrapping.strategy': 'MULTI_EDGE',
    'elk.aspectRatio': String(wrapRatio),
  }),
});

const parentOptions = ({ state, header, width, height }: Box, variant: Variant): ElkOptions => {
  const top = header + (state?.initial === undefined ? headerGap : headerGapWithMarker);
  return {
    ...layeredOptions(variant),
    'elk.padding': `[top=${top},left=${boxPadding},bottom=${boxPadding},right=${boxPadding}]`,
    'elk.nodeSize.constraints': 'MINIMUM_SIZE',
    // With direction DOWN, ELK swaps width and height, so they are passed in reverse order.
    'elk.nodeSize.minimum': variant.direction === 'DOWN' ? `(${height}, ${width})` : `(${width}, ${height})`,
  };
};

// ── Reading the result ──────────────────────────────────────────────────────

const readArrangement = (
  { children = [], edges = [] }: ElkGraph,
  box: Box,
  links: readonly ChartLink[],
): Arrangement => {
  const boxes = new Map<string, Rect>();
  const visit = (node: ElkGraph): void => {
    boxes.set(node.id, toRect(node));
    node.children?.forEach(visit);
  };
  children.forEach(visit);
  const backEdgeIds = new Set(links.filter(({ isBackEdge }) => isBackEdge).map(({ id }) => id));
  const routes = new Map(edges.map((edge) => [edge.id, toRoute(edge, backEdgeIds.has(edge.id))]));
  const { x, y, width, height } = boxes.get(box.id) ?? toRect({});
  return translateArrangement({ width, height, boxes, routes }, -x, -y);
};

const toRect = ({ x = 0, y = 0, width = 0, height = 0 }: ElkShape): Rect => ({ x, y, width, height });

const toRoute = ({ sections = [], labels = [] }: ElkEdge, isReversed: boolean): Route => {
  const points = sections.flatMap(({ startPoint, bendPoints = [], endPoint }) => [startPoint, ...bendPoints, endPoint]);
  const [label] = labels;
  return { points: isReversed ? points.reverse() : points, label: label === undefined ? undefined : toRect(label) };
};

// ── Straightening edges ─────────────────────────────────────────────────────

/** The widest kink that is straightened, in pixels. */
const kinkWidthMax = 26;
/** The minimum distances of an edge from a state's corners and from other edges, in pixels. */
const cornerGap = 9;
const edgeGap = 8;

/** The point where an edge attaches to a state. */
interface EdgeEndpoint {
  readonly box: string;
  readonly y: number;
  x: number;
}

export const straightenEdges = (arrangement: Arrangement, links: readonly ChartLink[]): Arrangement => {
  const routes = new Map(arrangement.routes);
  const lines = links.flatMap(({ id, start, end }) => {
    const route = routes.get(id);
    const first = route?.points[0];
    const last = route?.points.at(-1);
    if (route === undefined || first === undefined || last === undefined) return [];
    return [{ id, route, start: { box: start, ...first }, end: { box: end, ...last } }];
  });
  const endpoints = lines.flatMap(({ start, end }) => [start, end]);
  const straightenStart = (route: Route, end: EdgeEndpoint): Route =>
    removeKink(route, end, arrangement.boxes.get(end.box), endpoints);
  for (const { id, route, start, end } of lines) {
    // Reversing the route lets the same function straighten its other end.
    const reversedRoute = reverseRoute(straightenStart(route, start));
    routes.set(id, reverseRoute(straightenStart(reversedRoute, end)));
  }
  return { ...arrangement, routes };
};

const reverseRoute = (route: Route): Route => ({ ...route, points: route.points.toReversed() });

/** Removes a kink (a short horizontal step) at the start of a route, by sliding the endpoint along its box. */
const removeKink = (
  route: Route,
  end: EdgeEndpoint,
  box: Rect | undefined,
  endpoints: readonly EdgeEndpoint[],
): Route => {
  const [routeStart, firstBend, secondBend, nextPoint] = route.points;
  if (
    routeStart === undefined ||
    firstBend === undefined ||
    secondBend === undefined ||
    nextPoint === undefined ||
    box === undefined
  )
    return route;
  const isKink =
    routeStart.x === firstBend.x &&
    firstBend.y === secondBend.y &&
    secondBend.x === nextPoint.x &&
    Math.abs(secondBend.x - routeStart.x) <= kinkWidthMax;
  const staysOnBox = secondBend.x >= box.x + cornerGap && secondBend.x <= box.x + box.width - cornerGap;
  const neighbours = endpoints.filter(
    (endpoint) => endpoint !== end && endpoint.box === end.box && endpoint.y === end.y,
  );
  if (
    !isKink ||
    !staysOnBox ||
    neighbours.some(({ x }) => obstructsEndpointMove(x, routeStart.x, secondBend.x)) ||
    hasLabelOnSegment(route, routeStart, firstBend)
  )
    return route;
  end.x = secondBend.x;
  return { ...route, points: [{ x: secondBend.x, y: routeStart.y }, ...route.points.slice(3)] };
};

/**
 * Whether an edge at `x` prevents an endpoint from sliding between two x positions. Edges must not come too close to
 * each other or swap places.
 */
const obstructsEndpointMove = (x: number, from: number, to: number): boolean =>
  Math.abs(x - to) < edgeGap || (x - from) * (x - to) < 0;

/** Whether the label lies on this segment of the edge. */
const hasLabelOnSegment = ({ label }: Route, from: Point, to: Point): boolean =>
  label !== undefined &&
  rectsOverlap(
    label,
    { x: label.x, width: label.width, y: Math.min(from.y, to.y), height: Math.abs(from.y - to.y) },
    0,
  );
