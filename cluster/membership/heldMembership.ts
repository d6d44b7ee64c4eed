/**
 * Fetches the membership from running nodes and pushes a new one to them, for the CLI and the web UI. A snapshot is one
 * version of the member list, and an envelope is its signed form. `host` is the `isochron up` process.
 */
import { z } from 'zod';
import { askVerb } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import { IsochronError, ignoreIsochronError } from '../../protocol/errors.ts';
import { compareSnapshots } from '../../protocol/membership/successor.ts';
import {
  type ExtensionField,
  extensionFields,
  type Snapshot,
  validatorNamesOf,
} from '../../protocol/membership/types.ts';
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
const fetchTimeoutMs = 5_000;

export const fetchMembership = async (
  bus: Requester,
  node: string,
  expectations: SnapshotExpectations,
): Promise<VerifiedMembership> => {
  const { envelope } = await askVerb(bus, node, 'membership.get', {}, { timeoutMs: fetchTimeoutMs });
  return { envelope, snapshot: verifySnapshot(envelope, expectations) };
};

/**
 * Compares the local membership with the validators' copies, and returns the newest. The local membership is ignored if
 * its signing time is so far in the future that nodes would reject it.
 */
export const fetchNewestMembership = async (
  bus: Requester,
  localMembership: VerifiedMembership,
  expectations: SnapshotExpectations,
  time?: ClusterTime,
): Promise<VerifiedMembership> => {
  const validators = localMembership.snapshot.members
    .filter(({ role }) => role === 'validator')
    .slice(0, queriedValidatorsMax);
  const replies = await Promise.allSettled(validators.map(({ name }) => fetchMembership(bus, name, expectations)));
  const nodeMemberships = replies.flatMap((reply) => (reply.status === 'fulfilled' ? [reply.value] : []));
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
  const time = { fromMs, toMs: fromMs + epochDurationMs };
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
 * it against the cluster time, which is behind after an outage that no validator's clock measured.
 */
export const signingTime = (nowMs: number, time: ClusterTime | undefined): number =>
  time === undefined ? nowMs : Math.min(Math.max(nowMs, time.fromMs), time.toMs);

/** The result of pushing a snapshot to one node. */
export interface PushResult {
  readonly node: string;
  /** Whether the node accepted the snapshot as its new membership. */
  readonly taken: boolean;
  /** Why the snapshot was not accepted. Null if it was accepted or was already current. */
  readonly error: { readonly code: string; readonly message: string } | null;
  /** The membership fields that the node's version ignores. */
  readonly ignores?: readonly ExtensionField[];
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
): Promise<PushResult> => {
  try {
    const { taken: isAccepted, knows: supportedFields = [] } = await askVerb(bus, node, 'membership.push', {
      envelope,
      by: sender,
    });
    return {
      node,
      taken: isAccepted,
      error: null,
      ignores: extensionFields.filter((field) => !supportedFields.includes(field)),
    };
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    const { code, message } = error;
    if (code !== 'UNKNOWN_VERB') return { node, taken: false, error: { code, message } };
    const remedy = 'runs version 0.1.0: restart it with this version, then apply the change with isochron upgrade';
    return { node, taken: false, error: { code, message: remedy }, ignores: extensionFields };
  }
};

/** Lists the processes (validators and `host`) whose release is too old to support this membership field. */
export const listOutdatedNodes = async (
  bus: Requester,
  { envelope, snapshot }: VerifiedMembership,
  sender: string,
  changedField: ExtensionField,
): Promise<readonly string[]> => {
  const validators = validatorNamesOf(snapshot);
  const results = await Promise.all(
    ['host', ...validators].map((name) => pushToNode(bus, name, { envelope, by: sender })),
  );
  return results.flatMap(({ ignores: ignoredFields, node }) => (ignoredFields?.includes(changedField) ? [node] : []));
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

/**
 * Returns an error if the node is not connected. This small request precedes a push, because a large membership is
 * almost a megabyte.
 */
const findConnectionError = async (bus: Requester, node: string): Promise<IsochronError | undefined> => {
  try {
    await askVerb(bus, node, 'epoch.get', {}, { timeoutMs: connectionCheckTimeoutMs });
  } catch (error) {
    if (error instanceof IsochronError && error.code === 'NO_RESPONDERS') return error;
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

/**
 * Pushes a snapshot to all nodes. Removed nodes go first, while their server still accepts them. `host`, which runs the
 * local servers and nodes under `up`, goes last. The push counts as refused if a node rejected it and none has it.
 * @param retryClock enables retries after a lost connection. Omit it if the push revokes the connection's own key.
 */
export const pushMembership = async (
  bus: Requester,
  { envelope, currentSnapshot, next, by: sender }: MembershipPush,
  retryClock?: Clock,
): Promise<{ readonly nodes: readonly PushResult[]; readonly hasHost: boolean; readonly isRefused: boolean }> => {
  const pushOnce: Push = async (node) => {
    const error = await findConnectionError(bus, node);
    if (error === undefined) return pushToNode(bus, node, { envelope, by: sender });
    return { node, taken: false, error: { code: error.code, message: error.message } };
  };
  const push = retryClock === undefined ? pushOnce : retryAfterDisconnect(retryClock, pushOnce);
  const remainingNames = new Set(next.members.map(({ name }) => name));
  const names = currentSnapshot.members.flatMap(({ name, role }) => (role === 'client' ? [] : [name]));
  const removedNodeResults = await Promise.all(names.filter((name) => !remainingNames.has(name)).map(push));
  const nodes = [
    ...removedNodeResults,
    ...(await Promise.all(names.filter((name) => remainingNames.has(name)).map(push))),
  ];
  const isRefused = nodes.some(isRejection) && nodes.every(({ error }) => error !== null);
  const host = isRefused ? undefined : await push('host');
  return { nodes, hasHost: host?.error === null || (host !== undefined && isRejection(host)), isRefused };
};
