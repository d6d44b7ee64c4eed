/**
 * Decides whether a command applies to a cluster or NATS server, or to local applications. Those are the user's own
 * processes that were started with `ISOCHRON_INSPECT`, which commands reach through Unix sockets.
 */
import { isInspectionRequested } from '../runtime/world/inspection.ts';
import { ClusterHiddenError, ClusterStoppedError, ClusterUnavailableError, messageOf, UsageError } from './errors.ts';
import type { Caller } from './findCluster.ts';
import type { LocalApplications } from './localApplications.ts';

const inspectionHint = 'to reach an application without NATS, start it with ISOCHRON_INSPECT=1';

const hasExplicitTarget = ({ globals }: Caller): boolean => globals.dir !== undefined || globals.nats !== undefined;

/**
 * Whether a command that found no cluster may fall back to local applications. It may not if the user meant a specific
 * cluster or server.
 */
export const canFallBackToApplications = (caller: Caller, error: ClusterUnavailableError): boolean =>
  !hasExplicitTarget(caller) &&
  !caller.env.ISOCHRON_DIR &&
  !(error instanceof ClusterStoppedError || error instanceof ClusterHiddenError);

/**
 * Calls `runAgainstApplications` if `ISOCHRON_INSPECT` is set, or if `runAgainstServer` finds neither a cluster nor a server.
 * `--dir` and `--nats` always select `runAgainstServer`.
 * @throws the errors of both functions and of `connectLocalApplications`
 */
export const withServerOrApplications = async <T>(
  caller: Caller,
  runAgainstServer: () => Promise<T>,
  runAgainstApplications: (applications: LocalApplications) => T | Promise<T>,
): Promise<T> => {
  if (hasExplicitTarget(caller)) return runAgainstServer();
  const connect = async () => (await import('./localApplications.ts')).connectLocalApplications(caller);
  const requestedApplications = isInspectionRequested(caller.env) ? await connect() : undefined;
  if (requestedApplications !== undefined) return runAgainstApplications(requestedApplications);
  try {
    return await runAgainstServer();
  } catch (error) {
    if (!(error instanceof ClusterUnavailableError) || !canFallBackToApplications(caller, error)) throw error;
    let hint = inspectionHint;
    const applications = await connect().catch((failure: unknown) => {
      // Report an unusable socket directory only as a hint, so that it does not hide the "no cluster" error.
      if (failure instanceof UsageError) throw failure;
      hint = messageOf(failure);
    });
    if (applications !== undefined) return runAgainstApplications(applications);
    error.message += ` (${hint})`;
    throw error;
  }
};
