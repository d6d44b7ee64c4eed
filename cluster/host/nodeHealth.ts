/**
 * The health checks of a node process, and the HTTP probes that serve them (docs/health.md). A check with
 * `ready: false` fails the readiness probe, and a ready check with a `reason` is a warning.
 */

import { clockFact, clusterNow, membersFact, presenceFact } from '../../actors/facts.ts';
import { currentSnapshot } from '../../actors/membership/currentSnapshot.ts';
import { duplicateDetector, duplicateNodeText, duplicateStopReason } from '../../actors/membership/duplicateNodes.ts';
import { describeExpiryFault } from '../../actors/membership/expiredSnapshots.ts';
import { inheritedRevocations } from '../../actors/membership/inheritedRevocations.ts';
import { findLostRevocations } from '../../actors/membership/lostRevocations.ts';
import { peerTable } from '../../actors/membership/peerTable.ts';
import { isCurrentGroupKeyRevoked } from '../../actors/tokens/groupKeys.ts';
import type { NodeWorld } from '../../actors/world.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import {
  type ComponentHealth,
  componentStatuses,
  type Fix,
  type HealthCheck,
  serviceNames,
  type Tolerance,
} from '../../protocol/health.ts';
import { describeDueRenewal } from '../../protocol/membership/expiry.ts';
import { validatorSetId } from '../../protocol/membership/servers.ts';
import type { Members } from '../../protocol/membership/types.ts';
import { crashLoopsOf, escalationTextOf, inspectCommandOf } from '../../protocol/supervisor/problems.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { defaultThreshold, readShareHeader } from '../../protocol/tokens/groupKey.ts';
import {
  type Check,
  checkEpoch,
  checkServer,
  checkTree,
  flattenTree,
  type HealthServer,
  registerBusMetrics,
  serveHealth,
} from '../../runtime/observability/health.ts';
import { withoutSecrets } from '../../runtime/observability/log/redact.ts';
import type { System } from '../../runtime/system/system.ts';
import { version } from '../../runtime/version.ts';
import type { Metrics } from '../../runtime/world/world.ts';
import { findAnyFileOwnershipError } from '../../storage/sqlite/fileClaim.ts';
import type { HealthJson } from '../files/configSchema.ts';
import { readDiskSpace } from '../files/diskSpace.ts';
import type { Installation } from '../files/installation.ts';
import {
  duplicateNameCheckPrefix,
  findStoppedChildren,
  showLogFix,
  startChildFix,
  summarizeChecks,
} from '../status/health.ts';
import { toleranceOf, unknownTolerance } from '../status/tolerance.ts';
import { formatNameList } from '../status/view.ts';

/**
 * Returns the address of the health server, or undefined if it is disabled. `port` comes from the command line and
 * overrides the configured port.
 */
export const healthAddress = (
  configuredAddress: HealthJson | undefined,
  port: number | undefined,
): HealthJson | undefined => (port === undefined ? configuredAddress : { ...configuredAddress, port });

export const notStartedCheck: Check = { name: 'tree', ready: false, reason: 'not started' };

export const setHealthGauges = (
  metrics: Metrics,
  components: readonly Pick<ComponentHealth, 'name' | 'status'>[],
): void =>
  metrics.gauges(
    'health',
    components.map(({ name, status }) => ({ labels: { component: name }, value: componentStatuses.indexOf(status) })),
  );

export const setToleranceGauges = (metrics: Metrics, { failures }: Tolerance = unknownTolerance): void =>
  metrics.gauges(
    'failures_tolerated',
    serviceNames.map((service) => ({ labels: { service }, value: failures[service] ?? -1 })),
  );

const toleranceSeenBy = (name: string, { facts }: Pick<System, 'facts'>, checks: readonly HealthCheck[]): Tolerance => {
  const validators = facts.get(membersFact)?.validators.map((member) => member.name) ?? [];
  const connectedNames = new Set([name, ...(facts.get(presenceFact)?.connected ?? [])]);
  const responding = validators.filter((validator) => connectedNames.has(validator));
  return toleranceOf({ validatorCount: validators.length, responding, checks });
};

