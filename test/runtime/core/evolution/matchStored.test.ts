/** Changes to a machine either continue correctly or leave the stored state for a rollback. */
import { describe, expect, test } from 'vitest';
import { type AnyStateMachine, assign, createMachine, fromPromise, raise, sendTo, setup, spawnChild } from 'xstate';
import { type ActorWorld, defineActor, type PersistedState, task } from '../../../../index.ts';
import { fieldsSignatureOf } from '../../../../runtime/core/evolution/initialContext.ts';
import { matchFinalState, matchStoredState } from '../../../../runtime/core/evolution/matchStored.ts';
import { signatureOf } from '../../../../runtime/core/evolution/signature.ts';
import { kinds, restartable } from '../../../support/durable/restarts.ts';
import { testWorld } from '../../../support/runtime/runtime.ts';

const endless = fromPromise(() => new Promise(() => {}));

/** A plan that enters the state `name` on the event `start`. */
const plan = (state: object, { name = 'active', context = {} as unknown, actors = {} } = {}): AnyStateMachine =>
  setup({ actors: { watch: endless, audit: endless, ...actors } }).createMachine({
    id: 'plan',
    context,
    initial: 'new',
    states: { new: { on: { start: name } }, [name]: state, renewed: {}, blocked: {} },
  } as never) as unknown as AnyStateMachine;

const storedOf = (parts: Partial<PersistedState>) => ({
  version: 1,
  state: { value: 'active', context: {}, history: {}, delayed: [], invoked: [], ...parts },
});
const timerOf = (id: string) => ({ id, event: { type: id }, delayMs: 1_000, dueMs: 0, leftMs: 1_000 });
const match = (machine: AnyStateMachine, parts: Partial<PersistedState>) =>
  matchStoredState({ machine, durable: { version: 1 } }, storedOf(parts));

describe.each(kinds)('a %s actor', (kind) => {
  test('keeps each timer with its transition when the delays shift', async () => {
    const it = await restartable(kind, plan({ after: { 1000: {}, 3000: 'renewed' } }));
    await it.send('start');
    await it.run.clock.advance(1_500);
    await it.restart({ machine: plan({ after: { 3000: {}, 9000: 'renewed' } }) });
    await it.run.clock.advance(3_000);
    expect((await it.view()).value).toBe('renewed');
  });

  test('refuses a new invoke, and continues after a rollback', async () => {
    const after = { 3000: 'renewed' };
    const it = await restartable(kind, plan({ after }));
    await it.send('start');
    const deployed = it.restart({ machine: plan({ after, invoke: { src: 'watch' } }) });
    const [result] = await Promise.allSettled([deployed.then(() => it.ref().snapshot())]);
    expect(result).toMatchObject({ reason: { message: expect.stringContaining("the invoke 'watch'") } });
    await it.restart();
    await it.run.clock.advance(3_000);
    expect((await it.view()).value).toBe('renewed');
  });

  test('is migrated when it is read after it has finished', async () => {
    const it = await restartable(kind, plan({ type: 'final' }, { context: { euros: 2 } }));
    await it.send('start');
    const migrate = (old: PersistedState) => ({
      ...old,
      context: { cents: 100 * (old.context as { euros: number }).euros },
    });
    await it.restart({
      machine: plan({ type: 'final' }, { name: 'paid', context: { cents: 0, credit: 5 } }),
      changes: { durable: { version: 2, migrate, renamed: { active: 'paid' } } },
    });
    expect(await it.view()).toMatchObject({ status: 'done', value: 'paid', context: { cents: 200, credit: 5 } });
  });
});

test.each([
  ['a removed timer', { after: { 9000: 'renewed' } }, {}, 'matches no `after`'],
  [
    'a replaced timer among two',
    { after: { 8000: {}, 9000: 'renewed' } },
    { after: { 8000: {}, 7000: 'blocked' } },
    'matches no',
  ],
  ['a replaced only timer', { after: { 4000: {} } }, { after: { 90000: 'blocked' } }, 'matches no'],
  [
    'a replaced inline task',
    { invoke: { src: endless, onDone: 'renewed' } },
    { invoke: { src: endless, onDone: 'blocked' } },
    'matches no `invoke`',
  ],
  ['a renamed assigned field', { entry: assign({ total: 1 }) }, { entry: assign({ sum: 1 }) }, "may replace 'total'"],
  ['another logic', { invoke: { src: 'watch' } }, { invoke: { src: 'audit' } }, 'matches no `invoke`'],
  [
    'another use of the same logic',
    { invoke: { id: 'fee', src: 'watch', input: 'fee', onDone: 'renewed' } },
    { invoke: { id: 'deposit', src: 'watch', input: 'deposit', onDone: 'blocked' } },
    'matches no `invoke`',
  ],
  ['a state that became final', {}, { type: 'final' }, 'is now final'],
  [
    'a renamed delayed event',
    { entry: raise({ type: 'due' }, { delay: 9_000 }), on: { due: {} } },
    {},
    'no longer handled',
  ],
])('%s makes a keyed actor unreadable', async (_, before, after, why) => {
  const it = await restartable('keyed', plan(before));
  await it.send('start');
  await it.restart({ machine: plan(after) });
  expect((await it.settled(it.system().keys(it.definition(), { status: 'unreadable' }))).total).toBe(1);
  await expect(it.view()).rejects.toThrow(why);
});

