/** Tests that the theft invariant holds, and that it detects each part of the rule that is missing. */
// @module-tag slow
import { expect, onTestFinished, test, vi } from 'vitest';
import { Keyring } from '../../../actors/identity/keyring.ts';
import { Revocations } from '../../../protocol/tokens/mats.ts';
import { parseScenario, runScenario, SimulatedCluster } from '../../../simulation/index.ts';
import { revocationEndsTheft } from '../../../simulation/invariants/theft.ts';

const steal = async (node: string): Promise<string> => {
  const faults = [{ type: 'theft', node, atMs: 32_000, forMs: 2_000 }];
  const scenario = parseScenario({ durationMs: 1, faults });
  const { violations } = await runScenario(scenario, { watched: [revocationEndsTheft] });
  return violations.map(({ what }) => what).join('\n');
};

test.each(['device-1', 'validator-1'])('the thief of %s gets nothing after the revocation', async (node) => {
  expect(await steal(node)).toBe('');
});

test.each([
  ['device-1', () => vi.spyOn(Keyring.prototype, 'eraseDevice').mockReturnValue(), /returned the keys/],
  ['device-1', () => vi.spyOn(Revocations.prototype, 'covers').mockReturnValue(false), /accepted a token/],
  ['validator-1', () => vi.spyOn(Keyring.prototype, 'clear').mockReturnValue(), /issued a token for the keys/],
  ['validator-1', () => vi.spyOn(SimulatedCluster.prototype, 'judge').mockReturnValue('ok'), /accepted a token/],
])('a missing part of the rule is detected for %s', async (node, disable, expected) => {
  const spy = disable();
  onTestFinished(() => spy.mockRestore());
  expect(await steal(node)).toMatch(expected);
});