/** Serves this process's health checks to other nodes, which are not permitted to read its supervision tree. */
export const registerHealthResponder = (
  { bus, clock }: Pick<NodeWorld, 'bus' | 'clock'>,
  system: Pick<System, 'tree'>,
  checks: () => readonly HealthCheck[],
): void => {
  bus.answer('health.get', () => {
    const tree = system.tree();
    return { ...tree, children: findStoppedChildren(tree), nowMs: clock.now(), checks: checks() };
  });
};

/** Serves the node's health probes and metrics over HTTP. */
export const serveNodeHealth = async (
  { clock, bus, identity, log, metrics }: NodeWorld,
  system: Pick<System, 'facts'>,
  address: HealthJson,
  currentChecks: () => readonly HealthCheck[],
): Promise<HealthServer> => {
  const checks = (): readonly HealthCheck[] => {
    const results = currentChecks();
    setHealthGauges(metrics, summarizeChecks(results));
    if (identity.role === 'validator') setToleranceGauges(metrics, toleranceSeenBy(identity.name, system, results));
    return results;
  };
  const processInfo = { cluster: identity.cluster, node: identity.name, version };
  registerBusMetrics(bus, metrics);
  const health = await serveHealth({ ...address, clock, metrics, checks, about: processInfo });
  log.info('health_served', { url: health.url });
  return health;
};

// ── The health checks of a node ─────────────────────────────────────────────

type HealthCheckWorld = Pick<NodeWorld, 'bus' | 'clock' | 'config' | 'identity' | 'store'>;
type NodeSystem = Pick<System, 'facts' | 'memory' | 'tree'>;

/** The resources that a node uses on its machine. */
interface NodeResources {
  /** The node's data directory. */
  readonly dir?: string;
  readonly installation?: Installation | undefined;
  /** The node's own nats-server. `missing` is the reason why it is not running. */
  readonly server?: { readonly missing: string | undefined } | undefined;
}

/** Reports the first crash loop. The node stays ready, because its other actors still work. */
const checkCrashLoops = (tree: TreeNode): readonly HealthCheck[] => {
  const [loop] = crashLoopsOf(tree);
  if (loop === undefined) return [];
  const fix = { advice: 'see the error', command: inspectCommandOf(loop.actor) };
  return [{ name: 'crashes', ready: true, reason: loop.text, fix }];
};

/** An escalation is only a warning, because other checks report the actors that stay down after it. */
const checkEscalations = (tree: TreeNode): readonly HealthCheck[] =>
  flattenTree(tree).flatMap((child) => {
    const text = escalationTextOf(child);
    return text === undefined ? [] : { name: 'restarts', ready: true, warning: withoutSecrets(`${child.id} ${text}`) };
  });

/** Returns the checks that a node reports to probes and with its supervision tree. */
export const runNodeChecks = (
  world: HealthCheckWorld,
  system: NodeSystem,
  { dir, installation, server }: NodeResources,
): readonly HealthCheck[] => {
  const members = system.facts.get(membersFact);
  // Detect deleted or replaced database files. A node without a data directory has no such files.
  const missingDatabaseError = dir === undefined ? undefined : findAnyFileOwnershipError();
  const tree = system.tree();
  const commonChecks = [
    checkTree(tree),
    ...checkCrashLoops(tree),
    ...checkEscalations(tree),
    { ...checkMember(system, members), version, ...(installation && { installedRank: installation.rank ?? 0 }) },
    ...checkMembershipExpiry(system),
    ...checkDuplicateNames(system),
    ...checkStoppedActors(world, system),
    checkDisk(world.store.failure ?? missingDatabaseError, dir),
    // A stopped server is reported although the node works without it, because the cluster has lost redundancy.
    ...(server === undefined
      ? []
      : [checkResult('nats-server', server.missing && `its nats-server is not running: ${server.missing}`)]),
  ];
  // A node that is not a member skips the remaining checks, which would all fail for that same reason.
  if (members === null) return commonChecks;
  const epoch = checkEpoch(system.facts.get(clockFact)?.synchronized);
  if (world.identity.role !== 'validator') return [...commonChecks, epoch];
  // Only validators need a server, because a device can receive the time over UDP.
  return [
    ...commonChecks,
    epoch,
    checkServer(world.bus.status().type === 'connected'),
    checkSigning(world, system, members),
    ...checkRevocations(world, system),
    ...checkLostRevocations(system),
    ...checkInheritedRevocations(system),
    ...checkAuthorisation(world, system),
    ...checkRouteSecret(system),
    ...checkCa(system),
    ...checkValidatorLinks(world, system, members),
    // Keys cannot be late any more, but monitoring systems may expect the check.
    checkResult('keys', undefined),
  ];
};

