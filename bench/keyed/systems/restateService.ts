/** A child process that serves the cart to Restate as a virtual object, and a workflow. */
import { createServer, type Http2ServerRequest, type Http2ServerResponse } from 'node:http2';
import { type CartEvent, type StoredCart, startCart } from '../cart.ts';
import { loadComparisonPackage } from '../testbed.ts';
import type { WorkflowInput } from './restate.ts';

interface ObjectContext {
  get(key: string): Promise<StoredCart | null>;
  set(key: string, value: unknown): void;
}

interface WorkflowContext {
  run<T>(name: string, step: () => T): Promise<T>;
}

interface Sdk {
  workflow(definition: { name: string; handlers: object }): unknown;
  object(definition: { name: string; handlers: object }): unknown;
  createEndpointHandler(options: {
    services: readonly unknown[];
  }): (request: Http2ServerRequest, response: Http2ServerResponse) => void;
}

// By default, the SDK logs every invocation. It reads this variable when it is loaded.
process.env.RESTATE_LOGGING = 'ERROR';
const sdk = loadComparisonPackage<Sdk>('@restatedev/restate-sdk');

const handlers = {
  send: async (context: ObjectContext, event: CartEvent) => {
    const actor = startCart(await context.get('cart'));
    actor.send(event);
    context.set('cart', actor.getPersistedSnapshot());
    return true;
  },
  read: async (context: ObjectContext) => (await context.get('cart'))?.context ?? null,
};

const run = async (context: WorkflowContext, { start, stepCount }: WorkflowInput): Promise<number> => {
  let count = start;
  for (let step = 0; step < stepCount; step++) count = await context.run(`step ${step}`, () => count + 1);
  return count;
};

const services = [sdk.object({ name: 'cart', handlers }), sdk.workflow({ name: 'flow', handlers: { run } })];
createServer(sdk.createEndpointHandler({ services })).listen(Number(process.argv[2]), '127.0.0.1');
