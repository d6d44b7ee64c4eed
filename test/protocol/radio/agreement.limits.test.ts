/** The minimum number of bits in a key agreement. */
import { expect, test } from 'vitest';
import { agree, codeOf, endOf } from '../../support/servers/link.ts';

const tones = 64;

/** Only the first `bits` places lie outside the quantiser's guard band. */
const endWith = (bits: number) => {
  const values = Float32Array.from({ length: tones }, (_, place) => (place < bits ? (-1) ** place : 0));
  return endOf([{ epoch: 7, window: 0, tones, usable: new Uint8Array(tones).fill(1), values }]);
};

test.each([
  [16, 16, undefined],
  [15, 16, 'TOO_FEW_BITS'],
  [16, 15, 'TOO_FEW_BITS'],
  [16, 32, undefined],
  [16, 33, 'NOT_RECIPROCAL'],
  [33, 16, 'NOT_RECIPROCAL'],
])('a device with %i bits and a validator with %i bits get the error %s', (device, validator, code) => {
  expect(codeOf(() => agree(endWith(device), endWith(validator)))).toBe(code);
});
