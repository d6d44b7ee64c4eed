/** Renders a layout as SVG. The web UI, the CLI and the docs all use this renderer. */
import type { Point, Size } from './geometry.ts';
import type { Layout, PlacedBox, PlacedLink } from './layOut.ts';
import { indent, isHistory } from './plan.ts';
import type { State } from './statechart.ts';
import { drawnWidth, isMeasured, type Line, lineHeight, type TextStyle, textStyles } from './text.ts';
import { stateDetails } from './wording.ts';

interface DrawingOptions {
  readonly theme: Theme;
  /** The paths of the active states. */
  readonly active?: readonly string[];
}

/** The margin around the diagram, in pixels. Without it, the outer half of the root's border would be clipped. */
const margin = 2;
/** The distances from the top of a box to the baselines of its text, in pixels. */
const baselines = { title: 18.5, firstRow: 35, historySymbol: 17.5, anyStateMarker: 14 };

export const chartSvg = (layout: Layout, { theme, active = [] }: DrawingOptions): string => {
  const activePaths = new Set(active);
  return svgDocument(layout, theme, `statechart ${layout.name}`, [
    ...layout.boxes.map((box) => boxSvg(box, activePaths)),
    ...layout.links.filter(({ isBackEdge }) => isBackEdge).map(linkSvg),
    ...layout.links.filter(({ isBackEdge }) => !isBackEdge).map(linkSvg),
  ]);
};

/** Wraps shapes in an SVG element that has the styles of a statechart. */
export const svgDocument = (size: Size, theme: Theme, label: string, shapes: readonly string[]): string => {
  const width = Math.ceil(size.width) + 2 * margin;
  const height = Math.ceil(size.height) + 2 * margin;
  const attributes = {
    xmlns: 'http://www.w3.org/2000/svg',
    class: `statechart ${theme}`,
    width,
    height,
    viewBox: `${-margin} ${-margin} ${width} ${height}`,
    role: 'img',
    'aria-label': label,
  };
  const content = [`<style>${themeCss(theme)}</style>`, ...shapes];
  return `${svgElement('svg', attributes, `\n${content.join('\n')}\n`)}\n`;
};

/**
 * Returns the background class for a nesting depth. States nested deeper than the palette allows reuse its last colour.
 */
const backgroundClass = (depth: number): string => `g${Math.min(depth, themes.light.backgrounds.length - 1)}`;

/** Renders a line of text at its measured width, so that a fallback font cannot cause overlaps. */
export const textSvg = (line: Line, x: number, y: number, attributes: { readonly class?: string } = {}): string => {
  const length = isMeasured(line) ? { textLength: Math.round(drawnWidth(line)), lengthAdjust: 'spacingAndGlyphs' } : {};
  const runs = line.map(({ text, tone }) =>
    tone === 'plain' ? escapeXml(text) : svgElement('tspan', { class: tone }, escapeXml(text)),
  );
  return svgElement('text', { x, y, ...attributes, ...length }, runs.join(''));
};

// ── States ───────────────────────────────────────────────────────────────────

const boxSvg = (placedBox: PlacedBox, active: ReadonlySet<string>): string => {
  const { box, x, y, width, text } = placedBox;
  const { state, title, rows } = box;
  if (state === undefined) return svgElement('g', { class: 'any' }, anyStateMarkerSvg(placedBox));
  const tooltip = tooltipOf(state);
  const content = [
    tooltip === '' ? '' : `<title>${escapeXml(tooltip)}</title>`,
    frameSvg(placedBox),
    isHistory(state)
      ? textSvg(title, x + width / 2, y + baselines.historySymbol, { class: 'mid' })
      : textSvg(title, text.x, y + baselines.title),
    ...rows.map(({ line, isContinued }, i) =>
      textSvg(line, text.x + (isContinued ? indent : 0), y + baselines.firstRow + i * lineHeight),
    ),
    placedBox.isInitial ? initialMarkerSvg(placedBox) : '',
  ];
  return svgElement('g', { 'data-state': state.path, 'data-active': active.has(state.path) }, content.join(''));
};

/** Lists the details that the drawing omits, so that an exported diagram still contains them. */
const tooltipOf = (state: State): string =>
  [state.description, state.tags.join(', '), ...stateDetails(state)].filter(Boolean).join('\n');

const frameSvg = ({ box, x, y, width, height, depth, border }: PlacedBox): string => {
  if (isHistory(box.state)) {
    return svgElement('circle', { class: 'box', cx: x + width / 2, cy: y + height / 2, r: width / 2 - 1 });
  }
  if (border === 'top' || border === 'topLeft') {
    const leftBorder = border === 'top' ? '' : `v${formatNumber(height)}`;
    return svgElement('path', {
      class: 'border',
      d: `M${formatNumber(x + width)} ${formatNumber(y)}h${formatNumber(-width)}${leftBorder}`,
    });
  }
  const isParent = box.children.length > 0;
  const frame = svgElement('rect', {
    class: `box ${isParent ? backgroundClass(depth) : 'leaf'}${border === 'dashed' ? ' dashed' : ''}`,
    x,
    y,
    width,
    height,
    rx: isParent ? 10 : 8,
  });
  if (box.state?.type !== 'final') return frame;
  return (
    frame +
    svgElement('rect', { class: 'border solid', x: x + 3, y: y + 3, width: width - 6, height: height - 6, rx: 5 })
  );
};

