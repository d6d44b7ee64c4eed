/**
 * Fetches the membership from running nodes and pushes a new one to them, for the CLI and the web UI. A snapshot is one
 * version of the member list, and an envelope is its signed form. `host` is the `isochron up` process.
 */
import { z } from 'zod';
import { askVerb } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import { downloadMembership, fetchMembershipHash, type TransferLink } from '../../bus/membershipTransfer.ts';
import { toHex } from '../../protocol/bytes.ts';
import { IsochronError, ignoreIsochronError } from '../../protocol/errors.ts';
import { compareSnapshots, diffMemberships } from '../../protocol/membership/successor.ts';
import { extensionFields, type Member, type Snapshot, validatorNamesOf } from '../../protocol/membership/types.ts';
import { issuerClockSkewMs, type SnapshotExpectations, verifySnapshot } from '../../protocol/membership/verify.ts';
import type { Clock } from '../../timing/clock.ts';
import { pollUntil } from '../../timing/waiting.ts';

type Requester = Pick<Bus, 'ask'>;

/** A verified membership, together with the signed envelope that nodes exchange. */
export interface VerifiedMembership {
  readonly envelope: unknown;
  readonly snapshot: Snapshot;
}

/** Number of validators to query. One of them has the newest snapshot unless most are unreachable. */
const queriedValidatorsMax = 4;
const replyTimeoutMs = 5_000;

export const fetchMembership = async (
  link: TransferLink,
  node: string,
  expectations: SnapshotExpectations,
): Promise<VerifiedMembership> => {
  const envelope = await downloadMembership(link, node);
  return { envelope, snapshot: verifySnapshot(envelope, expectations) };
};

/** Returns the valid memberships of the validators that reply. Each unknown version is downloaded only once. */
export const fetchValidatorMemberships = async (
  link: TransferLink,
  validators: readonly string[],
  localMembership: VerifiedMembership,
  expectations: SnapshotExpectations,
): Promise<readonly VerifiedMembership[]> => {
  const replies = await Promise.allSettled(
    validators.map(async (name) => ({ name, hash: await fetchMembershipHash(link.bus, name, replyTimeoutMs) })),
  );
  const memberships: VerifiedMembership[] = [];
  for (const { name, hash } of replies.flatMap((reply) => (reply.status === 'fulfilled' ? reply.value : []))) {
    const membership =
      [localMembership, ...memberships].find(({ snapshot }) => toHex(snapshot.hash) === hash) ??
      (await fetchMembership(link, name, expectations).catch(ignoreIsochronError));
    if (membership !== undefined) memberships.push(membership);
  }
  return memberships;
};

/**
 * Compares the local membership with the validators' copies, and returns the newest. The local membership is ignored if
 * its signing time is so far in the future that nodes would reject it.
 */
export const fetchNewestMembership = async (
  link: TransferLink,
  localMembership: VerifiedMembership,
  expectations: SnapshotExpectations,
  time?: ClusterTime,
): Promise<VerifiedMembership> => {
  const validators = validatorNamesOf(localMembership.snapshot).slice(0, queriedValidatorsMax);
  const nodeMemberships = await fetchValidatorMemberships(link, validators, localMembership, expectations);
  const issuedAtMs = Number(localMembership.snapshot.issuedAtNs / 1_000_000n);
  const isFromFuture = time !== undefined && issuedAtMs > time.toMs + issuerClockSkewMs;
  const candidates =
    isFromFuture && nodeMemberships.length > 0 ? nodeMemberships : [localMembership, ...nodeMemberships];
  return candidates.reduce((newest, candidate) =>
    compareSnapshots(candidate.snapshot, newest.snapshot) > 0 ? candidate : newest,
  );
};

/** The cluster time to within one epoch, in Unix milliseconds. */
export interface ClusterTime {
  readonly fromMs: number;
  readonly toMs: number;
  /** This machine's time when the cluster time was read. */
  readonly localMs: number;
  /**
   * Whether the leader has run since the cluster was created and its system clock agrees, so that no outage can have
   * left the time behind. It is checked only if this machine's clock disagrees.
   */
  readonly isUninterrupted?: boolean;
}

