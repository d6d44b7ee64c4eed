/** An exported test passes on the unchanged machine, fails on a changed one, and runs no task or action. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type AnyEventObject,
  type AnyStateMachine,
  and,
  assign,
  createMachine,
  enqueueActions,
  fromCallback,
  fromPromise,
  raise,
  sendParent,
  sendTo,
  spawnChild,
} from 'xstate';
import { generateTest } from '../../../../../visualizer/webUi/actor/timeline/generateTest.ts';
import { parseTrace, serializeTrace } from '../../../../../visualizer/webUi/actor/timeline/trace.ts';
import { record, runExportedTest } from '../../../../support/web/exportedTests.ts';
import { snapshotOf, step, stepsOf } from '../../../../support/web/steps.ts';

const secret = 'correct-horse-battery';
// Vitest would obey the directive if it appeared here in one piece.
const awkwardText = ['"\'`$', '{effect()}\\\n\u2028*/</script> // @vitest', '-environment none'].join('');
const refusal = 'These steps cannot be saved as a test, because';

let effectCount = 0;
const effect = (): void => void effectCount++;
const task = fromPromise(async () => {
  effect();
  return { at: new Date(5) };
});
const failingTask = fromPromise(async () => {
  effect();
  throw new TypeError(awkwardText);
});
const child = createMachine({
  entry: effect,
  invoke: {
    src: task,
    onDone: { actions: sendParent({ type: 'reply', at: new Date(1) }) },
  },
});
const listener = fromCallback(effect);

const updates = {
  nothing: [],
  set: assign({ seen: ({ context, event }) => new Set([...context.seen, event.text]) }),
  map: assign({ times: ({ context, event }) => new Map(context.times).set(event.text, event.at) }),
  date: assign({ year: ({ event }) => event.at.getUTCFullYear() + event.tags.size }),
  oddValues: assign({ odd: ({ event }) => event.odd }),
  secret: assign({ password: ({ event }) => event.password }),
  nestedSecret: assign(({ event }) => ({ user: event.user })),
  spawnInline: assign({ refs: ({ context, spawn }) => [...context.refs, spawn(child)] }),
  spawnNamed: spawnChild('listener'),
  enqueue: enqueueActions(({ enqueue }) => {
    enqueue(effect);
    enqueue.spawnChild(task);
  }),
  raiseLater: raise({ type: 'tick' }, { delay: 50 }),
  secretLength: assign({ length: ({ event }) => event.password?.length }),
};
const guards = {
  none: undefined,
  named: 'isSmall',
  date: ({ event }: { event: AnyEventObject }) => event.at.getTime() > 2,
  secret: ({ event }: { event: AnyEventObject }) => event.password === secret,
};
const onDone = { target: 's0', actions: assign({ result: ({ event }) => event.output }) };
const work = {
  none: {},
  inlineTask: { invoke: { src: task, onDone } },
  namedTask: { invoke: { src: 'task', onDone } },
  failingTask: {
    invoke: { src: failingTask, onError: { target: 's0', actions: assign({ error: ({ event }) => event.error }) } },
  },
  machine: { invoke: { src: child } },
  delay: { after: { 100: 's2' } },
  namedDelay: { after: { patience: 's0' } },
};

/** Chooses a key of the table. The last one, which needs a secret, is rare. */
const keyOf = <T extends object>(table: T) => {
  const keys = Object.keys(table) as (keyof T)[];
  return fc.oneof({ arbitrary: fc.constantFrom(...keys.slice(0, -1)), weight: 12 }, fc.constantFrom(...keys));
};
const transitions = fc.record({ target: fc.nat(2), update: keyOf(updates), guard: keyOf(guards) });
const states = fc.record({ a: transitions, b: transitions, work: fc.constantFrom(...Object.keys(work)) });
const specs = fc.tuple(states, states, states);
type Spec = typeof specs extends fc.Arbitrary<infer T> ? T : never;

