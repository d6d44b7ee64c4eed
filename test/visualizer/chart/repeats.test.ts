/** Tests the collapsing of routine steps. A lower-case letter is an event that keeps the state, and a capital enters one. */
import { expect, test } from 'vitest';
import { collapseRepeats, identifyStep } from '../../../visualizer/chart/repeats.ts';

const collapse = (events: string, selected = -1): string => {
  let value = '';
  const steps = [...events].map((type, at) => {
    if (/[A-Z]/.test(type)) value = type;
    return { at, event: { type }, snapshot: { value, ...(type === '!' && { status: 'error', error: 'seized' }) } };
  });
  return collapseRepeats(
    steps,
    (step, i) => identifyStep(step, steps[i - 1] ?? { snapshot: { value: '' } }),
    ({ at }) => at === selected,
  )
    .map(({ event: { type }, count }) => (count === 1 ? type : `${type}${count}`))
    .join(' ');
};

test.each([
  ['a few repeats stay', 'hhh', 'h h h'],
  ['alternating events collapse, and a rare one stays', 'hthtxhthth', 'h5 t4 x'],
  ['nothing collapses across a rare state change', 'hhhhXhhhhh', 'h4 X h5'],
  ['a cycle collapses, except for its last lap', 'AB'.repeat(30), 'A B29 A28 A B'],
  ['a few laps stay', 'ABABAB', 'A B A B A B'],
  [
    'a crash stays between the cycles around it',
    `${'AB'.repeat(9)}X!S${'AB'.repeat(5)}`,
    'A B8 A7 A B X ! S A B4 A3 A B',
  ],
  ['a crash loop collapses, and the last crash stays', 'S!'.repeat(6), 'S !5 S4 S !'],
])('%s', (_, events, expected) => {
  expect(collapse(events)).toBe(expected);
});

test('the selected event stays visible', () => {
  expect(collapse('hhhhh', 2)).toBe('h5 h');
});
