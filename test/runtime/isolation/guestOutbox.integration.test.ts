/** The timers of an isolated singleton send through its outbox. */
// @module-tag slow
import { expect, onTestFinished, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { createSystem, defineActor, defineSupervisor, keyed, singleton } from '../../../index.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';

const inbox = defineActor({
  name: 'inbox',
  durable: { version: 1 },
  machine: createMachine({
    context: { texts: [] as string[] },
    on: { add: { actions: assign({ texts: ({ context, event }) => [...context.texts, event.text] }) } },
  }),
});

test.each(['thread', 'process'] as const)(
  'in a %s, an event waits for its receiver, and a timer that fails sends nothing',
  async (isolation) => {
    const { reminder } = await import(new URL('../../support/runtime/reminder.mjs', import.meta.url).href);
    const children = [keyed(inbox), singleton(reminder, { isolation, backoff: { minMs: 0 } })];
    const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
    const system = await createSystem({ tree, store: ':memory:', log: silentLog });
    onTestFinished(async () => void (await system.stop()));
    const ref = system.actor(reminder);
    const texts = async () => (await system.peek(inbox, 'a'))?.context.texts;

    await system.terminateChild('inbox');
    await ref.ask({ type: 'set', text: 'first' }, ({ value }) => value === 'idle' || undefined, { withinMs: 60_000 });
    await system.restartChild('inbox');
    await expect.poll(texts).toEqual(['first']);

    const crashed = new Promise((resolve) => ref.onNotice(({ type }) => type === 'ended' && resolve(type)));
    ref.send({ type: 'set', text: 'throws' });
    await crashed;
    ref.send({ type: 'set', text: 'last' });
    await expect.poll(texts).toEqual(['first', 'last']);

    // An event that is too large for its receiver fails the action that sends it.
    await expect(ref.send({ type: 'flood' })).rejects.toThrow('crashed');
    expect((await ref.waitFor(() => true, { withinMs: 60_000 })).context.text).toBe('last');
  },
);
