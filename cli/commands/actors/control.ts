/**
 * `isochron restart|stop|start|kill <id>` controls nodes and actors through their supervisors. Nodes are supervised by
 * `host`, the process that `isochron up` runs. A bare id, such as `validator-1`, addresses a whole node.
 */

import { askVerb } from '../../../bus/askVerb.ts';
import { BusUnavailableError, NoRespondersError } from '../../../bus/errors.ts';
import {
  type ActorAddress,
  findInTree,
  hostRequiredError,
  parseActorAddress,
  requestForActor,
  resolveAddress,
  suggestActorId,
  unknownIdError,
} from '../../../cluster/actorRouting.ts';
import { commandText } from '../../../cluster/commandText.ts';
import { callerName, commandOn, connectTarget, type OperatorConnection } from '../../../cluster/connect.ts';
import { AncestorInactiveError, UnsupervisedProcessError, UsageError } from '../../../cluster/errors.ts';
import { isNatsServer } from '../../../cluster/status/view.ts';
import { isApplication, targetOf } from '../../../cluster/target.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';
import { pollUntil } from '../../../timing/waiting.ts';
import type { Arguments, Handler } from '../../arguments.ts';
import { confirm } from '../../confirm.ts';
import { type Context, interactiveTimeout } from '../../context.ts';
import { type ExitCode, exitCodeOf, exitCodes, reportError, WaitTimeoutError } from '../../exitCodes.ts';
import { startTimeoutMsDefault } from '../../manifest/defaults.ts';
import { hasStarted } from './startProgress.ts';

type ControlAction = 'restart' | 'stop' | 'start' | 'kill';

export const restart: Handler<'restart'> = (context, args) => runControlAction('restart', context, args);
export const stop: Handler<'stop'> = async (context, args) => {
  if (args.delete) return (await import('./deleteKeyed.ts')).deleteKeyedActor(context, args);
  if ((args.key ?? args.task) !== undefined) return (await import('./stopWork.ts')).stopWork(context, args);
  return runControlAction('stop', context, args);
};
export const start: Handler<'start'> = (context, args) => runControlAction('start', context, args);
export const kill: Handler<'kill'> = (context, args) => runControlAction('kill', context, args);

/** All four commands take ids, but only `restart` has every option. */
type ControlArguments = Arguments<'kill'> & Partial<Arguments<'restart'>>;

const missingIdHints = {
  restart: ', or --all',
  start: '; to start a whole cluster, run isochron up',
  stop: '; to stop a whole cluster, run isochron down',
  kill: '',
};

const runControlAction = async (action: ControlAction, context: Context, args: ControlArguments): Promise<ExitCode> => {
  const { ids } = args;
  // Only `down` may stop the whole cluster.
  if (ids.includes('host') && !isApplication(await targetOf(context)))
    throw new UsageError(
      `'host' is the whole cluster: stop it with ${commandText(['down'])}, and start it with isochron up`,
    );
  const waitMs = args.timeout ?? (args.wait ? startTimeoutMsDefault : undefined);
  if (args.all) {
    if (ids.length > 0) throw new UsageError('--all cannot be combined with ids');
    return restartAll(context, waitMs);
  }
  if (ids.length === 0) throw new UsageError(`expected a node or an actor${missingIdHints[action]}`);
  const connection = await connectTarget(context);
  const allAddresses = await Promise.all(ids.map((id) => resolveAddress(connection, id)));
  const addresses = [...new Map(allAddresses.map((address) => [address.id, address])).values()];
  const nodes = addresses.flatMap(({ id, isBare }) => (isBare ? [id] : []));
  if (nodes.length > 0) await assertSupervisedByHost(connection, nodes, action);
  // All ids are resolved first, so that a typo in one of them changes nothing.
  const targets = await Promise.all(addresses.map((address) => resolveTarget(connection, address)));
  if (!(await confirmTargets(action, context, targets))) {
    context.output.message('cancelled; nothing was changed');
    return exitCodes.failure;
  }
  let exitCode: ExitCode = exitCodes.ok;
  for (const [index, target] of targets.entries()) {
    try {
      if (waitMs !== undefined && (action === 'start' || action === 'restart')) {
        const { id } = target;
        await startAndWait(action, context, connection, target, waitMs);
        context.output.confirmation({ id, action, done: true }, () => `${id} has ${action}ed`);
      } else await applyAction(action, context, connection, target, { hasEarlierTargets: index > 0 });
    } catch (error) {
      if (!(error instanceof IsochronError) || context.signal.aborted) throw error;
      reportError(error, context.output, context.env);
      if (exitCode === exitCodes.ok) exitCode = exitCodeOf(error);
    }
  }
  return exitCode;
};

