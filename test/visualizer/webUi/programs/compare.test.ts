import { expect, test } from 'vitest';
import { alignSteps } from '../../../../visualizer/webUi/programs/compare.ts';

test('two runs are aligned on their common steps', () => {
  const told = alignSteps([...'abcde'], [...'abxde'], (one) => one).map(
    ({ left, right }) => `${left ?? '-'}${right ?? '-'}`,
  );
  expect(told).toEqual(['aa', 'bb', 'c-', '-x', 'dd', 'ee']);
  expect(alignSteps([], ['a'], (one) => one)).toEqual([{ left: undefined, right: 'a' }]);
});
