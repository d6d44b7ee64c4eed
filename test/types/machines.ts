/**
 * Type tests showing that plain XState machines compile unchanged, and that names referring to their parts are checked.
 */
import { type AnyStateMachine, createMachine, fromCallback, fromPromise, setup } from 'xstate';
import { type ActorDefinition, defineActor } from '../../runtime/core/definition/define.ts';
import { task } from '../../runtime/core/definition/placeholder.ts';
import type { View } from '../../runtime/core/machine/view.ts';
import type { ActorSystem } from '../../runtime/system/actorSystem.ts';

const load = fromPromise(async () => 1);
const child = setup({
  types: { events: {} as { type: 'go' } },
  actors: { ship: load },
  delays: { grace: 1 },
}).createMachine({ invoke: { src: 'ship' } });
const machine = setup({
  types: {
    context: {} as { readonly id: string },
    input: {} as string,
    events: {} as { type: 'pay' } | { type: 'remind' },
    tags: {} as 'busy' | 'settled',
    output: {} as { readonly total: number },
  },
  actors: { load, child, ticker: fromCallback(() => {}) },
  delays: { timeout: 1 },
}).createMachine({
  context: ({ input }) => ({ id: input }),
  initial: 'open',
  states: { open: {}, paying: { initial: 'card', states: { card: {} } }, paid: { type: 'final' } },
  output: { total: 1 },
});
const mixed = setup({ actors: { child, load, charge: task<string, number>() } }).createMachine({});
declare const text: string;

// ── Effects are needed only for placeholders ────────────────────────────────

export const untyped = defineActor({ name: 'a', machine: createMachine({ initial: 'idle', states: { idle: {} } }) });
export const order = defineActor({ name: 'a', machine, input: (_world, key) => key });
defineActor({ name: 'a', machine: mixed, effects: (_world, key) => ({ charge: async (sum) => key.repeat(sum) }) });
defineActor({ name: 'a', machine: machine as AnyStateMachine });
defineActor<typeof machine>({ name: 'a', machine, input: () => 'id' });
// @ts-expect-error `charge` is a placeholder
defineActor({ name: 'a', machine: mixed });
// @ts-expect-error `charge` is a placeholder
defineActor({ name: 'a', machine: mixed, effects: () => ({}) });

// ── Names in `restore` ──────────────────────────────────────────────────────

const base = { name: 'a', machine, input: () => 'id' };
defineActor({ ...base, restore: { idempotent: true, renew: (context, id) => ({ ...context, id }) } });
defineActor({ ...base, restore: { idempotent: ['load', 'ship'] } });
defineActor({ ...base, restore: { idempotent: [text], delays: { [text]: 'deadline' } } });
defineActor({
  ...base,
  restore: { delays: { timeout: 'deadline', grace: 'restart', remind: 'remaining', 500: 'deadline', '*': 'restart' } },
});
// @ts-expect-error the machine has no such actor
defineActor({ ...base, restore: { idempotent: ['laod'] } });
// @ts-expect-error the machine has no such delay
defineActor({ ...base, restore: { delays: { timeuot: 'deadline' } } });

// ── Views and queries ───────────────────────────────────────────────────────

export const read = async (system: ActorSystem): Promise<number | undefined> => {
  const view = await system.actor(order, 'A').snapshot();
  const tags: ReadonlySet<string> = view.tags;
  void [tags, view.tags.has('busy'), view.tags.has(text)];
  void [view.matches('paying'), view.matches('paying.card'), view.matches({ paying: 'card' }), view.matches(text)];
  // @ts-expect-error the machine has no such state
  view.matches('payed');
  // @ts-expect-error the state has no such substate
  view.matches({ paying: 'cash' });
  // @ts-expect-error the machine has no such tag
  view.tags.has('bussy');
  await system.keys(order, { state: 'paying.card', where: { id: 'A' } });
  await system.keys(order, { state: text, where: { [text]: 1 } });
  // @ts-expect-error the machine has no such state
  await system.keys(order, { state: 'payed' });
  // @ts-expect-error the context has no such field
  await system.keys(order, { where: { di: 'A' } });
  for (const other of [await system.actor(untyped).snapshot(), await system.actor('any').snapshot()])
    void [other.matches('anything'), other.matches({ any: 'thing' }), other.tags.has('anything')];
  await system.keys(untyped, { state: 'idle', where: { anything: 1 } });
  return view.output?.total;
};

// ── Code that is generic over the machine may use any name ──────────────────

export const isBusy = <M extends AnyStateMachine>(view: View<M>) => view.tags.has('busy') || view.matches('busy');
export const failedOf = <M extends AnyStateMachine>(system: ActorSystem, definition: ActorDefinition<M>) =>
  system.keys(definition, { state: 'failed', where: { customer: 'Ann' } });
export const widened = (view: View<typeof machine>): View => view;
