/** The functions outside the runtime refuse unknown options too. */
import { expect, test } from 'vitest';
import { overRest } from '../../client/delivery/index.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';
import { deadline } from '../../timing/waiting.ts';

const clock = createVirtualClock({ startMs: 0 }).clockOf();

test.each([
  ['pins', () => overRest('https://localhost', { pin: 'a' } as never).close()],
  ['signal', () => deadline(clock, 1, async () => 1, { signals: AbortSignal.abort() } as never)],
])('a misspelling of %s is refused', async (name, call) => {
  await expect(async () => call()).rejects.toThrow(`the nearest option is ${name}`);
});