/**
 * Checks that a `host` process supervises these nodes.
 * @throws UnmanagedNodeError with the commands to run on the nodes' own machines
 * @throws UnknownIdError, UnsupervisedProcessError
 */
const assertSupervisedByHost = async (
  connection: OperatorConnection,
  ids: readonly string[],
  action: ControlAction,
): Promise<void> => {
  const { bus, nodes } = connection;
  if (connection.isApplication) throw new UnsupervisedProcessError(action, ids);
  try {
    await askVerb(bus, 'host', 'supervisor.tree', {});
  } catch (error) {
    throw error instanceof NoRespondersError ? hostRequiredError(nodes, ids, `supervisor.${action}`) : error;
  }
};

interface Target extends ActorAddress {
  /** The status before the command ran, or undefined if the node did not respond. */
  readonly status: TreeNode['status'] | undefined;
}

/** @throws UnknownIdError with a list of the known ids */
const fetchChild = async (connection: OperatorConnection, address: ActorAddress): Promise<TreeNode> => {
  const tree = await requestForActor(connection, address, 'supervisor.tree', {});
  const child = findInTree(tree, address.id);
  if (child === undefined) throw (await suggestActorId(connection, address.id)) ?? unknownIdError(tree, address.id);
  return child;
};

/** Returns undefined if the child's node is temporarily unreachable. */
const tryFetchChild = (connection: OperatorConnection, address: ActorAddress): Promise<TreeNode | undefined> =>
  fetchChild(connection, address).catch((error: unknown) => {
    if (isTransientError(error)) return undefined;
    throw error;
  });

/**
 * Looks up the target's status. An unreachable node is not an error yet, because the control request will report it.
 */
const resolveTarget = async (connection: OperatorConnection, address: ActorAddress): Promise<Target> => ({
  ...address,
  status: (await tryFetchChild(connection, address))?.status,
});

const isTransientError = (error: unknown): boolean =>
  error instanceof IsochronError &&
  ['UNIT_STATE', 'NO_RESPONDERS', 'ASK_TIMEOUT', 'BUS_UNAVAILABLE', 'UNKNOWN_VERB'].includes(error.code);

/** The status that each action leads to. A target that already has this status is left alone. */
const targetStatusByAction: { readonly [A in ControlAction]?: TreeNode['status'] } = {
  start: 'running',
  stop: 'stopped',
};

/** Confirmation prompts for stopping or killing a whole node. */
const prompts: { readonly [A in ControlAction]?: string } = {
  stop: 'and all its actors will stay stopped until you start it again. Stop it?',
  kill: 'will lose all unsaved state, as in a power cut. Kill it?',
};

const confirmTargets = async (
  action: ControlAction,
  context: Context,
  targets: readonly Target[],
): Promise<boolean> => {
  const question = prompts[action];
  for (const { id, isBare, status } of targets) {
    const needsConfirmation = question !== undefined && isBare && status !== targetStatusByAction[action];
    if (needsConfirmation && !(await confirm(context, `${id} ${question}`))) return false;
  }
  return true;
};

/**
 * How long to wait for a target to come back. This exceeds a supervisor's maximum backoff plus a node's startup time.
 */
const recoveryTimeoutMs = 20_000;

