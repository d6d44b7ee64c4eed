import { expect, test } from 'vitest';
import { StepHistory, stepsMax } from '../../../../../visualizer/webUi/actor/timeline/history.ts';
import { step } from '../../../../support/web/steps.ts';

test('the oldest step counts the steps that were evicted or skipped before it', () => {
  const history = new StepHistory();
  history.add({ ...step('tick', 'on'), dropped: 7 });
  for (let i = 0; i < stepsMax + 9; i += 1) history.add(step('tick', 'on'));
  expect(history.steps.map(({ dropped }) => dropped).filter(Boolean)).toEqual([17]);
  expect(history.steps[0]?.dropped).toBe(17);
});

test('the oldest step counts the steps that its source no longer has', () => {
  const history = new StepHistory();
  for (const number of [41, 42]) history.add({ ...step('tick', 'on'), number });
  expect(history.steps.map(({ dropped }) => dropped)).toEqual([40, 0]);
});
