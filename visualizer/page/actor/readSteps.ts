/** What the steps of an actor tell: the transitions it took, the delays that run, and who told it what. */
import { errorText } from '../../../protocol/errors.ts';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import type { ReportedTransition } from '../../chart/activity.ts';
import { activePaths, isInside, matches, transitionOf, transitionsOf } from '../../chart/activity.ts';
import { type State, type Statechart, within } from '../../chart/statechart.ts';
import { eventFieldsText, eventText, guardText, valueText } from '../text.ts';
import { readCondition } from './condition.ts';
import type { Step } from './history.ts';

// ── Transitions ──────────────────────────────────────────────────────────────

/** What led from one step to the next. */
export const takenBetweenSteps = (
  chart: Statechart,
  before: Step | undefined,
  step: Step | undefined,
): readonly ReportedTransition[] => {
  if (step?.taken !== undefined) return step.taken;
  if (before === undefined || step?.event === undefined) return [];
  const { type } = step.event;
  const [from, to] = [before.snapshot, step.snapshot];
  // The page cannot evaluate guards. If nothing has changed, there was probably no transition.
  if (from.value === to.value && from.context === to.context) return [];
  const active = new Set(activePaths(to.value));
  const possible = transitionsOf(chart, from.value).filter(
    (one) => matches(one.event, type) && one.to.every((path) => active.has(path)),
  );
  const best = possible.find((one) => one.to.length > 0 === (from.value !== to.value)) ?? possible[0];
  return best === undefined ? [] : [{ from: best.from, to: best.to, event: best.event }];
};

/** What became of the event of a step. */
export interface StepOutcome {
  readonly kind: 'handled' | 'ignored' | 'refused' | 'failed';
  /** The guards that decided, or why it was not handled. */
  readonly text: string;
}

export const stepOutcomeOf = (chart: Statechart | undefined, before: Step | undefined, step: Step): StepOutcome => {
  const { event, refusal, snapshot, taken } = step;
  if (snapshot.status === 'error' && before?.snapshot.status !== 'error')
    return { kind: 'failed', text: errorLine(snapshot.error) };
  if (refusal !== undefined) return { kind: 'refused', text: `would crash: ${refusal}` };
  if (chart === undefined || event === undefined || taken === undefined) return { kind: 'handled', text: '' };
  if (taken.length > 0) return { kind: 'handled', text: guardsIn(chart, taken).join(' ') };
  // XState sends its own events whether or not the machine handles them.
  if (event.type.startsWith('xstate.')) return { kind: 'handled', text: '' };
  if (before !== undefined && before.snapshot.status !== 'active')
    return { kind: 'ignored', text: 'not handled: the actor had ended' };
  const guards = transitionsOf(chart, before?.snapshot.value)
    .filter((one) => matches(one.event, event.type))
    .flatMap(({ guard }) => guard ?? []);
  const reason = guards.length === 0 ? '' : `: not ${guards.join(', nor ')}`;
  return { kind: 'ignored', text: `not handled${reason}` };
};

/** `[isLong]`, `[else]`: the guards of the branches that were taken. */
const guardsIn = (chart: Statechart, taken: readonly ReportedTransition[]): readonly string[] =>
  taken.flatMap((one) => {
    const transition = transitionOf(chart, one);
    return transition === undefined ? [] : guardText(transition) || [];
  });

/** `TypeError: rows is null`: an error as plain data. */
export const errorLine = (error: unknown): string => {
  if (typeof error !== 'object' || error === null) return valueText(error);
  const { name = 'Error', message } = error as { readonly name?: unknown; readonly message?: unknown };
  return message === undefined ? valueText(error) : `${name}: ${message}`;
};

