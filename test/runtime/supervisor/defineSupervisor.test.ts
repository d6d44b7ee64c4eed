/** Tests that an invalid tree causes one error that lists every problem with its path. */
import { expect, test } from 'vitest';
import { setup } from 'xstate';
import {
  actor,
  createSystem,
  DefinitionError,
  defineActor,
  defineSupervisor,
  program,
  supervisor,
} from '../../../index.ts';

const machine = setup({ types: { events: {} as { type: 'go' } } }).createMachine({
  initial: 'idle',
  states: { idle: { on: { go: 'busy' } }, busy: {} },
});
const inline = defineActor({ name: 'inline', machine, input: () => undefined, effects: () => ({}) });
const anywhere = defineActor({ ...inline, name: 'anywhere', module: import.meta.url });
const proc = program({ name: 'proc', start: () => ({}) as never });

/** Returns the faults of the DefinitionError that `define` throws, as strings. */
const faultsOf = (define: () => unknown): readonly string[] => {
  try {
    define();
  } catch (error) {
    expect(error).toBeInstanceOf(DefinitionError);
    return (error as DefinitionError).faults.map(({ path, message }) => `${path} ${message}`);
  }
  return [];
};

const child = (options: object) => faultsOf(() => define([actor(anywhere, options)], { autoShutdown: 'any' }));
const define = (children: readonly unknown[], options: object = {}) =>
  defineSupervisor({ name: 'app', strategy: 'one_for_one', ...options, children: children as never });

test('all faults are reported together with their paths, including those in nested supervisors', () => {
  const inner = {
    kind: 'supervisor',
    definition: { name: 'inner', strategy: 'one_for_some', intensity: 1.5, periodMs: 0, children: [actor(inline)] },
    options: { shutdown: -1 },
  };
  expect(faultsOf(() => define([actor(inline), inner, actor(inline, { name: '' })], { intensity: -1 }))).toEqual([
    'intensity must be a whole number, 0 or more',
    'children[1].strategy must be one of one_for_one, one_for_all, rest_for_one, dynamic',
    'children[1].intensity must be a whole number, 0 or more',
    'children[1].periodMs must be positive',
    "children[1].shutdown must be 'kill', 'infinity' or milliseconds ≥ 0",
    'children[2].name must be 1 to 128 letters, digits or - _ :',
    "children[1].children[0] has the name 'inline', which is already used by children[0]",
  ]);
});

test('the error has a one-line message and exposes the faults as data', () => {
  const error = new DefinitionError('a', 'b', 'is wrong');
  expect([error.message, error.code, error.faults]).toEqual([
    'a: b is wrong',
    'DEFINITION_INVALID',
    [{ path: 'b', message: 'is wrong' }],
  ]);
});

const wrong: readonly (readonly [string, object])[] = [
  ['children[0].restart must be one of permanent, transient, temporary', { restart: 'always' }],
  ['children[0].isolation must be one of inline, thread, process', { isolation: 'fiber' }],
  ['children[0].promoteAfter must be a whole number, 1 or more', { promoteAfter: 0 }],
  ['children[0].mailbox.capacity must be a whole number, 1 or more', { mailbox: { capacity: 0 } }],
  ['children[0].mailbox.overflow must be one of reject, dropOldest, backpressure', { mailbox: { overflow: 'no' } }],
  ['children[0].heapMb must be a whole number, 1 or more', { heapMb: 0.5 }],
  ['children[0].hungAfterMs must be above 200: a shorter delay only means a busy event loop', { hungAfterMs: 200 }],
  ['children[0].significant must be false: a permanent child is always restarted', { significant: true }],
  ['children[0].significant must be true or false', { significant: 'yes' }],
  ['children[0].failures must be a list of rules', { failures: {} }],
  [
    'children[0].failures[0].remedy must be one of restart, resume, stop, escalate',
    { failures: [{ remedy: 'ignore' }] },
  ],
  ['children[0].failures[0].codes must be a list of strings', { failures: [{ codes: 'A', remedy: 'stop' }] }],
  [
    "children[0].failures[0].states 'gone' is not a state of its machine",
    { failures: [{ states: ['gone'], remedy: 'stop' }] },
  ],
  [
    "children[0].failures[0].events 'stop' is not an event of its machine",
    { failures: [{ events: ['stop'], remedy: 'stop' }] },
  ],
  [
    'children[0].failures[0].reasons must be one of normal, shutdown, killed, error, timeout, hung, outOfMemory',
    { failures: [{ reasons: ['bored'], remedy: 'stop' }] },
  ],
];
test.each(wrong)('%s', (fault, options) => {
  expect(child(options)).toEqual([fault]);
});

