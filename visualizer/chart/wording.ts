/** The wording of events, transitions and states, which the web UI, the diagrams and the CLI share. */
import { activeKeyPaths, stateText } from '../../protocol/supervisor/withoutSchemas.ts';
import { delayText, type State, type Transition } from './statechart.ts';

/** Formats an event type. XState's internal events become `after 3 s` or `askValidators done`. */
export const eventText = (event: { readonly type: string } | undefined): string => {
  if (event === undefined) return 'snapshot';
  const [origin, kind = '', name = '', ...rest] = event.type.split('.');
  if (origin !== 'xstate') return event.type;
  if (kind === 'stop') return 'exited';
  if (kind === 'after') return `after ${delayText(name)}`;
  if (kind === 'snapshot') return `${[name, ...rest].join('.')} changes`;
  const outcome = { done: 'done', error: 'failed' }[kind];
  if (outcome === undefined || rest.length === 0) return event.type;
  // An anonymous invocation has an id such as `0.machine.state`. The state's whole path is shown, because a dot in it may
  // be part of a name.
  const isAnonymous = /^\d+$/.test(rest[0] ?? '');
  return `${rest.slice(isAnonymous ? Math.min(2, rest.length - 1) : 0).join('.')} ${outcome}`;
};

/** Formats a transition's trigger, such as `after 1 s` or `done`. */
export const triggerText = ({ kind, text, event }: Transition): string => {
  if (kind === 'after') return `after ${text}`;
  if (kind === 'always') return 'always';
  if (kind === 'history') return 'default';
  return [text, kind === 'event' ? '' : kind].filter(Boolean).join(' ') || event;
};

export const guardText = ({ guard, isElse }: Transition): string => {
  if (guard !== undefined) return `[${guard}]`;
  return isElse ? '[else]' : '';
};

/** Formats a transition in statechart notation: `event [guard] → target / action`. */
export const transitionText = (transition: Transition): string => {
  const { to, missing, actions } = transition;
  const targets = [...to, ...missing];
  return [
    triggerText(transition),
    guardText(transition),
    targets.length === 0 ? '' : `→ ${targets.join(', ')}`,
    actions.length === 0 ? '' : `/ ${actions.join(', ')}`,
    targets.length + actions.length === 0 ? '(ignored)' : '',
  ]
    .filter((part) => part !== '')
    .join(' ');
};

/** Lists a state's actions, invoked actors and transitions in statechart notation. */
export const stateDetails = ({ entry, exit, invokes, transitions, isTruncated }: State): readonly string[] => [
  ...(entry.length === 0 ? [] : [`entry / ${entry.join(', ')}`]),
  ...(exit.length === 0 ? [] : [`exit / ${exit.join(', ')}`]),
  ...invokes.map((source) => `do ${source}`),
  ...transitions.map(transitionText),
  ...(isTruncated ? ['…'] : []),
];

/** A piece of a state's text. Parents can be dimmed or omitted. */
export interface StatePart {
  readonly text: string;
  readonly isParent?: true;
}

/** Returns the pieces that make up `stateText(value)`. */
export const stateParts = (value: unknown): readonly StatePart[] => {
  if (typeof value !== 'object' || value === null) return [{ text: stateText(value) }];
  return joinParts(Object.entries(value).map(regionParts), ' | ');
};

const regionParts = ([key, substate]: [string, unknown]): readonly StatePart[] => {
  const childCount = typeof substate === 'string' ? 1 : Object.keys(substate ?? {}).length;
  if (childCount === 0) return [{ text: key }];
  if (childCount === 1) return [{ text: `${key}.`, isParent: true }, ...stateParts(substate)];
  return [{ text: `${key}(` }, ...stateParts(substate), { text: ')' }];
};

const joinParts = (lists: readonly (readonly StatePart[])[], separator: string): readonly StatePart[] =>
  lists.flatMap((parts, i) => (i === 0 ? parts : [{ text: separator }, ...parts]));

const textOf = (parts: readonly StatePart[]): string => parts.map(({ text }) => text).join('');
const isInnermost = ({ isParent }: StatePart): boolean => isParent !== true;

/** Formats a state value without its parent states: `armed` instead of `attached.measuring.armed`. */
export const shortStateText = (value: unknown): string => textOf(stateParts(value).filter(isInnermost));

type Keys = readonly string[];

const startsWith = (keys: Keys, prefix: Keys): boolean => prefix.every((key, i) => key === keys[i]);

const pathParts = (keys: Keys): readonly StatePart[] =>
  keys.map((key, i) => (i < keys.length - 1 ? { text: `${key}.`, isParent: true } : { text: key }));

const enteredParts = (before: unknown, after: unknown): readonly StatePart[] => {
  if (before === after || after == null) return [];
  const previous = activeKeyPaths(before);
  const entered = activeKeyPaths(after).filter((keys) => !previous.some((other) => startsWith(other, keys)));
  if (before === undefined || entered.length === 0) return stateParts(after);
  const leaves = entered.filter((keys) => !entered.some((other) => other !== keys && startsWith(other, keys)));
  // When a parallel state is entered, show its own name instead of the leaf state of each region.
  const common = entered.findLast((keys) => leaves.every((leaf) => startsWith(leaf, keys)));
  return joinParts((common === undefined ? leaves : [common]).map(pathParts), ', ');
};

/** Lists the innermost states entered between two state values. The result is empty if nothing changed. */
export const enteredStatesText = (before: unknown, after: unknown): string => textOf(enteredParts(before, after));

/** Like `enteredStatesText`, without the parent states. */
export const shortEnteredText = (before: unknown, after: unknown): string =>
  textOf(enteredParts(before, after).filter(isInnermost));
