/**
 * Decides what a membership change does to the token key, the route secret, the CA and the ledger. The CLI, the web UI
 * and the simulator all use this plan. The route secret authenticates the validators' nats-servers to each other.
 */
import { changeNeedsRecovery } from '../ledger/recovery.ts';
import { encodeNkeyPublic } from '../nkeys.ts';
import { adjustThreshold, GroupKeyError, thresholdOfShares, validatorsOf } from '../tokens/groupKey.ts';
import { assertKeepsServer, validatorSetId, validatorsWithServer } from './servers.ts';
import { loginKeysOf } from './successor.ts';
import type { Member, SnapshotFields, TokenShares } from './types.ts';

export interface ChangeIntent extends Pick<SnapshotFields, 'members' | 'revoked'> {
  /** The number of validators that must sign a token. By default, it follows the number of validators. */
  readonly threshold?: number | undefined;
  /** Replaces the token key and the route secret even if the validators stay the same. */
  readonly rotatesSecrets?: boolean;
}

export interface ChangeFacts {
  /** The validators whose servers are in `isochron.json`. The membership may omit their addresses. */
  readonly configuredNames: readonly string[];
  /** The threshold according to a node or a share file. A membership records it only once the key has been replaced. */
  readonly observedThreshold: number | undefined;
  /** Whether the validators run on the administrator's machine, so that a removal takes no secret anywhere. */
  readonly isLocal: boolean;
  /** The threshold to use if the current one is unknown. */
  readonly fallbackThreshold?: number | undefined;
}

export interface SecretsPlan {
  readonly threshold: number;
  readonly thresholdBefore: number | undefined;
  readonly keepsRouteSecret: boolean;
  /** The former validators that still know the route secret after the change. */
  readonly formerHolders: readonly string[];
  /** Their keys, which a later change revokes. */
  readonly formerKeys: readonly string[];
  /** The keys that this change revokes, because their validators have left and have nothing more to hand over. */
  readonly revokedKeys: readonly string[];
  /** Whether an administrator has asked for a threshold of 1. */
  readonly signsAlone: boolean;
}

export interface ChangePlan {
  /** How to deal the new token key. It is undefined if the change leaves both secrets as they are. */
  readonly secrets: SecretsPlan | undefined;
  /** The removed validators that keep their routes until they have handed over their data. */
  readonly draining: readonly string[];
  readonly needsLedgerRecovery: boolean;
}

/** Returns the current threshold, or undefined if nothing shows it. */
export const currentThreshold = (
  current: SnapshotFields,
  observedThreshold: number | undefined,
): number | undefined => {
  if (current.tokenShares !== undefined) return thresholdOfShares(current.tokenShares);
  return validatorsOf(current.members).length === 1 ? 1 : observedThreshold;
};

const revokesValidator = ({ members }: SnapshotFields, { revoked }: Pick<SnapshotFields, 'revoked'>): boolean =>
  validatorsOf(members).some(({ peerId }) => revoked?.includes(peerId));

/**
 * Checks whether the CA must be replaced, because its key or one of its certificates may be in the wrong hands. Revoking
 * the token key declares that of the removed validators. A single shared server's certificate belongs to no validator.
 */
export const isCaExposed = (
  current: SnapshotFields,
  change: Pick<SnapshotFields, 'revoked'> & { readonly isHandOver?: boolean | undefined },
  configuredNames: readonly string[],
): boolean =>
  configuredNames.length > 0 &&
  (current.settings?.isCaExposed === true ||
    change.isHandOver === true ||
    revokesValidator(current, change) ||
    change.revoked?.includes(encodeNkeyPublic(current.groupKey)) === true);

/**
 * Decides when the validators that leave are revoked. A revocation replaces the route secret and the CA, which would
 * cut a validator off before it has handed over its data. The membership therefore lists such a validator as a former
 * holder, and the change that replaces the route secret revokes its keys and the token key.
 */
const planRevocations = (
  current: SnapshotFields,
  { members }: ChangeIntent,
  leaving: readonly Member[],
  isDeferred: boolean,
): Pick<SecretsPlan, 'formerHolders' | 'formerKeys' | 'revokedKeys'> => {
  const { formerHolders = [], formerKeys = [] } = current.tokenShares ?? {};
  const keys = [...formerKeys, ...leaving.flatMap(loginKeysOf)];
  if (isDeferred) {
    const names = new Set([...formerHolders, ...leaving.map(({ name }) => name)]);
    return { formerHolders: [...names], formerKeys: keys, revokedKeys: [] };
  }
  // A hand-over can return to a membership that still lists one of them.
  const memberKeys = new Set(members.flatMap(loginKeysOf));
  const groupKeys = formerHolders.length > 0 ? [encodeNkeyPublic(current.groupKey)] : [];
  return {
    formerHolders: [],
    formerKeys: [],
    revokedKeys: [...keys.filter((key) => !memberKeys.has(key)), ...groupKeys],
  };
};

