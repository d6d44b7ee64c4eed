/**
 * Derives what is still due after a membership change from the reports of the validators and `isochron up`. `status`
 * and the web UI show the step, and `membership apply` performs it. An incomplete observation means "wait".
 */
import type { Finding } from '../../protocol/health.ts';
import { formatNameList } from '../status/view.ts';
import type { ClusterReports } from './reports.ts';

interface DueStep {
  /** `repair` needs the operator, while `wait` and `moveData` do not. */
  readonly type: 'repair' | 'wait' | 'moveData' | 'recoverLedger' | 'rotateRouteSecret';
  readonly reason: string;
  /** The command that performs the step. */
  readonly command?: readonly string[];
}

export type MembershipStep = DueStep | { readonly type: 'done' };

export const applyCommand = ['membership', 'apply'];

export const reloadStep = ({ isReloading, reloadProblem }: ClusterReports): DueStep | undefined => {
  if (reloadProblem !== undefined) return { type: 'repair', reason: reloadProblem };
  return isReloading ? { type: 'wait', reason: 'the nats-servers are reloading' } : undefined;
};

/** The CA is replaced together with the route secret. */
const routeSecretStep = ({ caProblem, exposure }: ClusterReports): DueStep | undefined => {
  const names = exposure && formatNameList(exposure.formerHolders);
  const reason = names === undefined ? caProblem : `the route secret is still known to the removed ${names}`;
  if (reason === undefined) return undefined;
  // A new secret disconnects the removed server, so its data must have moved first.
  return exposure?.isDrained === false
    ? { type: 'wait', reason: `${reason}, and can be replaced once the stored data has moved` }
    : { type: 'rotateRouteSecret', reason, command: applyCommand };
};

/** A validator that must start from the directory that `replace` has prepared. */
export interface Replacement {
  readonly name: string;
  readonly rank: number;
}

/** @param validators the validators whose reports are required */
export const nextMembershipStep = (
  validators: readonly string[],
  reports: ClusterReports,
  replacement?: Replacement,
): MembershipStep => {
  const { addressProblem, installedRanks, isSettled, recoveryCommand: command, responding, storageProblem } = reports;
  // The old node can report until it learns that it has been replaced.
  const oldNode = installedRanks.find(({ name, rank }) => name === replacement?.name && rank < replacement.rank);
  if (oldNode !== undefined) return { type: 'wait', reason: `${oldNode.name} is still running from its old directory` };
  const reload = reloadStep(reports);
  if (reload !== undefined) return reload;
  const silentNames = validators.filter((name) => !responding.includes(name));
  if (silentNames.length > 0)
    return { type: 'wait', reason: `there is no response from ${formatNameList(silentNames)}` };
  if (addressProblem !== undefined) return { type: 'wait', reason: addressProblem };
  if (command !== undefined)
    return { type: 'recoverLedger', reason: 'the ledger is paused until its new validators are authorised', command };
  const moveData = { type: 'moveData', reason: storageProblem ?? 'the stored data is moving' } as const;
  return routeSecretStep(reports) ?? (isSettled === false ? moveData : { type: 'done' });
};

/** Returns the finding for a due rotation. The other steps come from checks that are findings themselves. */
export const routeSecretFindings = (reports: ClusterReports): readonly Finding[] => {
  const step = routeSecretStep(reports);
  const fix = { advice: 'finish the change on the admin workstation', command: applyCommand };
  return step === undefined ? [] : [{ status: 'warning', cause: step.reason, fix }];
};
