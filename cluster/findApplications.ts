/** Decides whether a command applies to the user's inspectable applications instead of a cluster or a NATS server. */
import { isInspectionRequested } from '../runtime/world/inspection.ts';
import { ClusterStoppedError, ClusterUnavailableError, messageOf, UsageError } from './errors.ts';
import type { Caller } from './findCluster.ts';
import type { LocalApplications } from './localApplications.ts';

const inspectionHint = 'to reach an application without NATS, start it with ISOCHRON_INSPECT=1';

/**
 * Calls `onApplications` if `ISOCHRON_INSPECT` is set, or if `onServer` finds neither a cluster nor a server.
 * `--dir` and `--nats` always select `onServer`.
 * @throws the errors of both functions and of `connectLocalApplications`
 */
export const withServerOrApplications = async <T>(
  caller: Caller,
  onServer: () => Promise<T>,
  onApplications: (applications: LocalApplications) => T | Promise<T>,
): Promise<T> => {
  const { env, globals } = caller;
  if (globals.dir !== undefined || globals.nats !== undefined) return onServer();
  const connect = async () => (await import('./localApplications.ts')).connectLocalApplications(caller);
  const requestedApplications = isInspectionRequested(env) ? await connect() : undefined;
  if (requestedApplications !== undefined) return onApplications(requestedApplications);
  try {
    return await onServer();
  } catch (error) {
    if (!(error instanceof ClusterUnavailableError) || error instanceof ClusterStoppedError || env.ISOCHRON_DIR)
      throw error;
    let hint = inspectionHint;
    const applications = await connect().catch((failure: unknown) => {
      // The user may be looking for a cluster, so an unusable socket directory must not hide the first error.
      if (failure instanceof UsageError) throw failure;
      hint = messageOf(failure);
    });
    if (applications !== undefined) return onApplications(applications);
    error.message += ` (${hint})`;
    throw error;
  }
};
