/**
 * Keeps a cluster and the local applications from hiding each other. If the precedence rules in `target.ts` choose one of
 * them, but only the other has the IDs on the command line, the command addresses the other.
 */
import { IsochronError } from '../protocol/errors.ts';
import { findActors } from './actorRouting.ts';
import { ClusterRecords } from './clusterRecords.ts';
import { connectTarget } from './connect.ts';
import { ClusterStoppedError, UnknownIdError, UsageError } from './errors.ts';
import { clusterPaths, readClusterFiles, readMembership } from './files/clusterFiles.ts';
import { type Caller, locateCluster } from './findCluster.ts';
import { connectLocalApplications } from './localApplications.ts';
import { isNatsServer } from './status/view.ts';
import type { Target } from './target.ts';

type LocalTarget = Extract<Target, { kind: 'local' }>;

/** Whether a target has an ID. It is undefined if the target cannot tell, and a command is then never redirected. */
type Presence = boolean | undefined;

export interface TargetChoice {
  readonly target: Target;
  /** The names of the local applications that are running, but that the command does not address. */
  readonly otherApplications: readonly string[];
}

/** @throws UsageError if the IDs are not the cluster's, and two applications have the same name */
export const chooseTargetById = async (
  caller: Caller,
  target: Target,
  ids: readonly string[],
): Promise<TargetChoice> => {
  const { env, globals } = caller;
  const unchanged = { target, otherApplications: [] };
  if (globals.dir !== undefined || globals.nats !== undefined || env.ISOCHRON_DIR || env.ISOCHRON_NATS)
    return unchanged;
  const isInCluster = (id: string) => clusterHas(caller, id);
  if (target.kind === 'local' && target.isSelected) {
    const isInApplication = (id: string) => applicationHas(caller, target, id);
    const isRedirected = (await areAll(ids, isInApplication, false)) && (await areAll(ids, isInCluster, true));
    return isRedirected ? { ...unchanged, target: { kind: 'cluster' } } : unchanged;
  }
  if (target.kind !== 'cluster' || target.hint !== undefined) return unchanged;
  const applications = await connectLocalApplications(caller).catch(async (error: unknown) => {
    // A problem with the applications must not fail a command for the cluster.
    if (error instanceof UsageError && (await areAll(ids, isInCluster, false))) throw error;
    return undefined;
  });
  if (applications === undefined) return unchanged;
  if (ids.length > 0 && !(await areAll(ids, isInCluster, false))) return unchanged;
  const local: LocalTarget = { kind: 'local', isSelected: true, ...applications };
  const isRedirected = await areAll(ids, (id) => applicationHas(caller, local, id), true);
  return isRedirected ? { ...unchanged, target: local } : { target, otherApplications: applications.names };
};

const areAll = async (ids: readonly string[], has: (id: string) => Promise<Presence>, expected: boolean) =>
  ids.length > 0 && (await Promise.all(ids.map(has))).every((presence) => presence === expected);

const processOf = (id: string): string => id.split('/')[0] ?? '';

const applicationHas = async (caller: Caller, target: LocalTarget, id: string): Promise<Presence> => {
  if (target.names.includes(processOf(id))) return true;
  return !id.includes('/') && hasActorNamed(caller, target, id);
};

/** Looks in the cluster that a command would address, or else in every running one. */
const clusterHas = async (caller: Caller, id: string): Promise<Presence> => {
  const presences = await Promise.all(findClusterDirs(caller).map((dir) => directoryHas(caller, dir, id)));
  return presences.includes(true) || (presences.includes(undefined) ? undefined : false);
};

const findClusterDirs = (caller: Caller): readonly string[] => {
  try {
    return [locateCluster(caller).dir];
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    return new ClusterRecords(caller.env).running().map(({ dir }) => dir);
  }
};

const directoryHas = async (caller: Caller, dir: string, id: string): Promise<Presence> => {
  const name = processOf(id);
  try {
    const { members } = readMembership(clusterPaths(dir).membership, readClusterFiles(dir).config).snapshot;
    if (name === 'host' || isNatsServer(name) || members.some((member) => member.name === name)) return true;
  } catch (error) {
    // A command that addresses this cluster reports its invalid files itself.
    if (error instanceof IsochronError) return undefined;
    throw error;
  }
  return name === id && hasActorNamed({ ...caller, globals: { ...caller.globals, dir } }, { kind: 'cluster' }, id);
};

/** Looks up a name without a process. In a cluster, only the actors that the nodes share can be addressed that way. */
const hasActorNamed = async (caller: Caller, target: Target, name: string): Promise<Presence> => {
  try {
    const connection = await connectTarget({ ...caller, target });
    const { actors } = await findActors(connection, name).finally(connection.close);
    return (
      target.kind === 'local' ||
      actors.some(({ hasKeys, isSingleton, storageId }) => hasKeys || isSingleton || storageId)
    );
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    return error instanceof UnknownIdError || error instanceof ClusterStoppedError ? false : undefined;
  }
};
