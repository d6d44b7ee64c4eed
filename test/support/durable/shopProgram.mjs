/** One of several processes that run the same shop: `node shopProgram.mjs <name> <nats url>`. */
import { createSystem, defineSupervisor, keyed, singleton } from '../../../dist/index.js';
import { cashier, order, warehouse } from './shopActors.mjs';

const [name, servers] = process.argv.slice(2);
const children = [keyed(order, { idleMs: 2_000 }), keyed(warehouse, { idleMs: 2_000 }), singleton(cashier)];
const tree = defineSupervisor({ name: 'shop', strategy: 'one_for_one', children });
const system = await createSystem({ tree, name, namespace: '', nats: { servers, whenAway: 'wait' }, staysUp: true });
process.once('SIGTERM', () => void system.stop().then(() => process.exit()));
process.send('up');
