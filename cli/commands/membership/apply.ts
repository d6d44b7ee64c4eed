/** `isochron membership apply` performs the steps that are due after a change. Other commands end with the same steps. */

import type { OperatorConnection } from '../../../cluster/connect.ts';
import { UsageError } from '../../../cluster/errors.ts';
import type { Administrator } from '../../../cluster/files/nextMembership.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import { nodeKeyNotice } from '../../../cluster/membership/adminCredentials.ts';
import { fetchClusterTime, fetchNewestMembership } from '../../../cluster/membership/heldMembership.ts';
import { type Membership, openMembership, replaceMembership } from '../../../cluster/membership/members.ts';
import { type MembershipStep, nextMembershipStep, type Replacement } from '../../../cluster/membership/nextStep.ts';
import { fetchReports } from '../../../cluster/membership/placement.ts';
import { findUndeliveredMembership } from '../../../cluster/membership/undelivered.ts';
import { RecoveryError } from '../../../protocol/ledger/recovery.ts';
import { envelopeSchema } from '../../../protocol/membership/envelope.ts';
import { validatorSetId } from '../../../protocol/membership/servers.ts';
import { validatorNamesOf } from '../../../protocol/membership/types.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import type { Arguments } from '../../arguments.ts';
import { confirm } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { driveRecovery } from './recovery.ts';
import { loadAdministrator, prepareChange } from './signing.ts';

const pollIntervalMs = 500;
/** How long to wait for each step to become possible. It allows for a restart and an election. */
export const stepTimeoutMs = 60_000;

interface ApplyOptions {
  readonly admin: Administrator;
  /** Whether to ask the ledger itself, because its health check can be ten seconds old. */
  readonly checksLedger: boolean;
  /** Whether the change counts as complete only once every replica is in place. */
  readonly awaitsStorage: boolean;
  readonly replacement?: Replacement | undefined;
  readonly timeoutMs: number;
}

const rotateRouteSecret = async (context: Context, observed: Membership, admin: Administrator): Promise<void> => {
  const membership = await openMembership(context);
  const { members, settings, tokenShares } = membership.currentMembership.snapshot;
  // Another administrator may have removed a validator since the observation, and its data has not moved yet.
  if (validatorSetId({ members }) !== validatorSetId(observed.currentMembership.snapshot)) return;
  if (!tokenShares?.formerHolders?.length && !settings?.isCaExposed) return;
  const next = await prepareChange(context, membership, { type: 'redeal' }, { adminKey: admin.file });
  const names = tokenShares?.formerHolders?.join(', ');
  if (names) context.output.message(`Revoking ${names}.`);
  context.output.message(`Replacing the route secret${next.hasNewCa ? ' and the CA' : ''}.`);
  await replaceMembership(context, membership, next);
  const { warnings = [] } = next;
  if (next.snapshot.settings?.isCaExposed) throw new UsageError(warnings.join('; '));
  for (const warning of warnings) context.output.warn(warning);
};

/** Returns the obstacle, unless the ledger can continue. */
const recoverLedger = async (context: Context, membership: Membership, admin: Administrator) => {
  try {
    const result = await driveRecovery(context, membership, admin, 'confirmed');
    if (result?.wasRecovered) context.output.message('The ledger continues with the current validators.');
    return undefined;
  } catch (error) {
    if (!(error instanceof RecoveryError)) throw error;
    return error.message;
  }
};

/** Observes the cluster until there is no need to wait, or the time is up. */
export const awaitStep = async (
  { clock, output, signal }: Context,
  membership: Membership,
  {
    timeoutMs,
    validators,
    isAwaited,
    replacement,
  }: {
    readonly timeoutMs: number;
    readonly validators: readonly string[];
    readonly isAwaited: (step: MembershipStep) => boolean;
    readonly replacement?: Replacement | undefined;
  },
): Promise<MembershipStep> => {
  const {
    connection,
    currentMembership: { snapshot },
  } = membership;
  if (connection === undefined) return { type: 'wait', reason: 'the cluster is not running' };
  const deadlineMs = clock.elapsed() + timeoutMs;
  const reasonCounts = new Map<string, number>();
  for (;;) {
    const reports = await fetchReports(connection.bus, snapshot);
    if (connection.usesNodeKey && reports.responding.length === 0 && !reports.isHosted)
      return { type: 'wait', reason: nodeKeyNotice };
    const step = nextMembershipStep(validators, reports, replacement);
    if (step.type === 'done' || !isAwaited(step) || clock.elapsed() >= deadlineMs) return step;
    const count = (reasonCounts.get(step.reason) ?? 0) + 1;
    reasonCounts.set(step.reason, count);
    if (count === pollsBeforeMessage && ['wait', 'moveData'].includes(step.type))
      output.message(`waiting: ${step.reason}`);
    if (count % pollsPerMembershipCheck === 0 && (await haveValidatorsChanged(connection, membership, clock)))
      return { type: 'repair', reason: 'another command has changed the validators' };
    await delay(clock, pollIntervalMs, signal);
  }
};

