/** Observes the effect of a delivered membership change, and performs the steps that follow from it. */

import { commandFor } from '../../../cluster/findCluster.ts';
import type { Membership, ReplaceResult } from '../../../cluster/membership/members.ts';
import type { Replacement } from '../../../cluster/membership/nextStep.ts';
import { awaitReloads, fetchReports, waitForPlacement } from '../../../cluster/membership/placement.ts';
import { validatorNamesOf } from '../../../protocol/membership/types.ts';
import type { Context } from '../../context.ts';
import { performDueSteps, stepTimeoutMs } from './apply.ts';
import type { PreparedChange } from './signing.ts';

/** A membership that was signed elsewhere has neither a plan nor a signer. */
export interface FollowUp extends Partial<Pick<PreparedChange, 'admin' | 'plan'>> {
  /** The validator that must start from a new directory before the remaining steps are possible. */
  readonly newValidator?: string;
  readonly replacement?: Replacement;
  /** Whether to wait for validators that are down, however long that takes. */
  readonly waits?: boolean;
}

export interface ChangeOutcome {
  /** Whether the command must fail. A step that `membership apply` can perform later does not make it fail. */
  readonly hasFailed: boolean;
  readonly lines: readonly string[];
}

/** Warns if a nats-server has rejected the change, and returns whether one has. */
export const warnIfRejected = async (context: Context, membership: Membership, nodes: ReplaceResult['nodes']) => {
  const { connection, currentMembership } = membership;
  if (connection === undefined) return false;
  const expectedNames = nodes
    .filter(({ error, node }) => error === null && isValidator(membership, node))
    .map(({ node }) => node);
  const { reason, silentNames } = await awaitReloads(
    context,
    connection.bus,
    currentMembership.snapshot,
    expectedNames,
  );
  if (reason === undefined && silentNames.length > 0)
    context.output.warn(
      `${silentNames.join(', ')} accepted the change, but did not confirm the reload; check isochron status`,
    );
  if (reason !== undefined) context.output.warn(`the change is not in effect everywhere: ${reason}`);
  return reason !== undefined;
};

/** Waits until the current members have all data of the removed validators, and returns whether they do. */
const watchHandover = async (
  context: Context,
  { connection, currentMembership: { snapshot }, files }: Membership,
  names: string,
): Promise<boolean> => {
  context.output.message(`Moving the stored data to the other validators; keep ${names} running.`);
  const obstacle = connection ? await waitForPlacement(context, connection.bus, snapshot) : 'no validator is reachable';
  if (obstacle === undefined) return true;
  const command = commandFor(context, files.dir, ['membership', 'apply']);
  context.output.warn(
    `The handover is not complete: ${obstacle}. It continues by itself. Start any validator that is down, and keep ${names} running until this command succeeds: ${command}`,
  );
  return false;
};

const performFollowUp = async (
  context: Context,
  membership: Membership,
  { admin, newValidator, plan, replacement, waits = false }: FollowUp & Pick<PreparedChange, 'admin' | 'plan'>,
  { hasHost, nodes, runningValidators = [] }: ReplaceResult,
): Promise<ChangeOutcome> => {
  const { dir } = membership.files;
  if (!waits && !plan.needsLedgerRecovery && !plan.secrets?.formerHolders.length)
    return { hasFailed: false, lines: [] };
  const { connection, currentMembership } = membership;
  const reports = connection && (await fetchReports(connection.bus, currentMembership.snapshot));
  // A script starts the missing validators only after this command has returned, whereas `up` restarts a replaced one
  // at once. One that fails during the command is probably restarting, so it is worth waiting for.
  const isUp = (name: string): boolean =>
    name === newValidator
      ? hasHost && replacement !== undefined
      : runningValidators.includes(name) ||
        reports?.responding.includes(name) ||
        nodes.some(({ error, node }) => node === name && error === null);
  const absentNames = validatorNamesOf(membership.currentMembership.snapshot).filter((name) => !isUp(name));
  const command = commandFor(context, dir, ['membership', 'apply']);
  if (absentNames.length > 0 && !waits)
    return { hasFailed: false, lines: [`When every validator is running, finish the change with: ${command}`] };
  const timeoutMs = waits ? Number.POSITIVE_INFINITY : stepTimeoutMs;
  const obstacle = await performDueSteps(context, membership, {
    admin,
    awaitsStorage: waits,
    checksLedger: waits || plan.needsLedgerRecovery,
    replacement,
    timeoutMs,
  });
  if (obstacle === undefined) return { hasFailed: false, lines: [] };
  return { hasFailed: waits, lines: [`A step is still due: ${obstacle}. Finish the change with: ${command}`] };
};

const isValidator = ({ currentMembership }: Membership, name: string): boolean =>
  validatorNamesOf(currentMembership.snapshot).includes(name);

/** @param membership the cluster with the new membership as its current one */
export const finishChange = async (
  context: Context,
  membership: Membership,
  followUp: FollowUp,
  result: ReplaceResult,
): Promise<ChangeOutcome> => {
  const failure = { hasFailed: true, lines: [] };
  const remainingNodes = result.nodes.filter(({ node }) => node !== followUp.newValidator);
  if (await warnIfRejected(context, membership, remainingNodes)) return failure;
  const { admin, plan } = followUp;
  if (admin === undefined || plan?.secrets === undefined) return { hasFailed: false, lines: [] };
  const names = plan.secrets.draining.join(', ');
  const isWatched = plan.canWatchHandover && !result.isUndelivered;
  if (isWatched && !(await watchHandover(context, membership, names))) return failure;
  const { hasFailed, lines } = await performFollowUp(context, membership, { ...followUp, admin, plan }, result);
  if (isWatched)
    return {
      hasFailed,
      lines: [`The other validators have all stored data, so ${names} may be switched off.`, ...lines],
    };
  const mustRun = membership.connection === undefined && names !== '' && plan.secrets.formerHolders.length;
  return { hasFailed, lines: mustRun ? [`Start ${names} too, so that it can hand over its data.`, ...lines] : lines };
};
