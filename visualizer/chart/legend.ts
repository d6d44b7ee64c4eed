/** The legend of statechart diagrams, for the web UI and the manual. It uses the same styles as the diagrams. */
import { arrowheadSvg, initialMarkerSvg, svgDocument, svgElement, type Theme, textSvg } from './chartSvg.ts';
import { type Line, textRun } from './text.ts';

/** The size of one entry and the width of its symbol, in pixels. */
const entry = { width: 360, height: 32 };
const symbolWidth = 118;
const padding = 12;

const text = (...line: Line): string => textSvg(line, 0, 20);

const box = (name: string, { frame = 'box leaf', inner = '' } = {}): string =>
  svgElement('rect', { class: frame, y: 4, width: 84, height: 24, rx: 8 }) +
  inner +
  textSvg([textRun(name, 'state')], 42, 20.5, { class: 'mid' });

const arrow = (style: string): string =>
  svgElement(
    'g',
    { class: style },
    svgElement('path', { class: 'way', d: 'M0 16h78' }) + arrowheadSvg({ x: 84, y: 16 }, { x: 1, y: 0 }),
  );

const finalBorder = svgElement('rect', { class: 'border solid', x: 3, y: 7, width: 78, height: 18, rx: 5 });
const anyStateMarker =
  svgElement('rect', { y: 6, width: 84, height: 20, rx: 10 }) +
  textSvg([textRun('any state')], 42, 20, { class: 'mid' });
const historyMarker =
  svgElement('circle', { class: 'box', cx: 42, cy: 16, r: 12 }) +
  textSvg([textRun('H', 'state')], 42, 20.5, { class: 'mid' });

const timerBadge = (time: string): string =>
  svgElement('rect', { class: 'delay', y: 7, width: 56, height: 18, rx: 9 }) +
  svgElement('rect', { class: 'g0', x: 1, y: 8, width: 54, height: 16, rx: 8 }) +
  textSvg([textRun(time, 'delay')], 28, 20, { class: 'mid' });

const columns: readonly (readonly (readonly [symbol: string, meaning: string])[])[] = [
  [
    [svgElement('g', { 'data-active': true }, box('active')), 'The current state'],
    [initialMarkerSvg({ x: 26, y: 26 }), 'Points to an initial state'],
    [box('final', { inner: finalBorder }), 'A final state'],
    [box('region', { frame: 'box g1 dashed' }), 'One of several parallel regions'],
    [historyMarker, 'A history state'],
    [svgElement('g', { class: 'any' }, anyStateMarker), 'Every state in the enclosing frame'],
    [text(textRun('do '), textRun('task', 'target')), 'Runs while the state is active'],
    [text(textRun('↻ '), textRun('event', 'event')), 'Handled without a change of state'],
    [timerBadge('0.7 s'), 'Time until a timer fires'],
  ],
  [
    [arrow(''), 'A transition'],
    [arrow('back'), 'A transition to an earlier state'],
    [arrow('taken'), 'The most recent transition'],
    [text(textRun('event', 'event'), textRun(' [guard]')), 'An event and its condition'],
    [text(textRun('after 5 s', 'delay')), 'A timer'],
    [text(textRun('event', 'event'), textRun(' → state', 'target')), 'A transition without an arrow'],
    [timerBadge('+0.5 s'), 'Time since a timer started'],
    [timerBadge('>30 s'), 'A timer has run at least this long'],
    [text(textRun('name', 'state'), textRun('\u00a0\u00a0\u00a03 states')), 'A collapsed state'],
  ],
];

export const legendSvg = (theme: Theme): string => {
  const size = {
    width: columns.length * entry.width,
    height: Math.max(...columns.map(({ length }) => length)) * entry.height + 2 * padding,
  };
  const entries = columns.flatMap((column, x) =>
    column.map(([symbol, meaning], y) =>
      svgElement(
        'g',
        { transform: `translate(${padding + x * entry.width} ${padding + y * entry.height})` },
        symbol + textSvg([textRun(meaning)], symbolWidth, 20),
      ),
    ),
  );
  const description = columns.flat().map(([, meaning]) => meaning);
  const background = svgElement('rect', { class: 'box g0', ...size, rx: 10 });
  return svgDocument(size, theme, `Legend. ${description.join('. ')}.`, [background, ...entries]);
};
