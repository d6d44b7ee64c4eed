/** The typed client of the cluster's RPC methods. The library never imports it, because it loads all their schemas. */
import { type GivenRequest, type Verb, type VerbReply, verbs } from '../protocol/verbs.ts';
import type { AskOptions, Bus } from './bus.ts';
import { ReplyInvalidError } from './errors.ts';

/** The part of a bus that sends requests. */
export type RequestSender = Pick<Bus, 'ask'>;

/**
 * Calls a built-in RPC method with a typed request and a validated reply.
 * @throws ReplyInvalidError and the errors of `Bus.ask`
 */
export const askVerb = async <V extends Verb>(
  bus: RequestSender,
  to: string,
  verb: V,
  request: GivenRequest<V>,
  options?: AskOptions,
): Promise<VerbReply<V>> => {
  const reply = await bus.ask(to, verb, request, options);
  const parseResult = verbs[verb].reply.safeParse(reply);
  if (parseResult.success) return parseResult.data as VerbReply<V>;
  const issue = parseResult.error.issues[0];
  throw new ReplyInvalidError(to, verb, issue?.path.join('.') || 'reply', issue?.message ?? 'invalid');
};