const anyStateMarkerSvg = ({ box, x, y, width, height }: PlacedBox): string =>
  svgElement('rect', { x, y, width, height, rx: height / 2 }) +
  textSvg(box.title, x + width / 2, y + baselines.anyStateMarker, { class: 'mid' });

export const initialMarkerSvg = ({ x, y }: Point): string =>
  svgElement('circle', { class: 'start', cx: x + 16, cy: y - 14, r: 3.5 }) +
  svgElement('path', { class: 'way', d: `M${formatNumber(x + 16)} ${formatNumber(y - 12)}v8` }) +
  arrowheadSvg({ x: x + 16, y: y - 1 }, { x: 0, y: 1 });

// ── Edges ───────────────────────────────────────────────────────────────────

const linkSvg = (link: PlacedLink): string => {
  const { from, to, route, label, isBackEdge, transitions, depth } = link;
  const { points, label: labelRect } = route;
  const last = points.at(-1);
  const previous = points.at(-2);
  if (last === undefined || previous === undefined) return '';
  const direction = { x: Math.sign(last.x - previous.x), y: Math.sign(last.y - previous.y) };
  const content = [svgElement('path', { class: 'way', d: roundedPathData(points) }), arrowheadSvg(last, direction)];
  if (labelRect !== undefined) {
    const { x, y, width, height } = labelRect;
    content.push(
      svgElement('rect', { class: backgroundClass(depth), x, y, width, height, rx: 4 }),
      ...label.lines.map(({ line, y: baseline }) => textSvg(line, x + width / 2, y + baseline, { class: 'mid' })),
    );
  }
  const events = transitions.map(({ event }) => event).join(' ');
  return svgElement(
    'g',
    { class: isBackEdge ? 'edge back' : 'edge', 'data-from': from, 'data-to': to, 'data-events': events },
    content.join(''),
  );
};

/** Draws an arrowhead with its tip at the first point. The second argument is its direction, as a unit vector. */
export const arrowheadSvg = ({ x, y }: Point, { x: dx, y: dy }: Point): string => {
  const coordinates = (axialOffset: number, lateralOffset: number): string =>
    `${formatNumber(x + axialOffset * dx - lateralOffset * dy)} ${formatNumber(y + axialOffset * dy + lateralOffset * dx)}`;
  return svgElement('path', {
    class: 'head',
    d: `M${coordinates(0, 0)}L${coordinates(-8, 3.4)} ${coordinates(-6.4, 0)} ${coordinates(-8, -3.4)}z`,
  });
};

/** Builds the SVG path of an edge, with rounded corners. */
const roundedPathData = (points: readonly Point[]): string => {
  const radius = 8;
  const coordinates = ({ x, y }: Point): string => `${formatNumber(x)} ${formatNumber(y)}`;
  const parts = points.map((corner, i) => {
    const previous = points[i - 1];
    const next = points[i + 1];
    if (previous === undefined) return `M${coordinates(corner)}`;
    if (next === undefined) return `L${coordinates(corner)}`;
    const cornerTangentPoint = (point: Point): Point => {
      const length = Math.hypot(point.x - corner.x, point.y - corner.y);
      const fraction = length === 0 ? 0 : Math.min(radius, length / 2) / length;
      return { x: corner.x + (point.x - corner.x) * fraction, y: corner.y + (point.y - corner.y) * fraction };
    };
    return `L${coordinates(cornerTangentPoint(previous))}Q${coordinates(corner)} ${coordinates(cornerTangentPoint(next))}`;
  });
  return parts.join('');
};

// ── Markup and escaping ─────────────────────────────────────────────────────

/** XML forbids these characters, which include NUL and lone surrogates. */
const forbiddenCharacters = /[^\t\n\r\u{20}-\u{d7ff}\u{e000}-\u{fffd}\u{10000}-\u{10ffff}]/gu;
const xmlEntities: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' };

