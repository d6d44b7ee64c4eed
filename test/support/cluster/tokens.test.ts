/** Tests `settled`, because many tests discard its result and rely on it to throw. */

import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { createSigner } from '../../../protocol/crypto.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { settled } from './tokens.ts';

test('settled throws the error of the work', async () => {
  await expect(settled({ clock: createVirtualClock() }, Promise.reject(new Error('refused')))).rejects.toThrow(
    'refused',
  );
});

test('settled throws if the work never finishes', async () => {
  await expect(settled({ clock: createVirtualClock() }, new Promise(() => {}))).rejects.toThrow('did not settle');
});

test.each([
  ['signing', () => createSigner(new Uint8Array(32)).signAside(new Uint8Array(2_000_000))],
  ['the disk', () => readFile(import.meta.filename)],
])('settled does not advance virtual time while it waits for %s', async (_, job) => {
  const clock = createVirtualClock();
  await settled({ clock }, new Promise((resolve) => clock.after(1, () => resolve(job()))));
  expect(clock.elapsed()).toBe(10);
});
