/**
 * The planner of membership changes: a pure function from an intent and an observation to a plan, or to a refusal. The
 * CLI, the web UI and the simulator only observe, ask and execute the plan (`signPlan.ts`).
 */
import { IsochronError } from '../errors.ts';
import { changeNeedsRecovery } from '../ledger/recovery.ts';
import { encodeNkeyPublic } from '../nkeys.ts';
import { validatorsOf } from '../tokens/groupKey.ts';
import { findInterruptedHandovers, findLosses, findRebuildLosses, type Loss, type Transition } from './dataLoss.ts';
import { assertFreeAddresses, type Intent, intendedFields, invalidIntent, withoutServers } from './intent.ts';
import { nextParameterSettings } from './nextParameters.ts';
import { configuredNamesOf, type Observation } from './observation.ts';
import { effectiveRebuild } from './rebuild.ts';
import { planSecrets, revokesValidator, type SecretsPlan } from './secretsPlan.ts';
import { assertKeepsServer, validatorSetId, validatorsWithServer } from './servers.ts';
import { differingParameters, signedValues } from './signedParameters.ts';
import { diffMemberships, highestAssignedRank, loginKeysOf } from './successor.ts';
import type { Settings, Snapshot, SnapshotFields } from './types.ts';
import { assertNoneRevoked, assertUniqueMembers } from './verify.ts';

export interface ChangePlan {
  readonly fields: Pick<SnapshotFields, 'members' | 'rankMax' | 'revoked' | 'signsAlone'>;
  /** The next parameters. Without a cluster directory, they are undefined and stay as they are. */
  readonly parameters: Settings | undefined;
  /** How to deal the new token key. It is undefined if the change leaves both secrets as they are. */
  readonly secrets: SecretsPlan | undefined;
  /** Whether the operator, the viewer and `isochron up` get new keys. */
  readonly replacesLogins: boolean;
  /** Whether a new administrator takes over. This requires the system key. */
  readonly isHandOver: boolean;
  /** Whether the hand-over supersedes even the memberships that its signer has never seen. */
  readonly isRebuild: boolean;
  /** Whether the CA must be replaced, because its key or one of its certificates may be in the wrong hands. */
  readonly isCaExposed: boolean;
  /** Whether the only possible effect is a later expiry date, which depends on the signer's authorisation. */
  readonly onlyExtendsExpiry: boolean;
  /** The validators whose disks leave the cluster. */
  readonly departing: readonly string[];
  /** Whether the validators report the progress of a handover. `up` stops a departed server by itself. */
  readonly canWatchHandover: boolean;
  /** Whether a validator on an empty disk must wait for the actors' data, instead of starting without it. */
  readonly expectsActors: boolean;
  /** Whether the cluster has outlived the backup from which the directory was restored. */
  readonly hasOutlivedBackup: boolean;
  readonly needsLedgerRecovery: boolean;
  /** Whether a device leaves servers that are known to be too old to disconnect it without renewing their routes. */
  readonly renewsRoutes: boolean;
  readonly losses: readonly Loss[];
  /** The keys that are neither listed nor revoked afterwards, and those whose revocation a hand-over ends. */
  readonly unrevokedKeys: readonly string[];
  /** Everything that the administrator must know before confirming, including the losses and the unrevoked keys. */
  readonly warnings: readonly string[];
}

export const unchangedError = (): IsochronError =>
  new IsochronError('MEMBERSHIP_UNCHANGED', 400, 'the change would have no effect, so nothing was signed');

export const isUnchangedError = (error: unknown): boolean =>
  error instanceof IsochronError && error.code === 'MEMBERSHIP_UNCHANGED';

const assertValidEdits = ({ current, departing, next }: Transition, intent: Intent, observation: Observation): void => {
  const configuredNames = configuredNamesOf(observation);
  assertUniqueMembers(next.members);
  assertNoneRevoked(next.members, next.revoked ?? []);
  assertKeepsServer(configuredNames, current, next);
  if (departing.length > 1)
    throw invalidIntent('remove or revoke one validator at a time, so that its data can move first');
  const { added, changed, removed, revoked } = diffMemberships(current, next);
  const newServers = withoutServers(intent.servers ?? [], observation.savedServers);
  if ([added, changed, removed, revoked, newServers].every(({ length }) => length === 0)) throw unchangedError();
  const runningName = departing.find(({ name }) => observation.responding?.includes(name))?.name;
  if (intent.isDiskDestroyed && runningName !== undefined && !observation.localNames.includes(runningName))
    throw invalidIntent(`${runningName} is still running, so its disk is not destroyed; omit --no-revoke`);
};

