/** Exports an actor's steps (events and the resulting snapshots) as a Vitest test. */
import { activePaths } from '../../../chart/activity.ts';
import { eventText } from '../../../chart/wording.ts';
import type { Step } from './history.ts';
import type { TracedActor } from './trace.ts';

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
const { actors } = originalMachine.implementations;
const neverSettles = fromPromise(() => new Promise(() => {}));
const stubs = Object.fromEntries(Object.keys(actors).map((name) => [name, neverSettles]));
const machine = originalMachine.provide({ actors: stubs });
`;
  return `import { expect, test } from 'vitest';
import { createActor, ${hasInvocations ? 'fromPromise, ' : ''}SimulatedClock } from 'xstate';
import { machine${hasInvocations ? ' as originalMachine' : ''} } from './machine.js';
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
