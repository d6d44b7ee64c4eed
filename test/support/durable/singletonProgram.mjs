/**
 * One of several processes with the same singleton: `node singletonProgram.mjs <name> <nats url> <file>`. It sends
 * consecutive numbers to the actor and reports each accepted one. The actor records in the file when it is running.
 */
import { appendFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { assign, setup } from 'xstate';
import { activity, every } from '../../../dist/actor.js';
import { createSystem, defineActor, defineSupervisor, singleton } from '../../../dist/index.js';

const [name, servers, file] = process.argv.slice(2);
const sender = `${name}-${process.pid}`;

const clerk = defineActor({
  name: 'clerk',
  durable: { version: 1 },
  restore: { idempotent: ['work'] },
  machine: setup({
    actors: { work: activity() },
    actions: {
      take: assign(({ context: { last, faults }, event: { from, number } }) => ({
        last: { ...last, [from]: number },
        faults: number === (last[from] ?? 0) + 1 ? faults : [...faults, `${from}: ${number} after ${last[from]}`],
      })),
    },
  }).createMachine({
    context: { last: {}, faults: [] },
    invoke: { src: 'work', id: 'work' },
    on: { take: { actions: 'take' } },
  }),
  effects: ({ clock }) => ({
    work: (_input, signal) => {
      const note = () => appendFileSync(file, `${sender} ${process.hrtime.bigint()}\n`);
      note();
      every(clock, 10, note, signal);
    },
  }),
});

const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [singleton(clerk)] });
const system = await createSystem({ tree, name, namespace: '', nats: { servers, whenAway: 'wait' } });
const ref = system.actor(clerk);
process.once('SIGTERM', () => void system.stop().then(() => process.exit()));
process.on('message', async (lastAccepted) => {
  const { context } = await ref.waitFor(
    ({ context: { last } }) => Object.entries(lastAccepted).every(([from, number]) => last[from] >= number),
    {
      withinMs: 30_000,
    },
  );
  process.send({ context });
});
for (let number = 1; ; ) {
  if (await ref.send({ type: 'take', from: sender, number })) process.send({ sender, accepted: number++ });
  await pause(20);
}
