import { expect, test } from 'vitest';
import { findHeapOverride } from '../../../runtime/isolation/heapLimit.ts';

test.each([
  ['', undefined, undefined],
  ['--max-semi-space-size=64', undefined, undefined],
  ['--max-old-space-size=512', '--max-old-space-size=512', undefined],
  ['"--max_old_space_size=512"', '--max-old-space-size=512', undefined],
  ['--max-old-space-size=16', '--max-old-space-size=16', undefined],
  ['--max-old-space-size=512 --max-old-space-size=48', undefined, undefined],
  ['--max-old-space-size=512 --max-old-space-size=0', undefined, undefined],
  ['--max-heap-size=600', '--max-heap-size=600', '--max-heap-size=600'],
  ['--max-old-space-size-percentage 5', '--max-old-space-size-percentage=5', '--max-old-space-size-percentage=5'],
])('with the options %j, a limit of 48 MB yields to %s in a thread and to %s in a process', (options, ...expected) => {
  const words = options.split(' ');
  expect([findHeapOverride('thread', 48, words), findHeapOverride('process', 48, words)]).toEqual(expected);
});
