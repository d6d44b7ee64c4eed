/** Observes the cluster for the membership planner, and deals the token key that the plan calls for. */
import { type Departure, findLoss, findShrinkObstacle } from '../../../cluster/membership/departure.ts';
import { fetchTokenThreshold, type VerifiedMembership } from '../../../cluster/membership/heldMembership.ts';
import { fetchChecks } from '../../../cluster/membership/placement.ts';
import { isCaExposed, planChange, plannedFields, withPlannedRoutes } from '../../../protocol/membership/plan.ts';
import { diffMemberships } from '../../../protocol/membership/successor.ts';
import type { SnapshotFields } from '../../../protocol/membership/types.ts';
import { dealTokenKey, validatorsOf } from '../../../protocol/tokens/groupKey.ts';
import type { BrowserBus } from '../bus.ts';

const randomBytes = (length: number): Uint8Array => crypto.getRandomValues(new Uint8Array(length));

const assertKeepsData = (departure: Departure): void => {
  const { action, name } = departure;
  const loss = findLoss(departure);
  if (loss !== undefined)
    throw new Error(
      `${name} may have the only copy of ${loss.data}. ${loss.remedy}. To risk losing that data, run isochron membership ${action} ${name} --accept-loss`,
    );
  const obstacle = findShrinkObstacle(departure);
  if (obstacle !== undefined) throw new Error(`Nothing was changed: ${obstacle}.`);
};

/** @throws Error if the change could lose data */
export const planEdits = async (
  bus: BrowserBus,
  { snapshot }: VerifiedMembership,
  next: SnapshotFields,
  configuredNames: readonly string[],
) => {
  const [leaving, ...others] = validatorsOf(diffMemberships(snapshot, next).removed);
  if (leaving === undefined) return { draining: [] };
  if (others.length > 0) throw new Error('Remove or revoke one validator at a time, so that its data can move first.');
  const checks = await fetchChecks(bus, snapshot);
  const isLocal = checks.some(({ reporter }) => reporter === 'host');
  const action = next.revoked?.includes(leaving.peerId) ? 'revoke' : 'remove';
  assertKeepsData({ action, checks, configuredNames, isLocal, name: leaving.name, snapshot });
  const observedThreshold = await fetchTokenThreshold(bus, snapshot);
  const plan = planChange(snapshot, next, { configuredNames, isLocal, observedThreshold });
  const draining = isLocal ? [] : plan.draining;
  const planned = plan.secrets && plannedFields(plan.secrets, next);
  // A browser cannot issue certificates, so it leaves the new CA to `membership apply`.
  const needsNewCa =
    snapshot.settings?.ca !== undefined && isCaExposed(snapshot, { ...next, ...planned }, configuredNames);
  const settings = snapshot.settings && { ...snapshot.settings, isCaExposed: needsNewCa };
  if (plan.secrets === undefined) return { draining, settings };
  const { groupKey, tokenShares } = await dealTokenKey(next.members, randomBytes, plan.secrets.threshold);
  const tokenKey = { ...planned, groupKey, tokenShares: withPlannedRoutes(snapshot, next, plan.secrets, tokenShares) };
  return { draining, settings, tokenKey };
};
