/** The soak test's verdict. The soak test itself takes hours, and runs only on request. */
import { expect, it } from 'vitest';
import { checkLogs, findTrends } from './runner/soak/verdict.ts';

it.each([
  ['a leak', [100, 110, 120, 130, 140, 150, 160, 170], 0, true],
  ['a warm-up', [50, 80, 100, 101, 99, 102, 100, 103], 0, false],
  ['an hourly cleanup', [0, 10, 20, 30, 0, 10, 20, 30], 0, false],
  ['one round with a compaction', [150, 150, 150, 150, 150, 150, 150, 150, 150, 150, 150, 310], 0, false],
  ['a rise that lasts', [150, 150, 150, 150, 150, 150, 150, 150, 150, 150, 310, 310], 0, true],
  ['a rise within the slack', [1, 1, 1, 1, 2, 2, 5, 5], 5, false],
])('decides whether %s is growth', (_, values, slack, isGrowing) => {
  expect(findTrends(values.map((value) => [{ name: 'memory', value, slack }]))).toMatchObject([{ isGrowing }]);
});

it('finds errors, and lost or repeated work', () => {
  const lines = [
    { level: 'error', action: 'actor_failed' },
    ...['once', 'twice', 'twice'].map((order) => ({ action: 'order_shipped', order })),
    ...['once', 'twice'].map((order) => ({ action: 'order_followed', order })),
    ...[7, 9].map((minute) => ({ action: 'report_written', minute })),
  ];
  expect(checkLogs(lines, ['once', 'twice', 'lost'])).toEqual([
    'errors logged as actor_failed: 1',
    'job twice ran 2 times',
    'job lost ran 0 times',
    'the change feed missed order lost',
    'report 8 ran 0 times',
  ]);
});

it('fails a run without any work', () => {
  expect(checkLogs([], [])).toEqual(['no job ran', 'no report ran']);
});
