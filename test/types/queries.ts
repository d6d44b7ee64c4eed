/** Type tests showing that a machine's context and states give a query its types. */
import { type AnyStateMachine, createMachine, setup } from 'xstate';
import {
  type ActorDefinition,
  type ActorSystem,
  type DurableOptions,
  defineActor,
  defineJob,
  type KeyedActorSummary,
  type KeysPage,
  type KeysQuery,
} from '../../index.ts';

interface Invoice {
  readonly email: string;
  readonly amount: number;
  readonly cents: bigint;
  readonly dueAt: Date | null;
  readonly tier: 'free' | 'pro';
  readonly isPaid: boolean;
  readonly plan: { readonly id: string };
  readonly note?: string;
  readonly extra: unknown;
}
declare const context: Invoice;
declare const text: string;
declare const system: ActorSystem;
const machine = setup({ types: { context } }).createMachine({
  context,
  initial: 'open',
  states: { open: {}, paid: {} },
});

// ── `durable.index` ─────────────────────────────────────────────────────────

const invoice = defineActor({ name: 'a', machine, durable: { version: 1, index: ['amount', 'note', text] } });
declare const durable: DurableOptions;
defineActor({ name: 'a', machine, durable });
defineActor({ name: 'a', machine, durable: { version: 2, migrate: (old) => ({ ...old, value: 'open' }) } });
const untyped = defineActor({ name: 'a', machine: createMachine({}), durable: { version: 1, index: ['anything'] } });
// @ts-expect-error the context has no such field
defineActor({ name: 'a', machine, durable: { version: 1, index: ['amount', 'emial'] } });
// @ts-expect-error a path is not a field
defineActor({ name: 'a', machine, durable: { version: 1, index: ['plan.id'] } });

// ── `where` ─────────────────────────────────────────────────────────────────

declare const range: { gte?: number; lt?: number };
declare const query: KeysQuery;
system.keys(invoice, { where: { amount: { gt: 1, lte: 5 }, cents: { gte: 1n }, dueAt: { lt: new Date() } } });
system.keys(invoice, { where: { tier: { in: ['free'], startsWith: 'f' }, dueAt: { in: [null, undefined] } } });
system.keys(invoice, { where: { plan: { id: 'pro' }, dueAt: null, note: undefined, isPaid: true, amount: range } });
system.keys(invoice, { where: { plan: { in: [{ id: 'pro' }] }, note: { startsWith: 'a' }, extra: { gt: 1 } } });
system.keys(invoice, query);
system.keys(untyped, { where: { anything: { gt: 1 }, other: 'a' } });
// @ts-expect-error the value has the wrong type
system.keys(invoice, { where: { amount: '150' } });
// @ts-expect-error the field never has this value
system.keys(invoice, { where: { tier: 'por' } });
// @ts-expect-error the operand has the wrong type
system.keys(invoice, { where: { amount: { gt: '100' } } });
// @ts-expect-error an item has the wrong type
system.keys(invoice, { where: { amount: { in: [1, '2'] } } });
// @ts-expect-error there is no such operator
system.keys(invoice, { where: { amount: { gt: 1, ne: 2 } } });
// @ts-expect-error a number has no prefix
system.keys(invoice, { where: { amount: { startsWith: '1' } } });
// @ts-expect-error booleans have no order
system.keys(invoice, { where: { isPaid: { gt: false } } });
// @ts-expect-error null has no order
system.keys(invoice, { where: { dueAt: { gt: null } } });

// ── Results ─────────────────────────────────────────────────────────────────

for (const { fields, value } of (await system.keys(invoice)).actors) {
  void ([fields.amount, value] satisfies [number | undefined, 'open' | 'paid']);
  // @ts-expect-error a field that is not indexed is missing
  void (fields.amount satisfies number);
  // @ts-expect-error the context has no such field
  void fields.amout;
  // @ts-expect-error the machine has no such state
  void (value === 'payed');
}
export const page: KeysPage = await system.keys(invoice);
export const rows: readonly KeyedActorSummary[] = (await system.keys(invoice)).actors;
const { actors: jobs } = await system.keys(defineJob({ name: 'a', run: () => 1 }), { state: 'failed' });
void jobs.map(({ fields, value }) => [fields[text], value === 'failed']);

// ── A context that is a union ───────────────────────────────────────────────

declare const cart: { readonly kind: 'empty' } | { readonly kind: 'filled'; readonly sum: number };
const cartMachine = setup({ types: { context: cart } }).createMachine({ context: () => cart });
const carts = defineActor({ name: 'a', machine: cartMachine, durable: { version: 1, index: ['sum'] } });
system.keys(carts, { where: { kind: 'filled' } });

// ── Code that is generic over the machine may use any field ─────────────────

export const findAll = async <M extends AnyStateMachine>(definition: ActorDefinition<M>, tenant: unknown) => {
  const page: KeysPage = await system.keys(definition, { where: { tenant, sum: { gt: 1 }, isPaid: true } });
  return [page, (await system.keys(definition)).actors.map(({ fields }) => fields.tenant)];
};
