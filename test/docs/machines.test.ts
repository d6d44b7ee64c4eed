/** Checks that docs/machines.md matches the machine definitions. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { describeEvents } from '../../scripts/reference/machineEvents.ts';
import { machinesPage } from '../../scripts/reference/machines.ts';
import { readStatechart } from '../../visualizer/chart/statechart.ts';

const page = new URL('../../docs/machines.md', import.meta.url);

test('docs/machines.md is up to date (npm run docs)', () => {
  expect(readFileSync(page, 'utf8')).toBe(machinesPage());
});

test('an event without a doc comment fails the generation of the page', () => {
  const chart = readStatechart({ on: { 'leadership.won': {}, 'beacon.lost': {} } }, 'beacon');
  expect(() => describeEvents(chart)).toThrow('beacon: add a doc comment to the event beacon.lost');
});
