/** Exports a statechart and an actor's steps (events and the resulting snapshots) as a self-contained HTML page. */
import { activePaths } from '../../../chart/activity.ts';
import { escapeXml, svgElement } from '../../../chart/chartSvg.ts';
import type { Statechart } from '../../../chart/statechart.ts';
import { enteredStatesText, eventText } from '../../../chart/wording.ts';
import { preciseTimeText } from '../../text.ts';
import type { Step } from './history.ts';
import { stepOutcomeOf } from './readSteps.ts';

const pageStyles = `*{box-sizing:border-box}body{display:grid;grid-template:auto minmax(0,1fr) minmax(0,1fr)/minmax(0,1fr) 440px;
height:100vh;margin:0;background:var(--ground);color:var(--ink);font:14px/20px Inter,system-ui,sans-serif}
h1{grid-column:1/3;margin:0;padding:12px 16px;border-bottom:1px solid var(--line);background:var(--raised);font-size:16px}
main{grid-row:2/4;overflow:auto;padding:24px;background:var(--sunken)}
ol,pre{overflow:auto;margin:0;border-left:1px solid var(--line);background:var(--raised)}ol{padding:0;list-style:none}
pre{padding:12px 16px;border-top:1px solid var(--line);font:12.5px/1.5 var(--mono);white-space:pre-wrap}
li{overflow:hidden;padding:3px 16px;text-overflow:ellipsis;white-space:nowrap;cursor:pointer}li:hover{background:var(--sunken)}
li[aria-current]{background:var(--accent-ground)}li:focus-visible{outline:2px solid var(--active);outline-offset:-2px}
time,small{color:var(--dim);font-variant-numeric:tabular-nums}b{color:var(--accent);font-weight:500}
.ignored b,.refused b{color:var(--dim);text-decoration:line-through}.ignored small,.refused small{color:var(--warn)}
.failed b,.failed small{color:var(--bad)}`;
const pageScript = `const rows = [...document.querySelectorAll('li')];
const show = (row) => {
  for (const item of rows) item.toggleAttribute('aria-current', item === row);
  const active = JSON.parse(row.dataset.paths);
  for (const state of document.querySelectorAll('[data-state]'))
    state.toggleAttribute('data-active', active.includes(state.dataset.state));
  document.querySelector('pre').textContent = row.dataset.details;
};
document.querySelector('ol').addEventListener('focusin', ({ target }) => show(target));
document.querySelector('ol').addEventListener('keydown', (event) => {
  const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
  if (step === undefined) return;
  event.preventDefault();
  rows[rows.indexOf(event.target) + step]?.focus();
});
if (rows.length > 0) {
  show(rows.at(-1));
  rows.at(-1).scrollIntoView();
}`;

interface StandalonePageContent {
  readonly title: string;
  readonly svg: string;
  readonly chart: Statechart | undefined;
  readonly steps: readonly Step[];
  /** The current theme's colours, as CSS declarations. */
  readonly colours: string;
}

/** Generates a standalone HTML page. Selecting a step in it highlights the active states and shows the context. */
export const renderStandalonePage = ({ title, svg, chart, steps, colours }: StandalonePageContent): string => {
  const rows = steps.map((step, i) => {
    const { atMs, event, snapshot } = step;
    const outcome = stepOutcomeOf(chart, steps[i - 1], step);
    const state = enteredStatesText(steps[i - 1]?.snapshot.value, snapshot.value);
    const attributes = {
      class: outcome.kind,
      tabindex: 0,
      'data-paths': JSON.stringify(activePaths(snapshot.value)),
      'data-details': JSON.stringify({ event, error: snapshot.error, context: snapshot.context }, null, 2),
    };
    const parts = [
      svgElement('time', {}, escapeXml(preciseTimeText(atMs))),
      svgElement('b', {}, escapeXml(eventText(event))),
      ...(outcome.text === '' ? [] : [svgElement('small', {}, escapeXml(outcome.text))]),
      ...(state === '' ? [] : [escapeXml(`→ ${state}`)]),
    ];
    return svgElement('li', attributes, parts.join(' '));
  });
  return `<!doctype html><html lang="en"><meta charset="utf-8"><title>${escapeXml(title)}</title>
<style>:root{${colours}}${pageStyles}</style>
<h1>${escapeXml(title)}</h1><main>${svg}</main><ol>${rows.join('\n')}</ol><pre></pre><script>${pageScript}</script></html>
`;
};
