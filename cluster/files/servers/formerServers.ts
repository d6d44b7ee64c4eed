/** Decides which of a node's configured servers no longer belong to a validator, and may be in a thief's hands. */
import { isLoopback } from '../../../bus/nats/servers.ts';
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import { validatorsWithServer } from '../../../protocol/membership/servers.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { hostAndPort } from './addresses.ts';

export const isRemoteUrl = (url: string): boolean => !isLoopback(hostAndPort(url).host);

/** Returns the known URLs that the membership omits, provided that it has a network address for every server. */
export const formerServerUrls = (
  membership: Pick<Snapshot, 'members'>,
  configuredNames: readonly string[],
  knownUrls: readonly string[],
): readonly string[] => {
  // A connection uses TLS for either all of its servers or none.
  const isTls = knownUrls.some((url) => url.startsWith('tls:'));
  const urlsByValidator = validatorsWithServer(membership, configuredNames).map(({ addresses }) =>
    addresses.flatMap(toServerUrls).filter((url) => url.startsWith('tls:') === isTls),
  );
  const isComplete = urlsByValidator.length > 0 && urlsByValidator.every((urls) => urls.some(isRemoteUrl));
  return isComplete ? knownUrls.filter((url) => !urlsByValidator.flat().includes(url)) : [];
};
