/**
 * Derives display data from an actor's steps: transitions taken, running timers and sequence diagram messages. A step
 * is an event and the snapshot that resulted from it (`history.ts`).
 */

import { stateText } from '../../../../protocol/supervisor/withoutSchemas.ts';
import type { ReportedTransition } from '../../../chart/activity.ts';
import { activePaths, availableTransitions, findTransition, isInside, matchesEvent } from '../../../chart/activity.ts';
import { flattenStates, type State, type Statechart } from '../../../chart/statechart.ts';
import { escapeControlChars, eventFieldsText, eventText, guardText, valueText } from '../../text.ts';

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
  if (snapshot.status === 'error' && before?.snapshot.status !== 'error')
    return { kind: 'failed', text: errorSummary(snapshot.error) };
  if (refusal !== undefined) return { kind: 'refused', text: `would crash: ${refusal}` };
  if (chart === undefined || event === undefined || taken === undefined) return { kind: 'handled', text: '' };
  if (taken.length > 0) return { kind: 'handled', text: guardLabels(chart, taken).join(' ') };
  // XState sends its internal events even to machines that do not need them, so they are never flagged as unhandled.
  if (event.type.startsWith('xstate.')) return { kind: 'handled', text: '' };
  if (before !== undefined && before.snapshot.status !== 'active')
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

/** Removes the parent states from state paths: `attached.measuring.armed` becomes `armed`. */
export const stripParentStates = (states: string): string => states.replace(/[^\s|().]+\./g, '');

// ── Timers ──────────────────────────────────────────────────────────────────

export interface RunningTimer {
  readonly key: string;
  /** The path of the state that owns the timer. */
  readonly path: string;
  /** The delay as it is displayed, such as `1 s` or `holdDown`. */
  readonly name: string;
  readonly elapsedMs: number;
  /** Whether the state was entered before the first known step. If so, `elapsedMs` is a lower bound. */
  readonly isElapsedLowerBound: boolean;
  /** The duration. It is undefined for a named delay until that delay has expired once. */
  readonly totalMs: number | undefined;
  /** When the timer fires, in Unix ms on the actor's clock. It is undefined if the start or the duration is unknown. */
  readonly dueMs: number | undefined;
  readonly remainingMs: number | undefined;
  /** The remaining fraction, from 1 down to 0. */
  readonly remainingFraction: number | undefined;
}

/**
 * Returns the timers running at `nowMs`, which is a time on the actor's clock.
 * @param deadlines the stored deadlines of a durable actor, by event type
 */
export const runningTimers = (
  chart: Statechart,
  steps: readonly Step[],
  index: number,
  nowMs: number,
  deadlines?: ReadonlyMap<string, number>,
): readonly RunningTimer[] => {
  const step = steps[index];
  if (step === undefined || step.snapshot.status !== 'active') return [];
  const active = new Set(activePaths(step.snapshot.value));
  return flattenStates(chart.root)
    .filter(({ path }) => active.has(path))
    .flatMap((state) =>
      delaysOf(state).map((delay) =>
        describeTimer(chart, steps, index, nowMs, state, { ...delay, storedDueMs: deadlines?.get(delay.event) }),
      ),
    );
};

interface Delay {
  readonly event: string;
  readonly text: string;
  readonly storedDueMs?: number | undefined;
}

/** Returns a state's delays without duplicates, because branches with different guards share one timer. */
const delaysOf = ({ transitions }: State): readonly Delay[] => [
  ...new Map(
    transitions.filter(({ kind }) => kind === 'after').map(({ event, text }) => [event, { event, text }]),
  ).values(),
];

const describeTimer = (
  chart: Statechart,
  steps: readonly Step[],
  index: number,
  nowMs: number,
  { path }: State,
  { event, text, storedDueMs }: Delay,
): RunningTimer => {
  const entryIndex = lastEntryIndex(chart, steps, index, path);
  const startMs = steps[entryIndex]?.atMs ?? nowMs;
  const elapsedMs = Math.max(0, nowMs - startMs);
  const isElapsedLowerBound = !entersState(chart, steps, entryIndex, path);
  const totalMs = /^xstate\.after\.\d+\./.test(event)
    ? Number(event.split('.')[2])
    : measureLastDelay(chart, steps, entryIndex, path, event);
  const dueMs = storedDueMs ?? (totalMs === undefined || isElapsedLowerBound ? undefined : startMs + totalMs);
  const remainingMs = dueMs === undefined ? undefined : Math.max(0, dueMs - Math.max(nowMs, startMs));
  const remainingFraction = remainingMs === undefined || !totalMs ? undefined : Math.min(1, remainingMs / totalMs);
  return {
    key: `${path} ${event}`,
    path,
    name: text,
    elapsedMs,
    isElapsedLowerBound,
    totalMs,
    dueMs,
    remainingMs,
    remainingFraction,
  };
};