const changes = ['target', 'context'] as const;
const build = (spec: Spec, change?: (typeof changes)[number]): AnyStateMachine => {
  const increment = change === 'context' ? 2 : 1;
  const toTransition = ({ target, update, guard }: Spec[0]['a']) => ({
    target: `s${(target + Number(change === 'target')) % 3}`,
    guard: guards[guard],
    actions: [assign({ count: ({ context }) => context.count + increment }), updates[update], 'notify'].flat(),
  });
  const toState = (state: Spec[0], i: number) => ({
    // Every task leads back to the first state, which therefore has none.
    ...(i > 0 && work[state.work as keyof typeof work]),
    on: { a: toTransition(state.a), b: toTransition(state.b) },
  });
  return createMachine(
    {
      id: 'random',
      context: ({ input }: { input: { since: Date } }) => ({
        since: input.since,
        count: 0,
        seen: new Set(),
        times: new Map(),
        refs: [],
        token: secret,
      }),
      entry: effect,
      initial: 's0',
      on: { reply: { target: '.s0', actions: assign({ result: ({ event }) => event.at.getTime() }) } },
      states: Object.fromEntries(spec.map((state, i) => [`s${i}`, toState(state, i)])),
    } as never,
    {
      actors: { task, listener },
      actions: { notify: effect },
      delays: { patience: 200 },
      guards: { isSmall: ({ context }) => context.count < 4 },
    },
  );
};

const events = fc.record({
  type: fc.constantFrom('a', 'b'),
  text: fc.constantFrom('x', awkwardText, '__proto__'),
  at: fc.nat(5).map((ms) => new Date(ms)),
  tags: fc.uniqueArray(fc.nat(3)).map((tags) => new Set(tags)),
  odd: fc.constantFrom<unknown>(10n, Number.NaN, -0, [undefined], null, JSON.parse('{"__proto__":1}'), {
    [awkwardText]: [new Map([[1, 2n]])],
  }),
});
const secrets = fc.constantFrom({}, {}, {}, { password: secret }, { user: { name: 'Ann', apiToken: secret } });
const scripts = fc.array(fc.oneof({ arbitrary: events, weight: 3 }, fc.constantFrom('wait', 'report')), {
  minLength: 4,
  maxLength: 14,
});

test('the tests exported from random machines pass, detect changes, and have no effects or secrets', {
  tags: 'slow',
}, async () => {
  const counts = { exported: 0, refused: 0, changed: 0 };
  const settle = () => new Promise(setImmediate);
  const property = fc.asyncProperty(specs, scripts, secrets, async (spec, script, secretFields) => {
    const { actor, clock, report, exportTest } = record(build(spec), { input: { since: new Date(9) } });
    for (const item of script) {
      if (item === 'report') report();
      else if (item === 'wait') clock.increment(200);
      else actor.send({ ...item, ...secretFields });
      await settle();
    }
    const hasTakenTransition = actor.getSnapshot().context.count > 0;
    actor.stop();
    let code: string;
    try {
      code = exportTest(awkwardText);
    } catch (error) {
      expect(String(error)).toMatch(/may need event\.(password|user\.apiToken)/);
      expect(JSON.stringify(secretFields)).toContain(secret);
      counts.refused++;
      return;
    }
    counts.exported++;
    expect(code).not.toMatch(new RegExp(`${secret}|@vitest|\u2028`));
    effectCount = 0;
    runExportedTest(code, build(spec));
    for (const change of hasTakenTransition ? changes : []) {
      expect(() => runExportedTest(code, build(spec, change)), change).toThrow('expected');
      counts.changed++;
    }
    await settle();
    expect(effectCount).toBe(0);
  });
  await fc.assert(property, { numRuns: 150 });
  expect(counts.refused).toBeGreaterThan(0);
  expect(counts.exported).toBeGreaterThan(counts.refused);
  expect(counts.changed).toBeGreaterThan(counts.exported);
});

type Arguments = { context: Record<string, string>; event: AnyEventObject };
const withHandler = (go: object, rest: object = {}): AnyStateMachine =>
  createMachine({ context: { n: 0 }, initial: 'a', states: { a: { on: { go } }, b: {} }, ...rest } as never);
const exportAfter = (machine: AnyStateMachine, sent: readonly object[], options?: Parameters<typeof record>[1]) => {
  const { actor, exportTest } = record(machine, options);
  for (const event of sent) actor.send({ type: 'go', ...event });
  return exportTest();
};

