import { expect, test } from 'vitest';
import { readStatechart } from '../../../../../visualizer/chart/statechart.ts';
import { enteredStatesText, eventText, shortStateText } from '../../../../../visualizer/chart/wording.ts';
import {
  createStepFilter,
  errorSummary,
  stepOutcomeOf,
  transitionsBetweenSteps,
} from '../../../../../visualizer/webUi/actor/timeline/readSteps.ts';
import {
  buildSequenceMessages,
  unknownSender,
} from '../../../../../visualizer/webUi/actor/timeline/sequenceMessages.ts';
import { reenters, runningTimers } from '../../../../../visualizer/webUi/actor/timeline/timers.ts';
import type { InspectionEnvelope } from '../../../../../visualizer/webUi/source.ts';
import { chart, failure, snapshotOf, step, stepsOf, taken } from '../../../../support/web/steps.ts';

test('a timer counts from state entry, and restarts on re-entry', () => {
  const steps = stepsOf(
    step('start', 'idle'),
    step('ask', 'waiting', {}, { atMs: 1_000, taken: taken('ask', 'idle', 'waiting') }),
    step('note', 'waiting', {}, { atMs: 1_200, taken: taken('note', 'waiting', 'waiting') }),
    step('ping', 'waiting', {}, { atMs: 1_500, taken: taken('ping', 'waiting', 'waiting') }),
  );
  const elapsed = (index: number) => runningTimers(chart, steps, index, 1_600).map(({ elapsedMs }) => elapsedMs);
  expect(elapsed(2)).toEqual([600, 600]);
  expect(elapsed(3)).toEqual([100, 100]);
  expect(runningTimers(chart, steps, 3, 1_600)[0]).toMatchObject({
    path: 'waiting',
    totalMs: 1_000,
    remainingFraction: 0.9,
    dueMs: 2_500,
  });
  expect(reenters(chart, { event: 'ask', from: '', to: ['waiting'] }, 'idle')).toBe(true);
});

test('a timer that started before the first known step has a deadline only if one is stored', () => {
  const steps = stepsOf(step('start', 'waiting'));
  expect(runningTimers(chart, steps, 0, 100)[0]?.dueMs).toBeUndefined();
  const deadlines = new Map([['xstate.after.1000.(machine).waiting', 400]]);
  expect(runningTimers(chart, steps, 0, 100, deadlines)[0]).toMatchObject({
    dueMs: 400,
    remainingMs: 300,
    remainingFraction: 0.3,
  });
});

test('the deadline of a named delay is not guessed from its last duration', () => {
  const event = 'xstate.after.patience.asker.waiting';
  const named = readStatechart(
    { id: 'asker', states: { waiting: { after: { patience: 'idle' } }, idle: {} } },
    'asker',
  );
  const steps = stepsOf(
    step('start', 'idle'),
    step('ask', 'waiting', {}, { atMs: 1_000 }),
    step(event, 'idle', {}, { atMs: 3_000 }),
    step('ask', 'waiting', {}, { atMs: 5_000 }),
  );
  expect(runningTimers(named, steps, 1, 1_500)[0]?.totalMs).toBeUndefined();
  expect(runningTimers(named, steps, 3, 5_500)[0]).toMatchObject({ totalMs: undefined, dueMs: undefined });
});

test('the transition is inferred from the statechart if the node does not report it', () => {
  const [idle, asked, nothing] = stepsOf(step('start', 'idle'), step('ask', 'waiting'), step('note', 'waiting'));
  expect(transitionsBetweenSteps(chart, idle, asked)).toEqual([{ event: 'ask', from: 'idle', to: ['waiting'] }]);
  expect(transitionsBetweenSteps(chart, asked, nothing)).toEqual([]);
});

test('the sequence diagram shows invoked actors starting and finishing, and marks unknown senders', () => {
  const steps = stepsOf(
    step('start', 'idle'),
    step('ask', 'waiting', {}, { source: 'shop' }),
    step('xstate.done.actor.0.(machine).waiting', 'idle'),
  );
  const told = buildSequenceMessages('asker', chart, steps).map(({ from, to, text }) => `${from} → ${to}: ${text}`);
  expect(told).toEqual([
    `${unknownSender} → asker: start`,
    'shop → asker: ask',
    'asker → fetchAnswer: start',
    'fetchAnswer → asker: done',
  ]);
});