/** Returns undefined if no validator currently knows the time. */
export const fetchClusterTime = async (bus: Requester, localMs: number): Promise<ClusterTime | undefined> => {
  const epoch = await askVerb(bus, 'any', 'epoch.get', {}).catch(ignoreIsochronError);
  if (epoch === undefined) return undefined;
  const { clusterHead: leaderName, epochDurationMs, epochStartMs: fromMs } = epoch;
  const time = { fromMs, toMs: fromMs + epochDurationMs, localMs };
  if (Math.abs(localMs - signingTime(localMs, time)) <= issuerClockSkewMs) return time;
  const leader = leaderName && (await askVerb(bus, leaderName, 'supervisor.tree', {}).catch(ignoreIsochronError));
  const isUninterrupted =
    !!leader &&
    epoch.epoch * epochDurationMs <= leader.uptimeMs + issuerClockSkewMs &&
    Math.abs(epoch.offsetMs) <= issuerClockSkewMs;
  return { ...time, isUninterrupted };
};

/**
 * Returns the timestamp for signing a membership change: this machine's time, clamped to the current epoch. Nodes check
 * it against the cluster time, which is behind after an outage that no validator's clock measured. The cluster
 * time advances while a command waits for a confirmation or a new machine.
 */
export const signingTime = (nowMs: number, time: ClusterTime | undefined): number =>
  time === undefined ? nowMs : Math.min(Math.max(time.localMs, time.fromMs), time.toMs) + (nowMs - time.localMs);

/** The result of pushing a snapshot to one node. */
export interface PushResult {
  readonly node: string;
  /** Whether the node accepted the snapshot as its new membership. */
  readonly taken: boolean;
  /** Why the snapshot was not accepted. Null if it was accepted or was already current. */
  readonly error: { readonly code: string; readonly message: string } | null;
  /** Whether the node replied that its release lacks one of the `extensionFields`. */
  readonly isOutdated?: boolean;
}

export interface MembershipPush {
  readonly envelope: unknown;
  readonly currentSnapshot: Snapshot;
  readonly next: Snapshot;
  /** The sender's identity, for the audit log. */
  readonly by: string;
}

export const pushToNode = async (
  bus: Requester,
  node: string,
  { envelope, by: sender }: Pick<MembershipPush, 'envelope' | 'by'>,
  timeoutMs = replyTimeoutMs,
): Promise<PushResult> => {
  try {
    const { taken: isAccepted, knows: supportedFields } = await askVerb(
      bus,
      node,
      'membership.push',
      {
        envelope,
        by: sender,
      },
      { timeoutMs },
    );
    return {
      node,
      taken: isAccepted,
      error: null,
      isOutdated: extensionFields.some((field) => !supportedFields.includes(field)),
    };
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    const { code, message } = error;
    return { node, taken: false, error: { code, message } };
  }
};

/** The context of a validator's `mat` actor, which issues admission tokens. */
const matContextSchema = z.object({ threshold: z.int().min(1) });

/** Returns how many validators must co-sign a token, or undefined if no validator replies. */
export const fetchTokenThreshold = (bus: Requester, snapshot: Snapshot): Promise<number | undefined> => {
  const validators = validatorNamesOf(snapshot);
  const requests = validators.map(async (name) => {
    const { context } = await askVerb(bus, name, 'actor.snapshot', { id: `${name}/mat` });
    return matContextSchema.parse(context).threshold;
  });
  return Promise.any(requests).catch(() => undefined);
};

/** Checks whether the node received and rejected the snapshot, as opposed to not receiving it. */
export const isRejection = ({ error }: PushResult): boolean =>
  error !== null && /^(MEMBERSHIP|ADMIN_PROOF|STORE)_/.test(error.code);

const conflictCodes: ReadonlySet<string> = new Set([
  'MEMBERSHIP_FORKED',
  'MEMBERSHIP_KEY_REVOKED',
  'MEMBERSHIP_ROLLED_BACK',
]);

/** Checks whether the node rejected a push because it already had another change. */
export const isConflict = ({ error }: PushResult): boolean => error !== null && conflictCodes.has(error.code);

/**
 * Returns a failure if the node is not connected. This small request precedes a push, because a large membership is
 * almost a megabyte.
 */
const findConnectionError = async (bus: Requester, node: string): Promise<PushResult | undefined> => {
  try {
    await askVerb(bus, node, 'epoch.get', {}, { timeoutMs: connectionCheckTimeoutMs });
  } catch (error) {
    if (error instanceof IsochronError && error.code === 'NO_RESPONDERS')
      return { node, taken: false, error: { code: error.code, message: error.message } };
  }
  return undefined;
};

/** The timeout of the connection check. A timeout means that the node is connected but slow, so the push proceeds. */
const connectionCheckTimeoutMs = 1_000;

/** How long pushes are retried after the connection is lost, and the interval between attempts. */
const reconnectTimeoutMs = 10_000;
const retryIntervalMs = 200;

type Push = (node: string) => Promise<PushResult>;

