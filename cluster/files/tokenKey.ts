/**
 * Generates a new threshold key for signing admission tokens, and deals (splits) it into one share per validator. The
 * signed membership carries the encrypted shares, together with the secret for the routes between the nats-servers.
 */
import { existsSync } from 'node:fs';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import type { Member } from '../../protocol/membership/types.ts';
import {
  adjustThreshold,
  type DealtTokenKey,
  dealTokenKey,
  defaultThreshold,
  readShareHeader,
  validatorsOf,
} from '../../protocol/tokens/groupKey.ts';
import type { Random } from '../../runtime/world/world.ts';
import type { VerifiedMembership } from '../membership/heldMembership.ts';
import { type ClusterFiles, clusterPaths } from './clusterFiles.ts';
import { readRouteSecret } from './membershipFiles.ts';
import { nodePaths } from './nodeFiles.ts';
import { readBytes, withFileErrors } from './read.ts';
import { routeSecretBytes } from './servers/serverPlan.ts';
import { type PendingFile, secretFile } from './write.ts';

export interface DealtShares extends DealtTokenKey {
  /** The previous threshold, or undefined if no share was available to read it from. */
  readonly thresholdBefore: number | undefined;
  /**
   * The key share files to write for validators whose directories are on this machine. Every validator can also decrypt
   * its share from the membership.
   */
  readonly drafts: readonly PendingFile[];
  /** The NATS route secret in hex. */
  readonly routeSecret: string;
}

interface DealOptions {
  /**
   * The number of validators that must sign together. By default, `adjustThreshold` derives it from the current one.
   */
  readonly threshold?: number | undefined;
  /** Whether to keep the route secret. It must change if a validator that knows it has left. */
  readonly keepsRoutes?: boolean;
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
  { threshold: requestedThreshold, keepsRoutes: keepsRouteSecret = false }: DealOptions = {},
): Promise<DealtShares> => {
  const currentSecret = keepsRouteSecret ? readRouteSecret(dir, currentMembership.snapshot) : undefined;
  const routeSecret = currentSecret ?? toHex(random.bytes(routeSecretBytes));
  const validators = validatorsOf(members);
  const localValidators = validators.filter(({ name }) => existsSync(clusterPaths(dir).node(name)));
  const shareFile = ({ name }: Member): string => nodePaths(clusterPaths(dir).node(name)).matShare;
  const currentShareHeader = readCurrentThreshold(localValidators.map(shareFile));
  const threshold =
    requestedThreshold ??
    (currentShareHeader &&
      adjustThreshold(currentShareHeader.threshold, currentShareHeader.validators, validators.length));
  const tokenKey = await dealTokenKey(members, (length) => random.bytes(length), threshold, fromHex(routeSecret));
  const shareFiles = localValidators.map((node) => secretFile(shareFile(node), tokenKey.shares.get(node.name) ?? ''));
  return { ...tokenKey, thresholdBefore: currentShareHeader?.threshold, drafts: shareFiles, routeSecret };
};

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

/** Reads the current threshold and validator count, or returns undefined if there is no share to read them from. */
const readCurrentThreshold = (files: readonly string[]): ReturnType<typeof readShareHeader> | undefined => {
  const file = files.find((candidate) => existsSync(candidate));
  return file === undefined ? undefined : withFileErrors(file, () => readShareHeader(readBytes(file)));
};