/** @throws IsochronError if the one remaining server could never take over from a removed validator */
const assertCanShrink = ({ current, draining }: Transition, observation: Observation): void => {
  const missingVersion = observation.storage?.missingVersion;
  if (missingVersion && validatorsWithServer(current, configuredNamesOf(observation)).length === 2)
    throw invalidIntent(
      `a single nats-server cannot continue without ${draining.join(', ')} before version ${missingVersion}. First upgrade nats-server or add another validator; if the machine has failed, use isochron replace`,
    );
};

/** A hand-over is never refused, because it is the way to recover from a stolen key. */
const assertLossAccepted = (losses: readonly Loss[], { acceptsLoss, type }: Intent): void => {
  const loss = losses.find(({ remedy }) => remedy !== undefined);
  if (loss === undefined || acceptsLoss || type === 'handOver') return;
  const advice = `${loss.remedy}. To continue and risk losing that data, add --accept-loss to the isochron command`;
  throw new IsochronError('ONLY_COPY', 409, `${loss.risk}; nothing was changed. ${advice}`);
};

/** Replacing the last validator of a backup, which no surviving validator has confirmed, completes a rebuild. */
const assessRestore = ({ members }: Snapshot, intent: Intent, observation: Observation) => {
  const { localNames, responding = [], restoredRank, storage } = observation;
  const [edit] = intent.type === 'edit' ? intent.edits : [];
  if (restoredRank === undefined || edit?.kind !== 'replace' || edit.member.role !== 'validator') return undefined;
  const oldNames = validatorsOf(members).flatMap(({ name, rank = 0 }) => (rank <= restoredRank ? name : []));
  if (localNames.includes(edit.member.name) || storage?.isWorking || oldNames.some((name) => responding.includes(name)))
    return 'survived';
  return oldNames.every((name) => name === edit.member.name) ? 'allReplaced' : undefined;
};

const planParameters = ({ settings }: Snapshot, intent: Intent, { directory }: Observation) => {
  if (directory === undefined) return { parameters: undefined, hasNewValues: false };
  const actions: Partial<Record<Intent['type'], 'bind' | 'update'>> = { bindParameters: 'bind', renew: 'update' };
  const restored = intent.type === 'handOver' ? intent.from : undefined;
  const parameters = nextParameterSettings({ ...directory, current: settings, action: actions[intent.type], restored });
  const [before, after] = [signedValues(directory.file, settings), signedValues(directory.file, parameters)];
  return { parameters, hasNewValues: differingParameters(before, after).length > 0 };
};

const findUnrevokedKeys = (current: Snapshot, next: SnapshotFields, secrets: SecretsPlan | undefined): string[] => {
  const { members, revoked = [] } = next;
  const endedKeys = new Set([...revoked, ...(secrets?.formerKeys ?? [])]);
  const listedKeys = new Set(members.flatMap(loginKeysOf));
  const departedKeys = current.members.flatMap(loginKeysOf).filter((key) => !listedKeys.has(key));
  return [...(current.revoked ?? []), ...departedKeys].filter((key) => !endedKeys.has(key));
};

const handOverWarnings = (current: Snapshot, next: SnapshotFields, { revokedMembers = [] }: Observation) => {
  if (effectiveRebuild(current) === undefined) return [];
  return [
    'after this hand-over, devices can no longer report revocations that the rebuild has missed; check the members with isochron membership show, and revoke any such device again',
    ...next.members
      .filter(({ name }) => revokedMembers.includes(name))
      .map(
        ({ name }) => `${name} was revoked before the rebuild, and status will stop reporting that; revoke it again`,
      ),
  ];
};

/** Revoking the token key declares the removed validators' certificates exposed. A shared server's belongs to none. */
const exposesCa = (current: Snapshot, next: SnapshotFields): boolean =>
  current.settings?.isCaExposed === true ||
  revokesValidator(current, next) ||
  next.revoked?.includes(encodeNkeyPublic(current.groupKey)) === true;

const renewsRoutes = ({ current, next }: Transition, observation: Observation): boolean =>
  typeof observation.storage?.missingVersion === 'string' &&
  validatorsWithServer(next, configuredNamesOf(observation)).length > 1 &&
  diffMemberships(current, next).removed.some(({ role }) => role === 'device');

