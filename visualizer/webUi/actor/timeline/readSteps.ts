/**
 * Interprets an actor's steps for display: the transitions taken, the outcome of each event, and text filters. A step
 * is an event and the snapshot that resulted from it (`history.ts`).
 */

import { stateText } from '../../../../protocol/supervisor/withoutSchemas.ts';
import type { ReportedTransition } from '../../../chart/activity.ts';
import { activePaths, availableTransitions, findTransition, matchesEvent } from '../../../chart/activity.ts';
import type { Statechart } from '../../../chart/statechart.ts';
import { eventText, guardText } from '../../../chart/wording.ts';
import { escapeControlChars, eventFieldsText, valueText } from '../../text.ts';

import type { Step } from './history.ts';

// ── Transitions ──────────────────────────────────────────────────────────────

/** Returns the transitions between two steps, inferring them from the statechart if they were not reported. */
export const transitionsBetweenSteps = (
  chart: Statechart,
  before: Step | undefined,
  step: Step | undefined,
): readonly ReportedTransition[] => {
  if (step?.taken !== undefined) return step.taken;
  if (before === undefined || step?.event === undefined || step.snapshot.status === 'error') return [];
  const { type } = step.event;
  const from = before.snapshot;
  const to = step.snapshot;
  // Guards cannot be evaluated here. If nothing changed, there was probably no transition.
  if (from.value === to.value && from.context === to.context) return [];
  const active = new Set(activePaths(to.value));
  const candidates = availableTransitions(chart, from.value).filter(
    (transition) => matchesEvent(transition.event, type) && transition.to.every((path) => active.has(path)),
  );
  // A state change implies a transition with a target, and an unchanged state suggests a targetless one.
  const hasStateChanged = from.value !== to.value;
  const bestMatch =
    candidates.find(({ to: targets }) => (hasStateChanged ? targets.length > 0 : targets.length === 0)) ??
    candidates[0];
  return bestMatch === undefined ? [] : [{ from: bestMatch.from, to: bestMatch.to, event: bestMatch.event }];
};

/** The outcome of a step's event. */
export interface StepOutcome {
  readonly kind: 'handled' | 'ignored' | 'refused' | 'failed';
  /** The guards that selected the transition, or the reason why the event was not handled. */
  readonly text: string;
}

export const stepOutcomeOf = (chart: Statechart | undefined, before: Step | undefined, step: Step): StepOutcome => {
  const { event, refusal, snapshot, taken } = step;
  if (snapshot.status === 'error') return { kind: 'failed', text: errorSummary(snapshot.error) };
  if (refusal !== undefined) return { kind: 'refused', text: `would crash: ${refusal}` };
  if (chart === undefined || event === undefined || taken === undefined) return { kind: 'handled', text: '' };
  if (taken.length > 0) return { kind: 'handled', text: guardLabels(chart, taken).join(' ') };
  // XState sends its internal events even to machines that do not need them, so they are never flagged as unhandled.
  if (event.type.startsWith('xstate.')) return { kind: 'handled', text: '' };
  // An actor can be active after a failed step, because it is restarted or keeps its stored state.
  if (before !== undefined && before.snapshot.status !== 'active' && snapshot.status !== 'active')
    return { kind: 'ignored', text: 'not handled: the actor had already exited' };
  const guards = availableTransitions(chart, before?.snapshot.value)
    .filter((transition) => matchesEvent(transition.event, event.type))
    .flatMap(({ guard }) => guard ?? []);
  const noun = guards.length === 1 ? 'guard' : 'guards';
  const reason = guards.length === 0 ? '' : `: ${noun} ${guards.join(', ')} failed`;
  return { kind: 'ignored', text: `not handled${reason}` };
};

/** Returns the guards of the branches taken, such as `[isLong]` or `[else]`. */
const guardLabels = (chart: Statechart, taken: readonly ReportedTransition[]): readonly string[] =>
  taken.flatMap((report) => {
    const transition = findTransition(chart, report);
    return transition === undefined ? [] : guardText(transition) || [];
  });

/** Formats a serialised error as one line, such as `TypeError: rows is null`. */
export const errorSummary = (error: unknown): string => {
  if (typeof error === 'string') return escapeControlChars(error.replaceAll('\n', ' '));
  if (typeof error !== 'object' || error === null) return valueText(error);
  const { name = 'Error', message } = error as { readonly name?: unknown; readonly message?: unknown };
  return message === undefined ? valueText(error) : `${name}: ${message}`;
};

/** Returns an error's stack trace without library frames, or an empty string if it has none. */
export const applicationStackOf = (error: unknown): string => {
  const { stack } = (error ?? {}) as { readonly stack?: unknown };
  const lines = typeof stack === 'string' ? stack.split('\n') : [];
  return lines.filter((line) => !/node_modules|\(?node:/.test(line)).join('\n');
};

/** Returns the index of the last state change at or before `index`, or 0 if there is none. */
export const lastStateChangeAt = (steps: readonly Step[], index: number): number => {
  let changeIndex = index;
  while (changeIndex > 0 && steps[changeIndex]?.snapshot.value === steps[changeIndex - 1]?.snapshot.value)
    changeIndex -= 1;
  return changeIndex;
};

// ── Context fields ───────────────────────────────────────────────────────────

/** Reads a field by a dot-separated path, such as `cart.total`. */
export const fieldAt = (value: unknown, path: string): unknown =>
  path
    .split('.')
    .reduce<unknown>(
      (parent, name) =>
        typeof parent === 'object' && parent !== null && Object.hasOwn(parent, name)
          ? Reflect.get(parent, name)
          : undefined,
      value,
    );

// ── Filtering ───────────────────────────────────────────────────────────────

/**
 * Builds a search filter for steps. Every word must occur in the event, payload or state. A `-` prefix, as in `-tick`,
 * excludes matching events.
 */
export const createStepFilter = (words: string): ((step: Step) => boolean) => {
  const allWords = words.toLowerCase().split(/\s+/);
  const excludedWords = allWords.filter((word) => /^-./.test(word)).map((word) => word.slice(1));
  const requiredWords = allWords.filter((word) => /^[^-]/.test(word));
  if (excludedWords.length + requiredWords.length === 0) return () => true;
  return ({ event, snapshot }) => {
    // The displayed name, such as `quote failed`, is searched too.
    const name = event === undefined ? '' : `${event.type} ${eventText(event)}`.toLowerCase();
    if (excludedWords.some((word) => name.includes(word))) return false;
    if (requiredWords.every((word) => name.includes(word))) return true;
    const fields = event === undefined ? '' : eventFieldsText(event, 1_000);
    const text = `${name} ${fields} ${stateText(snapshot.value)}`.toLowerCase();
    return requiredWords.every((word) => text.includes(word));
  };
};
