/** A simulated cluster with a ledger, whose validators a test can replace and recover. */
import { expect } from 'vitest';
import { currentSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import type { BlockSummary, LedgerStatus } from '../../../protocol/ledger/verbs.ts';
import type { SimulationOptions } from '../../../simulation/index.ts';
import { SimulatedOperator } from '../../../simulation/operator.ts';
import { ask, settled, startSimulatedCluster } from './tokens.ts';

export const survivor = 'validator-1';
export const lost = 'validator-2';

export const start = async (options: Partial<SimulationOptions> = {}, forMs = 7_000) => {
  const cluster = await startSimulatedCluster({ ledger: true, devices: 0, threshold: 1, ...options }, forMs);
  const operator = new SimulatedOperator(cluster);
  const status = (node = survivor) => ask<LedgerStatus>(cluster, node, 'ledger.status', {});
  const restart = async (node: string, whileDown = (): void => {}): Promise<void> => {
    cluster.crash(node);
    whileDown();
    cluster.start(node);
    await cluster.clock.advance(8_000);
  };
  return {
    cluster,
    operator,
    status,
    restart,
    membership: () => currentSnapshot(cluster.world(survivor))!.snapshot,
    hashAt: async (node: string, height: number) =>
      (await ask<BlockSummary>(cluster, node, 'ledger.show', { height })).hash,
    replace: (node: string) =>
      restart(node, () => {
        cluster.replaceDisk(node);
        operator.replaceKeys(node);
      }),
    recover: async (): Promise<void> => {
      await settled(cluster, operator.recoverLedger());
      await cluster.clock.advance(3_000);
    },
    expectGrowth: async (nodes = cluster.nodes): Promise<void> => {
      const before = await status();
      await ask(cluster, survivor, 'mat.revoke', { matId: String(before.height).padStart(32, '0') });
      await cluster.clock.advance(6_000);
      const { height, hash } = await status();
      expect(height).toBeGreaterThan(before.height);
      for (const node of nodes) expect(await status(node)).toMatchObject({ hash, nextSet: { needsRecovery: false } });
    },
  };
};
