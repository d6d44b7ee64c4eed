// Adds 1 to each of many counters with any version of Isochron, and prints what is stored.
// Arguments: the folder of the built version, the server URL and the number of counters.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const [folder, servers, count] = process.argv.slice(2);
const entry = join(folder, 'dist/index.js');
const { action, createSystem, defineActor, defineSupervisor, keyed } = await import(pathToFileURL(entry));
const { assign, setup } = createRequire(entry)('xstate');

const add = assign({ sum: ({ context }) => context.sum + 1 });
const counter = defineActor({
  name: 'counter',
  machine: setup({ actions: { add, fail: action() } }).createMachine({
    context: { sum: 0 },
    after: { 86400000: { actions: 'add' } },
    on: { add: { actions: 'add' }, fail: { actions: 'fail' } },
  }),
  effects: () => ({
    fail: () => {
      throw new Error('this event becomes a dead letter');
    },
  }),
  durable: { version: 1 },
});
// Version 0.3 has neither histories nor stored dead letters.
const hasHistory = !folder.endsWith('d92f3cd');
const children = [keyed(counter, hasHistory ? { historyMs: 86_400_000 } : {})];
const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
const system = await createSystem({ name: 'one', namespace: '', nats: { servers }, tree });

const sums = new Set();
const keys = Array.from({ length: Number(count) }, (_, number) => `key ${number}`).values();
const lane = async () => {
  for (const key of keys) {
    await system.actor(counter, key).send({ type: 'add' });
    sums.add((await system.actor(counter, key).snapshot()).context.sum);
  }
};
await Promise.all(Array.from({ length: 16 }, lane));
if (hasHistory) {
  for (let step = 0; step < 40; step++) await system.actor(counter, 'busy').send({ type: 'add' });
  await system.actor(counter, 'failing').send({ type: 'add' });
  // Releases up to 0.10 resolve with false, and later ones reject.
  await Promise.allSettled([system.actor(counter, 'failing').send({ type: 'fail' })]);
}
process.stdout.write(`sums ${[...sums]}\n`);
await system.stop();
