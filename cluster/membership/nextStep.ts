/**
 * Derives what is still due after a membership change from the health checks of the validators and `isochron up`.
 * `status` and the web UI show the step, and `membership apply` performs it. An incomplete observation means "wait".
 */
import type { Finding, HealthCheck } from '../../protocol/health.ts';
import { formatNameList } from '../status/view.ts';

export type ValidatorCheck = HealthCheck & { readonly reporter: string };

export const reloadCheckName = 'server configuration';
export const addressCheckName = 'server address';

interface DueStep {
  /** `repair` needs the operator, while `wait` and `moveData` do not. */
  readonly type: 'repair' | 'wait' | 'moveData' | 'recoverLedger' | 'rotateRouteSecret';
  readonly reason: string;
}

export type MembershipStep = DueStep | { readonly type: 'done' };

export const reloadStep = (checks: readonly ValidatorCheck[]): DueStep | undefined => {
  const reloads = checks.filter(({ name }) => name === reloadCheckName);
  const failure = reloads.find(({ reason }) => reason !== undefined);
  if (failure !== undefined) return { type: 'repair', reason: `${failure.reporter}: ${failure.reason}` };
  return reloads.length === 0 ? undefined : { type: 'wait', reason: 'the nats-servers are reloading' };
};

const ledgerStep = (checks: readonly ValidatorCheck[]): MembershipStep | undefined =>
  checks.some(({ needsRecovery }) => needsRecovery)
    ? { type: 'recoverLedger', reason: 'the ledger is paused until its new validators are authorised' }
    : undefined;

/** The CA is replaced together with the route secret. */
const caStep = (checks: readonly ValidatorCheck[]) => {
  const reason = checks.find(({ needsNewCa }) => needsNewCa)?.reason;
  return reason === undefined ? undefined : ({ type: 'rotateRouteSecret', reason } as const);
};

const routeSecretStep = (checks: readonly ValidatorCheck[]) => {
  const exposure = checks.find(({ routeSecret }) => routeSecret !== undefined)?.routeSecret;
  if (exposure === undefined) return caStep(checks);
  const reason = `the route secret is still known to the removed ${formatNameList(exposure.formerHolders)}`;
  const placements = checks.filter(({ name }) => name === 'jetstream').map(({ placement }) => placement);
  // A new secret disconnects the removed server, so its data must have moved first.
  const isDrained =
    placements.length > 0 &&
    placements.every((placement) => placement?.isSettled && placement.validatorSet === exposure.validatorSet);
  return isDrained
    ? ({ type: 'rotateRouteSecret', reason } as const)
    : ({ type: 'wait', reason: `${reason}, and can be replaced once the stored data has moved` } as const);
};

const storageStep = (checks: readonly ValidatorCheck[]): MembershipStep | undefined => {
  const check = checks.find(({ name, placement }) => name === 'jetstream' && !placement?.isSettled);
  return check && { type: 'moveData', reason: check.reason ?? check.warning ?? 'the stored data is moving' };
};

/** Describes a further change that needs its own command. It does not keep another change from being complete. */
export const findDueChange = (checks: readonly ValidatorCheck[]): string | undefined => {
  const check = checks.find(({ needsAdministrator }) => needsAdministrator);
  return check && `${check.reporter}: ${check.reason}`;
};

/** A validator that must start from the directory that `replace` has prepared. */
export interface Replacement {
  readonly name: string;
  readonly rank: number;
}

/** The old node can report until it learns that it has been replaced. */
export const replacementStep = (
  { name, rank }: Replacement,
  checks: readonly ValidatorCheck[],
): MembershipStep | undefined => {
  const isOld = checks.some(({ installedRank = rank, reporter }) => reporter === name && installedRank < rank);
  return isOld ? { type: 'wait', reason: `${name} is still running from its old directory` } : undefined;
};

/** @param validators the validators whose reports are required */
export const nextMembershipStep = (
  validators: readonly string[],
  checks: readonly ValidatorCheck[],
): MembershipStep => {
  const silentNames = validators.filter((name) => !checks.some(({ reporter }) => reporter === name));
  const reload = reloadStep(checks);
  if (reload !== undefined) return reload;
  if (silentNames.length > 0)
    return { type: 'wait', reason: `there is no response from ${formatNameList(silentNames)}` };
  const formerMachine = checks.find(({ name }) => name === addressCheckName);
  if (formerMachine !== undefined)
    return { type: 'wait', reason: `${formerMachine.reporter}: ${formerMachine.reason}` };
  return ledgerStep(checks) ?? routeSecretStep(checks) ?? storageStep(checks) ?? { type: 'done' };
};

/** Returns the finding for a due rotation. The other steps come from checks that are findings themselves. */
export const routeSecretFindings = (checks: readonly ValidatorCheck[]): readonly Finding[] => {
  const step = routeSecretStep(checks);
  const fix = { advice: 'finish the change on the admin workstation', command: ['membership', 'apply'] };
  return step === undefined ? [] : [{ status: 'warning', cause: step.reason, fix }];
};
