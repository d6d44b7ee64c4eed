/** The application whose changes are followed: orders with a timer and a final state, in a series of releases. */
import { assign, setup } from 'xstate';
import { defineActor, type PersistedState } from '../../../../index.ts';

const ringMs = 1_500;
export const keepMs = 1_000;

export type OrderEvent = { type: 'add'; amount: number } | { type: 'arm' } | { type: 'close' };

/** Each kind of edit changes how the stored actors are shown, without a commit. */
export const edits = ['version', 'field', 'rename'] as const;
export type Edit = (typeof edits)[number];

/** Defines the release that results from these edits. */
const defineOrder = (history: readonly Edit[], name = 'order') => {
  const numbersOf = (edit: Edit): number[] => history.filter((other) => other === edit).map((_, index) => index);
  const version = 1 + numbersOf('version').length;
  const open = `open${numbersOf('rename').length}`;
  const addedFields = Object.fromEntries(numbersOf('field').map((number) => [`field${number}`, number]));
  const machine = setup({
    types: { context: {} as { total: number; rings: number }, events: {} as OrderEvent },
    actions: { ring: assign({ rings: ({ context }) => context.rings + 1 }) },
  }).createMachine({
    context: { total: 0, rings: 0, ...addedFields },
    initial: open,
    on: {
      add: { actions: assign({ total: ({ context, event }) => context.total + event.amount }) },
      close: '.closed',
    },
    states: {
      [open]: { on: { arm: 'armed' } },
      armed: { after: { [ringMs]: { target: open, actions: 'ring' } } },
      closed: { type: 'final' },
    },
  });
  const migrate = (old: PersistedState, storedVersion: number): PersistedState => {
    const context = old.context as { total: number };
    return { ...old, context: { ...context, total: context.total + (version - storedVersion) / 8 } };
  };
  const renamed = Object.fromEntries(numbersOf('rename').map((number) => [`open${number}`, open]));
  return defineActor({ name, machine, durable: { version, migrate, renamed } });
};

export type Order = ReturnType<typeof defineOrder>;

const releases = new Map<string, Order>();

/** Runs share their releases, because the runtime analyses each definition once. */
export const releaseAfter = (history: readonly Edit[]): Order => {
  const release = releases.get(history.join()) ?? defineOrder(history);
  releases.set(history.join(), release);
  return release;
};

/** Its records lie next to those of the orders, and must never appear in their feed. */
export const neighbour = defineOrder([], 'orders');

/** The last three keys are too long to be their own tokens, or are stored in the form of an early release. */
export const keys = [
  'a',
  'b',
  'c',
  'd',
  'e',
  "it's 1.5 €",
  '=p0a',
  'é'.repeat(100),
  'x'.repeat(128),
  `==${'y'.repeat(43)}`,
];
