/** Checks and reports what a folder's replica or service will do, before it starts. */
import { commandText } from '../../cluster/commandText.ts';
import { messageOf } from '../../cluster/errors.ts';
import { fromHex } from '../../protocol/bytes.ts';
import { nkeyOf } from '../../protocol/identity/identity.ts';
import { ReplicationError } from '../../replication/messages/errors.ts';
import { checkNameAvailable } from '../../replication/process/invitation.ts';
import type { ReplicaConfig } from '../../replication/process/regionFile.ts';
import type { ConflictStrategy } from '../../replication/replica/context.ts';
import { checkJoinable } from '../../replication/replica/transfer/receiving.ts';
import type { Coordinator } from '../../replication/server/coordinator.ts';
import { deadline } from '../../timing/waiting.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { plain } from '../render/text.ts';

const checkTimeoutMs = 5_000;
/** The refusals that no retry can overcome. */
const lastingRefusals: readonly string[] = ['STRATEGY_DIFFERS', 'KEY_DIFFERS', 'REGION_TAKEN', 'LOGIN_OVER'];

/**
 * Asks the sync group whether it accepts this replica, and closes the coordinator. A service or a continuous sync can
 * start while its server is unreachable, but a single sync would fail.
 * @throws ReplicationError if the replica could never sync, and the errors of the coordinator before a single sync
 */
export const checkAccepted = async (
  { clock, output, signal }: Context,
  { once, systemd }: Arguments<'replicate'>,
  coordinator: Coordinator,
  { key, region, share }: ReplicaConfig,
  strategy: ConflictStrategy,
): Promise<void> => {
  const check = async (): Promise<void> => {
    await checkJoinable({ coordinator, share, strategy });
    await checkNameAvailable(coordinator, share, region, nkeyOf(fromHex(key)).publicKey);
  };
  const needsServer = once && !systemd;
  try {
    // A slow link must not fail a single sync, so only the coordinator's own timeouts apply to it.
    await deadline(clock, needsServer ? Number.MAX_SAFE_INTEGER : checkTimeoutMs, check, {
      what: 'the request',
      signal,
    });
  } catch (error) {
    const code = error instanceof ReplicationError ? error.code : '';
    if (signal.aborted || lastingRefusals.includes(code)) throw error;
    // The first replica creates the sync group.
    if (code === 'SHARE_MISSING') return;
    if (needsServer) throw error;
    // In the foreground, the replica reports the same problem.
    if (systemd) output.warn(`the service's settings could not be checked with the server: ${plain(messageOf(error))}`);
  } finally {
    await coordinator.close();
  }
};

/** Warns about the options that suit a single run, but that a service applies at every start. */
export const warnAboutLastingOptions = ({ output }: Context, args: Arguments<'replicate'>, folder: string): void => {
  if (args.once)
    output.warn('with --once, the service exits after each sync, and later changes wait until it is started again');
  if (args.allowDeletions)
    output.warn(
      `with --allow-deletions, the service never holds back a mass deletion. To confirm just one, install the service without that option, and run: ${plain(commandText(['replicate', 'allow-deletions', folder]))}`,
    );
};
