/** Turns a plan into the next signed membership. The CLI, the web UI and the simulator all sign through this file. */
import type { Signer } from '../cryptoTypes.ts';
import type { DealtTokenKey } from '../tokens/groupKey.ts';
import type { Envelope } from './envelope.ts';
import { type ChangePlan, unchangedError } from './plan.ts';
import { nextRebuild } from './rebuild.ts';
import type { SecretsPlan } from './secretsPlan.ts';
import { signSnapshot } from './sign.ts';
import { isSuccessor, nextSnapshot } from './successor.ts';
import type { Snapshot, SnapshotFields } from './types.ts';
import { verifySuccessor } from './verify.ts';

type TokenKey = Pick<DealtTokenKey, 'groupKey' | 'tokenShares'>;

const tokenKeyFields = (
  current: Snapshot,
  { formerHolders, formerKeys, routeSecret }: SecretsPlan,
  { groupKey, tokenShares }: TokenKey,
): TokenKey => {
  const currentRoutes = current.tokenShares?.routes;
  const copiedRoutes = currentRoutes && new Map([...currentRoutes].filter(([name]) => tokenShares.sealed.has(name)));
  const routes = routeSecret === 'copied' ? copiedRoutes : tokenShares.routes;
  return { groupKey, tokenShares: { ...tokenShares, routes, formerHolders, formerKeys } };
};

/**
 * Returns the fields to sign. An exposed CA is only marked, so a signer that can issue certificates replaces it.
 * @param tokenKey the key that was dealt for `plan.secrets`
 */
export const plannedSnapshot = (
  current: Snapshot,
  { fields, isCaExposed, isRebuild, parameters, secrets }: ChangePlan,
  nowMs: number,
  tokenKey: TokenKey | undefined,
): SnapshotFields => {
  const { ca, caKeys, certificates } = current.settings ?? {};
  const settings = parameters ? { ...parameters, ca, caKeys, certificates } : current.settings;
  return nextSnapshot(current, nowMs, {
    ...fields,
    ...(secrets && tokenKey && tokenKeyFields(current, secrets, tokenKey)),
    ...(isRebuild && { rebuild: nextRebuild(current, nowMs) }),
    settings: settings && { ...settings, isCaExposed: isCaExposed && settings.ca !== undefined },
  });
};

/** Returns when the membership or the administrator's authorisation expires, whichever is earlier. */
export const effectiveExpiryNs = ({ adminProof, expiresAtNs }: Snapshot): bigint =>
  expiresAtNs === undefined || expiresAtNs > adminProof.validToNs ? adminProof.validToNs : expiresAtNs;

interface Authority {
  readonly proof: Envelope;
  readonly signer: Signer;
  readonly systemKey: string;
  readonly nowMs: number;
}

/**
 * Signs the fields, and verifies the result as the nodes will, because a stopped cluster cannot reject it.
 * @throws MembershipError; IsochronError for a renewal without an effect
 */
export const signPlan = (
  current: Snapshot,
  plan: ChangePlan,
  fields: SnapshotFields,
  { nowMs, proof, signer, systemKey }: Authority,
): { readonly envelope: Envelope; readonly snapshot: Snapshot } => {
  const envelope = signSnapshot(fields, proof, signer);
  const time = { atMs: nowMs, isSynchronized: true };
  const snapshot = verifySuccessor(envelope, { clusterId: current.clusterId, systemKey, time }, current);
  // This is called only for its checks: it throws if the new version may not replace the current one.
  isSuccessor(snapshot, current);
  if (plan.onlyExtendsExpiry && effectiveExpiryNs(snapshot) <= effectiveExpiryNs(current)) throw unchangedError();
  return { envelope, snapshot };
};
