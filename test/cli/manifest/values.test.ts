/** The parsers of option values. */
import { expect, test } from 'vitest';
import { parseJsonOption } from '../../../cli/manifest/values.ts';

test('JSON that is nested too deeply to send is refused with its reason', () => {
  const parseNested = (depth: number) => () => parseJsonOption('--data', '['.repeat(depth) + ']'.repeat(depth));
  expect(parseNested(1_000)).not.toThrow();
  for (const depth of [1_001, 100_000]) expect(parseNested(depth)).toThrow('--data: nested more than 1000 levels deep');
});
