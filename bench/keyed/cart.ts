/**
 * The statechart that every system runs: a shopping cart with about 300 bytes of context and one timer. This file
 * imports only XState, because it is also bundled for workerd.
 */
import { assign, createActor, type Snapshot, setup } from 'xstate';

const emptyCart = {
  /** The number of `add` events that were handled. The benchmark reads it back. */
  added: 0,
  remindAtMs: 0,
  /** How late the reminder fired, or null if it has not fired yet. */
  lateMs: null as number | null,
  owner: { id: 'user-00000000017', email: 'user-17@shop.example', locale: 'en-GB' },
  lines: [
    { article: 'notebook-a5', amount: 3, cents: 390 },
    { article: 'pencil-hb', amount: 12, cents: 45 },
    { article: 'eraser', amount: 1, cents: 80 },
  ],
  shipping: 'standard',
};

export type Cart = typeof emptyCart;
export type CartEvent =
  | { readonly type: 'add'; readonly workMs?: number }
  | { readonly type: 'fill'; readonly lines: number }
  | { readonly type: 'remind'; readonly atMs: number };

/** Blocks the event loop, as a handler that computes something would. */
const busyWait = (durationMs: number): void => {
  const endMs = performance.now() + durationMs;
  while (performance.now() < endMs);
};

export const cartMachine = setup({
  types: { context: {} as Cart, events: {} as CartEvent },
  delays: { reminder: ({ context }) => Math.max(0, context.remindAtMs - Date.now()) },
}).createMachine({
  context: () => structuredClone(emptyCart),
  on: {
    fill: {
      actions: assign({
        lines: ({ event }) =>
          Array.from({ length: event.lines }, (_, i) => ({ article: `notebook-a5-${i}`, amount: 3, cents: 390 })),
      }),
    },
    add: {
      actions: assign(({ context, event }) => {
        if (event.workMs !== undefined) busyWait(event.workMs);
        return { added: context.added + 1 };
      }),
    },
  },
  initial: 'shopping',
  states: {
    shopping: { on: { remind: { target: 'waiting', actions: assign({ remindAtMs: ({ event }) => event.atMs }) } } },
    waiting: {
      after: {
        reminder: { target: 'shopping', actions: assign({ lateMs: ({ context }) => Date.now() - context.remindAtMs }) },
      },
    },
  },
});

export type StoredCart = Snapshot<unknown> & { readonly context: Cart };

/** Starts a plain XState actor, for the systems in which the application stores the snapshot itself. */
export const startCart = (snapshot?: StoredCart | null) =>
  createActor(cartMachine, snapshot ? { snapshot } : {}).start();

/** The interface through which the workloads drive a system. */
export interface CartClient {
  /** Resolves when the system has acknowledged the event, and rejects otherwise. */
  send(key: string, event: CartEvent): Promise<unknown>;
  /** Reads the stored context. */
  read(key: string): Promise<Cart | undefined>;
}
