/**
 * Type tests for the library API. Nothing here runs: `npm run check` fails if a line marked as an error compiles, or if
 * any other line does not.
 */
import { setup } from 'xstate';
import { defineActor } from '../../runtime/core/definition/define.ts';
import { action } from '../../runtime/core/definition/placeholder.ts';
import { defineSupervisor } from '../../runtime/supervisor/defineSupervisor.ts';
import { actor } from '../../runtime/supervisor/tree.ts';
import { createSystem } from '../../runtime/system/createSystem.ts';
import { createVirtualWorld } from '../../runtime/system/libraryWorld.ts';

const machine = setup({
  types: {
    input: {} as { readonly limit: number },
    context: {} as { readonly count: number },
    events: {} as { type: 'count'; by: number } | { type: 'reset' },
  },
}).createMachine({ context: { count: 0 }, initial: 'low', states: { low: {}, high: {} } });

const counter = defineActor({ name: 'counter', machine, input: () => ({ limit: 1 }), effects: () => ({}) });

// ── Valid code compiles, with all types inferred ────────────────────────────

const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [actor(counter)] });
const pool = defineSupervisor({ name: 'pool', strategy: 'dynamic', template: actor(counter) });

export const right = async (): Promise<number> => {
  const system = await createSystem({ tree, world: createVirtualWorld().world });
  const ref = system.actor(counter);
  ref.send({ type: 'count', by: 1 });
  ref.subscribe(({ context }) => context.count.toFixed());
  const { context } = await ref.waitFor(({ value, context: { count } }) => value === 'low' && count > 1);
  const more = await system.startChild(pool, { name: 'more', input: { limit: 2 } });
  more.send({ type: 'reset' });
  const other = await system.startChild(tree, actor(counter, { name: 'other', input: { limit: 3 } }));
  other.send({ type: 'reset' });
  const { outcome, reason } = await system.actor(counter, 'a').request({ type: 'reset' }, { id: undefined });
  if (outcome === 'failed') reason satisfies string;
  // An actor that is addressed only by its ID accepts any event.
  system.actor('counter').send({ type: 'whatever' });
  return context.count;
};

// ── Events and views ────────────────────────────────────────────────────────

export const wrong = async (): Promise<void> => {
  const system = await createSystem({ tree });
  const ref = system.actor(counter);
  // @ts-expect-error the machine has no such event
  ref.send({ type: 'counted' });
  // @ts-expect-error `count` requires `by`
  ref.send({ type: 'count' });
  // @ts-expect-error there is no such field in its context
  ref.subscribe(({ context }) => context.level);
  // @ts-expect-error there is no such state
  await ref.waitFor(({ value }) => value === 'middle');

  // ── Children ──────────────────────────────────────────────────────────────

  // @ts-expect-error the machine's input has a limit
  actor(counter, { input: {} });
  // @ts-expect-error no such restart type
  actor(counter, { restart: 'always' });
  // @ts-expect-error no such isolation
  actor(counter, { isolation: 'fiber' });
  // @ts-expect-error no such remedy
  actor(counter, { failures: [{ codes: ['CRASH'], remedy: 'ignore' }] });
  // @ts-expect-error no such policy
  actor(counter, { mailbox: { overflow: 'dropNewest' } });
  // @ts-expect-error the machine's input has a limit
  await system.startChild(pool, { input: { limit: 'two' } });
  const started = await system.startChild(pool);
  // @ts-expect-error the machine has no such event
  started.send({ type: 'counted' });
};

// ── Between actors ──────────────────────────────────────────────────────────

const greeter = setup({ types: { events: {} as { type: 'greet' } }, actions: { tell: action() } }).createMachine({
  on: { greet: { actions: 'tell' } },
});
export const greets = defineActor({
  name: 'greeter',
  machine: greeter,
  input: () => undefined,
  effects: (world) => ({
    tell: () => {
      void world.actor(counter).send({ type: 'count', by: 1 });
      void world.actor(counter, 'more').send({ type: 'reset' });
      void world.actor('whoever').send({ type: 'whatever', from: world.self.id });
      // @ts-expect-error the machine has no such event
      void world.actor(counter).send({ type: 'counted' });
      // @ts-expect-error `count` requires `by`
      void world.actor(counter).send({ type: 'count' });
    },
  }),
});

// ── Supervisors ─────────────────────────────────────────────────────────────

// @ts-expect-error no such strategy
export const wrongStrategy = defineSupervisor({ name: 'a', strategy: 'one_for_some', children: [] });
// @ts-expect-error a definition must be wrapped in `actor()` to be a child
export const wrongChild = defineSupervisor({ name: 'a', strategy: 'one_for_one', children: [counter] });
// @ts-expect-error `tree` is required
export const noTree = () => createSystem({ name: 'a' });
