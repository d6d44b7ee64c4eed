/**
 * `isochron mat redeal` rotates the threshold key that signs admission tokens, and gives each validator a new share.
 */
import { type RedealResult, redealCluster } from '../../../cluster/files/nextMembership.ts';
import { findCluster } from '../../../cluster/findCluster.ts';
import { openMembership, type ReplaceResult, replaceMembership } from '../../../cluster/membership/members.ts';
import type { Arguments } from '../../arguments.ts';
import { confirm } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { warnIfRejected } from './finish.ts';
import { pushResultLines, pushResultsJson, reportDelivery } from './signedChange.ts';
import { checkedSigningTime, planValidatorChange } from './signing.ts';

export const redeal = async (context: Context, args: Arguments<'mat'>): Promise<ExitCode | undefined> => {
  const { globals, output } = context;
  const { dir } = findCluster({ ...context, globals: { ...globals, dir: args.operand ?? globals.dir } });
  const clusterContext = { ...context, globals: { ...globals, dir } };
  const membership = await openMembership(clusterContext);
  const nowMs = checkedSigningTime(context, membership);
  const { members } = membership.currentMembership.snapshot;
  const intent = { members, threshold: args.threshold, rotatesSecrets: true };
  const { tokenKey } = await planValidatorChange(context, membership, intent);
  const { next: nextMembership, result: redealResult } = redealCluster({
    ...membership,
    nowMs,
    tokenKey,
    isRevoked: args.revoke,
  });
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
  output.result({ ...redealResult, running: isRunning, nodes: pushResultsJson(result.nodes) }, () =>
    redealText(redealResult, pushResultLines(result, isRunning), result),
  );
  return isRejected ? exitCodes.failure : exitCode;
};

const redealText = (
  { cluster, overlapMs, threshold, validators }: RedealResult,
  pushLines: readonly string[],
  { isUndelivered }: ReplaceResult,
): string =>
  [
    `Cluster ${cluster} has a new group key: ${threshold} of ${validators} validators must sign each token.`,
    ...pushLines,
    ...(overlapMs === 0 && !isUndelivered ? ['Earlier tokens and device keys are no longer valid.'] : []),
    'Each validator receives its new key share with the membership.',
  ].join('\n');