const isDisconnected = ({ error }: PushResult): boolean =>
  error?.code === 'BUS_UNAVAILABLE' || error?.code === 'NO_RESPONDERS';

/**
 * Retries pushes after the connection is lost, as it is when a removed validator's server shuts down. Nodes may have
 * lost the same server, so they get time to reconnect too. If no retry reaches a node, its first error is reported.
 */
const retryAfterDisconnect = (clock: Clock, push: Push): Push => {
  let deadlineMs: number | undefined;
  return async (node) => {
    const firstResult = await push(node);
    if (!isDisconnected(firstResult)) return firstResult;
    if (firstResult.error?.code === 'BUS_UNAVAILABLE') deadlineMs ??= clock.elapsed() + reconnectTimeoutMs;
    if (deadlineMs === undefined) return firstResult;
    const retry = async (): Promise<PushResult | undefined> => {
      const result = await push(node);
      return isDisconnected(result) || result.error?.code === 'ASK_TIMEOUT' ? undefined : result;
    };
    const timeoutMs = deadlineMs - clock.elapsed();
    return (await pollUntil(clock, retry, { intervalMs: retryIntervalMs, timeoutMs })) ?? firstResult;
  };
};

/** A validator cannot pass a change on if it is not connected, or could not store the change. */
const canRelay = ({ error }: PushResult): boolean => !/^(NO_RESPONDERS$|STORE_)/.test(error?.code ?? '');

/** The slowest uplink that a push allows for, which is 512 kbit/s. */
const uploadBytesPerMs = 64;
const pushTimeoutMaxMs = 50_000;

/**
 * Pushes a snapshot to the validators, and to the devices that it removes or changes. The other devices fetch it from a
 * validator, and are sent it only if no validator can relay it. Removed nodes go first, while their server still
 * accepts them. `host`, which runs the local servers and nodes under `up`, goes last. The push counts as refused if a
 * node rejected it and none has it.
 * @param retryClock enables retries after a lost connection. Omit it if the push revokes the connection's own key.
 */
export const pushMembership = async (bus: Requester, change: MembershipPush, retryClock?: Clock) => {
  const { currentSnapshot, envelope, next } = change;
  const { changed, removed } = diffMemberships(currentSnapshot, next);
  const removedNames = removed.flatMap(({ name, role }) => (role === 'client' ? [] : name));
  const changedNames = new Set(changed.map(({ name }) => name));
  const remainingNodes = currentSnapshot.members.filter(
    ({ name, role }) => role !== 'client' && !removedNames.includes(name),
  );
  const relays = remainingNodes.flatMap(({ name, role }) =>
    role === 'validator' && !changedNames.has(name) ? name : [],
  );
  const isTarget = ({ name }: Member): boolean =>
    relays.length === 0 || relays.includes(name) || changedNames.has(name);
  const targets = remainingNodes.filter(isTarget).map(({ name }) => name);
  const otherDevices = remainingNodes.filter((node) => !isTarget(node)).map(({ name }) => name);
  const uploadMs = (targets.length * JSON.stringify(envelope).length) / uploadBytesPerMs;
  const pushOnce: Push = async (node) => {
    // A removed node gets no extra time, because the validators are waiting for their turn.
    const timeoutMs = Math.min(pushTimeoutMaxMs, replyTimeoutMs + (removedNames.includes(node) ? 0 : uploadMs));
    return (await findConnectionError(bus, node)) ?? pushToNode(bus, node, change, timeoutMs);
  };
  const push = retryClock === undefined ? pushOnce : retryAfterDisconnect(retryClock, pushOnce);
  const losesAddress =
    removed.some(({ addresses }) => addresses.length > 0) || changed.some(({ fields }) => fields.includes('addresses'));
  // A device that misses the loss of an address may need help to return, so the disconnected ones are reported.
  const absences = Promise.all(losesAddress ? otherDevices.map((name) => findConnectionError(bus, name)) : []);
  const nodes = [...(await Promise.all(removedNames.map(push))), ...(await Promise.all(targets.map(push)))];
  const hasRelay = nodes.some((result) => relays.includes(result.node) && canRelay(result));
  const deviceResults = await (hasRelay ? absences : Promise.all(otherDevices.map(push)));
  nodes.push(...deviceResults.flatMap((result) => result ?? []));
  const isRefused = nodes.some(isRejection) && nodes.every(({ error }) => error !== null);
  const host = isRefused ? undefined : await push('host');
  return { nodes, hasHost: host?.error === null || (host !== undefined && isRejection(host)), isRefused, host };
};
