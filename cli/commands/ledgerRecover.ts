/** `isochron ledger recover` authorises the current validators to continue a ledger that has lost its quorum. */
import { openMembership } from '../../cluster/membership/members.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { awaitStep } from './membership/apply.ts';
import { applyDeputyOption } from './membership/membership.ts';
import { driveRecovery } from './membership/recovery.ts';
import { loadAdministrator } from './membership/signing.ts';

/** The health checks notice a recovery within this time. Until then, `status` would advise another one. */
const checkDelayMs = 5_000;

export const recoverLedger = async (context: Context, args: Arguments<'ledger'>): Promise<ExitCode> => {
  const { output } = context;
  const membership = await openMembership(await applyDeputyOption(context, args));
  const result = await driveRecovery(context, membership, loadAdministrator(context, args, membership), 'ask');
  if (result === undefined) {
    output.message('cancelled; the ledger still needs recovery');
    return exitCodes.failure;
  }
  await awaitStep(context, membership, {
    timeoutMs: checkDelayMs,
    validators: [],
    isAwaited: ({ type }) => type === 'recoverLedger',
  });
  const { height, wasRecovered } = result;
  output.result({ cluster: membership.files.config.cluster, recovered: wasRecovered, height }, () =>
    wasRecovered
      ? `The ledger has recovered. Every validator has block ${height}.`
      : 'The ledger does not need recovery.',
  );
  return exitCodes.ok;
};
