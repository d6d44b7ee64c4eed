import { expect, test } from 'vitest';
import { withReleaseLimits } from '../../bench/release.ts';
import { type BenchReport, buildReport, checkThreshold, type ThresholdCheck } from '../../bench/report.ts';

const reportOf = (ms: number, rate: number, limit: ThresholdCheck['limit'] = 'release'): BenchReport => {
  const bars = [
    checkThreshold(`restart (raw ${ms / 2})`, ms, 'ms', '<=', limit),
    checkThreshold('rate', rate, '/s', '>=', limit),
    checkThreshold('losses', 0, '', '<=', 0),
  ];
  return buildReport('test', [{ figures: {}, bars }]);
};

const verdictsOf = ({ bars }: BenchReport) => bars.map(({ name, value, ok }) => [name, value, ok]);

test.each([
  ['fixed limits', reportOf(100, 100, 1)],
  ['paired limits', withReleaseLimits(reportOf(100, 100), [])],
])('against a release with %s, the median ratio decides', (_, release) => {
  const compare = (...reports: BenchReport[]) =>
    verdictsOf(
      withReleaseLimits(
        reportOf(1, 1),
        reports.map((current) => ({ current, release })),
      ),
    );
  expect(compare(reportOf(120, 90), reportOf(500, 10), reportOf(100, 100))).toEqual([
    ['losses', 0, true],
    ['restart, against the release', 1.2, true],
    ['rate, against the release', 0.9, true],
  ]);
  expect(compare(reportOf(130, 70))).toEqual([
    ['losses', 0, true],
    ['restart, against the release', 1.3, false],
    ['rate, against the release', 0.7, false],
  ]);
});

test('without a release, the figure is shown and its limit is reported as not measured', () => {
  const report = withReleaseLimits(reportOf(100, 50), []);
  expect(verdictsOf(report)).toEqual([['losses', 0, true]]);
  expect(report.figures.rate?.median).toBe(50);
  expect(Object.keys(report.notMeasured ?? {})).toEqual(['restart, against the release', 'rate, against the release']);
});
