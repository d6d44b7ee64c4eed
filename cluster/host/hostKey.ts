/** Selects the key with which `isochron up` logs in to its own nats-servers. `membership new-logins` replaces it. */
import type { NatsBus } from '../../bus/nats/transport.ts';
import { generateNkey } from '../../protocol/identity/identity.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import type { Random } from '../../runtime/world/world.ts';
import { FileError } from '../errors.ts';
import { clusterPaths, readNkey } from '../files/clusterFiles.ts';
import type { LoadedCluster } from '../files/readCluster.ts';
import { isCurrentHostKey } from '../files/servers/serverFile.ts';

export type HostSeedSelector = (membership: Snapshot) => string;

const readHostSeed = (dir: string): string | undefined => {
  try {
    return readNkey(clusterPaths(dir).key('host')).seed;
  } catch (error) {
    if (error instanceof FileError) return undefined;
    throw error;
  }
};

/**
 * Returns a function that selects the seed for a membership. If the key was replaced in another copy of the cluster
 * directory, this copy lacks the new one. The process then uses a key that exists only in its memory, because it must
 * stay connected to apply later revocations to its servers.
 */
export const createHostSeedSelector = ({ dir, hostSeed }: LoadedCluster, random: Random): HostSeedSelector => {
  const temporarySeed = generateNkey((length) => random.bytes(length)).seed;
  let seed = hostSeed;
  return (membership) => {
    if (isCurrentHostKey(membership, seed)) return seed;
    const storedSeed = readHostSeed(dir);
    seed = storedSeed !== undefined && isCurrentHostKey(membership, storedSeed) ? storedSeed : temporarySeed;
    return seed;
  };
};

/**
 * Returns a function that makes a connection use another seed. The connection switches only when a server closes it,
 * so that the reply to the membership change is still sent, and the servers already accept the new key.
 */
export const followHostSeed = (bus: NatsBus, servers: readonly { readonly url: string }[], firstSeed: string) => {
  let usedSeed = firstSeed;
  let wantedSeed = firstSeed;
  const switchIfDisconnected = (): void => {
    if (usedSeed === wantedSeed || bus.status().type !== 'reconnecting') return;
    usedSeed = wantedSeed;
    bus.reconnect(
      servers.map(({ url }) => url),
      usedSeed,
    );
  };
  bus.onStatus(switchIfDisconnected);
  return (seed: string): void => {
    wantedSeed = seed;
    switchIfDisconnected();
  };
};