/** Returns how long a named delay took the last time it expired. */
const measureLastDelay = (
  chart: Statechart,
  steps: readonly Step[],
  untilIndex: number,
  path: string,
  event: string,
): number | undefined => {
  const expiryIndex = steps.findLastIndex((step, i) => i <= untilIndex && i > 0 && step.event?.type === event);
  // The flight recorder omits self-transitions, which restart a delay, so its steps cannot be used to measure one.
  if (expiryIndex < 1 || steps[expiryIndex]?.isRecorded) return undefined;
  const entryIndex = lastEntryIndex(chart, steps, expiryIndex - 1, path);
  return entersState(chart, steps, entryIndex, path)
    ? (steps[expiryIndex]?.atMs ?? 0) - (steps[entryIndex]?.atMs ?? 0)
    : undefined;
};

/** Returns the index of the step that last entered a state, or 0 if that was before the history began. */
const lastEntryIndex = (chart: Statechart, steps: readonly Step[], index: number, path: string): number => {
  let entryIndex = index;
  while (entryIndex > 0 && !entersState(chart, steps, entryIndex, path)) entryIndex -= 1;
  return entryIndex;
};

const entersState = (chart: Statechart, steps: readonly Step[], index: number, path: string): boolean => {
  const before = steps[index - 1];
  const step = steps[index];
  if (before === undefined || step === undefined) return false;
  if (step.taken?.some((taken) => reenters(chart, taken, path)) === true) return true;
  return before.snapshot.value !== step.snapshot.value && !activePaths(before.snapshot.value).includes(path);
};

/** Whether a transition exits and re-enters the active state at `path`, following XState's rules. */
export const reenters = (chart: Statechart, taken: ReportedTransition, path: string): boolean => {
  const { from, to, event } = taken;
  if (to.length === 0 || path === '') return false;
  const source = flattenStates(chart.root).find((state) => state.path === from);
  const isExternal = source?.transitions.some(
    (transition) =>
      transition.reenter &&
      transition.event === event &&
      transition.to.length === to.length &&
      transition.to.every((path) => to.includes(path)),
  );
  const staysInside = isExternal !== true && to.every((target) => isInside(target, from));
  const domain = staysInside ? from : commonAncestor([from, ...to]);
  return path !== domain && isInside(path, domain);
};

/** Returns the least common ancestor of the states. */
const commonAncestor = (paths: readonly string[]): string => {
  let parent = parentOf(paths[0] ?? '');
  while (!paths.every((path) => path !== parent && isInside(path, parent)) && parent !== '') parent = parentOf(parent);
  return parent;
};

const parentOf = (path: string): string => path.slice(0, Math.max(0, path.lastIndexOf('.')));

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

// ── Sequence diagram messages ───────────────────────────────────────────────

export interface SequenceMessage {
  readonly key: string;
  readonly step: Step;
  /** The names of the sender and the recipient. */
  readonly from: string;
  readonly to: string;
  readonly text: string;
  readonly kind: 'event' | 'start' | 'stop' | 'done' | 'error' | 'timer' | 'begin';
  /** Whether the event was unhandled. */
  readonly isIgnored?: boolean;
  /** The recipient's state value before it received this message. */
  readonly before?: unknown;
}

/** The participant shown for events whose sender was not reported. */
export const unknownSender = '(unknown sender)';

/** Steps are immutable, so the messages of each step are computed only once. */
const messageCache = new WeakMap<Step, readonly SequenceMessage[]>();

/** @param actorName the actor's name in the diagram */
export const buildSequenceMessages = (
  actorName: string,
  chart: Statechart | undefined,
  steps: readonly Step[],
): readonly SequenceMessage[] => {
  const invocations = listInvocations(chart);
  return steps.flatMap((step, i) => {
    const messages =
      messageCache.get(step) ??
      messagesAt(actorName, invocations, steps, i).map((message) => markIfIgnored(message, chart, steps[i - 1]));
    messageCache.set(step, messages);
    return messages;
  });
};

