/**
 * Lets the token service (`mat`) call the `signer` actor, which holds this validator's share of the threshold signing
 * key. Each call returns a promise, which is settled when the result arrives as an event of the `mat` statechart.
 */
import type { SignerOperation, SigningItem } from '../../machines/signer.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Commitment } from '../../protocol/tokens/thresholdSigner.ts';
import { perIncarnation } from '../perIncarnation.ts';
import type { NodeActorWorld } from '../world.ts';
import { PendingRequests } from './pendingRequests.ts';
import { type SignerResult, type SigningResult, signer } from './signer.ts';

/** Timeout for an operation. Loading the key share and preparing commitments can take a second on a slow machine. */
const operationTimeoutMs = 5_000;

/** The signer failed, for example because it was restarted. */
export class SignerError extends IsochronError {
  constructor(message: string) {
    super('SIGNER_FAILED', 503, message);
  }
}

const pendingOperations = perIncarnation((world) => new PendingRequests<SignerOperation, unknown>(world, 'the signer'));

const runSignerOperation = (world: NodeActorWorld, operation: SignerOperation): Promise<unknown> =>
  pendingOperations(world).submit(operation, {
    timeoutMs: operationTimeoutMs,
    start: async (requestId) => {
      const request = { requestId, replyTo: world.self.id, operation };
      const isDelivered = await world.actor(signer).send({ type: 'operation.requested', request });
      if (!isDelivered) settleSignerOperation(world, requestId, { message: 'the signer is not running' });
    },
  });

/** @throws SignerError, DeadlineError */
export const prepareOwnCommitments = async (world: NodeActorWorld, count: number) =>
  (await runSignerOperation(world, { type: 'prepare', count })) as readonly Commitment[];

/** @throws SignerError, DeadlineError */
export const signWithOwnShare = async (world: NodeActorWorld, items: readonly SigningItem[]) =>
  (await runSignerOperation(world, { type: 'sign', items })) as readonly SigningResult[];

export const settleSignerOperation = (world: NodeActorWorld, requestId: number, outcome: SignerResult): void => {
  const pendingOperation = pendingOperations(world).get(requestId);
  if ('value' in outcome) pendingOperation?.resolve(outcome.value);
  else pendingOperation?.reject(new SignerError(outcome.message));
};