test('a migration starts one new timer and skips another', async () => {
  const it = await restartable('durable', plan({}));
  await it.send('start');
  const added = { delayed: [timerOf('xstate.after.1000.plan.active')], spent: [{ id: 'xstate.after.5.plan.active' }] };
  const durable = { version: 2, migrate: (old: PersistedState) => ({ ...old, ...added }) };
  await it.restart({ machine: plan({ after: { 5: 'blocked', 1000: 'renewed' } }), changes: { durable } });
  await it.run.clock.advance(1_000);
  expect((await it.view()).value).toBe('renewed');
});

describe.each(kinds)("a migration of a task's input in a %s actor", (kind) => {
  const migrateTask = async (change: (child: PersistedState['invoked'][number]) => object) => {
    const inputs: unknown[] = [];
    const watch = fromPromise(({ input }) => new Promise(() => inputs.push(input)));
    const createPlan = () => plan({ invoke: { src: 'watch', input: 'euros' } }, { actors: { watch } });
    const restore = { idempotent: true } as const;
    const it = await restartable(kind, createPlan(), { restore });
    await it.send('start');
    const migrate = (old: PersistedState) => ({ ...old, invoked: old.invoked.map(change) }) as PersistedState;
    await it.restart({ machine: createPlan(), changes: { restore, durable: { version: 2, migrate } } });
    await it.run.clock.advance(5_000);
    return { inputs, warnings: it.run.logged('state_mismatch').map(({ fields }) => fields?.why) };
  };

  test('logs a warning if the input is beside the snapshot', async () => {
    expect(await migrateTask((child) => ({ ...child, input: 'cents' }))).toEqual({
      inputs: ['euros', 'euros'],
      warnings: [expect.stringMatching(/`input` of the child 'watch'.*`snapshot.input`/)],
    });
  });

  test('takes effect in a snapshot that has no other field', async () => {
    expect(await migrateTask((child) => ({ ...child, snapshot: { input: 'cents' } }))).toEqual({
      inputs: ['euros', 'cents'],
      warnings: [],
    });
  });
});

/** The changes of a deployment that starts from scratch if it cannot read the state. */
const restarting = (version = 1) => ({ durable: { version, unreadable: 'restart' } }) as const;

test('a rollback resumes from the state that a faulty version has set aside', async () => {
  const it = await restartable('durable', plan({ entry: assign({ isOriginal: true }) }));
  await it.send('start');
  await it.restart({ machine: plan({}, { name: 'running' }), changes: restarting() });
  await it.send('start');
  await it.restart();
  expect(await it.view()).toMatchObject({ value: 'active', context: { isOriginal: true } });
});

describe.each(['durable', 'singleton'] as const)('a %s actor whose state was removed', (kind) => {
  const original = { value: 'active', context: { isOriginal: true } };
  const started = async () => {
    const it = await restartable(kind, plan({ entry: assign({ isOriginal: true }) }));
    await it.send('start');
    return it;
  };

  test('resumes in a rollback, even after two faulty deployments', async () => {
    const it = await started();
    await it.restart({ machine: plan({}, { name: 'running' }), changes: restarting() });
    await it.send('start');
    await it.restart({ machine: plan({}, { name: 'live' }), changes: restarting() });
    await it.restart();
    await it.restart();
    expect(await it.view()).toMatchObject(original);
  });

  test('is migrated by the corrected version that follows a rollback', async () => {
    const it = await started();
    const machine = plan({}, { name: 'running' });
    for (let attempt = 0; attempt < 2; attempt++) {
      await it.restart({ machine, changes: restarting(2) });
      await it.restart();
    }
    await it.restart({ machine, changes: { durable: { version: 2, renamed: { active: 'running' } } } });
    expect(await it.view()).toMatchObject({ ...original, value: 'running' });
  });

  test('keeps its newer state if the old one returns much later', async () => {
    const it = await started();
    await it.restart({ machine: plan({}, { name: 'running' }), changes: restarting() });
    await it.restart({ downMs: 8 * 24 * 3_600_000 });
    expect([(await it.view()).value, it.run.logged('state_recoverable').length]).toEqual(['new', 1]);
  });
});

