/**
 * The table of all RPC methods that nodes serve. NATS permissions, service discovery (ADR-32), docs/asyncapi.yaml, and
 * request and reply validation are all derived from it.
 */
import type { z } from 'zod';
import { deliveryVerbs } from './delivery/verbs.ts';
import { identityVerbs } from './identity/verbs.ts';
import { ledgerVerbs } from './ledger/verbs.ts';
import { membershipVerbs, presenceVerbs } from './membership/verbs.ts';
import { metricsVerbs } from './metrics/verbs.ts';
import { radioVerbs } from './radio/verbs.ts';
import { supervisorVerbs } from './supervisor/verbs.ts';
import { timeVerbs } from './time/verbs.ts';
import { tokenVerbs } from './tokens/verbs.ts';

export const verbs = {
  ...timeVerbs,
  ...membershipVerbs,
  ...presenceVerbs,
  ...supervisorVerbs,
  ...metricsVerbs,
  ...identityVerbs,
  ...tokenVerbs,
  ...radioVerbs,
  ...deliveryVerbs,
  ...ledgerVerbs,
} as const;

/** The name of an RPC method. */
export type Verb = keyof typeof verbs;
export type VerbRequest<V extends Verb> = z.infer<(typeof verbs)[V]['request']>;
export type VerbReply<V extends Verb> = z.infer<(typeof verbs)[V]['reply']>;

/** A deeply read-only version of `T`. Arguments are never modified, so callers may pass read-only values. */
type DeepReadonly<T> = unknown extends T ? T : { readonly [K in keyof T]: DeepReadonly<T[K]> };
/** Read-only versions of an RPC method's request and reply types, for use as function arguments. */
export type GivenRequest<V extends Verb> = DeepReadonly<VerbRequest<V>>;
export type GivenReply<V extends Verb> = DeepReadonly<VerbReply<V>>;
