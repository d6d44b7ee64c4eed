/**
 * All verbs that nodes answer, collected from the capabilities. NATS permissions, discovery (ADR-32),
 * docs/asyncapi.yaml and the checks of requests and replies follow from this table.
 */
import type { z } from 'zod';
import { deliveryVerbs } from './delivery/verbs.ts';
import { identityVerbs } from './identity/verbs.ts';
import { ledgerVerbs } from './ledger/verbs.ts';
import { membershipVerbs, presenceVerbs } from './membership/verbs.ts';
import { radioVerbs } from './radio/verbs.ts';
import { supervisorVerbs } from './supervisor/verbs.ts';
import { timeVerbs } from './time/verbs.ts';
import { tokenVerbs } from './tokens/verbs.ts';

export const verbs = {
  ...timeVerbs,
  ...membershipVerbs,
  ...presenceVerbs,
  ...supervisorVerbs,
  ...identityVerbs,
  ...tokenVerbs,
  ...radioVerbs,
  ...deliveryVerbs,
  ...ledgerVerbs,
} as const;

export type Verb = keyof typeof verbs;
export type VerbRequest<V extends Verb> = z.infer<(typeof verbs)[V]['request']>;
export type VerbReply<V extends Verb> = z.infer<(typeof verbs)[V]['reply']>;

/** Accepts read-only arrays and objects, because nobody changes an argument. */
type Given<T> = unknown extends T ? T : { readonly [K in keyof T]: Given<T[K]> };
/** A request and a reply as the sender passes them. */
export type GivenRequest<V extends Verb> = Given<VerbRequest<V>>;
export type GivenReply<V extends Verb> = Given<VerbReply<V>>;

export const isVerb = (text: string): text is Verb => Object.hasOwn(verbs, text);
