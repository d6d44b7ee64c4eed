/**
 * Runs thousands of key agreement windows with eavesdroppers, and checks that they learn no more than the estimate allows
 * (docs/hardware.md).
 */
import { expect, test } from 'vitest';
import { formatEavesdropperResult, listen } from '../support/servers/link.ts';
import { scaled } from './scale.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 1);
const windows = Number(process.env.ISOCHRON_WINDOWS ?? scaled(2_000));

test(`in ${windows} windows both ends agree, and eavesdroppers learn no more than the stated bound`, () => {
  const { agreed, refused, listeners } = listen(seed, windows, [0.5, 0.8, 0.95]);
  const lines = listeners.map((listener) => formatEavesdropperResult(listener, agreed));
  process.stdout.write(
    `seed ${seed}: ${agreed} of ${windows} agreed ${JSON.stringify(refused)}\n${lines.join('\n')}\n`,
  );
  expect(agreed / windows).toBeGreaterThanOrEqual(0.99);
  for (const { statedBits, leakBits, heard, corrected: mended, keys } of listeners) {
    expect(heard / agreed).toBeLessThanOrEqual(2 ** -statedBits);
    expect(mended / agreed).toBeLessThanOrEqual(2 ** (leakBits - statedBits));
    expect(keys).toBe(0);
  }
});
