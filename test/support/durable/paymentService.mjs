/**
 * One instance of a service whose orders run an 800 ms payment task. `POST /<key>` pays an order and responds with its
 * resulting state. It reports its port to the parent process, and shuts down on SIGTERM as the manual recommends.
 */
import { createServer } from 'node:http';
import { setup } from 'xstate';
import { createSystem, defineActor, defineSupervisor, delay, keyed, task } from '../../../dist/index.js';

const [name, servers] = process.argv.slice(2);

const order = defineActor({
  name: 'order',
  durable: { version: 1 },
  restore: { idempotent: [] },
  machine: setup({ actors: { pay: task() } }).createMachine({
    initial: 'open',
    states: {
      open: { on: { pay: 'paying' } },
      paying: { invoke: { src: 'pay', onDone: 'paid', onError: 'interrupted' } },
      paid: { type: 'final' },
      interrupted: { type: 'final' },
    },
  }),
  effects: ({ clock }) => ({ pay: (_, signal) => delay(clock, 800, signal) }),
});

const tree = defineSupervisor({ name: 'shop', strategy: 'one_for_one', children: [keyed(order)] });
const system = await createSystem({ tree, name, namespace: '', nats: { servers } });

const pay = async (key) => {
  const { outcome, view } = await system.actor(order, key).request({ type: 'pay' }, { id: key, until: 'done' });
  return outcome === 'handled' ? view.value : outcome;
};
const server = createServer(async ({ url }, response) => response.end(await pay(url.slice(1)).catch(String)));
server.listen(0, '127.0.0.1', () => process.send(server.address().port, () => process.disconnect()));

process.once('SIGTERM', async () => {
  server.close();
  await system.stop();
});
