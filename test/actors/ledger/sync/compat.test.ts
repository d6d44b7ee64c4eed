import { expect, test } from 'vitest';
import { CompatibleSyncRun } from '../../../../actors/ledger/sync/compat.ts';
import { createTestSyncManager, honest, TestChain } from '../../../../ledger.ts';

test.each(['parallel', 'fast'] as const)('the stages of version 0.5 still perform a %s sync', async (strategy) => {
  const chain = new TestChain().extend(50);
  const { manager, clock, network } = await createTestSyncManager(chain, {
    peers: { a: honest(chain), b: honest(chain), c: honest(chain) },
    config: { strategySwitchThreshold: 0, blockBatchSize: 20 },
  });
  await manager.stopSync();
  const run = new CompatibleSyncRun(manager.context);
  const { signal } = new AbortController();
  const stages = run.failures.noting(async () => {
    expect(await run.look({ to: null }, signal)).toMatchObject({ height: 0, target: 50, isNear: false });
    run.begin(strategy);
    if (strategy === 'fast') await run.installSnapshot(signal);
    await run.linkHeaders(signal);
    await run.downloadBlocks(signal);
    run.verifyState();
    run.end();
  });
  await Promise.all([stages, clock.advance(10_000)]);
  expect(manager.context.blocks.height).toBe(50);
  expect(network.asked.some(({ question }) => question.want === 'chunk')).toBe(strategy === 'fast');
});
