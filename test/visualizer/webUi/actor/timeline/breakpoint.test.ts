import { expect, test } from 'vitest';
import { parseBreakpoint } from '../../../../../visualizer/webUi/actor/timeline/breakpoint.ts';
import { parseCondition } from '../../../../../visualizer/webUi/actor/timeline/condition.ts';
import { StepHistory } from '../../../../../visualizer/webUi/actor/timeline/history.ts';

const history = new StepHistory();
for (const [type, value, context] of [
  ['start', 'idle', { cart: { total: 3 } }],
  ['ask', { busy: 'waiting' }, { cart: { total: 3 } }],
  ['note', { busy: 'waiting' }, { cart: { total: -1 } }],
  ['note', 'idle', { cart: { total: -2 }, who: 'me' }],
] as const) {
  const snapshot = { value, context, tags: [], status: 'active' };
  history.add({ type: '@xstate.snapshot', atMs: 0, event: { type }, snapshot });
}
const { steps } = history;
const context = { a: 4, items: [{ price: 5, name: 'tea' }], none: null, 'a b': 1, who: '007' };

test.each([
  ['ask', [1]],
  ['waiting', [1]],
  ['cart.total < 0', [2]],
  ['cart.total == -2', [3]],
  ["who = 'me'", [3]],
  ['who == me', [3]],
  ["event.type == 'note'", [2, 3]],
  ['total < 0', []],
  ['late', []],
  ['', []],
])('the breakpoint "%s" is hit at the steps %j', (text, expected) => {
  const { isHit } = parseBreakpoint(text, [], {});
  expect(steps.flatMap((step, i) => (i > 0 && isHit(step, steps[i - 1]) ? i : []))).toEqual(expected);
});

test('a condition that is already true pauses once, when it is set', () => {
  const { isHit } = parseBreakpoint('cart.total == 3', [], {});
  expect(steps.map((step, i) => isHit(step, steps[i - 1]))).toEqual([true, false, false, false]);
});

const isTrue = (text: string) =>
  parseCondition(text).isTrue({ context, event: { type: 'pay', sum: 2 }, state: { shop: 'open' } });

test.each([
  'a > 3 && a < 6',
  'context.a > 3',
  'items[0].price == 5',
  "items[0]['name'] === 'tea'",
  'items.length >= 1',
  '!(a == 5) || none',
  'none == undefined',
  'missing == null',
  'a * 2 - 3 === 5',
  '-a < 0',
  'a % 2 = 0',
  'items[a - 4].price > 4',
  "event.type == 'pay' && event.sum < a",
  "state.shop == 'open'",
  'who == 7 || who == "007"',
  "context['a b'] == 1",
  'none?.x == null',
])('the condition %s is true', (text) => {
  expect(isTrue(text)).toBe(true);
});

test.each(['a > 6', 'none < 3', 'missing < 3', 'items[7].price == 5', 'constructor != null', 'a.toString != null'])(
  'the condition %s is false',
  (text) => {
    expect(isTrue(text)).toBe(false);
  },
);

test.each(['a >', 'a > 3 &&', '(a > 3', 'a > 3)', 'alert(1)', 'a => 1', 'a; b > 1', '`a` == 1', 'items[0 > 1'])(
  'the condition %s is rejected',
  (text) => {
    expect(parseBreakpoint(text, [], context).error).toMatch(/^Invalid condition: (un)?expected /);
  },
);

test.each([
  ['totl < 3', 'Unknown context field: totl'],
  ['items[0].prize == 5', 'Unknown context field: prize'],
  ['a > 9 && context.totl < 3', 'Unknown context field: totl'],
  ['wating', 'Unknown event, state or context field: wating'],
  ['waiting', undefined],
  ['pay (now)', undefined],
  ['event.sum > a && who == me', undefined],
])('the breakpoint "%s" warns only about names that do not exist', (text, expected) => {
  const { error, warning } = parseBreakpoint(text, ['busy.waiting', 'pay (now)'], context);
  expect([error, warning]).toEqual([undefined, expected]);
});
