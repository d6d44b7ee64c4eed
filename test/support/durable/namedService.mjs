/**
 * One process of a service on any release. Every service has the keyed actor `account` and durable jobs, and all except
 * `shop` also have the keyed actor `ledger` and the singleton `billing`. A message is the id of a request to all of them.
 */
import { createRequire } from 'node:module';

const { library, servers, tree: treeName, namespace, name } = JSON.parse(process.argv[2]);
const { createSystem, defineActor, defineJob, defineSupervisor, jobs, keyed, singleton } = await import(library);
const { assign, createMachine } = createRequire(library)('xstate');

const machine = createMachine({
  context: { count: 0 },
  on: {
    add: { actions: assign({ count: ({ context }) => context.count + 1, lastId: ({ event }) => event.call }) },
  },
});
const counter = (name) => defineActor({ name, machine, durable: { version: 1 } });
const isShop = treeName === 'shop';
const keyedActors = (isShop ? ['account'] : ['account', 'ledger']).map(counter);
const singletons = isShop ? [] : [counter('billing')];
let runCount = 0;
const job = defineJob({ name: 'mail', run: () => ++runCount });
const children = [
  ...singletons.map((definition) => singleton(definition)),
  ...keyedActors.map((definition) => keyed(definition)),
  jobs(job, { isolation: 'inline', keepMs: 3_600_000 }),
];
const tree = defineSupervisor({ name: treeName, strategy: 'one_for_one', children });

let callCount = 0;

const addToAll = async (system, id) => {
  const counts = { job: await system.pool(job).run(null, { id }) };
  for (const definition of keyedActors) {
    await system.actor(definition, 'ann').request({ type: 'add' }, { id });
    counts[definition.name] = (await system.peek(definition, 'ann')).context.count;
  }
  for (const definition of singletons) {
    const call = `${name}-${++callCount}`;
    await system.actor(definition).send({ type: 'add', call });
    const isHandled = ({ context }) => context.lastId === call;
    counts[definition.name] = (await system.actor(definition).waitFor(isHandled, { withinMs: 30_000 })).context.count;
  }
  return counts;
};

const reportError = (error) => process.send({ error: error.message });

try {
  const system = await createSystem({ tree, name, namespace, nats: { servers } });
  process.on('message', (id) => addToAll(system, id).then((counts) => process.send({ counts }), reportError));
  process.once('disconnect', () => system.stop());
  process.send({});
} catch (error) {
  reportError(error);
}
