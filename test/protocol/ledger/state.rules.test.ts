/** State from a peer must have exactly one valid encoding. */
import { expect, test } from 'vitest';
import { concatBytes, utf8 } from '../../../protocol/bytes.ts';
import { decodeDelta, encodeDelta } from '../../../protocol/ledger/state.ts';
import { verdictOf } from '../../support/verdict.ts';

test.each([
  [['a', 'b'], 'accepted'],
  [['b', 'a'], 'WIRE_FIELD'],
  [['a', 'a'], 'WIRE_FIELD'],
])('a delta with the keys %j: %s', async (keys, verdict) => {
  const bytes = concatBytes(...keys.map((key) => encodeDelta(new Map([[key, utf8('value')]]))));
  expect(await verdictOf(() => decodeDelta(bytes))).toBe(verdict);
});
