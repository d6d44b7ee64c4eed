/** `peek` still shows a state that this version cannot run, and warns about it. */
// @module-tag slow
import { expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, keyed } from '../../../../../index.ts';
import { createDeployment } from '../../../../support/durable/deployment.ts';

const machine = createMachine({ context: { cents: 0 }, on: { pay: { actions: assign({ cents: 1200 }) } } });

test.each([
  ['a rollback', { version: 1 }, [expect.stringContaining('later version 2')]],
  [
    'a failed migration',
    { version: 3, migrate: () => expect.unreachable('a bug') },
    [expect.stringContaining('a bug')],
  ],
  ['a restart', { version: 2 }, []],
])('after %s, peek returns the stored context and warns once if it is unreadable', async (_name, durable, reasons) => {
  const { start, settle } = createDeployment('a local store');
  const before = defineActor({ name: 'order', machine, durable: { version: 2 } });
  const first = await start([keyed(before)]);
  for (const key of ['a', 'b']) await settle(first.system.actor(before, key).send({ type: 'pay' }));
  await first.stop();

  const after = defineActor({ name: 'order', machine, durable });
  const { system, logged, stop } = await start([keyed(after)]);
  for (const key of ['a', 'b']) expect((await settle(system.peek(after, key)))?.context).toEqual({ cents: 1200 });
  expect(logged('state_read_unmigrated').map(({ fields }) => fields?.why)).toEqual(reasons);
  await stop();
});
