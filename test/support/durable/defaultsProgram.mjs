/**
 * An application that sets only the options that it is given, so that it relies on the defaults of the version in `root`.
 * `fill` stores actors, timers, jobs and request ids, and `read` prints what has become of them.
 */
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';

const [step, settings] = process.argv.slice(2);
const { root, service, hasSingleton, dueMs, systemOptions, restore } = JSON.parse(settings);
const { assign, createMachine, fromPromise } = createRequire(`${root}/package.json`)('xstate');
const { actor, createSystem, defineActor, defineJob, defineSupervisor, jobs, keyed, singleton } = await import(
  pathToFileURL(`${root}/dist/index.js`)
);

let chargeCount = 0;
const machine = createMachine(
  {
    context: { notes: [] },
    initial: 'new',
    on: {
      note: {
        guard: ({ event }) => event.text !== '',
        actions: assign({ notes: ({ context, event }) => [...context.notes, event.text] }),
      },
    },
    states: {
      new: { on: { pay: 'charging' } },
      charging: { invoke: { src: 'charge', onDone: 'paid' } },
      paid: { after: { due: 'shipped' } },
      shipped: {},
    },
  },
  { actors: { charge: fromPromise(async () => chargeCount++) }, delays: { due: () => dueMs - Date.now() } },
);
const define = (name) => defineActor({ name, machine, durable: { version: 1 }, restore });
const [order, invoices, uptime] = ['order', 'invoices', 'uptime'].map(define);

const ranJobs = [];
const mail = defineJob({
  name: 'mail',
  run: ({ subject }) => {
    ranJobs.push(subject);
    return `${subject} of ${service}`;
  },
});

const children = [
  keyed(order),
  actor(uptime),
  jobs(mail, { isolation: 'inline', keepMs: 3_600_000 }),
  ...(hasSingleton ? [singleton(invoices)] : []),
];
const tree = defineSupervisor({ name: service, strategy: 'one_for_one', children });
const system = await createSystem({ tree, ...systemOptions });
const refs = [system.actor(order, 'A-1'), system.actor(uptime), ...(hasSingleton ? [system.actor(invoices)] : [])];
const pool = system.pool(mail);

const note = async (id, text) => (await refs[0].request({ type: 'note', text }, { id })).outcome;
const outcomes = [await note('first', 'requested'), await note('rejected', '')];
const results = [await pool.run({ subject: 'receipt' }, { id: 'receipt' })];
if (step === 'fill') {
  for (const ref of refs) {
    await ref.send({ type: 'note', text: service });
    await ref.send({ type: 'pay' });
  }
  await pool.submit({ subject: 'reminder' }, { id: 'reminder', delayMs: dueMs - Date.now() });
} else results.push(await pool.resultOf('reminder'));

const state = step === 'fill' ? 'paid' : 'shipped';
const views = await Promise.all(refs.map((ref) => ref.waitFor(({ value }) => value === state, { withinMs: 60_000 })));
const notes = views.map(({ context }) => context.notes);
await system.stop();
process.stdout.write(JSON.stringify({ outcomes, results, notes, chargeCount, ranJobs }));
