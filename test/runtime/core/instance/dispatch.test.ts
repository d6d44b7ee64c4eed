/** The outcome of a dispatch describes its own event, whatever else goes wrong during it. */
import { expect, test } from 'vitest';
import { type AnyEventObject, setup } from 'xstate';
import { z } from 'zod';
import { activity } from '../../../../index.ts';
import { restartable } from '../../../support/durable/restarts.ts';

test.each(['singleton', 'keyed'] as const)(
  'a %s actor acknowledges an event whose activity at once sends an invalid event',
  async (kind) => {
    const machine = setup({ actors: { listen: activity() } }).createMachine({
      initial: 'closed',
      states: { closed: { on: { open: 'open' } }, open: { invoke: { src: 'listen' } } },
    });
    const listen = (_input: unknown, _signal: AbortSignal, send: (event: AnyEventObject) => void) =>
      send({ type: 'noise' });
    const it = await restartable(kind, machine, {
      accepts: z.object({ type: z.literal('open') }),
      effects: () => ({ listen }) as never,
    });
    expect(await it.send('open')).toBe(true);
    expect((await it.view()).value).toBe('open');
    expect(await it.deadLetters()).not.toContainEqual({ type: 'open' });
  },
);
