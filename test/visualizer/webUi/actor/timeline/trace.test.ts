import { expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { renderStandalonePage } from '../../../../../visualizer/webUi/actor/timeline/standalonePage.ts';
import { parseTrace, serializeTrace } from '../../../../../visualizer/webUi/actor/timeline/trace.ts';
import { record, runExportedTest } from '../../../../support/web/exportedTests.ts';
import { snapshotOf, step, stepsOf, taken } from '../../../../support/web/steps.ts';

test('a saved trace can be opened again, and an invalid line is reported by number', () => {
  const about = { id: 'node/asker', actor: 'asker', definition: { initial: 'idle' } };
  const steps = stepsOf(
    { type: '@xstate.actor', atMs: 1, snapshot: snapshotOf('idle', { text: '</script>\n' }) },
    step('ask', 'waiting', {}, { atMs: 2, source: 'shop', taken: taken('ask', 'idle', 'waiting') }),
  );
  const text = serializeTrace(about, steps);
  const trace = parseTrace(text);
  expect(trace.about).toEqual(about);
  expect(stepsOf(...trace.envelopes)).toEqual(steps);
  expect(() => parseTrace(`${text}{"a":`)).toThrow('Line 3 is not a valid trace step');
  expect(() => parseTrace('')).toThrow('The file is empty');
});

/** A checkout machine whose `total` is wrong after the second coupon. */
const wizard = createMachine({
  id: 'wizard',
  context: { total: 10 },
  initial: 'cart',
  states: { cart: { on: { pay: 'paying' } }, paying: { after: { 500: 'paid' } }, paid: {} },
  on: { coupon: { actions: assign({ total: ({ context }) => context.total - 6 }) } },
});

test('steps can be exported as a test that reproduces a bug, and as a standalone HTML page', () => {
  const { actor, clock, exportTest, recording } = record(wizard);
  for (const type of ['coupon', 'coupon', 'pay']) actor.send({ type });
  clock.increment(500);
  const written = exportTest('the </script> total');
  runExportedTest(written, wizard);
  const changed = createMachine({ ...wizard.config, context: { total: 20 } } as never);
  expect(() => runExportedTest(written, changed)).toThrow('expected 20');
  const { steps } = recording();
  const page = renderStandalonePage({ title: 'a </title>', svg: '<svg></svg>', chart: undefined, steps, colours: '' });
  expect(page).toContain('<title>a &lt;/title&gt;</title>');
  expect(page.match(/<li /g)).toHaveLength(5);
});
