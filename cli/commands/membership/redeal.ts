/**
 * `isochron mat redeal` rotates the threshold key that signs admission tokens, and gives each validator a new share.
 */
import { type RedealResult, redealCluster } from '../../../cluster/files/nextMembership.ts';
import { commandFor, findCluster } from '../../../cluster/findCluster.ts';
import { openMembership, replaceMembership } from '../../../cluster/membership/members.ts';
import type { Arguments } from '../../arguments.ts';
import { confirm } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import {
  checkedSigningTime,
  pushResultLines,
  pushResultsJson,
  rejectIfOutdated,
  reportDelivery,
} from './signedChange.ts';

export const redeal = async (context: Context, args: Arguments<'mat'>): Promise<ExitCode | undefined> => {
  const { globals, output, random } = context;
  const { dir } = findCluster({ ...context, globals: { ...globals, dir: args.operand ?? globals.dir } });
  const clusterContext = { ...context, globals: { ...globals, dir } };
  const membership = await openMembership(clusterContext);
  await rejectIfOutdated(membership, 'routes');
  const nowMs = checkedSigningTime(context, membership);
  const redealOptions = { ...membership, nowMs, threshold: args.threshold, isRevoked: args.revoke };
  const { next: nextMembership, result: redealResult } = await redealCluster(redealOptions, random);
  if (!(await confirm(context, `Create a new group key for ${dir}?`))) {
    output.message('cancelled; nothing was changed');
    return exitCodes.failure;
  }
  const result = await replaceMembership(clusterContext, membership, nextMembership);
  const exitCode = reportDelivery(context, membership, nextMembership.snapshot, result);
  const isRunning = membership.connection !== undefined;
  output.result({ ...redealResult, running: isRunning, nodes: pushResultsJson(result.nodes) }, () =>
    redealText(context, redealResult, pushResultLines(result, isRunning), result.isUndelivered),
  );
  return exitCode;
};

const redealText = (
  context: Context,
  { cluster, dir, overlapMs, restart: nodesToRestart, threshold, validators }: RedealResult,
  pushLines: readonly string[],
  isUndelivered: boolean,
): string =>
  [
    `Cluster ${cluster} has a new group key: ${threshold} of ${validators} validators must sign each token.`,
    ...pushLines,
    ...(overlapMs === 0 && !isUndelivered ? ['Earlier tokens and device keys are no longer valid.'] : []),
    ...(nodesToRestart.length === 0
      ? ['Each validator receives its new key share with the membership.']
      : [
          'Restart the validators now; until then, they cannot sign tokens.',
          ...(overlapMs === 0 ? [] : [`Earlier tokens stay valid for up to ${overlapMs / 1_000} s.`]),
          'Next:',
          ...nodesToRestart.map((name) => `  ${commandFor(context, dir, ['restart', name])}`),
        ]),
  ].join('\n');
