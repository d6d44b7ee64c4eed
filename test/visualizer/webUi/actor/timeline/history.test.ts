import { expect, test } from 'vitest';
import { StepHistory, stepsBytesMax, stepsMax } from '../../../../../visualizer/webUi/actor/timeline/history.ts';
import type { InspectionEnvelope } from '../../../../../visualizer/webUi/source.ts';
import { snapshotOf, step, stepsOf } from '../../../../support/web/steps.ts';

test('unchanged parts of the context are shared between steps', () => {
  const [first, second] = stepsOf(
    step('a', 'on', { head: { name: 'x' }, list: [{ n: 1 }, { n: 2 }] }),
    step('b', 'on', { head: { name: 'x' }, list: [{ n: 1 }, { n: 3 }] }),
  ).map(({ snapshot }) => snapshot.context as { head: object; list: object[] });
  expect(second?.head).toBe(first?.head);
  expect(second?.list[0]).toBe(first?.list[0]);
  expect(second?.list).not.toBe(first?.list);
  expect(second).toEqual({ head: { name: 'x' }, list: [{ n: 1 }, { n: 3 }] });
});

test('the history keeps the newest steps, and fewer of them if they are large', { tags: 'slow' }, () => {
  const history = new StepHistory();
  for (let i = 0; i < stepsMax + 10; i += 1) history.add(step('tick', 'on', { i }));
  expect(history.steps.length).toBe(stepsMax);
  expect(history.steps.at(-1)?.number).toBe(stepsMax + 10);
  const text = 'x'.repeat(stepsBytesMax / 10);
  for (let i = 0; i < 12; i += 1) history.add(step('grow', 'on', { text: `${text}${i}` }));
  expect(history.steps.length).toBeLessThan(6);
  expect(history.steps.at(-1)?.event?.type).toBe('grow');
});

test('an omitted context is filled in when it arrives', () => {
  const { context: _, ...cut } = snapshotOf('busy', undefined);
  const [, behind] = stepsOf(step('a', 'idle', { n: 1 }), { ...step('b', 'busy'), snapshot: cut as never });
  expect(behind).toMatchObject({ isContextStale: true, snapshot: { context: { n: 1 } } });
  const steps = stepsOf(
    step('a', 'idle', { n: 1 }),
    { ...step('b', 'busy'), snapshot: cut as never },
    { type: '@xstate.actor', atMs: 9, snapshot: snapshotOf('busy', { n: 2 }) },
  );
  expect(steps.length).toBe(2);
  expect(steps[1]).toMatchObject({ isContextStale: false, event: { type: 'b' }, snapshot: { context: { n: 2 } } });
});

test('a re-read snapshot becomes a step only if it reveals a missed change', () => {
  const read = (n: number): InspectionEnvelope => ({
    type: '@xstate.actor',
    atMs: 9,
    snapshot: snapshotOf('on', { n }),
  });
  const steps = stepsOf(step('a', 'on', { n: 1 }), read(1), read(2));
  expect(steps.map(({ event, snapshot }) => [event?.type, snapshot.context])).toEqual([
    ['a', { n: 1 }],
    [undefined, { n: 2 }],
  ]);
});
