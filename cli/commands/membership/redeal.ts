/**
 * `isochron mat redeal` rotates the threshold key that signs admission tokens, and gives each validator a new share.
 */
import { findUnrevokedKeys } from '../../../cluster/files/formerMembers.ts';
import { findCluster } from '../../../cluster/findCluster.ts';
import { openMembership, replaceMembership } from '../../../cluster/membership/members.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { validatorNamesOf } from '../../../protocol/membership/types.ts';
import { groupKeyOverlapEpochs } from '../../../protocol/tokens/groupKey.ts';
import type { Arguments } from '../../arguments.ts';
import { confirm } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { warnIfRejected } from './finish.ts';
import { pushResultLines, pushResultsJson, reportDelivery } from './signedChange.ts';
import { prepareChange } from './signing.ts';

export const redeal = async (context: Context, args: Arguments<'mat'>): Promise<ExitCode | undefined> => {
  const { globals, output } = context;
  const { dir } = findCluster({ ...context, globals: { ...globals, dir: args.operand ?? globals.dir } });
  const clusterContext = { ...context, globals: { ...globals, dir } };
  const membership = await openMembership(clusterContext);
  const { revoke: isRevoked, threshold } = args;
  const formerKeys = isRevoked ? findUnrevokedKeys(dir, membership.currentMembership.snapshot) : [];
  const nextMembership = await prepareChange(context, membership, { type: 'redeal', formerKeys, isRevoked, threshold });
  if (
    !(await confirm(context, `Create a new group key${nextMembership.hasNewCa ? ' and a new CA' : ''} for ${dir}?`))
  ) {
    output.message('cancelled; nothing was changed');
    return exitCodes.failure;
  }
  const result = await replaceMembership(clusterContext, membership, nextMembership);
  const exitCode = reportDelivery(context, membership, nextMembership, result);
  const isRejected = await warnIfRejected(context, membership, result.nodes);
  const isRunning = membership.connection !== undefined;
  const { plan, snapshot } = nextMembership;
  const document = {
    cluster: snapshot.clusterId,
    dir,
    seq: snapshot.seq,
    groupKey: toHex(snapshot.groupKey),
    threshold: plan.secrets?.threshold,
    thresholdBefore: plan.secrets?.thresholdBefore ?? null,
    validators: validatorNamesOf(snapshot).length,
    // Validators still accept the tokens of the old key for this long.
    overlapMs: isRevoked ? 0 : groupKeyOverlapEpochs(membership.files.parameters) * snapshot.deltaTMs,
  };
  output.result({ ...document, running: isRunning, nodes: pushResultsJson(result.nodes) }, () =>
    [
      `Cluster ${document.cluster} has a new group key: ${document.threshold} of ${document.validators} validators must sign each token.`,
      ...pushResultLines(result, isRunning),
      ...(isRevoked && !result.isUndelivered ? ['Earlier tokens and device keys are no longer valid.'] : []),
      'Each validator receives its new key share with the membership.',
    ].join('\n'),
  );
  return isRejected ? exitCodes.failure : exitCode;
};