test('valid options are accepted', () => {
  expect(
    child({
      name: 'w-1',
      restart: 'transient',
      shutdown: 'kill',
      significant: true,
      isolation: 'process',
      promoteAfter: 3,
      backoff: { minMs: 0 },
      mailbox: { overflow: 'backpressure' },
      failures: [
        { states: ['idle', 'busy.deep'], events: ['go', '', 'xstate.init'], remedy: 'resume' },
        { remedy: 'stop' },
      ],
    }),
  ).toEqual([]);
});

test('combinations that OTP rejects are rejected', () => {
  const significant = actor(inline, { significant: true, restart: 'transient' });
  expect(faultsOf(() => define([significant]))).toEqual([
    'children[0].significant needs a supervisor with autoShutdown `any` or `all`',
  ]);
  expect(faultsOf(() => define([], { strategy: 'dynamic', autoShutdown: 'any', template: significant }))).toEqual([
    'autoShutdown must be never: dynamic children cannot be significant',
    'template.significant must be false: a dynamic child cannot be significant',
  ]);
  expect(faultsOf(() => define([actor(inline)], { strategy: 'dynamic' }))).toEqual([
    'children must be empty: dynamic children are added later',
  ]);
  expect(faultsOf(() => define([], { template: actor(inline) }))).toEqual(['template is for dynamic supervisors only']);
});

test('isolation is allowed only for actors that have a `module`', () => {
  const where = /module is missing/;
  expect(faultsOf(() => define([actor(inline, { isolation: 'thread' })]))).toEqual([expect.stringMatching(where)]);
  expect(faultsOf(() => define([actor(inline, { promoteAfter: 2 })]))).toEqual([expect.stringMatching(where)]);
  expect(faultsOf(() => define([supervisor(define([], { name: 'in' }), { isolation: 'thread' })]))).toHaveLength(1);
  expect(faultsOf(() => define([{ ...proc, options: { isolation: 'process' } }]))).toHaveLength(1);
});

test('an invalid child or a missing machine is reported instead of causing a TypeError', () => {
  expect(faultsOf(() => define([undefined, {}, inline]))).toEqual(
    [0, 1, 2].map((at) => `children[${at}] must be created with actor(), keyed(), supervisor() or a similar function`),
  );
  expect(faultsOf(() => define([actor(machine as never)]))).toEqual([
    'children[0] contains a bare machine: wrap it in defineActor({ name, machine })',
  ]);
  expect(faultsOf(() => define([{ kind: 'actor', definition: { name: 'a' }, options: {} }]))).toEqual([
    'children[0].machine is missing: setup(…).createMachine(…)',
  ]);
  expect(faultsOf(() => defineActor({ ...inline, machine: undefined as never }))).toEqual([
    'machine is missing: setup(…).createMachine(…)',
  ]);
  expect(faultsOf(() => defineActor({ machine } as never))).toEqual(['name must be 1 to 128 letters, digits or - _ :']);
});

test.each(['nats://127.0.0.1:1', {}, null])('createSystem explains that `nats: %j` has no servers', async (nats) => {
  await expect(createSystem({ tree: define([]), nats: nats as never })).rejects.toMatchObject({
    code: 'BUS_OPTION_INVALID',
    details: { field: 'nats.servers' },
  });
});

test('createSystem validates a tree that was not created by `defineSupervisor`', async () => {
  const tree = { name: 'app', strategy: 'no', intensity: 1, periodMs: 1, autoShutdown: 'never', children: [] };
  await expect(createSystem({ tree: tree as never })).rejects.toThrow('strategy must be one of');
  await expect(createSystem({} as never)).rejects.toThrow('children must be a list');
});
