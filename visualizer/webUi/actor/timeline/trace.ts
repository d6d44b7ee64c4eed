/** Exports an actor's steps as a JSON Lines trace, a Vitest test or a standalone HTML page, and imports traces. */
import { activePaths } from '../../../chart/activity.ts';
import { escapeXml, svgElement } from '../../../chart/chartSvg.ts';
import type { Statechart } from '../../../chart/statechart.ts';
import type { ActorInfo, InspectionEnvelope } from '../../source.ts';
import { eventText, preciseTimeText } from '../../text.ts';
import type { Step } from './history.ts';
import { enteredStatesText, stepOutcomeOf } from './readSteps.ts';

/** The machine's description, which lets a trace be opened without its cluster. */
export type TracedActor = Pick<ActorInfo, 'id' | 'actor' | 'definition'>;

export interface ActorTrace {
  readonly envelopes: readonly InspectionEnvelope[];
  readonly about: TracedActor | undefined;
}

/** Serialises the steps as JSON Lines, with one inspection envelope per line. */
export const serializeTrace = ({ id, actor, definition }: TracedActor, steps: readonly Step[]): string => {
  const lines = steps.map(({ atMs, event, source, snapshot, taken, refusal, dropped }, i) => ({
    v: 1,
    type: event === undefined ? '@xstate.actor' : '@xstate.snapshot',
    actor: id,
    atMs,
    event,
    source,
    snapshot,
    taken,
    refusal,
    dropped: dropped === 0 ? undefined : dropped,
    ...(i === 0 && { name: actor, definition }),
  }));
  return lines.map((line) => `${JSON.stringify(line)}\n`).join('');
};

/** @throws Error that names the first invalid line */
export const parseTrace = (text: string): ActorTrace => {
  const lines = text.split('\n').map((line, i) => ({ line: line.trim(), number: i + 1 }));
  const envelopes = lines.filter(({ line }) => line !== '').map(({ line, number }) => parseEnvelope(line, number));
  const [first] = envelopes;
  if (first === undefined) throw new Error('The file is empty. A trace must have one line of JSON per step.');
  if (!envelopes.some(({ snapshot }) => snapshot !== undefined))
    throw new Error('The file contains no actor snapshots.');
  const {
    actor: id = '',
    name,
    definition,
  } = first as InspectionEnvelope & { actor?: string; name?: string; definition?: unknown };
  return { envelopes, about: definition === undefined ? undefined : { id, actor: name ?? id, definition } };
};

const parseEnvelope = (line: string, number: number): InspectionEnvelope => {
  const value = tryParseJson(line);
  if (!isEnvelope(value))
    throw new Error(`Line ${number} is not a valid trace step: it must have "type", "atMs" and "snapshot".`);
  return value;
};

const tryParseJson = (line: string): unknown => {
  try {
    return JSON.parse(line);
  } catch {
    // The caller reports the invalid line with its number.
    return undefined;
  }
};

const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const isEnvelope = (value: unknown): value is InspectionEnvelope =>
  isRecord(value) &&
  typeof value.type === 'string' &&
  typeof value.atMs === 'number' &&
  (value.snapshot === undefined || (isRecord(value.snapshot) && Object.hasOwn(value.snapshot, 'value'))) &&
  (value.event === undefined || (isRecord(value.event) && typeof value.event.type === 'string')) &&
  (value.taken === undefined || Array.isArray(value.taken));

// ── Tests and HTML pages ────────────────────────────────────────────────────

/** The placeholder that `toBoundedPlainData` leaves for truncated values. */
const truncationMark = '…';

/**
 * Generates a test that sends the same events and expects the same states. Timers and invoked actors are replayed
 * through their events, so the test never waits.
 */
export const generateTest = (
  name: string,
  { definition }: Pick<TracedActor, 'definition'>,
  steps: readonly Step[],
): string => {
  const [first] = steps;
  const initialSnapshot = { value: first?.snapshot.value, context: first?.snapshot.context ?? {} };
  const hasInvocations = /"invoke":/.test(JSON.stringify(definition) ?? '');
  const actorOptions = isInitialState(definition, first)
    ? '{ clock }'
    : `{ clock, snapshot: machine.resolveState(${JSON.stringify(initialSnapshot)}) }`;
  const lines = steps.flatMap((step, i) => generateStepLines(step, steps[i - 1]));
  const context = JSON.stringify(withoutTruncatedValues(steps.at(-1)?.snapshot.context ?? {}));
  const invocationStubs = `
const { actors } = given.implementations;
const rests = fromPromise(() => new Promise(() => {}));
const machine = given.provide({ actors: Object.fromEntries(Object.keys(actors).map((name) => [name, rests])) });
`;
  return `import { expect, test } from 'vitest';
import { createActor, ${hasInvocations ? 'fromPromise, ' : ''}SimulatedClock } from 'xstate';
import { machine${hasInvocations ? ' as given' : ''} } from './machine.js';
${hasInvocations ? invocationStubs : ''}
test(${JSON.stringify(name)}, () => {
  const clock = new SimulatedClock();
  const actor = createActor(machine, ${actorOptions}).start();
${lines.map((line) => `  ${line}`).join('\n')}
  const context = JSON.parse(JSON.stringify(actor.getSnapshot().context));
  expect(context).toMatchObject(${context});
});
`;
};

const generateStepLines = ({ event, refusal, snapshot }: Step, previousStep: Step | undefined): readonly string[] => {
  if (refusal !== undefined) return [`// Skipped because the machine would throw: ${eventText(event)}`];
  const isInternal = event?.type.startsWith('xstate.') === true;
  const sendLines =
    event === undefined ? [] : [`actor.send(${JSON.stringify(event)});${isInternal ? ` // ${eventText(event)}` : ''}`];
  if (snapshot.status === 'error') return [...sendLines, '// The actor crashed here.'];
  if (previousStep?.snapshot.value === snapshot.value) return sendLines;
  return [...sendLines, `expect(actor.getSnapshot().value).toEqual(${JSON.stringify(snapshot.value)});`];
};

/** Whether the first step matches a new actor that was created without input. */
const isInitialState = (definition: unknown, first: Step | undefined): boolean => {
  const { context, initial } = (definition ?? {}) as { readonly context?: object; readonly initial?: unknown };
  // A context factory is serialised as `{ type: name }`.
  const needsInput = context !== undefined && String(Object.keys(context)) === 'type';
  const [topLevelState] = activePaths(first?.snapshot.value).slice(1);
  return (
    first?.event === undefined &&
    first?.number === 1 &&
    !needsInput &&
    (initial === undefined || initial === topLevelState)
  );
};

const withoutTruncatedValues = (value: unknown): unknown => {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(withoutTruncatedValues);
  const completeEntries = Object.entries(value).filter(
    ([key, field]) => key !== truncationMark && !String(field).endsWith(truncationMark),
  );
  return Object.fromEntries(completeEntries.map(([key, field]) => [key, withoutTruncatedValues(field)]));
};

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

interface SavedPage {
  readonly title: string;
  readonly svg: string;
  readonly chart: Statechart | undefined;
  readonly steps: readonly Step[];
  /** The current theme's colours, as CSS declarations. */
  readonly colours: string;
}

/** Generates a standalone HTML page. Selecting a step in it highlights the active states and shows the context. */
export const renderStandalonePage = ({ title, svg, chart, steps, colours }: SavedPage): string => {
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
