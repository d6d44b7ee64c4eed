/** Parsing machine definitions: the result must agree with XState, and invalid parts must be tolerated. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type AnyStateMachine, and, assign, createMachine, fromPromise, not, or, type StateNode } from 'xstate';
import { allMachines } from '../../../cli/allMachines.ts';
import { toPlainData, toPlainDefinition } from '../../../runtime/observability/plain.ts';
import { activePaths, availableTransitions, isTaken } from '../../../visualizer/chart/activity.ts';
import { renderMermaid } from '../../../visualizer/chart/mermaid.ts';
import { buildChartPlan } from '../../../visualizer/chart/plan.ts';
import { flattenStates, readStatechart, type Statechart } from '../../../visualizer/chart/statechart.ts';

const work = fromPromise(async () => 1);

/** This machine uses every syntax for targets and transitions. */
const shop = createMachine({
  id: 'shop',
  initial: 'closed',
  on: {
    evacuate: '.closed',
    '*': { actions: 'note' },
    'price.*': '#counter.idle',
    both: { target: ['#left', '.open.right.b'] },
  },
  states: {
    closed: {
      on: { key: 'open', bell: undefined, knock: {}, 'side.door': { target: 'back\\.room' } },
      after: {
        1000: 'open',
        lunch: [
          { guard: 'isHungry', target: 'open' },
          { target: 'closed', reenter: true },
        ],
      },
    },
    open: {
      type: 'parallel',
      onDone: 'closed',
      states: {
        left: {
          id: 'left',
          initial: 'a',
          states: { a: { on: { next: 'b', up: '#shop.closed' } }, b: { type: 'final' } },
        },
        right: {
          initial: 'b',
          states: {
            b: { always: { guard: not('isOpen'), target: 'c' } },
            c: { id: 'counter', initial: 'idle', states: { idle: {} } },
          },
        },
      },
    },
    'back.room': {
      id: 'rear',
      initial: 'dark',
      invoke: [
        { src: work, onDone: 'closed', onError: [{ target: '#rear.dark' }] },
        { id: 'clean', src: 'clean', onDone: { target: '#rear.last' }, onSnapshot: { actions: assign({}) } },
      ],
      states: { dark: {}, last: { type: 'history', history: 'deep', target: 'dark' } },
    },
  },
});

type Way = readonly [from: string, event: string, to: readonly string[], reenter: boolean];
const sorted = (ways: readonly Way[]): readonly string[] => ways.map((way) => JSON.stringify(way)).sort();

const asXStateReads = (machine: AnyStateMachine): readonly Way[] => {
  const waysIn = (node: StateNode): readonly Way[] => [
    ...[...node.transitions.values(), node.always ?? []]
      .flat()
      .map(
        ({ eventType, target = [], reenter }): Way => [
          node.path.join('.'),
          eventType,
          target.map(({ path }) => path.join('.')),
          reenter,
        ],
      ),
    ...Object.values(node.states).flatMap((child) => waysIn(child as StateNode)),
  ];
  return waysIn(machine.root as unknown as StateNode);
};
const asRead = ({ root }: Statechart): readonly Way[] =>
  flattenStates(root).flatMap(({ transitions }) =>
    transitions
      .filter(({ kind }) => kind !== 'history')
      .map(({ from, event, to, reenter }): Way => [from, event, to, reenter]),
  );

describe.each(Object.entries({ ...allMachines, shop }))('%s', (name, machine) => {
  test('has the same transitions as in XState, even after serialisation', () => {
    const expected = sorted(asXStateReads(machine));
    expect(expected.length).toBeGreaterThan(2);
    expect(sorted(asRead(readStatechart(machine.config, name)))).toEqual(expected);
    expect(sorted(asRead(readStatechart(toPlainData(machine.config), name)))).toEqual(expected);
  });
});

test('combined guards are spelled out, and short inline guards show their source', () => {
  const combined = and(['isOpen', or([not('isLate'), 'isVip'])]);
  const long = ({ context }: { context: { left: number } }) => context.left > 0 && context.left < 100 && !isAway();
  const isAway = () => false;
  const config = {
    on: {
      enter: { guard: combined, actions: 'greet' },
      pay: { guard: ({ event }: { event: { mode: string } }) => event.mode === 'card', actions: 'greet' },
      leave: { guard: () => long({ context: { left: 1 } }) && long({ context: { left: 2 } }), actions: 'greet' },
    },
  };
  const expected = ['isOpen and (not isLate or isVip)', expect.stringMatching(/^event\.mode === .card.$/), 'inline'];
  // These are the forms in which the CLI, nodes and inspected programs provide a definition.
  for (const definition of [config, toPlainData(config), toPlainDefinition(config)])
    expect(readStatechart(definition, 'door').root.transitions.map(({ guard }) => guard)).toEqual(expected);
});

test('targets get the shortest unique name', () => {
  const failed = { on: { back: '#ask' }, entry: () => {} };
  const states = { ask: { id: 'ask', on: { a: 'a' } }, a: failed, b: failed, c: failed, d: { states: { ask: {} } } };
  const text = buildChartPlan(readStatechart({ id: 'm', initial: 'ask', states }, 'm'), 'DOWN').root.children.flatMap(
    ({ rows }) => rows.map(({ line }) => line.map((run) => run.text).join('')),
  );
  expect(text).toEqual(['back → m.ask', 'back → m.ask', 'back → m.ask']);
});