export const escapeXml = (text: string): string =>
  text.replace(forbiddenCharacters, '\ufffd').replace(/[&<>"]/g, (character) => xmlEntities[character] ?? '');

type AttributeValue = string | number | boolean | undefined;

/** Serialises an element. Attributes are escaped, but `content` must already be markup. */
export const svgElement = (
  name: string,
  attributes: Readonly<Record<string, AttributeValue>>,
  content = '',
): string => {
  const openingTag = `<${name}${Object.entries(attributes).map(svgAttribute).join('')}`;
  return content === '' ? `${openingTag}/>` : `${openingTag}>${content}</${name}>`;
};

/**
 * Serialises an attribute. Numbers are rounded to one decimal. `true` gives an empty attribute, and `false` or
 * `undefined` omits it.
 */
const svgAttribute = ([name, value]: [string, AttributeValue]): string => {
  if (value === undefined || value === false) return '';
  if (value === true) return ` ${name}=""`;
  return ` ${name}="${escapeXml(typeof value === 'number' ? formatNumber(value) : value)}"`;
};

const formatNumber = (value: number): string => String(Math.round(value * 10) / 10);

// ── Colours and styles ───────────────────────────────────────────────────────

/** A theme's palette. All text has a contrast ratio of at least 5:1. */
interface Colours {
  /** The background colours of states, by nesting depth. */
  readonly backgrounds: readonly [string, string, string];
  readonly state: string;
  readonly border: string;
  readonly line: string;
  readonly backEdge: string;
  readonly active: string;
  readonly activeBackground: string;
  readonly text: Readonly<Record<TextStyle, string>>;
}

export type Theme = 'light' | 'dark';

type TextPalette = Readonly<Record<'name' | 'event' | 'delay' | 'error' | 'plain', string>>;

const textColours = ({ name, event, delay, error, plain }: TextPalette): Colours['text'] => ({
  machine: name,
  state: name,
  condition: name,
  target: name,
  event,
  delay,
  error,
  plain,
});

const themes: Readonly<Record<Theme, Colours>> = {
  light: {
    backgrounds: ['#f8fafc', '#eef2f7', '#e4eaf2'],
    state: '#ffffff',
    border: '#bcc6d5',
    line: '#4d5a72',
    backEdge: '#74819a',
    active: '#0a5fb4',
    activeBackground: '#e3f0ff',
    text: textColours({ name: '#172033', event: '#1d4390', delay: '#8a4a00', error: '#ad1f37', plain: '#566176' }),
  },
  dark: {
    backgrounds: ['#12171f', '#19202a', '#212a36'],
    state: '#2a3443',
    border: '#46536a',
    line: '#b3bfd2',
    backEdge: '#7a89a3',
    active: '#6cb2ff',
    activeBackground: '#1d3a5c',
    text: textColours({ name: '#f1f4f9', event: '#a8c7ff', delay: '#f2bb78', error: '#ff9dab', plain: '#a3aec0' }),
  },
};

const fonts = 'Inter,"Inter Variable",system-ui,"Segoe UI","Helvetica Neue",Arial,sans-serif';

const textStyleNames: readonly TextStyle[] = Object.keys(textStyles) as TextStyle[];

type CssRule = readonly [selectors: string, declarations: string];

/**
 * Returns a theme's CSS. The rules are scoped to diagrams of this theme, because one document may contain both themes.
 */
const themeCss = (theme: Theme): string =>
  buildCssRules(themes[theme])
    .map(([selectors, declarations]) => {
      const scoped = selectors.split(',').map((selector) => `svg.statechart.${theme} ${selector}`);
      return `${scoped.join(',')}{${declarations}}`;
    })
    .join('');

const buildCssRules = ({
  backgrounds,
  state,
  border,
  line,
  backEdge,
  active,
  activeBackground,
  text,
}: Colours): readonly CssRule[] => [
  ['text', `font:400 12px ${fonts};fill:${text.plain};text-rendering:geometricPrecision`],
  ...textStyleNames.map((tone): CssRule => {
    const { size, weight } = textStyles[tone];
    return [`.${tone}`, `font-size:${size}px;font-weight:${weight};fill:${text[tone]}`];
  }),
  ['.mid', 'text-anchor:middle'],
  ['.box', `fill:${state};stroke:${border}`],
  ['.dashed,.border', 'stroke-dasharray:5 4'],
  ['.border', `fill:none;stroke:${border}`],
  ['.solid', 'stroke-dasharray:none'],
  ['.any rect', `fill:none;stroke:${line};stroke-dasharray:2 3`],
  ['.way', `fill:none;stroke:${line};stroke-width:1.5`],
  ['.head,.start', `fill:${line}`],
  ['.back .way', `stroke:${backEdge};stroke-width:1.25`],
  ['.back .head', `fill:${backEdge}`],
  ...backgrounds.map((background, i): CssRule => [`.g${i}`, `fill:${background}`]),
  // The root state is always active, so it is not highlighted.
  ['[data-active]:not([data-state=""]) .box', `stroke:${active};stroke-width:2`],
  ['[data-active] .leaf', `fill:${activeBackground}`],
  ['[data-active] .state', `fill:${active}`],
  ['.taken .way', `stroke:${active};stroke-width:3`],
  ['.taken .head', `fill:${active}`],
  ['.dim', 'opacity:.4'],
];