/** Reports the facts from which `membership/nextStep.ts` derives whether the route secret can be replaced yet. */
const checkRouteSecret = (system: NodeSystem): readonly HealthCheck[] => {
  const snapshot = currentSnapshot(system)?.snapshot;
  const formerHolders = [...(snapshot?.tokenShares?.formerHolders ?? [])];
  if (snapshot === undefined || formerHolders.length === 0) return [];
  const routeSecret = { formerHolders, validatorSet: validatorSetId(snapshot) };
  return [{ name: 'route secret', ready: true, reason: 'a removed validator knows the route secret', routeSecret }];
};

const checkCa = (system: NodeSystem): readonly HealthCheck[] => {
  if (!currentSnapshot(system)?.snapshot.settings?.isCaExposed) return [];
  const reason = 'a revoked certificate stays valid until the CA is replaced';
  return [{ name: 'certificates', ready: true, reason, needsNewCa: true }];
};

/** A write takes two round trips between servers, and a lease renewal must finish within 500 ms. */
const storageRoundTripMaxMs = 250;

const checkValidatorLinks = (
  world: HealthCheckWorld,
  { memory }: NodeSystem,
  members: Members | undefined,
): readonly HealthCheck[] => {
  const peers = peerTable.of({ ...world, memory });
  const slowNames = (members?.validators ?? []).flatMap(({ name }) =>
    (peers.roundTripMs(name) ?? 0) > storageRoundTripMaxMs ? name : [],
  );
  if (slowNames.length === 0) return [];
  const warning = `the link to ${formatNameList(slowNames)} is too slow for stored data: its round trip exceeds ${storageRoundTripMaxMs} ms, so keyed actors, singletons and deliveries may time out`;
  return [{ name: 'links', ready: true, warning }];
};

const renewalFix: Fix = {
  advice: 'renew it on the admin workstation, with keys/system.nk',
  command: ['membership', 'renew'],
};

const checkMembershipExpiry = (system: NodeSystem): readonly HealthCheck[] => {
  const reason = describeExpiryFault(system);
  return reason === undefined ? [] : [{ name: 'membership expiry', ready: true, reason, fix: renewalFix }];
};

const checkAuthorisation = ({ clock }: HealthCheckWorld, system: NodeSystem): readonly HealthCheck[] => {
  const snapshot = currentSnapshot(system)?.snapshot;
  const dueRenewal = snapshot && describeDueRenewal(snapshot, clusterNow({ clock, facts: system.facts }));
  if (dueRenewal === undefined) return [];
  return [{ name: 'authorisation', ready: true, reason: `the ${dueRenewal}`, fix: renewalFix }];
};

/** Builds a check that fails if there is a reason, and otherwise passes. */
const checkResult = (name: string, reason: string | undefined): Check =>
  reason === undefined ? { name, ready: true } : { name, ready: false, reason };

