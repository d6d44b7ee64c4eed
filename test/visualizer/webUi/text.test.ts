import { expect, test } from 'vitest';
import { valueText } from '../../../visualizer/webUi/text.ts';

test('summarising a large value reads only its beginning', () => {
  const large = Array.from({ length: 1_000 }, (_, i) => ({ i }));
  Object.defineProperty(large, 900, {
    get: () => {
      throw new Error('read');
    },
  });
  expect(valueText(large, 30)).toBe('[{i: 0}, {i: 1}, {i: 2}, {i: …');
});