test('a delay has the same label in the event list, the sequence diagram and the statechart', () => {
  const steps = stepsOf(step('ask', 'waiting'), step('xstate.after.1000.asker.waiting', 'idle'));
  expect(eventText(steps[1]?.event)).toBe('after 1 s');
  expect(buildSequenceMessages('asker', chart, steps).find(({ kind }) => kind === 'timer')?.text).toBe('after 1 s');
});

test('a step names the leaf state that it entered, or the parallel state if it entered several', () => {
  expect(enteredStatesText('idle', { busy: 'waiting' })).toBe('busy.waiting');
  expect(enteredStatesText('idle', { following: { heartbeat: 'monitoring', takeover: 'holdDown' } })).toBe('following');
});

test('state paths are shortened to their leaf states', () => {
  expect([{ attached: { measuring: 'armed' } }, { up: { a: 'idle', b: 'busy' } }, 'idle'].map(shortStateText)).toEqual([
    'armed',
    'up(idle | busy)',
    'idle',
  ]);
});

test('a step shows the guard that was taken, or that its event was unhandled', () => {
  const guarded = { target: 'b', guard: 'isBig' };
  const shop = readStatechart(
    { initial: 'a', states: { a: { on: { go: [guarded, 'b'], ask: guarded } }, b: {} } },
    'shop',
  );
  const go = (branch: number) => step('go', 'b', {}, { taken: [{ event: 'go', from: 'a', to: ['b'], branch }] });
  const first = { type: '@xstate.actor', atMs: 0, snapshot: snapshotOf('a', {}) };
  const outcome = (next: InspectionEnvelope) => {
    const [before, after] = stepsOf(first, next);
    return after && stepOutcomeOf(shop, before, after);
  };
  expect([0, 1].map((branch) => outcome(go(branch))?.text)).toEqual(['[isBig]', '[else]']);
  expect(outcome(step('late', 'a', {}, { taken: [] }))).toEqual({ kind: 'ignored', text: 'not handled' });
  expect(outcome(step('ask', 'a', {}, { taken: [] }))).toEqual({
    kind: 'ignored',
    text: 'not handled: guard isBig failed',
  });
  // Older nodes do not report the transitions taken.
  expect(outcome(step('late', 'a'))).toEqual({ kind: 'handled', text: '' });
  const error = { name: 'TypeError', message: 'rows is null' };
  const crash = { ...step('ask', 'a'), snapshot: { ...snapshotOf('a', {}), status: 'error', error } };
  expect(outcome(crash)).toEqual({ kind: 'failed', text: 'TypeError: rows is null' });
});

test('the filter includes and excludes steps by their displayed text', () => {
  const steps = stepsOf(step('GO', 'busy'), step('', 'bad', {}, { event: failure }));
  const found = (words: string) => steps.filter(createStepFilter(words)).map(({ snapshot }) => snapshot.value);
  expect([found('failed'), found('network bad'), found('-failed'), found('-go failed')]).toEqual([
    ['bad'],
    ['bad'],
    ['busy'],
    ['bad'],
  ]);
});

test('an error that is stored as text is shown on one line, without quotes', () => {
  expect(errorSummary('guard failed:\ntorn cover')).toBe('guard failed: torn cover');
});

test('an event without a sender is not attributed to an invocation whose id is unknown', () => {
  const watcher = readStatechart({ initial: 'idle', states: { idle: { invoke: { src: 'watch' } } } }, 'watcher');
  const messages = buildSequenceMessages('watcher', watcher, stepsOf(step('ping', 'idle')));
  expect(messages.map(({ from }) => from)).toEqual([unknownSender]);
});

test('an actor has exited after a final state, but not after a failed event that it survived', () => {
  const stepWith = (status: string) =>
    step('nope', 'idle', {}, { taken: [], snapshot: { ...snapshotOf('idle', {}), status, error: 'boom' } });
  const steps = stepsOf(...['error', 'error', 'active', 'done', 'done'].map(stepWith));
  expect(steps.map((current, i) => stepOutcomeOf(chart, steps[i - 1], current).text)).toEqual([
    'boom',
    'boom',
    'not handled',
    'not handled',
    'not handled: the actor had already exited',
  ]);
});