test('removing the only history state needs no migration', () => {
  const stored = { history: { 'plan.last': ['plan.new'] }, fields: fieldsSignatureOf(plan({})) };
  expect(match(plan({}), stored).findings).toEqual([]);
});

test.each([
  [
    'a final substate',
    { initial: 'a', states: { a: { type: 'final' } }, onDone: 'renewed' },
    { active: 'a' },
    'onDone',
  ],
  ['an enabled `always`', { always: { guard: () => true, target: 'renewed' } }, 'active', 'always'],
  ['a new `spawnChild`', { entry: spawnChild('watch') }, 'active', "spawns the child 'watch'"],
  ['a new `spawn`', { entry: assign({ ref: ({ spawn }) => spawn('watch' as never) }) }, 'active', 'spawns the child'],
])('%s fails the check', (_, state, value, why) => {
  const { findings } = match(plan(state), { value, fields: fieldsSignatureOf(plan({})), outline: ' ' });
  expect(findings).toEqual([{ severity: 'stalled', why: expect.stringContaining(why) }]);
});

describe('a check of a stored actor', () => {
  const actors = { quick: createMachine({ initial: 'sent', states: { sent: { type: 'final' } } }) };
  const findingsAfterEdit = async (before: object, after: object, context?: unknown) => {
    const it = await restartable('durable', plan(before, { actors, context }));
    await it.send('start');
    await it.run.clock.advance(100);
    const stored = it.run.world.store.get('actor.node-1/it') as never;
    return matchStoredState({ machine: plan(after, { actors, context }), durable: { version: 1 } }, stored).findings;
  };
  const due = { type: 'due' };
  const on = { due: 'blocked' };
  const spawnInto = (field: string) => assign({ [field]: ({ spawn }) => spawn('watch' as never) });
  const quick = { id: 'send', src: 'quick' };

  test.each([
    ['a new delayed `raise`', {}, { entry: raise(due, { delay: 300 }), on }, "delayed event 'due'"],
    [
      'a new delayed `sendTo`',
      {},
      { entry: sendTo(({ self }) => self, due, { delay: 300 }), on },
      "delayed event 'due'",
    ],
    ['a new `raise` that leaves the state', {}, { entry: raise(due), on }, "raises the event 'due'"],
    [
      'an `onDone` of a finished invoke',
      { invoke: quick },
      { invoke: { ...quick, onDone: 'renewed' } },
      'already ended',
    ],
    [
      'a target for the `onDone` of a finished invoke',
      { invoke: { ...quick, onDone: { actions: () => {} } } },
      { invoke: { ...quick, onDone: 'renewed' } },
      'already ended',
    ],
    ['a target for a timer that has fired', { after: { 10: {} } }, { after: { 10: 'renewed' } }, 'already ended'],
    ['a second child without an id', { entry: spawnInto('a') }, { entry: [spawnInto('a'), spawnInto('b')] }, 'spawns'],
    [
      'an enabled `always` that only assigns',
      {},
      { always: { guard: ({ context }: { context: object }) => !('n' in context), actions: assign({ n: 1 }) } },
      'set `context`',
    ],
  ])('fails for %s', async (_, before, after, why) => {
    expect(await findingsAfterEdit(before, after)).toEqual([
      { severity: 'stalled', why: expect.stringContaining(why) },
    ]);
  });

  test.each([10, 9_000])('accepts a new delay for an event that was raised with a delay of %i ms', async (delay) => {
    const stateWith = (delay: number) => ({ entry: raise(due, { delay }), on: { due: {} } });
    expect(await findingsAfterEdit(stateWith(delay), stateWith(20_000))).toEqual([]);
  });

  test('accepts a field that the context function sets only for some inputs', async () => {
    const context = ({ input }: { input: unknown }) => (input === undefined ? { trialDays: 7 } : { seats: 3 });
    expect(await findingsAfterEdit({}, {}, context)).toEqual([]);
  });

  test('advises no migration for an unchanged guard that has become true', async () => {
    let evaluatesTo = false;
    const state = { always: { guard: () => evaluatesTo, target: 'renewed' } };
    const it = await restartable('durable', plan(state));
    await it.send('start');
    evaluatesTo = true;
    const stored = it.run.world.store.get('actor.node-1/it') as never;
    expect(matchStoredState({ machine: plan(state), durable: { version: 1 } }, stored).findings).toEqual([
      { severity: 'warning', why: expect.not.stringContaining('migrate') },
    ]);
  });
});

