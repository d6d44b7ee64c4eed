/**
 * `isochron mat redeal` rotates the threshold key that signs admission tokens, and gives each validator a new share.
 */
import { type RedealResult, redealCluster } from '../../../cluster/files/nextMembership.ts';
import { commandFor, findCluster } from '../../../cluster/findCluster.ts';
import { openMembership, type ReplaceResult, replaceMembership } from '../../../cluster/membership/members.ts';
import type { Arguments } from '../../arguments.ts';
import { confirm } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { warnIfRejected } from './finish.ts';
import { pushResultLines, pushResultsJson, reportDelivery } from './signedChange.ts';
import { checkedSigningTime, findOutdatedNodes, planValidatorChange, rejectIfOutdated } from './signing.ts';

export const redeal = async (context: Context, args: Arguments<'mat'>): Promise<ExitCode | undefined> => {
  const { globals, output } = context;
  const { dir } = findCluster({ ...context, globals: { ...globals, dir: args.operand ?? globals.dir } });
  const clusterContext = { ...context, globals: { ...globals, dir } };
  const membership = await openMembership(clusterContext);
  await rejectIfOutdated(membership, 'routes');
  const nowMs = checkedSigningTime(context, membership);
  const { members } = membership.currentMembership.snapshot;
  const intent = { members, threshold: args.threshold, rotatesSecrets: true };
  const { tokenKey } = await planValidatorChange(context, membership, intent);
  const { next: nextMembership, result: dealing } = redealCluster({
    ...membership,
    nowMs,
    tokenKey,
    isRevoked: args.revoke,
  });
  // Up to 0.7, a validator that started with a threshold of 1 cannot sign together with others.
  const startsCoSigning = tokenKey.threshold > 1 && tokenKey.thresholdBefore === 1;
  const outdatedNodes = startsCoSigning ? await findOutdatedNodes(membership, 'storage') : [];
  const redealResult = { ...dealing, restart: outdatedNodes.filter((name) => name !== 'host') };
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
    redealText(context, redealResult, pushResultLines(result, isRunning), result),
  );
  return isRejected ? exitCodes.failure : exitCode;
};

const redealText = (
  context: Context,
  {
    cluster,
    dir,
    overlapMs,
    restart: nodesToRestart,
    threshold,
    validators,
  }: RedealResult & { readonly restart: readonly string[] },
  pushLines: readonly string[],
  { hasHost, isUndelivered }: ReplaceResult,
): string =>
  [
    `Cluster ${cluster} has a new group key: ${threshold} of ${validators} validators must sign each token.`,
    ...pushLines,
    ...(overlapMs === 0 && !isUndelivered ? ['Earlier tokens and device keys are no longer valid.'] : []),
    ...(nodesToRestart.length === 0
      ? ['Each validator receives its new key share with the membership.']
      : [
          'Restart the validators that run an earlier release; until then, they cannot sign tokens.',
          ...(overlapMs === 0 ? [] : [`Earlier tokens stay valid for up to ${overlapMs / 1_000} s.`]),
          'Next:',
          ...nodesToRestart.map((name) =>
            hasHost
              ? `  ${commandFor(context, dir, ['restart', name])}`
              : `  on its machine: sudo systemctl restart isochron@${name}`,
          ),
        ]),
  ].join('\n');
