/** Tests that the token invariants hold in normal runs and detect a validator that accepts invalid tokens. */
// @module-tag slow
import { describe, expect, test, vi } from 'vitest';
import type { AnyDefinition } from '../../../index.ts';
import { parseScenario, runScenario, SimulatedCluster } from '../../../simulation/index.ts';
import { revokedStaysRevoked, tokensExpire } from '../../../simulation/invariants/tokens.ts';

const scenario = parseScenario({ name: 'quiet', preset: 'lab', durationMs: 120_000 });
const promises = async (replace?: (definition: AnyDefinition) => AnyDefinition): Promise<readonly string[]> => {
  const watched = [tokensExpire, revokedStaysRevoked];
  const { violations } = await runScenario(scenario, { watched, ...(replace === undefined ? {} : { replace }) });
  return [...new Set(violations.map(({ promise }) => promise))];
};

describe('the token invariants', () => {
  test('hold in a run without faults', async () => {
    expect(await promises()).toEqual([]);
  });

  test('detect a revocation that gossip does not spread', async () => {
    const mute = (definition: AnyDefinition): AnyDefinition =>
      definition.name === 'gossip' ? { ...definition, receives: () => ({}) } : definition;
    expect(await promises(mute)).toEqual([revokedStaysRevoked.promise]);
  });

  test('detect an expired token that is accepted', async () => {
    const judge = vi.spyOn(SimulatedCluster.prototype, 'judge').mockReturnValue('ok');
    expect(await promises()).toEqual(expect.arrayContaining([tokensExpire.promise]));
    judge.mockRestore();
  });
});