/** Warns about two machines with the same node name. Every validator reports this. */
const checkDuplicateNames = ({ memory }: NodeSystem): readonly Check[] =>
  duplicateDetector
    .of({ memory })
    .listDuplicates()
    .map(({ machines, name }) => ({
      name: duplicateNameCheckPrefix + name,
      ready: true,
      reason: duplicateNodeText(name, machines),
    }));

const checkMember = ({ memory }: NodeSystem, members: Members | null | undefined): Check => {
  if (members) return checkResult('member', undefined);
  const reason = duplicateStopReason({ memory });
  if (reason !== undefined) return checkResult('member', reason);
  const seq = currentSnapshot({ memory })?.snapshot.seq;
  if (members === undefined || seq === undefined) return checkResult('member', 'unconfigured: no valid membership yet');
  return checkResult('member', `unconfigured: membership snapshot ${seq} does not list this node with these keys`);
};

/** The consequence of stopping each of these actors. They are checked here because no other check covers them. */
const impactByStoppedActor: Readonly<Record<string, string>> = {
  membership: 'membership changes are not applied',
  presence: 'the reachability of members is not tracked',
  resync: 'the clock cannot be resynchronized',
  keyRotation: 'keys are not rotated',
};
/** On devices, a stopped `identity` supervisor is reported here too. On validators, `checkSigning` reports it. */
const deviceImpactByStoppedActor = { ...impactByStoppedActor, identity: 'keys are not rotated' };

const checkStoppedActors = ({ identity }: HealthCheckWorld, system: NodeSystem): readonly HealthCheck[] => {
  const stoppedChildren = findStoppedChildren(system.tree());
  const effects = identity.role === 'validator' ? impactByStoppedActor : deviceImpactByStoppedActor;
  return Object.entries(effects).flatMap(([name, impact]) => {
    const actor = stoppedChildren.find(({ id }) => id === `${identity.name}/${name}`);
    if (actor === undefined) return [];
    const reason = `${impact}: ${actor.id} is ${actor.status}`;
    return { name: `actor ${name}`, ready: true, reason, fix: startChildFix(actor.id) };
  });
};

/** Minimum free space. Below it, SQLite cannot even overwrite existing data. */
const freeBytesMin = 1_048_576;

const checkDisk = (failure: Error | undefined, dir: string | undefined): Check => {
  if (dir !== undefined && readDiskSpace(dir).freeBytes < freeBytesMin)
    return checkResult('disk', `the disk containing ${dir} is full`);
  return checkResult('disk', failure && `cannot write to storage: ${failure.message}`);
};

/** A validator needs these actors to sign admission tokens. `mat` is the actor that issues them. */
const signingActorPattern = /\/(identity|mat|signer)$/;

const signingFailure = (reason: string, fix: Fix): HealthCheck => ({ name: 'signing', ready: false, reason, fix });

const rotateKeySharesFix: Fix = {
  advice: 'generate new key shares on the admin workstation',
  command: ['mat', 'redeal'],
};

/** Warns if the cluster is large enough for threshold signatures, but does not use them. */
const soleSignerWarning = (threshold: number, validatorCount: number): Pick<HealthCheck, 'warning'> => {
  const majority = defaultThreshold(validatorCount);
  if (threshold > 1 || majority === 1) return {};
  return {
    warning: `the token threshold is 1, so any one of the ${validatorCount} validators can sign tokens alone; raise it with: isochron mat redeal --threshold ${majority}`,
  };
};

const lostRevocationCheck = (reason: string, command: string[]): HealthCheck => ({
  name: 'revocations',
  ready: true,
  reason,
  fix: { advice: 'revoke it again on the admin workstation', command },
});

