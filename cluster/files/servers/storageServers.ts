/** Decides which nats-servers a validator's JetStream clients use, and how many replicas their new streams get. */
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import { replicaCountFor, validatorsWithServer } from '../../../protocol/membership/servers.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { formerServerUrls } from './formerServers.ts';

/**
 * @param knownUrls the servers that the node knows from elsewhere, in the order of preference. They are all retained
 * unless the membership has an address on the network for every server.
 */
export const storageServers = (
  membership: Pick<Snapshot, 'members'>,
  configuredNames: readonly string[],
  knownUrls: readonly string[],
): { readonly urls: readonly string[]; readonly replicas: number } => {
  const validators = validatorsWithServer(membership, configuredNames);
  // A connection uses TLS for either all of its servers or none.
  const isTls = knownUrls.some((url) => url.startsWith('tls:'));
  const memberUrls = validators.flatMap(
    ({ addresses }) => addresses.flatMap(toServerUrls).find((url) => url.startsWith('tls:') === isTls) ?? [],
  );
  const formerUrls = formerServerUrls(membership, configuredNames, knownUrls);
  // The first URL is the node's own server or the user's choice, which may not have its listed address.
  const retainedUrls = knownUrls.filter((url, index) => index === 0 || !formerUrls.includes(url));
  return { urls: [...new Set([...retainedUrls, ...memberUrls])], replicas: replicaCountFor(validators.length) };
};
