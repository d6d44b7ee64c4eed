/**
 * Decides what a membership change does to the token key and to the route secret, with which the validators'
 * nats-servers authenticate each other.
 */
import { encodeNkeyPublic } from '../nkeys.ts';
import { adjustThreshold, defaultThreshold, thresholdOfShares, validatorsOf } from '../tokens/groupKey.ts';
import { configuredNamesOf, isLocalCluster, type Observation } from './observation.ts';
import { validatorsWithServer } from './servers.ts';
import { loginKeysOf } from './successor.ts';
import { type Member, type SnapshotFields, validatorNamesOf } from './types.ts';

export interface SecretsPlan {
  readonly threshold: number;
  /** It is undefined if nothing shows the current threshold. */
  readonly thresholdBefore: number | undefined;
  /** Whether an administrator has asked for a threshold of 1. */
  readonly signsAlone: boolean;
  /** Whether the change may keep the route secret. Otherwise it must replace it, and with it an exposed CA. */
  readonly keepsRouteSecret: boolean;
  /**
   * A signer that cannot decrypt the route secret keeps it by copying its sealed entries. That is impossible if a
   * validator has a new key, so a new secret then takes effect.
   */
  readonly routeSecret: 'known' | 'copied' | 'new';
  /** The removed validators that keep their routes until they have handed over their data. */
  readonly draining: readonly string[];
  /** The former validators that still know the route secret after the change. */
  readonly formerHolders: readonly string[];
  /** Their keys, which a later change revokes. */
  readonly formerKeys: readonly string[];
  /** The keys that this change revokes, because their validators have left and have nothing more to hand over. */
  readonly revokedKeys: readonly string[];
}

/** Returns the current threshold, or undefined if nothing shows it. */
export const currentThreshold = (current: SnapshotFields, observedThreshold?: number): number | undefined => {
  if (current.tokenShares !== undefined) return thresholdOfShares(current.tokenShares);
  return validatorsOf(current.members).length === 1 ? 1 : observedThreshold;
};

export const revokesValidator = ({ members }: SnapshotFields, { revoked }: Pick<SnapshotFields, 'revoked'>): boolean =>
  validatorsOf(members).some(({ peerId }) => revoked?.includes(peerId));

/**
 * Decides when the validators that leave are revoked. A revocation replaces the route secret and the CA, which would
 * cut a validator off before it has handed over its data. The membership therefore lists such a validator as a former
 * holder, and the change that replaces the route secret revokes its keys and the token key.
 */
const planRevocations = (
  current: SnapshotFields,
  { members }: SnapshotFields,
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

/** Plans a new token key. An unknown threshold becomes the default, because a refusal would block a revocation. */
export const planSecrets = (
  current: SnapshotFields,
  next: SnapshotFields,
  request: { readonly threshold: number | undefined; readonly rotatesRouteSecret: boolean },
  observation: Observation,
): SecretsPlan => {
  const [namesBefore, names] = [validatorNamesOf(current), validatorNamesOf(next)];
  const thresholdBefore = currentThreshold(current, observation.threshold);
  const signsAlone = request.threshold === undefined ? current.signsAlone === true : request.threshold === 1;
  const adjustedThreshold = thresholdBefore && adjustThreshold(thresholdBefore, namesBefore.length, names.length);
  const threshold = signsAlone ? 1 : (request.threshold ?? adjustedThreshold ?? defaultThreshold(names.length));

  const leaving = validatorsOf(current.members).filter(({ name }) => !names.includes(name));
  const leavingServers = validatorsWithServer({ members: leaving }, configuredNamesOf(observation));
  // A revocation never waits for a handover, and a validator without a server has nothing to hand over.
  const keepsRouteSecret =
    !request.rotatesRouteSecret &&
    !revokesValidator(current, next) &&
    (leaving.length === 0 || leavingServers.length > 0);
  // On one machine and without a CA, the keys can be revoked at once, because the routes can stay as they are.
  const isDeferred =
    keepsRouteSecret && (!isLocalCluster(observation, namesBefore) || current.settings?.ca !== undefined);
  const draining = keepsRouteSecret ? leavingServers.map(({ name }) => name) : [];
  const revocations = planRevocations(current, next, leaving, isDeferred);
  const knownPeerIds = new Set(validatorsOf(current.members).map(({ peerId }) => peerId));
  const unknownSecret = validatorsOf(next.members).every(({ peerId }) => knownPeerIds.has(peerId)) ? 'copied' : 'new';
  const keptSecret = observation.knowsRouteSecret ? 'known' : unknownSecret;
  const routeSecret = keepsRouteSecret ? keptSecret : 'new';
  return { threshold, thresholdBefore, signsAlone, keepsRouteSecret, routeSecret, draining, ...revocations };
};
