/** The World of a validator in virtual time, for tests that need no key material. */
import type { NodeConfig, NodeWorld } from '../../../actors/world.ts';
import { generateMac } from '../../../protocol/identity/identity.ts';
import { createLabPreset } from '../../../protocol/presets.ts';
import type { World } from '../../../runtime/world/world.ts';

export const toNodeWorld = (world: World, config: Partial<NodeConfig> = {}): NodeWorld => ({
  ...world,
  identity: {
    ...world.identity,
    role: 'validator',
    rank: 1,
    mac: generateMac((length) => world.random.bytes(length)),
    groupShare: () => undefined,
  },
  config: {
    parameters: createLabPreset(),
    startedAtMs: world.clock.elapsed(),
    genesisMs: 0,
    systemKey: '',
    membership: null,
    ...config,
  },
});
