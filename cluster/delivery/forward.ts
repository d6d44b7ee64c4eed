/**
 * Passes the REST and gRPC requests of secret-share holders to the primary, the one validator that stores the shares
 * awaiting delivery. Any validator may expose these ports, so a request goes to this node first, whose error names the
 * primary if that is another node.
 */

import type { NodeWorld } from '../../actors/world.ts';
import { askVerb } from '../../bus/askVerb.ts';
import type { BusCore } from '../../bus/core.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { delay } from '../../timing/waiting.ts';
import { BadSignatureLimit } from './badSignatures.ts';

export type ClientMethod =
  | 'delivery.request'
  | 'delivery.batch'
  | 'delivery.confirm'
  | 'delivery.status'
  | 'delivery.contribute';

/**
 * Forwards a request to the validator that stores the deliveries, which validates the message.
 * @param connection the client's address and port
 */
export type ForwardDelivery = (verb: ClientMethod, message: unknown, connection: string) => Promise<object>;

export interface ForwardingContext {
  readonly world: NodeWorld;
  readonly askOwnNode: BusCore['askOwnNode'];
}

export const createForwarder = ({ world, askOwnNode }: ForwardingContext): ForwardDelivery => {
  const badSignatures = new BadSignatureLimit(world.clock);
  const forward = async (verb: ClientMethod, message: unknown): Promise<object> => {
    try {
      return (await askOwnNode(verb, message)) as object;
    } catch (error) {
      const primary = primaryFromRedirect(error);
      if (primary === undefined) throw error;
      return askVerb(world.bus, primary, verb, message as never);
    }
  };
  return async (verb, message, connection) => {
    badSignatures.assertAllowed(connection);
    try {
      return await forward(verb, message);
    } catch (error) {
      if (!(error instanceof IsochronError && error.code === 'SIGNATURE_INVALID')) throw error;
      badSignatures.record(connection);
      await delay(world.clock, invalidSignatureDelayMs);
      badSignatures.assertAllowed(connection);
      throw error;
    }
  };
};

/** Delay before replying to a request with an invalid signature, to slow down guessing. */
const invalidSignatureDelayMs = 2_000;

/** Extracts the name of the validator that stores the deliveries from another validator's redirect error. */
export const primaryFromRedirect = (error: unknown): string | undefined => {
  const primary = error instanceof IsochronError && error.details.keeper;
  return typeof primary === 'string' ? primary : undefined;
};