const markIfIgnored = (
  message: SequenceMessage,
  chart: Statechart | undefined,
  before: Step | undefined,
): SequenceMessage =>
  message.kind === 'event' && stepOutcomeOf(chart, before, message.step).kind === 'ignored'
    ? { ...message, isIgnored: true }
    : message;

const messagesAt = (
  actorName: string,
  invocations: readonly Invocation[],
  steps: readonly Step[],
  i: number,
): readonly SequenceMessage[] => {
  const step = steps[i];
  if (step === undefined) return [];
  const value = steps[i - 1]?.snapshot.value;
  const receivedMessage = { ...toSequenceMessage(actorName, invocations, step), before: value };
  if (i === 0 || value === step.snapshot.value || invocations.length === 0) return [receivedMessage];
  const before = activePaths(value);
  const after = activePaths(step.snapshot.value);
  const lifecycleMessages = invocations
    .filter(({ path }) => before.includes(path) !== after.includes(path))
    .map(({ path, name }): SequenceMessage => {
      const kind = after.includes(path) ? 'start' : 'stop';
      return { key: `${actorName} ${step.number} ${kind} ${name}`, step, from: actorName, to: name, text: kind, kind };
    });
  // An invoked actor that finished by itself gets no stop message.
  return [
    receivedMessage,
    ...lifecycleMessages.filter(({ kind, to }) => kind === 'start' || receivedMessage.from !== to),
  ];
};

/** Orders the participants: senders to the left of the actor, and invoked actors to the right. */
export const participantsOf = (actors: readonly string[], messages: readonly SequenceMessage[]): readonly string[] => {
  const senders = messages
    .filter(({ kind, from }) => kind === 'event' && !actors.includes(from))
    .map(({ from }) => from);
  return [...new Set([...senders, ...actors, ...messages.flatMap(({ from, to }) => [from, to])])];
};

interface Invocation {
  /** The path of the invoking state. */
  readonly path: string;
  readonly name: string;
  readonly id: string | undefined;
}

const listInvocations = (chart: Statechart | undefined): readonly Invocation[] =>
  chart === undefined
    ? []
    : flattenStates(chart.root).flatMap((state) =>
        state.invokes.map((name, i) => ({ path: state.path, name, id: invocationIdOf(state, i) })),
      );

/**
 * Returns the id of a state's invocation. XState gives an anonymous invocation an id such as `0.machine.state`, which
 * appears in its done and error events.
 */
const invocationIdOf = ({ transitions }: State, index: number): string | undefined => {
  const ids = [...new Set(transitions.flatMap(({ event }) => invocationResultPattern.exec(event)?.[2] ?? []))];
  return ids.find((id) => id.startsWith(`${index}.`)) ?? ids[index];
};

const invocationResultPattern = /^xstate\.(done|error)\.actor\.(.+)$/;

const toSequenceMessage = (actorName: string, invocations: readonly Invocation[], step: Step): SequenceMessage => {
  const commonFields = { key: `${actorName} ${step.number}`, step, to: actorName };
  const { type } = step.event ?? {};
  if (type === undefined) return { ...commonFields, from: actorName, text: '', kind: 'begin' };
  const resultMatch = invocationResultPattern.exec(type);
  if (resultMatch !== null) {
    const [, kind, id = ''] = resultMatch;
    const from = invocations.find((invocation) => invocation.id === id)?.name ?? id;
    return {
      ...commonFields,
      from,
      text: kind === 'done' ? 'done' : 'failed',
      kind: kind === 'done' ? 'done' : 'error',
    };
  }
  if (type.startsWith('xstate.after.')) {
    return { ...commonFields, from: actorName, text: eventText({ type }), kind: 'timer' };
  }
  // The diagram names an invoked actor by its `src`, whereas events carry its id.
  const from = invocations.find(({ id }) => id === step.source)?.name ?? step.source ?? unknownSender;
  return { ...commonFields, from, text: type, kind: 'event' };
};

// ── Filtering ───────────────────────────────────────────────────────────────

/** Builds a filter that requires every word in the event, payload or state. A word such as `-tick` excludes events. */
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
