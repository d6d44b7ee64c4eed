/** Tour steps for the three strategies with which a validator catches up with the ledger. */
import { IsochronError } from '../../protocol/errors.ts';
import type { StrategyName } from '../../protocol/ledger/config.ts';
import type { Scene, TourStep } from './scene.ts';
import { tourValidators } from './tourCluster.ts';

/** The number of blocks that the validator misses. The tour's ledger grows by one block per epoch. */
const missedBlocks = 2;

/** Lets a follower fall behind, and then catch up with `strategy`. */
const demonstrateCatchUp = async (scene: Scene, strategy: StrategyName) => {
  const { leader } = await scene.waitForLeader();
  const node = leader === tourValidators[0] ? tourValidators[1] : tourValidators[0];
  const fetchStatus = (name: string) => scene.ask(name, 'ledger.status', {});
  const resume = await scene.injectFault(['ledger', 'stop', node], ['ledger', 'start', node, '--strategy', strategy]);
  const { height: from } = await scene.poll(`${node} leaving the ledger`, async () => {
    const ledgerStatus = await fetchStatus(node);
    return ledgerStatus.state === 'stopped' && ledgerStatus;
  });
  const targetHeight = await scene.poll('new blocks', async () => {
    const { height } = await fetchStatus(leader);
    return height >= from + missedBlocks && height;
  });
  scene.showReply(`${node} has stopped at block ${from}; the others have reached block ${targetHeight}`);
  const actor = await scene.watchQuietly([`${node}/${strategy}Sync`]);
  await resume();
  await actor.expect(`the start of ${strategy} sync`, ({ to }) => to !== 'idle');
  const { from: lastStage, event } = await actor.expect(`the end of ${strategy} sync`, ({ to }) => to === 'idle');
  if (lastStage !== 'verifying' || event?.error !== undefined)
    throw new IsochronError('TOUR_STEP_FAILED', 500, `${strategy} sync failed in the state '${lastStage}'`);
  const to = await scene.poll(`${node} voting again`, async () => {
    const { height, votes: isVoting } = await fetchStatus(node);
    return isVoting && height >= targetHeight && height;
  });
  return { node, from, to };
};

const incrementalSyncStep: TourStep = {
  actor: 'incrementalSync',
  title: 'Incremental sync',
  summary: 'A validator misses some blocks of the ledger, then fetches and verifies them one at a time.',
  run: async (scene) => {
    const { node, from, to } = await demonstrateCatchUp(scene, 'incremental');
    return `${node} caught up from block ${from} to block ${to}, and is voting again.`;
  },
};

const parallelSyncStep: TourStep = {
  actor: 'parallelSync',
  title: 'Parallel sync',
  summary: 'The validator falls behind again, and catches up by requesting block ranges from several peers.',
  run: async (scene) => {
    const { node, from, to } = await demonstrateCatchUp(scene, 'parallel');
    return `${node} caught up from block ${from} to block ${to}, and is voting again.`;
  },
};

/** Returns the height of the snapshot at which a validator's ledger begins, or 0 if it has every block. */
const fetchSnapshotHeight = async (scene: Scene, node: string): Promise<number> => {
  try {
    await scene.ask(node, 'ledger.show', { height: 1 });
    return 0;
  } catch (error) {
    if (!(error instanceof IsochronError) || error.code !== 'BLOCK_NOT_FOUND') throw error;
    return Number(error.details.first) - 1;
  }
};

const fastSyncStep: TourStep = {
  actor: 'fastSync',
  title: 'Fast sync',
  summary: 'The validator falls behind once more, and installs a verified snapshot instead of replaying the blocks.',
  run: async (scene) => {
    const { node, from } = await demonstrateCatchUp(scene, 'fast');
    const height = await scene.poll(`the first block of ${node}`, () => fetchSnapshotHeight(scene, node));
    if (height <= from) throw new IsochronError('TOUR_STEP_FAILED', 500, `${node} caught up without a snapshot`);
    return `${node} installed the snapshot of block ${height}, and is voting again.`;
  },
};

export const ledgerSteps = [incrementalSyncStep, parallelSyncStep, fastSyncStep];
