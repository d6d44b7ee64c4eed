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
import { revocationWarnings } from './revocationWarnings.ts';
import {
  checkedSigningTime,
  pushExitCode,
  pushResultLines,
  pushResultsJson,
  rejectIfOutdated,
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
  const { nodes: pushResults } = await replaceMembership(clusterContext, membership, nextMembership);
  for (const warning of revocationWarnings(membership.currentMembership.snapshot, nextMembership.snapshot, pushResults))
    output.warn(warning);
  const isRunning = membership.connection !== undefined;
  output.result({ ...redealResult, running: isRunning, nodes: pushResultsJson(pushResults) }, () =>
    redealText(context, redealResult, pushResultLines(pushResults, isRunning)),
  );
  return pushExitCode(pushResults);
};

const redealText = (
  context: Context,
  { cluster, dir, overlapMs, restart: nodesToRestart, threshold, validators }: RedealResult,
  pushLines: readonly string[],
): string =>
  [
    `Cluster ${cluster} has a new group key: ${threshold} of ${validators} validators must sign each token.`,
    ...pushLines,
    ...(overlapMs === 0 ? ['Earlier tokens and device keys are no longer valid.'] : []),
    ...(nodesToRestart.length === 0
      ? ['Each validator receives its new key share with the membership.']
      : [
          'Restart the validators now; until then, they cannot sign tokens.',
          ...(overlapMs === 0 ? [] : [`Earlier tokens stay valid for up to ${overlapMs / 1_000} s.`]),
          'Next:',
          ...nodesToRestart.map((name) => `  ${commandFor(context, dir, ['restart', name])}`),
        ]),
  ].join('\n');
