import { expect, test } from 'vitest';
import { assign, createActor, createMachine, fromPromise, SimulatedClock, setup } from 'xstate';
import { toPlainDefinition } from '../../../../../runtime/observability/plain.ts';
import { generateTest } from '../../../../../visualizer/webUi/actor/timeline/generateTest.ts';
import { renderStandalonePage } from '../../../../../visualizer/webUi/actor/timeline/standalonePage.ts';
import { parseTrace, serializeTrace } from '../../../../../visualizer/webUi/actor/timeline/trace.ts';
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
  const steps = stepsOf(
    { type: '@xstate.actor', atMs: 0, snapshot: snapshotOf('cart', { total: 10 }) },
    ...[4, -2].map((total) => step('coupon', 'cart', { total })),
    step('pay', 'paying', { total: -2 }),
    step('xstate.after.500.wizard.paying', 'paid', { total: -2 }),
  );
  const written = generateTest('the </script> total', { definition: wizard.config }, steps).replace(
    /^import .*\n/gm,
    '',
  );
  const run = new Function('expect', 'test', 'createActor', 'SimulatedClock', 'machine', written);
  const runWith = (machine: unknown) =>
    run(expect, (_: string, body: () => void) => body(), createActor, SimulatedClock, machine);
  expect(() => runWith(wizard)).not.toThrow();
  expect(() => runWith(createMachine({ ...wizard.config, context: { total: 20 } } as never))).toThrow('total');
  const page = renderStandalonePage({ title: 'a </title>', svg: '<svg></svg>', chart: undefined, steps, colours: '' });
  expect(page).toContain('<title>a &lt;/title&gt;</title>');
  expect(page.match(/<li /g)).toHaveLength(5);
});

test('an exported test needs no input, real timers or invoked actors', () => {
  const charge = fromPromise(() => Promise.reject(new Error('a test must not charge anybody')));
  const order = setup({ actors: { charge }, delays: { patience: () => 300 } }).createMachine({
    id: 'order',
    context: ({ input }) => ({ id: (input as { id: string }).id, since: new Date(0), receipt: '' }),
    initial: 'open',
    states: {
      open: { on: { pay: 'paying' }, after: { patience: 'late' } },
      late: { on: { pay: 'paying' } },
      paying: {
        invoke: {
          src: 'charge',
          onDone: { target: 'paid', actions: assign({ receipt: ({ event }) => event.output }) },
        },
      },
      paid: {},
    },
  });
  const context = { id: 'a', since: '1970-01-01T00:00:00.000Z', receipt: '' };
  const steps = stepsOf(
    { type: '@xstate.actor', atMs: 0, snapshot: snapshotOf('open', context) },
    step('xstate.after.patience.order.open', 'late', context),
    step('pay', 'paying', context),
    step(
      '',
      'paid',
      { ...context, receipt: 'r7' },
      { event: { type: 'xstate.done.actor.0.order.paying', output: 'r7' } },
    ),
  );
  const definition = toPlainDefinition(order.config);
  const written = generateTest('an order', { definition }, steps).replace(/^import .*\n/gm, '');
  const run = new Function(
    'expect',
    'test',
    'createActor',
    'fromPromise',
    'SimulatedClock',
    'originalMachine',
    written,
  );
  run(expect, (_: string, body: () => void) => body(), createActor, fromPromise, SimulatedClock, order);
});
