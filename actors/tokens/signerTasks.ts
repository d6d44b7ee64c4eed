/** Runs tasks on the `signer` actor and waits for their results, which arrive as events of the `mat` statechart. */
import type { SignerTask } from '../../machines/signer.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { perIncarnation } from '../perIncarnation.ts';
import type { NodeActorWorld } from '../world.ts';
import { PendingRequests } from './pendingRequests.ts';
import { type SignerResult, signer } from './signer.ts';

/**
 * Timeout for a signer task. Loading the key share and preparing commitments can take a second on a slow, busy machine.
 */
const taskTimeoutMs = 5_000;

/**
 * The signer failed, for example because it was restarted. `signers` lists those whose signature shares were invalid.
 */
export class SignerError extends IsochronError {
  readonly signers: readonly number[];

  constructor(message: string, signers: readonly number[]) {
    super('SIGNER_FAILED', 503, message);
    this.signers = signers;
  }
}

const pendingTasks = perIncarnation((world) => new PendingRequests<SignerTask, unknown>(world, 'the signer'));

/** @throws SignerError, DeadlineError */
export const runSignerTask = (world: NodeActorWorld, task: SignerTask): Promise<unknown> =>
  pendingTasks(world).submit(task, {
    timeoutMs: taskTimeoutMs,
    start: async (requestId) => {
      const request = { requestId, replyTo: world.self.id, task };
      const isDelivered = await world.actor(signer).send({ type: 'task.requested', request });
      if (!isDelivered) settleSignerTask(world, requestId, { message: 'the signer is not running', signers: [] });
    },
  });

export const settleSignerTask = (world: NodeActorWorld, requestId: number, outcome: SignerResult): void => {
  const pendingTask = pendingTasks(world).get(requestId);
  if ('value' in outcome) pendingTask?.resolve(outcome.value);
  else pendingTask?.reject(new SignerError(outcome.message, outcome.signers));
};
