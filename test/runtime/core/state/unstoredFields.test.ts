/** A mistyped name in `durable.except` would let the field be stored. */
import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { restartable } from '../../../support/durable/restarts.ts';

test.each([
  ['object', { token: '' }],
  ['function', () => ({ token: '' })],
])('a name that the context %s lacks is refused', async (id, context) => {
  const start = async () =>
    restartable('durable', createMachine({ id, context }), { durable: { version: 1, except: ['token', 'tokne'] } });
  await expect(start()).rejects.toThrow("durable.except lists 'tokne'");
});