describe('the export says why', () => {
  test('if an event or the input has a secret', () => {
    const checks = withHandler({ guard: ({ event }: Arguments) => event.password === secret, target: 'b' });
    expect(() => exportAfter(checks, [{ password: secret }])).toThrow(`${refusal} the machine may need event.password`);
    const context = ({ input }: { input: { token: string } }) => ({ n: input.token.length });
    const options = { input: { token: secret } };
    expect(() => exportAfter(withHandler({}, { context }), [{}], options)).toThrow('may need event.input.token');
  });

  test('if an event holds an object that cannot be rebuilt', () => {
    const machine = withHandler({ actions: assign({ n: ({ event }) => event.value }) });
    const values = [new URL('https://example.org'), Object.assign(new Error('no'), { code: 7 }), () => 1];
    for (const value of values) expect(() => exportAfter(machine, [{ value }])).toThrow('may need event.value');
  });

  test('if the machine stores data that was truncated or sanitized', () => {
    const machine = withHandler({ actions: assign({ doc: ({ event }) => event.doc }) });
    expect(() => exportAfter(machine, [{ doc: { text: 'x'.repeat(20_000) } }])).toThrow('may need event.doc');
    const sanitize = (value: unknown, kind: string) => (kind === 'event' ? { ...(value as object), doc: '*' } : value);
    expect(() => exportAfter(machine, [{ doc: 'private' }], { sanitize })).toThrow('may need event.doc');
  });

  test.each<[string, object]>([
    ['random numbers', { guard: and([() => Math.random() < 0.5]) }],
    ['the clock', { actions: assign({ at: () => new Date() }) }],
    ['the clock', { actions: enqueueActions(({ enqueue }) => enqueue.assign({ n: Date.now() })) }],
    ['in place', { actions: ({ context }: { context: { n: number } }) => context.n++ }],
    ['its parent', { actions: sendParent({ type: 'hi' }) }],
    ['no implementation', { guard: 'isOpen' }],
    ['no implementation', { guard: { type: 'isOpen' } }],
  ])('if the machine cannot repeat a run (%s)', (reason, handler) => {
    expect(() => exportAfter(withHandler(handler), [{}])).toThrow(new RegExp(`${refusal} .*${reason}`));
  });

  test('if a delay has no implementation', () => {
    const machine = withHandler({}, { after: { patience: '.b' } });
    expect(() => exportAfter(machine, [{}])).toThrow('no implementation');
  });

  test('if the recording does not say what it has left out', () => {
    const steps = stepsOf({ type: '@xstate.actor', atMs: 0, snapshot: snapshotOf('a', {}) }, step('go', 'b'));
    expect(() => generateTest('old', { definition: { initial: 'a' } }, steps)).toThrow('earlier version');
  });

  test('if the first steps are missing, and the machine needs what they started', () => {
    const machine = withHandler({ actions: sendTo('peer', { type: 'hi' }) }, { invoke: { id: 'peer', src: listener } });
    const { actor, recording, exportTest } = record(machine);
    for (const type of ['go', 'go']) actor.send({ type });
    runExportedTest(exportTest(), machine);
    const { definition, steps } = recording();
    expect(() => generateTest('late', { definition }, steps.slice(1))).toThrow('first steps were not recorded');
  });
});

test('a restored actor is replayed from its recorded state, also from a saved trace', () => {
  const machine = withHandler({ actions: assign({ n: ({ context }) => context.n + context.seen.size }) });
  const snapshot = machine.resolveState({ value: 'a', context: { n: 5, seen: new Set([new Date(1)]) } });
  const { actor, recording } = record(machine, { snapshot });
  actor.send({ type: 'go' });
  const { definition, steps } = recording();
  const { envelopes } = parseTrace(serializeTrace({ id: 'a', actor: 'a', definition }, steps));
  const code = generateTest('restored', { definition }, stepsOf(...envelopes));
  expect(code).toContain('toEqual(6)');
  runExportedTest(code, machine);
});

test('a run that finishes or crashes gives a passing test', () => {
  const finishes = withHandler({}, { states: { a: { on: { go: 'b' } }, b: { type: 'final' } } });
  const code = exportAfter(finishes, [{}]);
  runExportedTest(code, finishes);
  expect(() => runExportedTest(code, withHandler({ target: 'b' }))).toThrow('done');
  const crashes = withHandler({ actions: assign({ n: ({ event }) => event.rows.length }) });
  const crashCode = exportAfter(crashes, [{ rows: [1] }, { note: awkwardText }]);
  expect(crashCode).toContain('// This event failed: {"type": "go"');
  runExportedTest(crashCode, crashes);
});
