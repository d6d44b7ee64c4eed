/** Tests the collapsing of repeated events. Each letter is an event, and `!` is a state change. */
import { expect, test } from 'vitest';
import { collapseRepeats } from '../../../../../visualizer/webUi/actor/timeline/repeats.ts';

const collapse = (events: string, selected = -1): string =>
  collapseRepeats(
    [...events].map((type, at) => ({ type, at })),
    ({ type }) => (type === '!' ? undefined : type),
    ({ at }) => at === selected,
  )
    .map(({ type, count }) => (count === 1 ? type : `${type}${count}`))
    .join(' ');

test.each([
  ['a few repeats stay', 'hhh', 'h h h'],
  ['alternating events collapse, and a rare one stays', 'hthtxhthth', 'h5 t4 x'],
  ['nothing collapses across a state change', 'hhhh!!!!hhhhh', 'h4 ! ! ! ! h5'],
])('%s', (_, events, expected) => {
  expect(collapse(events)).toBe(expected);
});

test('the selected event stays visible', () => {
  expect(collapse('hhhhh', 2)).toBe('h5 h');
});
