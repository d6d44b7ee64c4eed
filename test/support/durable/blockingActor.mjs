// A process with one keyed actor or singleton whose action blocks the event loop. It reads commands as lines of JSON.
import { appendFileSync } from 'node:fs';
import { open } from 'node:inspector';
import { createInterface } from 'node:readline';
import { assign, setup } from 'xstate';
import { createSystem, defineActor, defineSupervisor, keyed, singleton } from '../../../dist/index.js';

const { trail, hungAfterMs, startMs = 0, isSingleton, opensInspector, ...options } = JSON.parse(process.argv[2]);
if (opensInspector) open(0, '127.0.0.1');

const block = ({ event: { id, blockMs } }) => {
  appendFileSync(trail, `began ${id}\n`);
  try {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, blockMs);
  } finally {
    appendFileSync(trail, `finished ${id}\n`);
  }
};

const worker = defineActor({
  name: 'worker',
  durable: { version: 1 },
  machine: setup({ actions: { block, count: assign({ count: ({ context }) => context.count + 1 }) } }).createMachine({
    context: { count: 0 },
    entry: () => block({ event: { id: 'start', blockMs: startMs } }),
    on: { work: { actions: ['count', 'block'] } },
  }),
});

const children = [(isSingleton ? singleton : keyed)(worker, { hungAfterMs })];
const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
const system = await createSystem({ namespace: '', ...options, tree });
const ref = isSingleton ? system.actor(worker) : system.actor(worker, 'a');

const inspect = async () => ({
  count: (await ref.snapshot()).context.count,
  deadLetters: (await system.deadLettersOf(worker).list()).letters.map(({ reason }) => reason),
});

const run = async (command) => {
  if (command.count !== undefined)
    await ref.waitFor(({ context }) => context.count >= command.count, { withinMs: 60_000 });
  if (command.inspect) return inspect();
  const event = { type: 'work', ...command };
  return isSingleton ? ref.send(event) : ref.request(event, { id: command.id });
};

process.stdout.write('ready\n');
for await (const line of createInterface({ input: process.stdin })) {
  const result = await run(JSON.parse(line));
  process.stdout.write(`${JSON.stringify(result)}\n`);
}
await system.stop();
