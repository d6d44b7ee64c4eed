/**
 * Compatibility shim. Up to version 0.6, the library contained the cluster's RPC methods, so released applications may
 * serve them with `answers`. The library keeps their names, without their schemas. These lists never grow.
 */

import { nodeRoles, type RpcMethodSpec } from './declaration.ts';
import * as z from './lazyZod.ts';

const loadBalancedNames = [
  'config.get',
  'election.get',
  'epoch.get',
  'epoch.valid',
  'keys.derive',
  'keys.get',
  'ledger.show',
  'ledger.status',
  'mat.grant',
  'mat.issue',
  'mat.list',
  'mat.revoke',
  'mat.state',
  'mat.verify',
  'membership.get',
  'membership.status',
  'presence.status',
] as const;

const directNames = [
  'delivery.batch',
  'delivery.confirm',
  'delivery.contribute',
  'delivery.create',
  'delivery.deposit',
  'delivery.follow',
  'delivery.holders',
  'delivery.keys',
  'delivery.list',
  'delivery.log',
  'delivery.name',
  'delivery.profile',
  'delivery.ready',
  'delivery.register',
  'delivery.remove',
  'delivery.repair',
  'delivery.request',
  'delivery.reshare',
  'delivery.restore',
  'delivery.retry',
  'delivery.secret',
  'delivery.status',
  'delivery.upgrade',
  'delivery.verify',
  'hardware.capture',
  'hardware.status',
  'health.counters',
  'keys.agree',
  'keys.confirm',
  'keys.enrol',
  'keys.enrolled',
  'keys.fleet',
  'ledger.fetch',
  'ledger.origin',
  'ledger.recover',
  'ledger.round',
  'ledger.start',
  'ledger.stop',
  'membership.offer',
  'membership.push',
  'presence.ping',
  'signer.prepare',
  'signer.sign',
] as const;

export type ReservedMethod = (typeof loadBalancedNames)[number] | (typeof directNames)[number];

const reserve = (
  names: readonly ReservedMethod[],
  { isLoadBalanced }: { isLoadBalanced: boolean },
): Record<string, RpcMethodSpec> => {
  const spec = {
    summary: 'A method of a cluster node.',
    request: z.unknown(),
    reply: z.unknown(),
    askedBy: [],
    answeredBy: nodeRoles,
    any: isLoadBalanced,
  };
  return Object.fromEntries(names.map((name) => [name, spec]));
};

export const reservedMethods = {
  ...reserve(loadBalancedNames, { isLoadBalanced: true }),
  ...reserve(directNames, { isLoadBalanced: false }),
};