/** Reports the revocations that a conflicting membership change has undone. */
const checkLostRevocations = (system: NodeSystem): readonly HealthCheck[] => {
  const { hasLogins, hasTokenKey, members } = findLostRevocations(system);
  const undone = 'was revoked, but a conflicting membership change has made it';
  return [
    ...members.map(({ name }) =>
      lostRevocationCheck(`${name} ${undone} a member again`, ['membership', 'revoke', name]),
    ),
    ...(hasTokenKey ? [lostRevocationCheck(`the token key ${undone} valid again`, ['mat', 'redeal', '--revoke'])] : []),
    ...(hasLogins ? [lostRevocationCheck(`the operator key ${undone} valid again`, ['membership', 'new-logins'])] : []),
  ];
};

/** Reports the revocations that the backup of a rebuilt cluster lacked. */
const checkInheritedRevocations = ({ memory }: NodeSystem): readonly HealthCheck[] =>
  inheritedRevocations.of({ memory }).members.map(({ name, role }) => {
    const reason = `${name} was revoked after the backup from which this cluster was rebuilt`;
    const check =
      role === 'validator'
        ? lostRevocationCheck(`${reason}, and is using the revoked keys`, ['replace', name])
        : lostRevocationCheck(`${reason}; it is locked out, but still listed`, ['membership', 'revoke', name]);
    return { ...check, needsAdministrator: true, revokedMember: name };
  });

/**
 * Checks whether this validator can issue admission tokens. They are signed with a threshold key (`groupKey`), of which
 * each validator holds one share.
 */
const checkSigning = (
  { identity }: HealthCheckWorld,
  system: NodeSystem,
  members: Members | undefined,
): HealthCheck => {
  if (members === undefined) return checkResult('signing', 'not started');
  const share = identity.groupShare();
  if (share === undefined)
    return signingFailure('cannot sign tokens: this node has no share of the token key', rotateKeySharesFix);
  const { groupKey, threshold } = readShareHeader(share);
  if (members.groupKey !== undefined && !equalBytes(groupKey, members.groupKey))
    return {
      ...signingFailure("cannot sign tokens: this node's share belongs to another token key", rotateKeySharesFix),
      needsAdministrator: true,
    };
  if (isCurrentGroupKeyRevoked(system))
    return signingFailure('cannot sign tokens: a revoked validator has the token key', rotateKeySharesFix);
  const actors = flattenTree(system.tree()).filter(({ id }) => signingActorPattern.test(id));
  const stoppedActor = actors.find(({ status }) => status !== 'running');
  if (stoppedActor !== undefined)
    return signingFailure(
      `cannot sign tokens: ${stoppedActor.id} is ${stoppedActor.status}`,
      startChildFix(stoppedActor.id),
    );
  if (threshold > 1 && !actors.some(({ id }) => id.endsWith('/signer')))
    return signingFailure('cannot sign tokens: the signer has not started', showLogFix(identity.name));
  const connectedNames = new Set([identity.name, ...(system.facts.get(presenceFact)?.connected ?? [])]);
  const missingNames = members.validators.flatMap(({ name }) => (connectedNames.has(name) ? [] : name)).sort();
  const { length: validatorCount } = members.validators;
  const availableCount = validatorCount - missingNames.length;
  const detail = `signed by ${threshold} of ${validatorCount} validators`;
  if (availableCount >= threshold)
    return { name: 'signing', ready: true, detail, threshold, ...soleSignerWarning(threshold, validatorCount) };
  return signingFailure(
    `no tokens can be issued: ${threshold} validators must sign together, and only ${availableCount} of ${validatorCount} are available`,
    { advice: `start or reconnect ${formatNameList(missingNames)}, then check`, command: ['membership', 'status'] },
  );
};

/**
 * Reports a stopped `gossip` actor. Without it, a validator may have missed a revocation, so it rejects every token.
 */
const checkRevocations = ({ identity }: HealthCheckWorld, system: NodeSystem): readonly HealthCheck[] =>
  findStoppedChildren(system.tree())
    .filter(({ id }) => id === `${identity.name}/gossip`)
    .map(({ id, status }) => {
      return {
        name: 'revocations',
        ready: true,
        reason: `rejects all tokens: ${id} is ${status}`,
        fix: startChildFix(id),
      };
    });
