/** Types for a node actor's RPC handlers (`answers`). Each built-in method (`Verb`) has a typed request and reply. */
import type { GivenReply, Verb, VerbRequest } from '../protocol/verbs.ts';
import type { AnyDefinition } from '../runtime/core/definition/define.ts';
import type { EventBasedMethodHandler, MethodHandler } from '../runtime/core/messaging/userVerbs.ts';

type AnyMachine = AnyDefinition['machine'];

export type RequestHandler<M extends AnyMachine, V extends Verb> = MethodHandler<M, VerbRequest<V>, GivenReply<V>>;

/** Typed handlers for the built-in RPC methods: `answers: (world): AnswersOf<typeof machine> => ({ … })`. */
export type AnswersOf<M extends AnyMachine> = M extends AnyMachine
  ? { readonly [V in Verb]?: RequestHandler<M, V> | EventBasedMethodHandler<M, VerbRequest<V>, GivenReply<V>> }
  : never;