/**
 * Sends the control request. When the command has several targets, acting on an earlier one may have taken this target
 * down temporarily, so the request is retried.
 * @throws the last error if the target does not recover in time
 */
const applyAction = async (
  action: ControlAction,
  context: Context,
  connection: OperatorConnection,
  target: Target,
  { hasEarlierTargets }: { readonly hasEarlierTargets: boolean },
): Promise<void> => {
  const { clock, output, signal } = context;
  const { id, status } = target;
  if (status !== undefined && status === targetStatusByAction[action])
    return output.confirmation({ id, action, done: true }, () => `${id} is already ${status}`);
  const killOutcome = action === 'kill' ? await predictKill(connection, target, hasEarlierTargets) : '';
  const shouldRetry = hasEarlierTargets && (action === 'start' || status === 'running');
  let lastError: unknown;
  const trySend = async (): Promise<boolean> => {
    try {
      await sendControlRequest(action, connection, target);
      return true;
    } catch (error) {
      if (!isTransientError(error) || isAncestorStopped(error)) throw error;
      lastError = error;
      return false;
    }
  };
  const timeoutMs = shouldRetry ? recoveryTimeoutMs : 0;
  if (!(await pollUntil(clock, trySend, { intervalMs: pollIntervalMs, timeoutMs, signal }))) throw lastError;
  output.confirmation(
    { id, action, done: true },
    () => successMessages[action](id, commandOn(context, connection, ['start', id])) + killOutcome,
  );
};

/** Asks the supervisor what a kill will lead to. Returns the end of the success message, or '' if that is unknown. */
const predictKill = async (
  connection: OperatorConnection,
  target: Target,
  hasEarlierTargets: boolean,
): Promise<string> => {
  const { id, status } = target;
  if (status !== 'running') return '';
  const prediction = await requestForActor(connection, target, 'supervisor.explain', { id }, interactiveTimeout).catch(
    (error: unknown) => {
      if (!isTransientError(error)) throw error;
    },
  );
  if (prediction === undefined) return '';
  const { restarts, escalates } = prediction;
  if (escalates) return '; its supervisor has no restarts left, and stops all of its children';
  // The supervisor may not have counted the earlier kills yet, so a predicted restart cannot be promised.
  if (hasEarlierTargets) return '';
  return `; its supervisor will ${restarts.includes(id) ? '' : 'not '}restart it`;
};

const isAncestorStopped = (error: unknown): boolean =>
  error instanceof AncestorInactiveError && error.details.status === 'stopped';

const sendControlRequest = async (
  action: ControlAction,
  connection: OperatorConnection,
  target: ActorAddress,
): Promise<void> => {
  const { id } = target;
  // A lost connection counts as success below, so this flush first proves that the connection was working.
  if (isNatsServer(id)) await connection.bus.flush();
  await requestForActor(connection, target, `supervisor.${action}`, { id, by: callerName() }).catch(
    (error: unknown) => {
      // Restarting or killing the nats-server breaks the connection before the reply arrives, so that is not a failure.
      if (!isNatsServer(id) || action === 'start' || !(error instanceof BusUnavailableError)) throw error;
    },
  );
};

/** Success messages. They say that the action is in progress, because supervisors reply before they act. */
const successMessages: Readonly<Record<ControlAction, (id: string, startCommand: string) => string>> = {
  restart: (id) => `${id} is being restarted`,
  stop: (id, startCommand) => `${id} is being stopped; start it again with: ${startCommand}`,
  start: (id) => `${id} is being started`,
  kill: (id) => `${id} was killed`,
};

// ── --wait ──────────────────────────────────────────────────────────────────

/**
 * Starts or restarts a child, and waits until its new incarnation is up.
 * @throws IsochronError `START_FAILED` with the child's own error; WaitTimeoutError
 */
