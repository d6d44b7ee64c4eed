/**
 * Forwards client requests to the validator that stores the deliveries, because any validator may expose delivery
 * ports.
 */

import type { NodeWorld } from '../../actors/world.ts';
import type { BusCore } from '../../bus/core.ts';
import { askVerb } from '../../bus/requester.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { delay } from '../../timing/waiting.ts';

export type ClientMethod =
  | 'delivery.request'
  | 'delivery.batch'
  | 'delivery.confirm'
  | 'delivery.status'
  | 'delivery.contribute';

/** Forwards a request to the validator that stores the deliveries, which validates the message. */
export type ForwardDelivery = (verb: ClientMethod, message: unknown) => Promise<object>;

export interface ForwardingContext {
  readonly world: NodeWorld;
  readonly askOwn: BusCore['askOwn'];
}

export const createForwarder = ({ world, askOwn }: ForwardingContext): ForwardDelivery => {
  const forward: ForwardDelivery = async (verb, message) => {
    try {
      return (await askOwn(verb, message)) as object;
    } catch (error) {
      const primary = primaryFromRedirect(error);
      if (primary === undefined) throw error;
      return askVerb(world.bus, primary, verb, message as never);
    }
  };
  return (verb, message) =>
    forward(verb, message).catch(async (error: unknown) => {
      if (error instanceof IsochronError && error.code === 'SIGNATURE_INVALID')
        await delay(world.clock, invalidSignatureDelayMs);
      throw error;
    });
};

/**
 * Delay before replying to a request with an invalid signature, to slow down guessing. Limiting by IP address would
 * lock out legitimate holders, because they all share one address behind a load balancer.
 */
const invalidSignatureDelayMs = 2_000;

/** Extracts the name of the validator that stores the deliveries from another validator's redirect error. */
export const primaryFromRedirect = (error: unknown): string | undefined => {
  const primary = error instanceof IsochronError && error.details.keeper;
  return typeof primary === 'string' ? primary : undefined;
};
