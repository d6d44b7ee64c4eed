// Stores every kind of durable data with one version of Isochron, or prints what any version finds of it.
// Arguments: the folder of the built version, the server URLs, and `write` or `read`.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const [folder, servers, mode] = process.argv.slice(2);
const entry = join(folder, 'dist/index.js');
const { createSystem, defineActor, defineJob, jobs, keyed, singleton } = await import(pathToFileURL(entry));
const { action } = await import(pathToFileURL(createRequire(entry).resolve('isochron/actor')));
const { assign, setup } = createRequire(entry)('xstate');

/** The writer exits long before this delay ends. */
const delayMs = 30_000;
const add = assign({ sum: ({ context }) => context.sum + 1 });
const define = (name) =>
  defineActor({
    name,
    machine: setup({ actions: { add, pay: action(), fail: action() } }).createMachine({
      context: { sum: 0 },
      initial: 'open',
      on: { add: { actions: 'add' }, pay: { actions: 'pay' }, fail: { actions: 'fail' } },
      states: {
        open: { on: { remind: 'waiting', credit: { target: 'credited', actions: 'add' } } },
        waiting: { after: { [delayMs]: 'reminded' } },
        reminded: {},
        credited: { on: { credit: { actions: 'add' } } },
      },
    }),
    effects: (world) => ({
      pay: () => void world.actor(payee, 'p').send({ type: 'credit' }),
      fail: () => {
        throw new Error('this event becomes a dead letter');
      },
    }),
    durable: { version: 1 },
  });
const [account, payee, audit] = ['account', 'payee', 'audit'].map(define);
const report = defineJob({ name: 'report', run: async () => `run by the ${mode} mode` });

const children = [
  keyed(account, { historyMs: 86_400_000 }),
  // Without an owner, the payee's event stays in the sender's outbox.
  keyed(payee, { runsHere: mode === 'read' }),
  singleton(audit),
  jobs(report, { isolation: 'inline', keepMs: 86_400_000 }),
];
const system = await createSystem({ name: 'bank', namespace: 'bank', nats: { servers: servers.split(',') }, children });
const pool = system.pool(report);
const keys = Array.from({ length: 100 }, (_, number) => `key ${number}`);
const addOnce = () => system.actor(account, 'once').request({ type: 'add' }, { id: 'request 1' });

if (mode === 'write') {
  await Promise.all([...keys, 'deleted', 'failing'].map((key) => system.actor(account, key).send({ type: 'add' })));
  await system.forget(account, 'deleted');
  for (let step = 0; step < 40; step++) await system.actor(account, 'busy').send({ type: 'add' });
  await system.actor(audit).send({ type: 'add' });
  await system.actor(account, 'failing').send({ type: 'fail' });
  await addOnce();
  await pool.run({}, { id: 'finished' });
  await pool.submit({}, { id: 'delayed', delayMs });
  await system.actor(account, 'timer').send({ type: 'remind' });
  await system.actor(account, 'payer').send({ type: 'pay' });
  await system.stop();
} else {
  // `peek` activates no actor, so only the migrated due times can fire the timer and send the outbox.
  const waitFor = async (definition, key, state) => {
    while ((await system.peek(definition, key))?.value !== state) await new Promise((done) => setTimeout(done, 200));
  };
  await Promise.all([waitFor(account, 'timer', 'reminded'), waitFor(payee, 'p', 'credited')]);
  await addOnce();
  const sumOf = async (key, definition = account) => (await system.peek(definition, key))?.context.sum ?? null;
  const found = {
    sums: [...new Set(await Promise.all(keys.map((key) => sumOf(key))))],
    deleted: await sumOf('deleted'),
    once: await sumOf('once'),
    credits: await sumOf('p', payee),
    audit: (await system.actor(audit).snapshot()).context.sum,
    steps: (await system.history(account, 'busy', { limit: 100 })).filter(({ event }) => event?.type === 'add').length,
    letters: (await system.deadLettersOf(account).list()).letters.map(({ key, event }) => `${key} ${event.type}`),
    finished: await pool.run({}, { id: 'finished' }),
    delayed: await pool.resultOf('delayed', { withinMs: 2 * delayMs }),
  };
  process.stdout.write(JSON.stringify(found));
  await system.stop();
}
