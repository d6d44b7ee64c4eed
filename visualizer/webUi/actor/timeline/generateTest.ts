/** Exports an actor's steps (events and the resulting snapshots) as a Vitest test. */
import type { ReplayLimits } from '../../../../protocol/programs/reports.ts';
import type { Step } from './history.ts';
import type { TracedActor } from './trace.ts';

/**
 * Generates a test that replays the last unbroken series of steps. Timers and child actors are replayed through their
 * events, so the test never waits.
 * @throws Error that explains why such a test could fail
 */
export const generateTest = (name: string, actor: Pick<TracedActor, 'definition'>, all: readonly Step[]): string => {
  const recorded = all
    .slice(0, all.findLastIndex(isReplayable) + 1 || 1)
    .filter((step, i) => !isRollback(step, all[i - 1]));
  const steps = recorded.slice(recorded.findLastIndex((step, i) => i === 0 || !isReplayable(step)));
  const obstacle = findObstacle(steps, actor.definition);
  if (obstacle !== undefined) throw new Error(`These steps cannot be saved as a test, because ${obstacle}.`);
  return `import { expect, test } from 'vitest';
import { createEmptyActor, initialTransition, transition } from 'xstate';
import { machine } from './machine.js';

// \`transition\` only computes the next state. It runs no action, and starts no timer, task or child actor.
test(${quote(name)}, () => {
  ${steps.flatMap((step, i) => generateStepLines(step, steps[i - 1])).join('\n  ')}
});
`;
};

/** `stored` is not an event. It announces a state that another process has committed. */
const isReplayable = ({ event, dropped, isRecorded, taken }: Step): boolean =>
  event !== undefined && !dropped && !isRecorded && !(event.type === 'stored' && !taken?.length);

/** An actor that resumes in the state that it had before a failed event continues the same series. */
const isRollback = ({ event, dropped, snapshot }: Step, before: Step | undefined): boolean =>
  before?.snapshot.status === 'error' &&
  isReplayable(before) &&
  event === undefined &&
  !dropped &&
  snapshot.value === before.snapshot.value &&
  snapshot.context === before.snapshot.context;

/** Returns the paths of a step's values that were redacted or truncated, or that plain data cannot represent. */
export const lostPaths = ({ event, start, snapshot: { types = {} } }: Step, root: 'event' | 'context'): string[] =>
  root === 'event' && (event ?? start)?.cut === true
    ? [root]
    : Object.keys(types).filter((path) => types[path] === 'lost' && path.startsWith(root));

const findObstacle = ([first, ...rest]: readonly Step[], definition: unknown): string | undefined => {
  if (definition == null) return 'the actor is not a state machine';
  const { replay } = definition as { readonly replay?: ReplayLimits };
  if (replay === undefined) return 'they were recorded by an earlier version of Isochron';
  if (first?.snapshot.status !== 'active' || rest.length === 0) return 'no event has been recorded';
  if (!first.start && (replay.needsStart || first.isContextStale || first.snapshot.context === undefined))
    return "the actor's first steps were not recorded";
  // A replay from the start computes even the secret parts of the context by itself.
  const [lostPath] = [
    lostPaths(first, first.start ? 'event' : 'context'),
    ...rest.map((step) => lostPaths(step, 'event')),
  ].flat();
  return (
    replay.obstacle ?? (lostPath && `the machine may need ${lostPath}, which was redacted or not recorded in full`)
  );
};

const generateStepLines = (step: Step, previous: Step | undefined): readonly string[] => {
  const { event, start, refusal, snapshot, isContextStale } = step;
  const { value, status, context, types = {} } = snapshot;
  const source = (data: unknown, path: string): string => toSource(data, path, types);
  if (previous === undefined && start === undefined)
    return [`let state = machine.resolveState({ value: ${quote(value)}, context: ${source(context, 'context')} });`];
  if (status === 'stopped' || previous?.snapshot.status === 'done') return [];
  if (refusal !== undefined || status === 'error') return [`// This event failed: ${source(event, 'event')}`];
  const previousContext = Object(previous?.snapshot.context);
  const changedFields = Object.entries(isContextStale || types.context === 'lost' ? {} : Object(context))
    .filter(([key, field]) => field !== previousContext[key])
    .map(([key, field]) => [quote(key), toSource(field, `context.${key}`, types, /* isExpected */ true)]);
  return [
    start
      ? `let [state] = initialTransition(machine, ${source(start.input, 'event.input')});`
      : `[state] = transition(machine, state, ${source(event, 'event')});`,
    `expect([state.value, state.status]).toEqual(${quote([value, status])});`,
    ...changedFields.map(([key, expected]) => `expect(state.context[${key}]).toEqual(${expected});`),
  ];
};

/** Escapes line separators, which end a comment, and `@` and `#`, which Vitest reads as directives even in a string. */
const quote = (text: unknown): string =>
  (JSON.stringify(text) ?? 'undefined').replace(
    /[\u2028\u2029]|@(?=vitest|jest|module)|#(?= ?source)/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );

/** Writes plain data as the code for its original value. In an expected value, an unknown part matches anything. */
const toSource = (data: unknown, path: string, types: Record<string, string>, isExpected = false): string => {
  const type = types[path];
  if (isExpected && (type === 'lost' || type === 'actor')) return data === null ? 'null' : 'expect.anything()';
  if (type === 'actor') return 'createEmptyActor()';
  if (type === '-0' || type === 'undefined') return type;
  if (type === 'Date') return `new Date(${quote(data ?? 'invalid')})`;
  if (type === 'bigint' || type === 'number') return `${type === 'bigint' ? 'BigInt' : 'Number'}(${quote(data)})`;
  if (typeof data !== 'object' || data === null) return quote(data);
  if (type === 'Error')
    return `new ${/^[A-Za-z]*Error$/.exec((data as Error).name) ?? 'Error'}(${quote((data as Error).message)})`;
  const parts = Object.entries(data).map(([key, part]) => {
    // In an object literal, only a computed `__proto__` is an ordinary field.
    const label = key === '__proto__' ? `[${quote(key)}]: ` : `${quote(key)}: `;
    return (Array.isArray(data) ? '' : label) + toSource(part, `${path}.${key}`, types, isExpected);
  });
  if (!Array.isArray(data)) return `{${parts.join(', ')}}`;
  return type === 'Set' || type === 'Map' ? `new ${type}([${parts.join(', ')}])` : `[${parts.join(', ')}]`;
};
