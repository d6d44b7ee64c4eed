/** Tests that removed children leak nothing: every table returns to its earlier size. */

import { queryObjects } from 'node:v8';
import { expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { type AnyDefinition, activity, actor, defineActor, defineSupervisor, every } from '../../../index.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import { Instance } from '../../../runtime/core/instance/instance.ts';
import { Scope } from '../../../runtime/core/instance/scope.ts';
import { externalEnvelope } from '../../../runtime/core/messaging/envelope.ts';
import { Mailbox } from '../../../runtime/core/messaging/mailbox.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';
import { Child, Incarnation } from '../../../runtime/supervisor/child.ts';
import { Directory } from '../../../runtime/supervisor/directory.ts';
import { RunningSupervisor } from '../../../runtime/supervisor/supervisor.ts';
import { countChildren } from '../../../runtime/supervisor/views.ts';
import { ActivityBoard, board, stringsMax } from '../../../runtime/watchdog/activityBoard.ts';
import { MemoStore } from '../../../runtime/world/memory.ts';
import { testWorld } from '../../support/runtime/runtime.ts';

const machine = setup({
  types: { context: {} as { readonly count: number } },
  actions: { add: assign({ count: ({ context }) => context.count + 1 }) },
  actors: { tick: activity() },
}).createMachine({
  context: { count: 0 },
  initial: 'on',
  states: { on: { invoke: { src: 'tick' }, on: { count: { actions: 'add' } }, after: { 60000: 'off' } }, off: {} },
});
const worker = defineActor({
  name: 'worker',
  machine,
  input: () => undefined,
  effects: ({ clock }) => ({ tick: (_input, signal) => every(clock, 1_000, () => {}, signal) }),
  receives: () => ({ 'election.heartbeat': () => undefined }),
});

/** A minimal actor that is cheap to start many times. */
const plain = defineActor({
  name: 'plain',
  machine: setup({}).createMachine({ on: { count: {} } }),
  input: () => undefined,
  effects: () => ({}),
});

const boom = new Error('boom');
const childCount = 4_000;
/** The number of activity board slots left for the children, which forces slots to be reused. */
const freeSlots = childCount / 2;

test('4,000 dynamic children that crash or stop leak nothing', {
  tags: 'slow',
  timeout: 120_000,
}, async () => {
  const world = testWorld();
  const runtime = {
    ...world.world,
    log: silentLog,
    facts: world.facts,
    memory: new MemoStore(),
    observerOf: () => undefined,
  };
  const directory = new Directory<Child>(runtime, (name) => `node-1/${name}`);
  const tree = defineSupervisor({ name: 'pool', strategy: 'dynamic' });
  const pool = new RunningSupervisor(tree, 'pool', runtime, { started() {}, exited() {} }, directory);
  pool.start();
  const churn = (definition: AnyDefinition, from: number, to: number): void => {
    for (let n = from; n < to; n++) {
      const name = `worker-${n}`;
      pool.add(actor(definition, { name, restart: 'temporary' }));
      const child = directory.children.get(`node-1/${name}`);
      child?.mailbox.post(externalEnvelope({ type: 'count' }));
      if (n % 2 === 0) pool.command('command.stop', name);
      else child?.current?.crash(boom);
      child?.mailbox.post(externalEnvelope({ type: 'late' }));
    }
  };
  const sizes = () => ({
    children: countChildren(pool.state),
    directory: directory.children.size,
    timers: world.pending(),
    facts: world.facts.entries().length,
    keys: world.world.store.keys('').length,
    series: world.world.metrics.families().map(({ name, series }) => [name, series.length]),
    letters: directory.deadLetters.list({ limit: 10_000 }).letters.length,
    live: [Child, Incarnation, Instance, Mailbox, Scope].map((one) => queryObjects(one, { format: 'count' })),
  });
  // Other tests may have left entries on this thread's board.
  const held = Array.from({ length: stringsMax }, (_, n) => board.allocateString(`other-${n}`)).filter(
    (number) => number !== 0,
  );
  const others = held.slice(freeSlots);
  for (const number of held.slice(0, freeSlots)) board.releaseString(number);
  const [some, more] = [anyDefinition(worker), anyDefinition(plain)];
  churn(some, 0, 500);
  churn(more, 500, 1_000);
  const before = sizes();
  churn(some, 1_000, 2_000);
  churn(more, 2_000, childCount);
  const { live, ...after } = sizes();
  expect({ ...after, live: before.live }).toEqual(before);
  // The count may be lower if another test's objects were collected in the meantime.
  for (const [kind, count] of live.entries()) expect(count).toBeLessThanOrEqual(before.live[kind] ?? 0);
  expect(before).toMatchObject({ children: { specs: 0, active: 0 }, directory: 0, timers: 0 });
  expect(directory.deadLetters.list().total).toBeGreaterThanOrEqual(childCount);

  // A new child still gets a slot on the board.
  pool.add(actor(worker, { name: 'newcomer' }));
  const number = board.allocateString('node-1/newcomer');
  board.beginDispatch(number, board.intern('on'));
  expect(new ActivityBoard(board.shared).activity()).toMatchObject({ actor: 'node-1/newcomer', state: 'on' });
  board.endDispatch();
  for (const one of [number, ...others]) board.releaseString(one);
  pool.stop();
});

test('the activity board reuses released slots, but not held or interned ones', () => {
  const full = new ActivityBoard();
  const event = full.intern('event');
  const kept = full.allocateString('kept');
  const first = full.allocateString('gone-1');
  for (let n = 2; n <= stringsMax - 2; n++) full.allocateString(`gone-${n}`);
  expect([full.allocateString('one too many'), full.intern('another')]).toEqual([0, 0]);
  full.releaseString(0);
  full.releaseString(first);
  expect(full.allocateString('gone-1')).toBe(first);
  full.releaseString(first);
  expect(
    full.allocateString('newcomer with an id that is much longer than any id can be, so long that it is cut'),
  ).toBe(first);
  full.beginDispatch(first, kept);
  full.setCurrentEvent('event');
  expect(new ActivityBoard(full.shared).activity()).toEqual({
    actor: 'newcomer with an id that is much longer than any id can be, so long that',
    state: 'kept',
    event: 'event',
  });
  expect(event).toBe(full.intern('event'));
});
