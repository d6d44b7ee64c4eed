/** Turns recorded steps into the messages and participants of a sequence diagram. */

import { activePaths } from '../../../chart/activity.ts';
import { flattenStates, type State, type Statechart } from '../../../chart/statechart.ts';
import { eventText } from '../../../chart/wording.ts';
import type { Step } from './history.ts';
import { stepOutcomeOf } from './readSteps.ts';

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

/**
 * @param actorName the actor's name in the diagram
 * @param taskPrefix the prefix of its invoked actors' names, which keeps them apart from those of another actor
 */
export const buildSequenceMessages = (
  actorName: string,
  chart: Statechart | undefined,
  steps: readonly Step[],
  taskPrefix = '',
): readonly SequenceMessage[] => {
  const invocations = listInvocations(chart).map((invocation) => ({
    ...invocation,
    name: taskPrefix + invocation.name,
  }));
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

/**
 * Draws the start and the result of an invoked task on the lifeline of its actor. Only an invoked actor that sends
 * events keeps a lifeline of its own, which leaves the width of the diagram to the actual conversation.
 */
export const foldTasks = (messages: readonly SequenceMessage[]): readonly SequenceMessage[] => {
  const senders = new Set(messages.flatMap(({ kind, from }) => (kind === 'event' ? from : [])));
  const shortName = (task: string): string => task.slice(task.lastIndexOf('/') + 1);
  return messages.map((message) => {
    const { kind, from, to, text } = message;
    if ((kind === 'start' || kind === 'stop') && !senders.has(to))
      return { ...message, to: from, text: `${text} ${shortName(to)}` };
    if ((kind === 'done' || kind === 'error') && !senders.has(from))
      return { ...message, from: to, text: `${shortName(from)} ${text}` };
    return message;
  });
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
  const from =
    invocations.find(({ id }) => id !== undefined && id === step.source)?.name ?? step.source ?? unknownSender;
  return { ...commonFields, from, text: type, kind: 'event' };
};