/** @throws IsochronError if the change is refused */
export const planChange = (current: Snapshot, intent: Intent, observation: Observation): ChangePlan => {
  const { type } = intent;
  const restore = assessRestore(current, intent, observation);
  const isRebuild = type === 'rebuild' || (restore === 'allReplaced' && observation.hasSystemKey === true);
  const isHandOver = isRebuild || type === 'handOver';
  const intended = intendedFields(current, isRebuild ? { ...intent, isDiskDestroyed: false } : intent, observation);
  // A hand-over always replaces the route secret, because the CA is replaced only together with that secret.
  const request = { threshold: intent.threshold, rotatesRouteSecret: isHandOver || type === 'redeal' };
  const needsSecrets = request.rotatesRouteSecret || validatorSetId(current) !== validatorSetId(intended);
  const secrets = needsSecrets ? planSecrets(current, intended, request, observation) : undefined;
  const revoked = [...new Set([...(intended.revoked ?? []), ...(secrets?.revokedKeys ?? [])])];
  const next = { ...intended, revoked };
  const { members } = next;

  const departing = validatorsOf(current.members).filter(({ peerId }) => members.every((m) => m.peerId !== peerId));
  const transition = { current, next, departing, draining: secrets?.draining ?? [] };
  const hasOwnServers = observation.configuredServers.length > 0;
  if (type === 'edit') assertValidEdits(transition, intent, observation);
  if (hasOwnServers && type !== 'handOver') assertFreeAddresses(current, next, intent, observation);
  const cutsRoutes = secrets?.routeSecret === 'new' && type !== 'rebuild';
  const losses = [
    ...(type === 'rebuild' ? findRebuildLosses(current, observation) : findLosses(transition, observation)),
    ...(cutsRoutes ? findInterruptedHandovers(current, observation) : []),
  ];
  assertLossAccepted(losses, intent);
  const isLocal = departing.some(({ name }) => observation.localNames.includes(name));
  const { storage } = observation;
  const canWatchHandover = transition.draining.length > 0 && storage !== undefined && !(isLocal && storage.isFromHost);
  if (canWatchHandover) assertCanShrink(transition, observation);

  const { hasNewValues, parameters } = planParameters(current, intent, observation);
  const unrevokedKeys = findUnrevokedKeys(current, next, secrets);
  const unrevokedMembers = [...current.members, ...members].filter((member) =>
    loginKeysOf(member).some((key) => unrevokedKeys.includes(key)),
  );
  const unrevokedNames = [...new Set(unrevokedMembers.map(({ name }) => name))].join(', ');
  const warnings = [
    ...losses.map(({ risk }) => risk),
    ...(type === 'handOver' ? handOverWarnings(current, next, observation) : []),
    type === 'handOver' &&
      unrevokedKeys.length > 0 &&
      `${unrevokedKeys.length} keys that are revoked or that leave will not be listed as revoked${unrevokedNames && `, including those of ${unrevokedNames}`}; repeat any revocation that must stay`,
    restore === 'allReplaced' &&
      !isRebuild &&
      'a device with a newer membership than the backup would undo this change; to prevent that, run isochron rebuild with keys/system.nk or --deputy files',
    secrets !== undefined &&
      (secrets.thresholdBefore ?? intent.threshold) === undefined &&
      !secrets.signsAlone &&
      `the current token threshold is unknown, because no validator or node directory is available. This change sets it to ${secrets.threshold}; to choose another, run isochron mat redeal --threshold`,
  ].filter((warning) => warning !== false);
  const rankMax = departing.length > 0 && { rankMax: Math.max(...[current, next].map(highestAssignedRank)) };
  return {
    fields: { members, revoked, ...rankMax, signsAlone: secrets?.signsAlone ?? current.signsAlone },
    parameters,
    secrets,
    replacesLogins: isHandOver || type === 'newLogins',
    isHandOver,
    isRebuild,
    isCaExposed: hasOwnServers && (isHandOver || exposesCa(current, next)),
    onlyExtendsExpiry: type === 'renew' && !hasNewValues,
    departing: departing.map(({ name }) => name),
    canWatchHandover,
    expectsActors: type === 'rebuild' || (!isLocal && observation.hasApplication !== false),
    hasOutlivedBackup: restore === 'survived',
    needsLedgerRecovery: type !== 'rebuild' && changeNeedsRecovery(current, next),
    renewsRoutes: renewsRoutes(transition, observation),
    losses,
    unrevokedKeys,
    warnings,
  };
};
