/**
 * Decides what a membership change does to the token key, the route secret, the CA and the ledger. The CLI, the web UI
 * and the simulator all use this plan. The route secret authenticates the validators' nats-servers to each other.
 */
import { changeNeedsRecovery } from '../ledger/recovery.ts';
import { encodeNkeyPublic } from '../nkeys.ts';
import { adjustThreshold, GroupKeyError, thresholdOfShares, validatorsOf } from '../tokens/groupKey.ts';
import { assertKeepsServer, validatorSetId, validatorsWithServer } from './servers.ts';
import type { SnapshotFields, TokenShares } from './types.ts';

export interface ChangeIntent extends Pick<SnapshotFields, 'members' | 'revoked'> {
  /** The number of validators that must sign a token. By default, a majority remains a majority. */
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
}

export interface SecretsPlan {
  readonly threshold: number;
  readonly thresholdBefore: number | undefined;
  readonly keepsRouteSecret: boolean;
  /** The former validators that still know the route secret after the change. */
  readonly formerHolders: readonly string[];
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

/** @throws MembershipError if no nats-server would remain; GroupKeyError if the threshold is needed but unknown */
export const planChange = (current: SnapshotFields, intent: ChangeIntent, facts: ChangeFacts): ChangePlan => {
  const { configuredNames, isLocal, observedThreshold } = facts;
  if (!intent.rotatesSecrets) assertKeepsServer(configuredNames, current, intent);
  const needsLedgerRecovery = changeNeedsRecovery(current, intent);
  if (!intent.rotatesSecrets && validatorSetId(current) === validatorSetId(intent))
    return { secrets: undefined, draining: [], needsLedgerRecovery };

  const validatorsBefore = validatorsOf(current.members);
  const validators = validatorsOf(intent.members);
  const thresholdBefore = currentThreshold(current, observedThreshold);
  const threshold =
    intent.threshold ??
    (thresholdBefore && adjustThreshold(thresholdBefore, validatorsBefore.length, validators.length));
  if (threshold === undefined) throw new GroupKeyError('threshold', 'no validator has reported it; start one');

  const leaving = validatorsBefore.filter(({ name }) => !validators.some((validator) => validator.name === name));
  const leavingServers = validatorsWithServer({ members: leaving }, configuredNames).map(({ name }) => name);
  const isRevocation = revokesValidator(current, intent);
  // A revocation never waits for a handover, and a validator without a server has nothing to hand over.
  const keepsRouteSecret =
    !intent.rotatesSecrets && !isRevocation && (leaving.length === 0 || leavingServers.length > 0);
  const holders = [...(current.tokenShares?.formerHolders ?? []), ...leaving.map(({ name }) => name)];
  const formerHolders = keepsRouteSecret && !isLocal ? [...new Set(holders)] : [];
  return {
    secrets: { threshold, thresholdBefore, keepsRouteSecret, formerHolders },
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
  { formerHolders, keepsRouteSecret }: SecretsPlan,
  dealtShares: TokenShares,
  hasCurrentSecret = false,
): TokenShares => {
  if (!keepsRouteSecret) return dealtShares;
  if (hasCurrentSecret) return { ...dealtShares, formerHolders };
  const knownPeerIds = new Set(validatorsOf(current.members).map(({ peerId }) => peerId));
  if (validatorsOf(members).some(({ peerId }) => !knownPeerIds.has(peerId))) return dealtShares;
  const currentRoutes = current.tokenShares?.routes;
  const routes = currentRoutes && new Map([...currentRoutes].filter(([name]) => dealtShares.sealed.has(name)));
  return { ...dealtShares, routes, formerHolders };
};