const textOf = (line: readonly { readonly text: string }[]): string => line.map(({ text }) => text).join('');

const busy = readStatechart(
  {
    initial: 'a',
    on: { reset: '.a' },
    states: {
      a: {
        entry: 'greet',
        on: {
          ...Object.fromEntries([...'pqrst'].map((event) => [event, { actions: 'count' }])),
          ...Object.fromEntries([...'uvwxyz'].map((event) => [event, 'b'])),
          ignored: {},
        },
      },
      b: {},
    },
  },
  'busy',
);

test('a drawing omits actions, merges parallel transitions and shortens long lists', () => {
  const { root, links } = buildChartPlan(busy, 'DOWN');
  expect(textOf(root.title)).toMatch(/^busy\s+reset → a$/);
  expect(root.children.map(({ rows }) => rows.map(({ line }) => textOf(line)))).toEqual([['↻ p, q +3 more'], []]);
  expect(links.map(({ label }) => label.lines.map(({ line }) => textOf(line)))).toEqual([['u, v, w', '+3 more']]);
});

test('Mermaid keeps what a drawing omits', () => {
  expect(renderMermaid(busy).split('\n')).toEqual(
    expect.arrayContaining([
      '  machine__text : reset → a',
      '  a : entry / greet',
      '  a : t / count',
      '  a : ignored (ignored)',
      '  a --> b : u<br/>v<br/>w<br/>x<br/>y<br/>z',
    ]),
  );
});

test('a target that does not exist is shown as written', () => {
  const chart = readStatechart(
    { states: { a: { on: { go: 'nowhere', cut: ['#x.y', 'b'] }, states: '…' }, b: {} } },
    'odd',
  );
  const text = buildChartPlan(chart, 'DOWN').root.children.flatMap(({ rows }) =>
    rows.map(({ line }) => line.map((run) => run.text).join('')),
  );
  expect(text).toEqual(['go → nowhere', 'cut → #x.y', '…']);
});

test('any object is accepted as a definition, and other values are rejected', { tags: 'slow' }, () => {
  const keys = [
    'states',
    'on',
    'after',
    'always',
    'invoke',
    'initial',
    'type',
    'id',
    'entry',
    'target',
    'guard',
    'a',
    '.a',
    '#a',
  ];
  const odd = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 6 },
      fc.constantFrom('a', '.a', '#a', '…', 'parallel', 'history', null, undefined, 0, true),
      fc.array(tie('value'), { maxLength: 3 }),
      fc.dictionary(fc.constantFrom(...keys), tie('value'), { maxKeys: 5 }),
    ),
  })).value;
  fc.assert(
    fc.property(fc.dictionary(fc.constantFrom(...keys), odd), (definition) => {
      expect(buildChartPlan(readStatechart(definition, 'odd'), 'DOWN').root.children).toBeDefined();
    }),
    { numRuns: 300 },
  );
  expect(() => readStatechart('…', 'odd')).toThrow(
    'odd is not a statechart: its definition must be an object with states',
  );
});

test('a state value determines the active states and the available transitions', () => {
  const chart = readStatechart(shop.config, 'shop');
  const value = { open: { left: 'a', right: { c: 'idle' } } };
  expect(activePaths(value)).toEqual([
    '',
    'open',
    'open.left',
    'open.left.a',
    'open.right',
    'open.right.c',
    'open.right.c.idle',
  ]);
  const events = availableTransitions(chart, value).map(({ from, event }) => `${from}: ${event}`);
  expect(events).toContain('open.left.a: next');
  expect(events).toContain(': evacuate');
  expect(events).not.toContain('closed: key');
});

test('a reported transition is matched to its edge', () => {
  const { links } = buildChartPlan(readStatechart(shop.config, 'shop'), 'DOWN');
  const taken = [{ from: 'closed', to: ['open'], event: 'key' }];
  expect(links.filter((link) => isTaken(link, taken)).map(({ from, to }) => [from, to])).toEqual([['closed', 'open']]);
});

test('Mermaid syntax characters in names are escaped', () => {
  const chart = readStatechart({ states: { 'a"b': { on: { 'x:y;%%': 'end' } }, end: {} } }, 'signs');
  expect(renderMermaid(chart).split('\n')).toEqual([
    'stateDiagram-v2',
    '  state "a#34;b" as a_b',
    '  state "end" as end_',
    '  a_b --> end_ : x#58;y#59;#37;#37;',
  ]);
});

test('Mermaid marks history and final states, and a history state is not a region', () => {
  const states = { last: { type: 'history' }, heat: {}, fan: {}, all: { type: 'history', history: 'deep' } };
  const chart = readStatechart({ states: { on: { type: 'parallel', states }, off: { type: 'final' } } }, 'oven');
  expect(renderMermaid(chart).split('\n')).toEqual([
    'stateDiagram-v2',
    '  state "on" as on {',
    '    state "last (H)" as on_last',
    '    state "heat" as on_heat',
    '    --',
    '    state "fan" as on_fan',
    '    state "all (H*)" as on_all',
    '  }',
    '  state "off" as off',
    '  off --> [*]',
  ]);
});
