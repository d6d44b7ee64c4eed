/**
 * The table of all RPC methods that nodes serve. NATS permissions, service discovery (ADR-32), docs/asyncapi.yaml, and
 * request and reply validation are all derived from it. The library must not import it (protocol/libraryMethods.ts).
 */
import type { z } from 'zod';
import type { DeepReadonly } from './declaration.ts';
import { deliveryMethods } from './delivery/verbs.ts';
import { identityMethods } from './identity/verbs.ts';
import { ledgerMethods } from './ledger/verbs.ts';
import { membershipMethods, presenceMethods } from './membership/verbs.ts';
import { metricsMethods } from './metrics/verbs.ts';
import { radioMethods } from './radio/verbs.ts';
import { supervisorMethods } from './supervisor/verbs.ts';
import { timeMethods } from './time/verbs.ts';
import { tokenMethods } from './tokens/verbs.ts';

export const verbs = {
  ...timeMethods,
  ...membershipMethods,
  ...presenceMethods,
  ...supervisorMethods,
  ...metricsMethods,
  ...identityMethods,
  ...tokenMethods,
  ...radioMethods,
  ...deliveryMethods,
  ...ledgerMethods,
} as const;

/** The name of an RPC method. */
export type Verb = keyof typeof verbs;
export type VerbRequest<V extends Verb> = z.infer<(typeof verbs)[V]['request']>;
export type VerbReply<V extends Verb> = z.infer<(typeof verbs)[V]['reply']>;

/** Read-only versions of an RPC method's request and reply types, for use as function arguments. */
export type GivenRequest<V extends Verb> = DeepReadonly<VerbRequest<V>>;
export type GivenReply<V extends Verb> = DeepReadonly<VerbReply<V>>;
