/** A durable actor that emits what it is told to. It imports from dist/, as worker threads do. */
import { assign, createMachine, enqueueActions } from 'xstate';

const { defineActor } = await import(new URL('../../../dist/actor.js', import.meta.url).href);

const say = enqueueActions(({ enqueue, event }) => {
  enqueue.emit({ type: 'said', id: event.id, text: event.bytes < 0 ? new (class Text {})() : 'x'.repeat(event.bytes) });
});

export const broadcaster = defineActor({
  name: 'broadcaster',
  module: import.meta.url,
  durable: { version: 1 },
  machine: createMachine({
    context: { ids: [] },
    on: {
      say: { actions: say },
      sayAndNote: { actions: [say, assign({ ids: ({ context, event }) => [...context.ids, event.id] })] },
      sayAndSpoil: { actions: [say, assign({ ids: () => Symbol('cannot be stored') })] },
      sayLater: {
        actions: enqueueActions(({ enqueue, event }) => enqueue.raise({ ...event, type: 'say' }, { delay: 1 })),
      },
    },
  }),
});
