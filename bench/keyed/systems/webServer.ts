/**
 * A web server that keeps carts in SQLite, and has a route that never touches them. Its arguments are the port and the
 * checkout whose build it runs, so that the same server can measure an earlier release.
 */
import { createServer } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';
import type * as Isochron from '../../../index.ts';
import type * as Carts from '../cart.ts';

const [port, checkout = ''] = process.argv.slice(2);
const load = <T>(path: string): Promise<T> => import(pathToFileURL(join(checkout, 'dist', path)).href);
const { createSystem, defineActor, defineSupervisor, keyed } = await load<typeof Isochron>('index.js');
const { cartMachine } = await load<typeof Carts>('bench/keyed/cart.js');

const cart = defineActor({ name: 'cart', machine: cartMachine, durable: { version: 1 } });
const tree = defineSupervisor({ name: 'shop', strategy: 'one_for_one', children: [keyed(cart)] });
const system = await createSystem({ tree, store: 'shop.db' });

createServer(async (request, response) => {
  const { key } = (await json(request)) as { readonly key?: string };
  const isHandled = request.url !== '/cart' || (await system.actor(cart, key).send({ type: 'add' }));
  response.writeHead(isHandled ? 200 : 503).end('{}');
}).listen(Number(port), '127.0.0.1');
