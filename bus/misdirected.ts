/** Explains why a process does not serve a built-in RPC method, and where to send the request instead. */
import type { RpcMethodSpec } from '../protocol/declaration.ts';
import type { Role } from '../protocol/roles.ts';
import type { RequestRoute } from './discovery.ts';

export interface Receiver {
  readonly node: string;
  /** Undefined for an application without a cluster. */
  readonly role: Role | undefined;
}

/** Returns undefined if the request was addressed correctly, which means that the actor that serves it is down. */
export const misdirectionAdvice = (
  { any: isLoadBalanced, answeredBy }: RpcMethodSpec,
  route: RequestRoute,
  { node, role }: Receiver,
): string | undefined => {
  const servers = answeredBy.map((name) => (name === 'host' ? "'host'" : `a ${name}`)).join(' or ');
  if (route === 'any' && !isLoadBalanced)
    return `it is not load-balanced, so replace 'any' in the subject with the name of ${servers}`;
  // The methods that `host` serves are those of every supervision tree, so an application serves them too.
  if (role === undefined)
    return answeredBy.includes('host') ? undefined : `'${node}' is an application, so send it to a node of a cluster`;
  if (answeredBy.includes(role)) return undefined;
  return `'${node}' does not serve it, so send it to ${servers}${isLoadBalanced ? ", or to 'any'" : ''}`;
};
