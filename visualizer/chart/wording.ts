/** The wording of events, transitions and states, which the web UI, the diagrams and the CLI share. */
import { stateText } from '../../protocol/supervisor/withoutSchemas.ts';
import { activePaths, isInside } from './activity.ts';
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
  // An anonymous invocation has an id such as `0.machine.state`, of which only the state name is shown.
  return `${/^\d+$/.test(rest[0] ?? '') ? rest.at(-1) : rest.join('.')} ${outcome}`;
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

/** Lists the innermost states entered between two state values. The result is empty if nothing changed. */
export const enteredStatesText = (before: unknown, after: unknown): string => {
  if (before === after || after == null) return '';
  const previousPaths = activePaths(before);
  const enteredPaths = before === undefined ? [] : activePaths(after).filter((path) => !previousPaths.includes(path));
  const leafPaths = enteredPaths.filter(
    (path) => !enteredPaths.some((descendant) => descendant !== path && isInside(descendant, path)),
  );
  // When a parallel state is entered, show its own name instead of the leaf state of each region.
  const commonPath = enteredPaths.findLast((path) => leafPaths.every((leaf) => isInside(leaf, path)));
  return (commonPath ?? leafPaths.join(', ')) || stateText(after);
};
