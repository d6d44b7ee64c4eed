/** A mistyped name in `durable.except` would let the field be stored. */
import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { restartable } from '../../../support/durable/restarts.ts';
import { captureWarnings } from '../../../support/runtime/warnings.ts';

test.each([
  ['object', { token: '' }],
  ['function', () => ({ token: '' })],
])('a name that the context %s lacks causes a warning', async (id, context) => {
  const warnings = captureWarnings();
  await restartable('durable', createMachine({ id, context }), { durable: { version: 1, except: ['token', 'tokne'] } });
  expect(JSON.stringify(warnings).match(/'\w+' in durable.except/g)).toEqual(["'tokne' in durable.except"]);
});