/** A reload or a reconnection takes fewer polls than this, and is not worth a message. */
const pollsBeforeMessage = 4;
const pollsPerMembershipCheck = 20;

/** The validators report only on their newest membership, so waiting for an older one would never end. */
const haveValidatorsChanged = async (
  { bus }: OperatorConnection,
  { currentMembership, files: { config } }: Membership,
  clock: Clock,
): Promise<boolean> => {
  const expectations = { systemKey: config.systemKey, clusterId: config.cluster };
  const time = await fetchClusterTime(bus, clock.now());
  const { snapshot } = await fetchNewestMembership({ bus, clock }, currentMembership, expectations, time);
  return validatorSetId(snapshot) !== validatorSetId(currentMembership.snapshot);
};

/** Performs each due step once, and observes its effect. Returns why the change is incomplete, if it is. */
export const performDueSteps = async (
  context: Context,
  membership: Membership,
  { admin, awaitsStorage, checksLedger, replacement, timeoutMs }: ApplyOptions,
): Promise<string | undefined> => {
  const validators = validatorNamesOf(membership.currentMembership.snapshot);
  const awaitedTypes = new Set<MembershipStep['type']>(awaitsStorage ? ['wait', 'moveData'] : ['wait']);
  const isAwaited = ({ type }: MembershipStep): boolean => awaitedTypes.has(type);
  for (;;) {
    const step = await awaitStep(context, membership, { timeoutMs, validators, isAwaited, replacement });
    if (step.type !== 'done' && (step.type === 'repair' || isAwaited(step))) return step.reason;
    if (step.type === 'rotateRouteSecret') {
      awaitedTypes.add(step.type);
      await rotateRouteSecret(context, membership, admin);
      continue;
    }
    if (step.type !== 'recoverLedger' && (!checksLedger || awaitedTypes.has('recoverLedger'))) return undefined;
    awaitedTypes.add('recoverLedger');
    const obstacle = await recoverLedger(context, membership, admin);
    if (obstacle !== undefined) return obstacle;
  }
};

export const applyDueSteps = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const { output } = context;
  const membership = await openMembership(context);
  const { connection, currentMembership, files } = membership;
  const admin = loadAdministrator(context, args, membership);
  const names = validatorNamesOf(currentMembership.snapshot).join(', ');
  const question = `Deliver the membership, revoke removed validators and continue the ledger with ${names}, as needed?`;
  if (connection !== undefined && !(await confirm(context, question))) {
    output.message('cancelled; nothing was changed');
    return exitCodes.failure;
  }
  if (connection !== undefined && (await findUndeliveredMembership(connection)) !== undefined) {
    output.message(`Sending membership version ${currentMembership.snapshot.seq} to the nodes.`);
    const envelope = envelopeSchema.parse(currentMembership.envelope);
    await replaceMembership(context, membership, { ...currentMembership, envelope, drafts: [] });
  }
  const timeoutMs = args.wait ? Number.POSITIVE_INFINITY : stepTimeoutMs;
  const obstacle =
    (await performDueSteps(context, membership, { admin, awaitsStorage: true, checksLedger: true, timeoutMs })) ??
    (connection && (await fetchReports(connection.bus, currentMembership.snapshot)).dueChange) ??
    null;
  output.result({ cluster: files.config.cluster, complete: obstacle === null, reason: obstacle }, () =>
    obstacle === null
      ? 'The membership is in effect, and no step is due. Any removed machine may be switched off.'
      : `The change is not complete: ${obstacle}. For advice, run: ${commandFor(context, files.dir, ['status'])}`,
  );
  return obstacle === null ? exitCodes.ok : exitCodes.failure;
};
