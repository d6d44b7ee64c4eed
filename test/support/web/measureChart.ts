/** Measures a statechart as the browser shows it. */
import type { Page } from 'playwright-core';

export interface ChartMeasurement {
  /** The number of texts inside the pane, and the font size on screen of the smallest, in pixels. */
  readonly visibleCount: number;
  readonly smallestPx: number;
  readonly overlaps: readonly string[];
  readonly isWhole: boolean;
  readonly showsActiveState: boolean;
  readonly hasMinimap: boolean;
}

/** This runs in the page. It is text because the tests are compiled without the DOM's types. */
const measure = `(() => {
  const svg = document.querySelector('.sheet svg.statechart');
  const pane = svg.closest('.window').getBoundingClientRect();
  const intersects = (a, b) =>
    a.left + 1 < b.right && b.left + 1 < a.right && a.top + 1 < b.bottom && b.top + 1 < a.bottom;
  const isInPane = (element) => {
    const { left, right, top, bottom } = element.getBoundingClientRect();
    return left >= pane.left && right <= pane.right && top >= pane.top && bottom <= pane.bottom;
  };
  const texts = [...svg.querySelectorAll('text')].map((text) => ({ text, rect: text.getBoundingClientRect() }));
  const visible = texts.filter(({ text, rect }) => intersects(rect, pane) && text.checkVisibility({ opacityProperty: true }));
  const sizes = visible.flatMap(({ text }) =>
    [text, ...text.children].map((run) => parseFloat(getComputedStyle(run).fontSize) * text.getScreenCTM().a),
  );
  return {
    visibleCount: visible.length,
    smallestPx: Math.min(...sizes),
    overlaps: texts.flatMap((a, i) =>
      texts.slice(0, i).filter((b) => intersects(a.rect, b.rect)).map((b) => a.text.textContent + ' / ' + b.text.textContent),
    ),
    isWhole: isInPane(svg.querySelector('[data-state=""] > .box')),
    showsActiveState: [...svg.querySelectorAll('[data-active] > .leaf')].some(isInPane),
    hasMinimap: document.querySelector('svg.map') !== null,
  };
})()`;

export const measureChart = (page: Page): Promise<ChartMeasurement> => page.evaluate<ChartMeasurement>(measure);
