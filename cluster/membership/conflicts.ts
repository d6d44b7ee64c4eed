/**
 * Detects that two commands changed the membership (the signed list of nodes) at the same time, so that the losing
 * command fails instead of reporting a change that the winner undoes. Three checks each cover what the previous one
 * cannot see: the validators before anything is written, the cluster directory while it is written, and the nodes after
 * the new membership was pushed to them.
 */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { askVerb } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import { toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { IsochronError, ignoreIsochronError } from '../../protocol/errors.ts';
import { mayBeNewer } from '../../protocol/membership/successor.ts';
import { type Snapshot, validatorNamesOf } from '../../protocol/membership/types.ts';
import type { Clock } from '../../timing/clock.ts';
import { pollUntil } from '../../timing/waiting.ts';
import { systemCodeOf } from '../errors.ts';
import { type ClusterFiles, readClusterMembership } from '../files/clusterFiles.ts';
import { applyPendingChange } from '../files/write.ts';
import { isConflict, type PushResult } from './heldMembership.ts';

type Requester = Pick<Bus, 'ask'>;

export class ConcurrentChangeError extends IsochronError {
  constructor(outcome = 'this change was not applied; run the command again') {
    super('MEMBERSHIP_FORKED', 409, `another membership change was made at the same time, and ${outcome}`);
  }
}

const statusTimeoutMs = 1_000;

/** Returns the membership summaries of the nodes that reply. */
export const fetchSummaries = async (bus: Requester, names: readonly string[]) => {
  const fetchStatus = (name: string) =>
    askVerb(bus, name, 'membership.status', { brief: true }, { timeoutMs: statusTimeoutMs }).catch(ignoreIsochronError);
  return (await Promise.all(names.map(fetchStatus))).flatMap((status) => status?.snapshot ?? []);
};

/**
 * Returns the validators that have replied.
 * @throws ConcurrentChangeError if a validator has a newer membership than the one that the change is based on
 */
export const assertValidatorsUnchanged = async (
  bus: Requester,
  base: Snapshot,
  next: Snapshot,
): Promise<readonly string[]> => {
  const names = validatorNamesOf(base);
  const replies = await Promise.all(names.map((name) => fetchSummaries(bus, [name])));
  if (replies.flat().some((summary) => summary.hash !== toHex(next.hash) && mayBeNewer(summary, base)))
    throw new ConcurrentChangeError();
  return names.filter((_, index) => replies[index]?.length);
};

/** A command holds the lock only while it writes, so a lock that lasts this long was left by a killed process. */
const lockPolling = { intervalMs: 20, timeoutMs: 10_000 };

const tryLock = (lock: string): boolean => {
  try {
    mkdirSync(lock);
    return true;
  } catch (error) {
    if (systemCodeOf(error) === 'EEXIST') return false;
    throw error;
  }
};

/**
 * Runs `write` if the cluster directory still has one of the expected memberships (compare-and-set).
 * @throws ConcurrentChangeError
 */
export const writeIfUnchanged = async <T>(
  clock: Clock,
  files: ClusterFiles,
  expected: readonly Snapshot[],
  write: () => T,
): Promise<T> => {
  const lock = join(files.dir, '.isochron-membership-lock');
  if (!tryLock(lock)) await pollUntil(clock, () => tryLock(lock), lockPolling);
  try {
    applyPendingChange(files.dir);
    const { hash } = readClusterMembership(files).snapshot;
    if (!expected.some((snapshot) => equalBytes(snapshot.hash, hash))) throw new ConcurrentChangeError();
    return write();
  } finally {
    rmSync(lock, { recursive: true, force: true });
  }
};

const agreementPolling = { intervalMs: 200, timeoutMs: 10_000 };

/**
 * Waits until the nodes agree again after a push that only some accepted, and returns whether the pushed membership
 * has won.
 * @throws ConcurrentChangeError if they do not agree in time
 */
export const hasWonConflict = async (
  bus: Requester,
  clock: Clock,
  next: Snapshot,
  results: readonly PushResult[],
): Promise<boolean> => {
  const names = [...new Set([...validatorNamesOf(next), ...results.filter(isConflict).map(({ node }) => node)])];
  const findCommonHash = async (): Promise<string | undefined> => {
    const [hash, ...otherHashes] = new Set((await fetchSummaries(bus, names)).map((summary) => summary.hash));
    return otherHashes.length === 0 ? hash : undefined;
  };
  const hash = await pollUntil(clock, findCommonHash, agreementPolling);
  if (hash !== undefined) return hash === toHex(next.hash);
  throw new ConcurrentChangeError('the nodes do not agree yet which one applies; check with isochron membership show');
};
