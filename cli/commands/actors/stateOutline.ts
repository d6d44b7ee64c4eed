/** Reads a statechart's JSON definition, to print its states as an outline. */

import { guardName } from '../../../visualizer/chart/statechart.ts';
import type { Paint } from '../../output.ts';
import { plain, wrapHanging } from '../../render/text.ts';

/** Renders one line per state, wrapped at `width`: `▶ leader  on heartbeat, after electionTimeout  description`. */
export const stateLines = (
  definition: unknown,
  value: unknown,
  paint: Paint,
  width = Number.POSITIVE_INFINITY,
): string[] => {
  const lines: string[] = [];
  const visitStates = (parent: unknown, stateValue: unknown, depth: number): void => {
    const states = isObject(parent) ? parent.states : undefined;
    if (!isObject(states) || depth > nestingMax) return;
    for (const [name, state] of Object.entries(states)) {
      const { isActive, substateValue } = lookUpActiveState(stateValue, name);
      const details = isObject(state) ? state : {};
      const events = listTriggers(details);
      const description = typeof details.description === 'string' ? plain(details.description) : '';
      const indent = '  '.repeat(depth);
      const label = isActive ? paint('green', plain(name)) : plain(name);
      const eventsText = events.length === 0 ? '' : `  ${paint('dim', `on ${events.map(plain).join(', ')}`)}`;
      const text = `${label}${eventsText}${description === '' ? '' : `  ${description}`}`;
      const firstLinePrefix = `${isActive ? paint('green', '▶') : ' '} ${indent}`;
      lines.push(...wrapHanging(text, width, firstLinePrefix, `${indent}${wrapIndent}`));
      visitStates(state, isActive ? substateValue : undefined, depth + 1);
    }
  };
  visitStates(definition, value, 0);
  return lines;
};

type JsonObject = Readonly<Record<string, unknown>>;

export const isObject = (value: unknown): value is JsonObject =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

const objectKeys = (value: unknown): readonly string[] => (isObject(value) ? Object.keys(value) : []);

/**
 * Maximum statechart depth to traverse. It protects against definitions from a faulty node; built-in statecharts stay
 * below it.
 */
const nestingMax = 12;

/**
 * Returns whether a state is active in a value such as `'leader'` or `{leader: 'idle'}`, and the value of its
 * substates.
 */
const lookUpActiveState = (
  value: unknown,
  name: string,
): { readonly isActive: boolean; readonly substateValue: unknown } => {
  if (typeof value === 'string') return { isActive: value === name, substateValue: undefined };
  if (!isObject(value)) return { isActive: false, substateValue: undefined };
  return { isActive: Object.hasOwn(value, name), substateValue: value[name] };
};

const listTriggers = (state: JsonObject): readonly string[] => [
  ...Object.entries(isObject(state.on) ? state.on : {}).map(([type, branches]) => `${type}${guardsText(branches)}`),
  ...objectKeys(state.after).map((delay) => `after ${delay}`),
  ...(state.always === undefined ? [] : ['always']),
];

/** Names an event's guards, unless a branch without a guard accepts it in any case. */
const guardsText = (branches: unknown): string => {
  const guards = [branches].flat().map((branch) => (isObject(branch) ? branch.guard : undefined));
  return guards.length > 0 && guards.every(Boolean) ? ` [${guards.map(guardName).join(' or ')}]` : '';
};

/** Additional indentation of wrapped lines. */
const wrapIndent = '      ';