/** Where in the program an error was thrown, without the lines of libraries; empty when it does not say. */
export const ownStackOf = (error: unknown): string => {
  const { stack } = (error ?? {}) as { readonly stack?: unknown };
  const lines = typeof stack === 'string' ? stack.split('\n') : [];
  return lines.filter((line) => !/node_modules|\(?node:/.test(line)).join('\n');
};

/** The last step until `index` that changed the state; the first one if none did. */
export const arrivalAt = (steps: readonly Step[], index: number): number => {
  let at = index;
  while (at > 0 && steps[at]?.snapshot.value === steps[at - 1]?.snapshot.value) at -= 1;
  return at;
};

/** The states that were entered between two state values, without those around them; empty if nothing changed. */
export const enteredText = (before: unknown, after: unknown): string => {
  if (before === after || after == null) return '';
  const old = activePaths(before);
  const entered = before === undefined ? [] : activePaths(after).filter((path) => !old.includes(path));
  const inner = entered.filter((path) => !entered.some((other) => other !== path && isInside(other, path)));
  return inner.join(', ') || stateText(after);
};

// ── Delays ───────────────────────────────────────────────────────────────────

export interface Running {
  readonly key: string;
  /** The state that waits. */
  readonly path: string;
  /** As people read it: `1 s`, `holdDown`. */
  readonly name: string;
  readonly elapsedMs: number;
  /** The state was active before the first step that is known, so it has waited longer. */
  readonly isLonger: boolean;
  /** Undefined for a named delay that has not ended while somebody watched. */
  readonly totalMs: number | undefined;
  /** How much of it is left, from 1 to 0. */
  readonly part: number | undefined;
}

/** The delays that run at `nowMs`, by the clock of the actor. */
export const runningDelays = (
  chart: Statechart,
  steps: readonly Step[],
  index: number,
  nowMs: number,
): readonly Running[] => {
  const step = steps[index];
  if (step === undefined || step.snapshot.status !== 'active') return [];
  const active = new Set(activePaths(step.snapshot.value));
  return within(chart.root)
    .filter(({ path }) => active.has(path))
    .flatMap((state) => delaysOf(state).map((delay) => running(chart, steps, index, nowMs, state, delay)));
};

interface Delay {
  readonly event: string;
  readonly text: string;
}

/** Branches with different guards wait for the same delay. */
const delaysOf = ({ transitions }: State): readonly Delay[] => [
  ...new Map(
    transitions.filter(({ kind }) => kind === 'after').map(({ event, text }) => [event, { event, text }]),
  ).values(),
];

const running = (
  chart: Statechart,
  steps: readonly Step[],
  index: number,
  nowMs: number,
  { path }: State,
  { event, text }: Delay,
): Running => {
  const entry = entryOf(chart, steps, index, path);
  const elapsedMs = Math.max(0, nowMs - (steps[entry]?.atMs ?? nowMs));
  const isLonger = !isEntry(chart, steps, entry, path);
  const totalMs = /^xstate\.after\.\d+\./.test(event)
    ? Number(event.split('.')[2])
    : lastTook(chart, steps, entry, path, event);
  const part = totalMs === undefined || isLonger ? undefined : Math.max(0, 1 - elapsedMs / totalMs);
  return { key: `${path} ${event}`, path, name: text, elapsedMs, isLonger, totalMs, part };
};

/** How long a named delay took the last time. */
const lastTook = (
  chart: Statechart,
  steps: readonly Step[],
  until: number,
  path: string,
  event: string,
): number | undefined => {
  const end = steps.findLastIndex((step, i) => i <= until && i > 0 && step.event?.type === event);
  if (end < 1) return undefined;
  const entry = entryOf(chart, steps, end - 1, path);
  return isEntry(chart, steps, entry, path) ? (steps[end]?.atMs ?? 0) - (steps[entry]?.atMs ?? 0) : undefined;
};

/** The step since which a state has been active without a break; the first one known if it was so before. */
const entryOf = (chart: Statechart, steps: readonly Step[], index: number, path: string): number => {
  let entry = index;
  while (entry > 0 && !isEntry(chart, steps, entry, path)) entry -= 1;
  return entry;
};

const isEntry = (chart: Statechart, steps: readonly Step[], index: number, path: string): boolean => {
  const [before, step] = [steps[index - 1], steps[index]];
  if (before === undefined || step === undefined) return false;
  if (step.taken?.some((taken) => reenters(chart, taken, path)) === true) return true;
  return before.snapshot.value !== step.snapshot.value && !activePaths(before.snapshot.value).includes(path);
};

/** Whether a transition leaves `path` if that is active, as XState decides it. */
export const reenters = (chart: Statechart, taken: ReportedTransition, path: string): boolean => {
  const { from, to, event } = taken;
  if (to.length === 0 || path === '') return false;
  const source = within(chart.root).find((state) => state.path === from);
  const isExternal = source?.transitions.some(
    (one) =>
      one.reenter && one.event === event && one.to.length === to.length && one.to.every((path) => to.includes(path)),
  );
  const staysInside = isExternal !== true && to.every((target) => isInside(target, from));
  const domain = staysInside ? from : commonParent([from, ...to]);
  return path !== domain && isInside(path, domain);
};

/** The innermost state around all of them. */
const commonParent = (paths: readonly string[]): string => {
  let parent = parentOf(paths[0] ?? '');
  while (!paths.every((path) => path !== parent && isInside(path, parent)) && parent !== '') parent = parentOf(parent);
  return parent;
};

const parentOf = (path: string): string => path.slice(0, Math.max(0, path.lastIndexOf('.')));

// ── Where people want to stop ────────────────────────────────────────────────

/** A field of plain data, such as `cart.total`. */
export const fieldAt = (value: unknown, path: string): unknown =>
  path
    .split('.')
    .reduce<unknown>(
      (found, name) =>
        typeof found === 'object' && found !== null && Object.hasOwn(found, name)
          ? Reflect.get(found, name)
          : undefined,
      value,
    );

/** A place at which the page pauses. */
export interface Stop {
  readonly isAt: (step: Step, before: Step | undefined) => boolean;
  /** Why it cannot be one. */
  readonly trouble?: string;
  /** Why it may never come. */
  readonly doubt?: string;
}

const nowhere = (): boolean => false;

/**
 * The steps that `text` names: an event, a state that is entered, or a condition that begins to hold, such as
 * `cart.total < 0 && items[0].price == 5`.
 * @param names events of the machine
 */
export const stopAt = (text: string, names: readonly string[], context: unknown): Stop => {
  const wanted = text.trim();
  if (wanted === '') return { isAt: nowhere };
  if (!names.includes(wanted) && /[<>=!&|()[\]]/.test(wanted)) return conditionAt(wanted, context);
  const holds = ({ snapshot }: Step): boolean =>
    activePaths(snapshot.value).some((state) => `.${state}`.endsWith(`.${wanted}`)) ||
    Boolean(fieldAt(snapshot.context, wanted));
  return {
    isAt: (step, before) => step.event?.type === wanted || (holds(step) && before !== undefined && !holds(before)),
  };
};

const conditionAt = (text: string, context: unknown): Stop => {
  try {
    const { holds, names } = readCondition(text);
    const at = ({ event, snapshot }: Step): boolean =>
      holds({ event, context: snapshot.context, state: snapshot.value });
    const isOfEvent = names.includes('event');
    const missing = names.find((name) => !isKnown(name, context));
    return {
      isAt: (step, before) => at(step) && (isOfEvent || (before !== undefined && !at(before))),
      ...(missing !== undefined && { doubt: `The context has no ${missing} now.` }),
    };
  } catch (error) {
    return { isAt: nowhere, trouble: `This is no condition: ${errorText(error)}.` };
  }
};

const isKnown = (name: string, context: unknown): boolean =>
  ['context', 'event', 'state', 'true', 'false', 'null', 'undefined'].includes(name) ||
  (typeof context === 'object' && context !== null && Object.hasOwn(context, name));

// ── Messages ─────────────────────────────────────────────────────────────────

export interface SequenceMessage {
  readonly key: string;
  /** The step that it belongs to. */
  readonly step: Step;
  /** Names of participants. */
  readonly from: string;
  readonly to: string;
  readonly text: string;
  readonly kind: 'event' | 'start' | 'stop' | 'done' | 'error' | 'timer' | 'begin';
  /** Nobody handled it. */
  readonly isIgnored?: boolean;
  /** The state value of `to` until then, if it heard this. */
  readonly before?: unknown;
}

/** Stands for senders that the actor's side does not tell. */
export const unknownSender = '(sender not known)';

/** Steps do not change: each is read once, however often a diagram is drawn. */
const told = new WeakMap<Step, readonly SequenceMessage[]>();

/** @param self name of the actor in the diagram */
export const sequenceMessagesIn = (
  self: string,
  chart: Statechart | undefined,
  steps: readonly Step[],
): readonly SequenceMessage[] => {
  const works = worksIn(chart);
  return steps.flatMap((step, i) => {
    const known = told.get(step) ?? messagesAt(self, works, steps, i).map((one) => marked(one, chart, steps[i - 1]));
    told.set(step, known);
    return known;
  });
};

const marked = (message: SequenceMessage, chart: Statechart | undefined, before: Step | undefined): SequenceMessage =>
  message.kind === 'event' && stepOutcomeOf(chart, before, message.step).kind === 'ignored'
    ? { ...message, isIgnored: true }
    : message;

const messagesAt = (
  self: string,
  works: readonly Work[],
  steps: readonly Step[],
  i: number,
): readonly SequenceMessage[] => {
  const step = steps[i];
  if (step === undefined) return [];
  const value = steps[i - 1]?.snapshot.value;
  const heard = { ...eventOf(self, works, step), before: value };
  if (i === 0 || value === step.snapshot.value || works.length === 0) return [heard];
  const [before, after] = [activePaths(value), activePaths(step.snapshot.value)];
  const begun = works
    .filter(({ path }) => before.includes(path) !== after.includes(path))
    .map(({ path, name }): SequenceMessage => {
      const kind = after.includes(path) ? 'start' : 'stop';
      return { key: `${self} ${step.number} ${kind} ${name}`, step, from: self, to: name, text: `${kind}s`, kind };
    });
  // Work that has ended by itself is not stopped.
  return [heard, ...begun.filter(({ kind, to }) => kind === 'start' || heard.from !== to)];
};

/** Senders stand on the left of the actor, and the work that it starts on the right. */
export const participantsOf = (actors: readonly string[], messages: readonly SequenceMessage[]): readonly string[] => {
  const senders = messages
    .filter(({ kind, from }) => kind === 'event' && !actors.includes(from))
    .map(({ from }) => from);
  return [...new Set([...senders, ...actors, ...messages.flatMap(({ from, to }) => [from, to])])];
};

interface Work {
  /** The state that runs it. */
  readonly path: string;
  readonly name: string;
  readonly id: string | undefined;
}

const worksIn = (chart: Statechart | undefined): readonly Work[] =>
  chart === undefined
    ? []
    : within(chart.root).flatMap((state) =>
        state.invokes.map((name, i) => ({ path: state.path, name, id: idOf(state, i) })),
      );

/** XState names unnamed work `0.machine.state`; the transitions at its end hold that name. */
const idOf = ({ transitions }: State, place: number): string | undefined => {
  const ids = [...new Set(transitions.flatMap(({ event }) => ended.exec(event)?.[2] ?? []))];
  return ids.find((id) => id.startsWith(`${place}.`)) ?? ids[place];
};

const ended = /^xstate\.(done|error)\.actor\.(.+)$/;

const eventOf = (self: string, works: readonly Work[], step: Step): SequenceMessage => {
  const about = { key: `${self} ${step.number}`, step, to: self };
  const { type } = step.event ?? {};
  if (type === undefined) return { ...about, from: self, text: '', kind: 'begin' };
  const end = ended.exec(type);
  if (end !== null) {
    const [, kind, id = ''] = end;
    const from = works.find((work) => work.id === id)?.name ?? id;
    return { ...about, from, text: kind === 'done' ? 'done' : 'failed', kind: kind === 'done' ? 'done' : 'error' };
  }
  if (type.startsWith('xstate.after.')) {
    return { ...about, from: self, text: eventText({ type }), kind: 'timer' };
  }
  // Work is known by its source here, and by its id to the actor.
  const from = works.find(({ id }) => id === step.source)?.name ?? step.source ?? unknownSender;
  return { ...about, from, text: type, kind: 'event' };
};

// ── Finding ──────────────────────────────────────────────────────────────────

/** Steps with all of the words, and without those that begin with `-`, in event, fields or state. */
export const filterOf = (words: string): ((step: Step) => boolean) => {
  const all = words.toLowerCase().split(/\s+/);
  const hidden = all.filter((word) => /^-./.test(word)).map((word) => word.slice(1));
  const wanted = all.filter((word) => /^[^-]/.test(word));
  if (hidden.length + wanted.length === 0) return () => true;
  return ({ event, snapshot }) => {
    // As people read it too: `quote failed`.
    const name = event === undefined ? '' : `${event.type} ${eventText(event)}`.toLowerCase();
    if (hidden.some((word) => name.includes(word))) return false;
    if (wanted.every((word) => name.includes(word))) return true;
    const fields = event === undefined ? '' : eventFieldsText(event, 1_000);
    const text = `${name} ${fields} ${stateText(snapshot.value)}`.toLowerCase();
    return wanted.every((word) => text.includes(word));
  };
};
