/** The outcome of a dispatch describes its own event, whatever else goes wrong during it. */
import { expect, test } from 'vitest';
import { type AnyEventObject, assign, setup } from 'xstate';
import { z } from 'zod';
import { activity, IsochronError } from '../../../../index.ts';
import { kinds, restartable } from '../../../support/durable/restarts.ts';

test.each(['singleton', 'keyed'] as const)(
  'a %s actor acknowledges an event whose activity at once sends an invalid event',
  async (kind) => {
    const machine = setup({ actors: { listen: activity() } }).createMachine({
      initial: 'closed',
      states: { closed: { on: { open: 'open' } }, open: { invoke: { src: 'listen' } } },
    });
    const listen = (_input: unknown, _signal: AbortSignal, send: (event: AnyEventObject) => void) =>
      send({ type: 'xstate.stop' });
    const it = await restartable(kind, machine, {
      effects: () => ({ listen }) as never,
    });
    expect(await it.send('open')).toBe(true);
    expect((await it.view()).value).toBe('open');
    expect(await it.deadLetters()).not.toContainEqual({ type: 'open' });
  },
);

test.each(kinds)("`accepts` checks the callers of a %s actor, but not the actor's own activity", async (kind) => {
  const machine = setup({ actors: { listen: activity() } }).createMachine({
    context: { texts: [] as string[] },
    initial: 'closed',
    states: { closed: { on: { open: 'open' } }, open: { invoke: { src: 'listen' } } },
    on: { token: { actions: assign({ texts: ({ context, event }) => [...context.texts, event.text] }) } },
  });
  let sendBack = (_event: AnyEventObject): void => {};
  const listen = (_input: unknown, _signal: AbortSignal, send: typeof sendBack): void => {
    sendBack = send;
  };
  const it = await restartable(kind, machine, {
    accepts: z.object({ type: z.literal('open') }),
    effects: () => ({ listen }) as never,
  });
  await it.send('open');
  sendBack({ type: 'token', text: 'own' });
  await it.send({ type: 'token', text: 'forged' });
  expect((await it.view()).context.texts).toEqual(['own']);
});

test("a keyed actor that crashes on another actor's unreadable state can still read its own", async () => {
  const readOther = (): never => {
    throw new IsochronError('STATE_UNREADABLE', 409, "'other' is waiting for a process that can read its state");
  };
  const machine = setup({}).createMachine({
    initial: 'closed',
    states: { closed: { on: { read: { actions: readOther }, open: 'open' } }, open: {} },
  });
  const it = await restartable('keyed', machine);
  expect(await it.send('read')).toBe(false);
  expect(await it.send('open')).toBe(true);
});