const startAndWait = async (
  action: 'start' | 'restart',
  { clock, signal }: Context,
  connection: OperatorConnection,
  address: ActorAddress,
  waitMs: number,
): Promise<void> => {
  const deadlineMs = clock.elapsed() + waitMs;
  const waitForChild = async (isDone: (child: TreeNode) => boolean): Promise<TreeNode> => {
    const fetchIfDone = async () => {
      const child = await tryFetchChild(connection, address);
      return child !== undefined && isDone(child) ? child : undefined;
    };
    const timeoutMs = deadlineMs - clock.elapsed();
    const child = await pollUntil(clock, fetchIfDone, { intervalMs: pollIntervalMs, timeoutMs, signal });
    if (child === undefined) throw new WaitTimeoutError(`${address.id} did not start`, waitMs);
    return child;
  };
  let previousChild = await fetchChild(connection, address);
  // A starting child may still show its previous incarnation number, so wait until the number is reliable.
  if (previousChild.status === 'starting') previousChild = await waitForChild(({ status }) => status !== 'starting');
  const needsRequest = previousChild.status !== targetStatusByAction[action];
  if (needsRequest) await sendControlRequest(action, connection, address);
  const expectedIncarnation = previousChild.incarnation + (needsRequest ? 1 : 0);
  await waitForChild((child) => hasStarted(child, expectedIncarnation));
};

// ── restart --all: a rolling restart ────────────────────────────────────────

/** How long a restarted node may take to synchronize its clock again. */
const resyncTimeoutMs = 60_000;
const pollIntervalMs = 200;
const epochRequestOptions = { timeoutMs: 1_000 };

const restartAll = async (context: Context, waitMs: number | undefined): Promise<ExitCode> => {
  const { output } = context;
  const connection = await connectTarget(context);
  const nodeNames = connection.nodes.map(({ name }) => name);
  if (connection.isApplication) throw new UnsupervisedProcessError('restart --all', nodeNames);
  const names = await orderWithLeaderLast(connection);
  await assertSupervisedByHost(connection, names, 'restart');
  for (const name of names) {
    const previousChild = await fetchProcessNode(connection, name);
    // Nodes that an operator has stopped are left stopped.
    if (previousChild?.status !== 'running') continue;
    const address = parseActorAddress(name);
    if (waitMs === undefined) await sendControlRequest('restart', connection, address);
    else await startAndWait('restart', context, connection, address, waitMs);
    if (!(await waitUntilSynchronized(context, connection, previousChild))) {
      output.message(
        `${name} is still not synchronized ${resyncTimeoutMs / 1_000} s after its restart; the remaining nodes were not restarted`,
      );
      return exitCodes.timeout;
    }
    output.confirmation({ id: name, action: 'restart', done: true }, () => `${name} has been restarted`);
  }
  return exitCodes.ok;
};

const fetchProcessNode = async ({ bus }: OperatorConnection, name: string): Promise<TreeNode | undefined> =>
  findInTree(await askVerb(bus, 'host', 'supervisor.tree', {}), name);

/** Orders the nodes with the leader last, so that the restart causes only one election. */
const orderWithLeaderLast = async ({ bus, nodes }: OperatorConnection): Promise<readonly string[]> => {
  const { clusterHead: leader } = await askVerb(bus, 'any', 'epoch.get', {});
  const names = nodes.map(({ name }) => name);
  return [...names.filter((name) => name !== leader), ...names.filter((name) => name === leader)];
};

const waitUntilSynchronized = async (
  { clock, signal }: Context,
  connection: OperatorConnection,
  { id, incarnation }: TreeNode,
): Promise<boolean> => {
  const isSynchronized = async () => {
    const child = await fetchProcessNode(connection, id);
    if (child === undefined || child.incarnation <= incarnation) return false;
    // A node that is still starting cannot reply, so an error only means that the poll continues.
    const epoch = await askVerb(connection.bus, id, 'epoch.get', {}, epochRequestOptions).catch(() => undefined);
    return epoch?.synchronized;
  };
  return (
    (await pollUntil(clock, isSynchronized, { intervalMs: pollIntervalMs, timeoutMs: resyncTimeoutMs, signal })) ??
    false
  );
};
