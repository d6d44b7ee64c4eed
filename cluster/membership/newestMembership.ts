/**
 * Finds the newest membership for a recovery. A connection uses the first server that accepts its key, and that may be
 * a revoked validator's server, which has missed all later changes and still accepts a replaced operator key.
 */
import { existsSync } from 'node:fs';
import { BusDeniedError } from '../../bus/errors.ts';
import { compareSnapshots } from '../../protocol/membership/successor.ts';
import { validatorsOf } from '../../protocol/tokens/groupKey.ts';
import { serversToTry } from '../connect.ts';
import { clusterPaths } from '../files/clusterFiles.ts';
import { serverUrlsOf } from '../files/servers/currentServers.ts';
import { type Caller, findCluster } from '../findCluster.ts';
import { countReplyingValidators, type Membership, openMembership } from './members.ts';

interface ServerView {
  readonly url?: string;
  readonly membership?: Membership;
  readonly replies: number;
  /** Set if the server rejected the operator key, and no validator could be reached through it with another key. */
  readonly rejection?: BusDeniedError;
}

const askServer = async (caller: Caller, url: string): Promise<ServerView> => {
  try {
    const membership = await openMembership({ ...caller, onlyServer: url });
    const replies = await countReplyingValidators(membership);
    const { connection, files } = membership;
    if (replies > 0) return { membership, replies };
    await connection?.close();
    if (!connection?.usesNodeKey || !existsSync(clusterPaths(files.dir).key('operator'))) return { replies };
    throw new BusDeniedError(
      `the server at ${url} rejected the operator key, and no other validator replied through it, so this directory's membership may be outdated. Start the other validators, or use the current cluster directory`,
    );
  } catch (error) {
    if (error instanceof BusDeniedError) return { url, replies: 0, rejection: error };
    throw error;
  }
};

/**
 * Like `openMembership`, but asks each server separately unless all validators reply.
 * @throws also BusDeniedError if the servers that may hide a newer membership are as many as the validators that reply
 */
export const openNewestMembership = async (caller: Caller): Promise<Membership> => {
  const first = await openMembership(caller);
  const urls = serversToTry(findCluster(caller));
  if (first.connection === undefined || typeof urls === 'string' || urls.length === 1) return first;
  let best = { membership: first, replies: await countReplyingValidators(first) };
  if (best.replies === validatorsOf(first.currentMembership.snapshot.members).length) return first;
  const views = await Promise.all(urls.map((url) => askServer(caller, url)));
  for (const { membership, replies } of views) {
    if (membership === undefined) continue;
    const order = compareSnapshots(membership.currentMembership.snapshot, best.membership.currentMembership.snapshot);
    if ((order || replies - best.replies) > 0) best = { membership, replies };
  }
  // A former validator's server does not count, so that a stolen one cannot block the recovery.
  const { currentMembership, files } = best.membership;
  const currentUrls = validatorsOf(currentMembership.snapshot.members).flatMap((validator) =>
    serverUrlsOf(validator, files.config.nats),
  );
  const rejections = views.flatMap(({ rejection, url = '' }) => (currentUrls.includes(url) && rejection) || []);
  if (rejections.length >= Math.max(best.replies, 1)) throw rejections[0];
  return best.membership;
};
