/** Runs tasks on the `signer` actor and waits for their results, which arrive as events of the `mat` statechart. */
import type { SignerTask, SigningItem } from '../../machines/signer.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Commitment } from '../../protocol/tokens/thresholdSigner.ts';
import { perIncarnation } from '../perIncarnation.ts';
import type { NodeActorWorld } from '../world.ts';
import { PendingRequests } from './pendingRequests.ts';
import { type SignerResult, type SigningResult, signer } from './signer.ts';

/**
 * Timeout for a signer task. Loading the key share and preparing commitments can take a second on a slow, busy machine.
 */
const taskTimeoutMs = 5_000;

/** The signer failed, for example because it was restarted. */
export class SignerError extends IsochronError {
  constructor(message: string) {
    super('SIGNER_FAILED', 503, message);
  }
}

const pendingTasks = perIncarnation((world) => new PendingRequests<SignerTask, unknown>(world, 'the signer'));

const runSignerTask = (world: NodeActorWorld, task: SignerTask): Promise<unknown> =>
  pendingTasks(world).submit(task, {
    timeoutMs: taskTimeoutMs,
    start: async (requestId) => {
      const request = { requestId, replyTo: world.self.id, task };
      const isDelivered = await world.actor(signer).send({ type: 'task.requested', request });
      if (!isDelivered) settleSignerTask(world, requestId, { message: 'the signer is not running' });
    },
  });

/** @throws SignerError, DeadlineError */
export const prepareOwnCommitments = async (world: NodeActorWorld, count: number) =>
  (await runSignerTask(world, { type: 'prepare', count })) as readonly Commitment[];

/** @throws SignerError, DeadlineError */
export const signWithOwnShare = async (world: NodeActorWorld, items: readonly SigningItem[]) =>
  (await runSignerTask(world, { type: 'sign', items })) as readonly SigningResult[];

export const settleSignerTask = (world: NodeActorWorld, requestId: number, outcome: SignerResult): void => {
  const pendingTask = pendingTasks(world).get(requestId);
  if ('value' in outcome) pendingTask?.resolve(outcome.value);
  else pendingTask?.reject(new SignerError(outcome.message));
};