test('a stored field that no `assign` function sets any more causes a warning', () => {
  const stored = { context: { total: 1 }, fields: fieldsSignatureOf(plan({})), outline: ' ' };
  const findingsFor = (name: string) => match(plan({ exit: assign(() => ({ [name]: 1 })) }), stored).findings;
  expect(findingsFor('total')).toEqual([]);
  expect(findingsFor('sum')).toEqual([{ severity: 'warning', why: expect.stringContaining("field 'total'") }]);
});

test('inline work that release 0.6 signed by its source text needs no migration', () => {
  const state = { after: { 1000: { actions: () => {} } }, invoke: { src: endless, onDone: { actions: () => {} } } };
  const origin = 'aaaabbbbactive';
  const { findings } = match(plan(state), {
    fields: fieldsSignatureOf(plan({})),
    delayed: [{ ...timerOf('xstate.after.1000.plan.active'), origin: `${signatureOf('1000')}bbbbactive` }],
    invoked: [{ id: '0.plan.active', source: 'xstate.invoke.0.plan.active', origin }],
  });
  expect(findings).toEqual([]);
});

const movedTask = { id: '0.plan.paying', source: 'charge' };

test.each([
  ['`renamed`', { renamed: { active: 'paying' } }],
  [
    'a migration',
    { migrate: (old: PersistedState) => ({ ...old, value: 'paying', invoked: [{ ...old.invoked[0], ...movedTask }] }) },
  ],
  [
    'a migration that rebuilds the task',
    { migrate: (old: PersistedState) => ({ ...old, value: 'paying', invoked: [movedTask] }) },
  ],
])('a task keeps its idempotency key through %s, and through later restarts', async (_, durable) => {
  const keys: string[] = [];
  const effects = (world: ActorWorld) => ({
    charge: async () => {
      keys.push(await world.idempotencyKey());
      await new Promise(() => {});
    },
  });
  const restore = { idempotent: ['charge'] };
  const machineOf = (name: string) => plan({ invoke: { src: 'charge' } }, { name, actors: { charge: task() } });
  const it = await restartable('keyed', machineOf('active'), { effects, restore });
  await it.send('start');
  const release = { machine: machineOf('paying'), changes: { effects, restore, durable: { version: 2, ...durable } } };
  await it.restart(release);
  await it.restart(release);
  expect(keys).toEqual(Array(3).fill(keys[0]));
});

test.each([
  [{ old: 'gone' }, 'not the full path of a state'],
  [{ new: 'active' }, 'is still a state'],
  [{ 'child/old': 'active' }, 'name or id of a child machine'],
])('the declaration %o is rejected', (renamed, message) => {
  expect(() => defineActor({ name: 'plan', machine: plan({}), durable: { version: 1, renamed } })).toThrow(message);
});

