/**
 * Generates a new threshold key for signing admission tokens, and deals (splits) it into one share per validator. The
 * signed membership carries the encrypted shares, together with the secret for the routes between the nats-servers.
 */

import { existsSync } from 'node:fs';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import type { SecretsPlan } from '../../protocol/membership/secretsPlan.ts';
import type { Member } from '../../protocol/membership/types.ts';
import { type DealtTokenKey, dealTokenKey, defaultThreshold, validatorsOf } from '../../protocol/tokens/groupKey.ts';
import type { Random } from '../../runtime/world/world.ts';
import type { VerifiedMembership } from '../membership/heldMembership.ts';
import { type ClusterFiles, clusterPaths } from './clusterFiles.ts';
import { readRouteSecret } from './membershipFiles.ts';
import { nodePaths } from './nodeFiles.ts';
import { routeSecretBytes } from './servers/serverPlan.ts';
import { type PendingFile, secretFile } from './write.ts';

export interface DealtShares extends DealtTokenKey {
  /**
   * The key share files to write for validators whose other keys are on this machine. Every validator can also decrypt
   * its share from the membership.
   */
  readonly drafts: readonly PendingFile[];
  /** The NATS route secret in hex, or undefined if it stays the same and cannot be decrypted here. */
  readonly routeSecret: string | undefined;
}

/**
 * Generates the key and splits it among the validators in `members`. It writes no files.
 * @throws GroupKeyError for an impossible threshold
 */
export const dealShares = async (
  {
    files: { dir },
    currentMembership,
  }: { readonly files: Pick<ClusterFiles, 'dir'>; readonly currentMembership: VerifiedMembership },
  members: readonly Member[],
  random: Random,
  plan: Pick<SecretsPlan, 'routeSecret' | 'threshold'>,
): Promise<DealtShares> => {
  const { snapshot } = currentMembership;
  const currentSecret = plan.routeSecret === 'known' ? readRouteSecret(dir, snapshot) : undefined;
  const dealtSecret = currentSecret ?? toHex(random.bytes(routeSecretBytes));
  const tokenKey = await dealTokenKey(members, (length) => random.bytes(length), plan.threshold, fromHex(dealtSecret));
  const drafts = validatorsOf(members)
    .filter(({ name }) => existsSync(nodePaths(clusterPaths(dir).node(name)).kexKey))
    .map(({ name }) => secretFile(shareFile(dir, name), tokenKey.shares.get(name) ?? ''));
  return { ...tokenKey, drafts, routeSecret: plan.routeSecret === 'copied' ? undefined : dealtSecret };
};

const shareFile = (dir: string, name: string): string => nodePaths(clusterPaths(dir).node(name)).matShare;

/** Returns advice for a threshold below the default, or undefined if the threshold is fine. */
export const thresholdAdvice = (
  { threshold, validators }: { readonly threshold: number; readonly validators: number },
  formatCommand: (words: readonly string[]) => string,
): string | undefined => {
  const majority = defaultThreshold(validators);
  if (threshold >= majority) return undefined;
  const command = formatCommand(['mat', 'redeal', '--threshold', String(majority)]);
  return `the token threshold is ${threshold} of ${validators} validators, so both sides of a network partition could issue tokens; raise it to a majority with: ${command}`;
};
