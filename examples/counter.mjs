/**
 * A counter that crashes on the number four. Its supervisor restarts it, and the new incarnation handles the queued
 * events. The event that caused the crash becomes a dead letter.
 *
 *   node examples/counter.mjs
 */
import { action, actor, createSystem, defineActor } from 'isochron';
import { assign, setup } from 'xstate';

// The statechart. `check` is a placeholder for an effect.
const machine = setup({
  actions: { check: action(), add: assign({ count: ({ context }) => context.count + 1 }) },
}).createMachine({
  context: { count: 0 },
  on: { count: { actions: [{ type: 'check', params: ({ event }) => event.number }, 'add'] } },
});

// The actor definition combines the statechart with its effects.
const counter = defineActor({
  name: 'counter',
  machine,
  effects: () => ({
    check: (number) => {
      if (number === 4) throw new Error('I cannot count the number four');
    },
  }),
});

// The system supervises the actor, and waits for this backoff before each restart.
const backoff = { minMs: 50, maxMs: 1_000, jitter: 0 };
const system = await createSystem({ children: [actor(counter, { backoff })] });

const ref = system.actor(counter);
for (let number = 1; number <= 6; number++) ref.send({ type: 'count', number });
const { context } = await ref.waitFor((view) => view.context.count === 2);
const [child] = system.whichChildren();
const [letter] = system.deadLetters().letters;
process.stdout.write(`counted ${context.count} after the crash, in incarnation ${child.incarnation}\n`);
process.stdout.write(`dead letter ${letter.event.number}: ${letter.reason}\n`);
process.stdout.write(`if it crashed again: ${system.explain('counter').text}\n`);
process.stdout.write(`exit reason: ${(await system.stop()).type}\n`);