/** Returns the fields that a membership with a newly dealt token key takes from its plan. */
export const plannedFields = (
  { revokedKeys, signsAlone }: Pick<SecretsPlan, 'revokedKeys' | 'signsAlone'>,
  { revoked = [] }: Pick<SnapshotFields, 'revoked'>,
): Pick<SnapshotFields, 'revoked' | 'signsAlone'> => ({
  signsAlone,
  ...(revokedKeys.length > 0 && { revoked: [...new Set([...revoked, ...revokedKeys])] }),
});

/** @throws MembershipError if no nats-server would remain; GroupKeyError if the threshold is needed but unknown */
export const planChange = (current: SnapshotFields, intent: ChangeIntent, facts: ChangeFacts): ChangePlan => {
  const { configuredNames, fallbackThreshold, isLocal, observedThreshold } = facts;
  if (!intent.rotatesSecrets) assertKeepsServer(configuredNames, current, intent);
  const needsLedgerRecovery = changeNeedsRecovery(current, intent);
  if (!intent.rotatesSecrets && validatorSetId(current) === validatorSetId(intent))
    return { secrets: undefined, draining: [], needsLedgerRecovery };

  const validatorsBefore = validatorsOf(current.members);
  const validators = validatorsOf(intent.members);
  const thresholdBefore = currentThreshold(current, observedThreshold);
  const signsAlone = intent.threshold === undefined ? current.signsAlone === true : intent.threshold === 1;
  const adjustedThreshold =
    thresholdBefore && adjustThreshold(thresholdBefore, validatorsBefore.length, validators.length);
  const threshold = signsAlone ? 1 : (intent.threshold ?? adjustedThreshold ?? fallbackThreshold);
  if (threshold === undefined) throw new GroupKeyError('threshold', 'no validator has reported it; start one');

  const leaving = validatorsBefore.filter(({ name }) => !validators.some((validator) => validator.name === name));
  const leavingServers = validatorsWithServer({ members: leaving }, configuredNames).map(({ name }) => name);
  const isRevocation = revokesValidator(current, intent);
  // A revocation never waits for a handover, and a validator without a server has nothing to hand over.
  const keepsRouteSecret =
    !intent.rotatesSecrets && !isRevocation && (leaving.length === 0 || leavingServers.length > 0);
  // On one machine and without a CA, the keys can be revoked at once, because the routes can stay as they are.
  const isDeferred = keepsRouteSecret && (!isLocal || current.settings?.ca !== undefined);
  const revocations = planRevocations(current, intent, leaving, isDeferred);
  return {
    secrets: { threshold, thresholdBefore, signsAlone, keepsRouteSecret, ...revocations },
    draining: keepsRouteSecret ? leavingServers : [],
    needsLedgerRecovery,
  };
};

/**
 * Applies the plan for the route secret to newly dealt shares. A dealer that cannot decrypt the current secret keeps it
 * by copying its sealed entries. That is impossible if a validator has a new key, so the dealt secret then takes effect.
 * @param hasCurrentSecret whether `dealtShares` already carries the current route secret
 */
export const withPlannedRoutes = (
  current: SnapshotFields,
  { members }: Pick<SnapshotFields, 'members'>,
  { formerHolders, formerKeys, keepsRouteSecret }: SecretsPlan,
  dealtShares: TokenShares,
  hasCurrentSecret = false,
): TokenShares => {
  if (!keepsRouteSecret) return dealtShares;
  if (hasCurrentSecret) return { ...dealtShares, formerHolders, formerKeys };
  const knownPeerIds = new Set(validatorsOf(current.members).map(({ peerId }) => peerId));
  if (validatorsOf(members).some(({ peerId }) => !knownPeerIds.has(peerId)))
    return { ...dealtShares, formerHolders, formerKeys };
  const currentRoutes = current.tokenShares?.routes;
  const routes = currentRoutes && new Map([...currentRoutes].filter(([name]) => dealtShares.sealed.has(name)));
  return { ...dealtShares, routes, formerHolders, formerKeys };
};
