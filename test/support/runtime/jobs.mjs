/** A job and several actors for worker threads and child processes. They import from `dist/`. */
import { assign, setup } from 'xstate';
import { defineActor } from '../../../dist/runtime/core/definition/define.js';
import { action } from '../../../dist/runtime/core/definition/placeholder.js';
import { defineVerb } from '../../../dist/runtime/core/messaging/userVerbs.js';
import { transfer } from '../../../dist/runtime/isolation/transfer.js';
import { defineJob } from '../../../dist/runtime/jobs/defineJob.js';

const fill = () => {
  for (const kept = []; ; ) kept.push(new Array(1_000_000).fill(kept.length + 0.5));
};

const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);

/** Crashes the thread after the next message has been sent to it, but before it is handled. */
const endSoon = async () => {
  await null;
  block();
  throw new Error('a bug');
};

export const deed = defineJob({
  name: 'deed',
  module: import.meta.url,
  run: ({ how, bytes, items }) => {
    if (items !== undefined) return items;
    if (how === 'exit') process.exit(3);
    if (how === 'fill') fill();
    while (how === 'hang');
    if (how === 'block') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 16_000);
    if (how === 'function') return () => {};
    if (how === 'end soon') void endSoon();
    if (bytes === undefined) return 'done';
    const result = new Uint8Array(bytes.length).fill(2);
    return transfer(result, [result.buffer]);
  },
});

/** An actor that records the length of the last byte array it received. */
export const hole = defineActor({
  name: 'hole',
  module: import.meta.url,
  machine: setup({
    actions: { die: action(), see: assign({ seen: ({ event }) => event.bytes.length }) },
  }).createMachine({
    context: { seen: 0 },
    on: { see: [{ guard: ({ event }) => event.dies === true, actions: 'die' }, { actions: 'see' }] },
  }),
  effects: () => ({
    die: () => {
      throw new Error('a bug');
    },
  }),
});

/** An actor that can block briefly, or crash shortly after an event. */
export const mayfly = defineActor({
  name: 'mayfly',
  module: import.meta.url,
  machine: setup({ actions: { block: action(), end: action() } }).createMachine({
    on: { block: { actions: 'block' }, end: { actions: 'end' } },
  }),
  effects: () => ({ block: () => void block(), end: () => void endSoon() }),
});

/** An actor that replies with its own ID. */
export const clerk = defineActor({
  name: 'clerk',
  module: import.meta.url,
  machine: setup({}).createMachine({}),
  serves: ({ answer }, { self }) => [answer(defineVerb('desk.who', { subject: 'desk.who' }), () => ({ who: self.id }))],
});