describe('a new context field', () => {
  type Args = { input: { id: string; tier: string } };
  const stored = { context: { id: 'a' }, fields: fieldsSignatureOf(createMachine({ context: { id: '' } })) };

  test.each([
    ['in an object', { id: '', credit: 5 }],
    ['in a function without input', () => ({ id: '', credit: Math.max(5, 1) })],
    ['that is a literal next to the input', ({ input }: Args) => ({ id: input.id, credit: 5 })],
    ['that is computed from constants', ({ input }: Args) => ({ id: input.id, credit: 10 / 2 })],
    ['next to a computed field', ({ input }: Args) => ({ id: `order ${input.id}`, credit: 5 })],
  ])('%s gets its initial value', (_, context) => {
    expect(match(plan({}, { context }), stored).state?.context).toEqual({ id: 'a', credit: 5 });
  });

  test.each([
    ['may replace', { name: '' }, 'ambiguous'],
    ['may depend on the input', ({ input }: Args) => ({ id: '', credit: input.tier === 'pro' ? 9 : 5 }), 'ambiguous'],
    ['may depend on the input', ({ input }: Args) => ({ id: '', ...(input.tier && { credit: 5 }) }), 'ambiguous'],
    ['may depend on the input', ({ input: { id } }: Args) => ({ id, credit: id === 'a' ? 9 : 5 }), 'ambiguous'],
    ['new fields cannot be found', ({ input }: Args) => ({ url: new URL(input.id).href }), 'warning'],
  ])('that %s is reported', (why, context, severity) => {
    expect(match(plan({}, { context }), stored).findings).toContainEqual({
      severity,
      why: expect.stringContaining(why),
    });
  });

  test('is told apart from an optional field and an assigned one', () => {
    const before = ({ input }: Args) => ({ ...(input.tier && { tier: input.tier }) });
    const after = ({ input }: Args) => ({ ...(input.tier && { tier: input.tier }), credit: 5 });
    const parts = { context: { note: 'a' }, fields: fieldsSignatureOf(plan({}, { context: before })) };
    expect(match(plan({}, { context: after }), parts).state?.context).toEqual({ note: 'a', credit: 5 });
  });

  test('comes from the real input if the definition has unstored fields', async () => {
    const changes = { input: () => 5, durable: { version: 1, except: ['client'] } };
    const it = await restartable('durable', plan({}, { context: () => ({ client: 1 }) }), changes);
    await it.restart({ machine: plan({}, { context: ({ input }: Args) => ({ client: 1, credit: input }) }) });
    expect((await it.view()).context).toEqual({ client: 1, credit: 5 });
  });
});

describe('a state of release 0.5', () => {
  const delayed = [timerOf('xstate.after.1000.plan.active')];
  const invoked = [{ id: '0.plan.active', source: 'watch' }];

  test('is refused if its timer would be lost', () => {
    expect(match(plan({ after: { 2000: 'renewed' } }), { delayed }).state).toBeUndefined();
  });

  test('carries over its timer and a moved invoke', () => {
    const machine = plan({ after: { 1000: 'renewed' }, invoke: [{ src: 'audit' }, { src: 'watch' }] });
    expect(match(machine, { delayed, invoked }).state).toMatchObject({
      delayed: [{ event: { type: 'xstate.after.1000.plan.active' } }],
      invoked: [{ id: '1.plan.active' }],
    });
  });

  test.each([
    ['a timer that may have fired', plan({ after: { 5: {} } }), {}, []],
    ['a new timer', plan({ after: { 5: 'renewed' } }), {}, ['stalled']],
    ['a removed timer and invoke', plan({}), { delayed, invoked }, ['warning', 'warning']],
    ['a field that it may have cleared', plan({}, { context: { coupon: 'WELCOME' } }), {}, ['warning']],
  ])('resumes unchanged despite %s', (_, machine, parts, severities) => {
    const { state, findings } = match(machine, parts);
    expect(state).toEqual({ ...storedOf(parts).state, finished: [] });
    expect(findings.map(({ severity }) => severity)).toEqual(severities);
  });

  test('keeps a removed invoke apart from the one that takes its id', () => {
    const both = [...invoked, { id: '1.plan.active', source: 'audit' }];
    const { state } = match(plan({ invoke: { src: 'audit' } }), { invoked: both });
    expect(state?.invoked.map(({ id }) => id)).toEqual(['removed.0.plan.active', '0.plan.active']);
  });

  test.each([{ type: 'final' }, { after: { 5: 'renewed' } }, { invoke: { src: 'watch', onDone: 'renewed' } }])(
    'stays readable through later restarts after its state has gained %o',
    async (state) => {
      const run = testWorld();
      run.world.store.put('actor.node-1/it', storedOf({}) as never);
      const it = await restartable('durable', plan(state), {}, {}, run);
      await it.restart();
      expect((await it.view()).value).toBe('active');
    },
  );

  test('stays readable with a timer that matches nothing, which becomes a dead letter', async () => {
    const run = testWorld();
    run.world.store.put('actor.node-1/it', storedOf({ delayed }) as never);
    const it = await restartable('durable', plan({}), { restore: { delays: { '*': 'restart' } } }, {}, run);
    await it.restart();
    await run.clock.advance(1_000);
    expect([await it.deadLetters(), run.logged('state_mismatch').length]).toEqual([[delayed[0]?.event], 1]);
  });

  test('is migrated after it has finished only if its state is gone', () => {
    const migrate = (old: PersistedState) => ({ ...old, value: 'renewed' });
    const definition = { machine: plan({}), durable: { version: 2, migrate } };
    const values = ['blocked', 'gone'].map((value) => matchFinalState(definition, { value, context: {} }).state.value);
    expect(values).toEqual(['blocked', 'renewed']);
  });
});
