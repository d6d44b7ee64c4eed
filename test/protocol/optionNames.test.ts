/** The functions outside the runtime warn about unknown options too. */
import { expect, test } from 'vitest';
import { overRest } from '../../client/delivery/index.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';
import { deadline } from '../../timing/waiting.ts';
import { captureWarnings } from '../support/runtime/warnings.ts';

const clock = createVirtualClock({ startMs: 0 }).clockOf();

test.each([
  ['pins', () => overRest('https://localhost', { pin: 'a' } as never).close()],
  ['signal', () => deadline(clock, 1, async () => 1, { abortSignal: undefined } as never)],
])('a misspelling of %s gets one warning', async (name, call) => {
  const warnings = captureWarnings();
  await call();
  await call();
  expect(warnings).toEqual([expect.stringContaining(`the nearest option is ${name}`)]);
});
