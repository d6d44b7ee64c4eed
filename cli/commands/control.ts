/** `isochron restart|stop|start|kill <id>`: steers nodes and actors through their supervisors. */
import { askVerb } from '../../bus/asks.ts';
import { BusUnavailableError, NoRespondersError } from '../../bus/errors.ts';
import { commandText } from '../../cluster/commandText.ts';
import {
  type ActorAddress,
  addressOf,
  askAbout,
  callerName,
  connectOperator,
  findInTree,
  type OperatorConnection,
  unknownIn,
  withoutHost,
} from '../../cluster/connect.ts';
import { UsageError } from '../../cluster/errors.ts';
import { commandFor } from '../../cluster/findCluster.ts';
import { isNatsServer } from '../../cluster/view.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { pause } from '../../runtime/clock/timing.ts';
import type { Arguments, Context } from '../command.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { confirm } from '../terminal.ts';

export type ControlAction = 'restart' | 'stop' | 'start' | 'kill';

export const run = async (action: ControlAction, context: Context, args: Arguments): Promise<ExitCode | undefined> => {
  const addresses = args.list('ids').map(addressOf);
  // Only `down` may stop the whole cluster.
  if (addresses.some(({ id }) => id === 'host'))
    throw new UsageError(`'host' is the whole cluster: stop it with ${commandText(['down'])}, start it with up`);
  if (action === 'restart' && args.flag('all')) {
    if (addresses.length > 0) throw new UsageError('--all: expected no ids beside it');
    return restartAll(context);
  }
  if (addresses.length === 0)
    throw new UsageError(`expected a node or an actor${action === 'restart' ? ', or --all' : ''}`);
  const connection = await connectOperator(context);
  const nodes = addresses.flatMap(({ id, isBare }) => (isBare ? [id] : []));
  if (nodes.length > 0) await assertHost(connection, nodes, action);
  // Looks up all ids first, so that a mistyped one changes nothing.
  const children = await Promise.all(addresses.map((address) => childOf(connection, address)));
  for (const [i, address] of addresses.entries()) {
    const code = await steer(action, context, connection, address, children[i]?.status);
    if (code !== exitCodes.ok) return code;
  }
  return exitCodes.ok;
};

/** @throws ElsewhereError when no `host` runs these nodes, with what to type on their machines; UnknownIdError */
const assertHost = async (
  { bus, nodes }: OperatorConnection,
  ids: readonly string[],
  action: ControlAction,
): Promise<void> => {
  try {
    await askVerb(bus, 'host', 'supervisor.tree', {});
  } catch (error) {
    throw error instanceof NoRespondersError ? withoutHost(nodes, ids, `supervisor.${action}`) : error;
  }
};

/** @throws UnknownIdError, which lists the known ids */
const childOf = async (connection: OperatorConnection, address: ActorAddress): Promise<TreeNode> => {
  const tree = await askAbout(connection, address, 'supervisor.tree', {});
  const child = findInTree(tree, address.id);
  if (child !== undefined) return child;
  throw unknownIn(tree, address.id);
};

/** In this status there is nothing left to do. */
const already: { readonly [A in ControlAction]?: TreeNode['status'] } = { start: 'running', stop: 'stopped' };

/** Questions to confirm before a whole node is stopped or killed. */
const questions: { readonly [A in ControlAction]?: string } = {
  stop: 'stops with all its actors and stays stopped. Stop it?',
  kill: 'loses everything it has not stored, as in a power cut. Kill it?',
};

const steer = async (
  action: ControlAction,
  context: Context,
  connection: OperatorConnection,
  address: ActorAddress,
  status: TreeNode['status'] | undefined,
): Promise<ExitCode> => {
  const { id, isBare } = address;
  if (status === already[action]) {
    context.output.confirmation({ id, action, done: true }, () => `${id} is already ${status}`);
    return exitCodes.ok;
  }
  const question = isBare ? questions[action] : undefined;
  if (question !== undefined && !(await confirm(context, `${id} ${question}`))) {
    context.output.message('nothing was done');
    return exitCodes.failure;
  }
  await askAbout(connection, address, `supervisor.${action}`, { id, by: callerName() }).catch((error: unknown) => {
    // Restarting or killing the nats-server breaks the connection before the reply arrives.
    if (!isNatsServer(id) || action === 'start' || !(error instanceof BusUnavailableError)) throw error;
  });
  context.output.confirmation({ id, action, done: true }, () =>
    outcomes[action](id, commandFor(context, connection.dir, ['start', id])),
  );
  return exitCodes.ok;
};

/** Messages after the request: supervisors reply before they act. */
const outcomes: Readonly<Record<ControlAction, (id: string, startCommand: string) => string>> = {
  restart: (id) => `${id} is being restarted`,
  stop: (id, startCommand) => `${id} is being stopped; it stays stopped until: ${startCommand}`,
  start: (id) => `${id} is being started`,
  kill: (id) => `${id} was killed; its supervisor restarts it`,
};

// ── restart --all: every node in turn, so that the others go on ─────────────

/** How long a node may take until it knows the time again. */
const backMs = 60_000;
const lookMs = 200;
const timeout = { timeoutMs: 1_000 };

const restartAll = async (context: Context): Promise<ExitCode> => {
  const { output } = context;
  const connection = await connectOperator(context);
  const names = await headLast(connection);
  await assertHost(connection, names, 'restart');
  for (const name of names) {
    const before = await processOf(connection, name);
    // What an operator has stopped stays stopped.
    if (before?.status !== 'running') continue;
    await askVerb(connection.bus, 'host', 'supervisor.restart', { id: name, by: callerName() });
    if (!(await isBack(context, connection, before))) {
      output.message(`${name} does not know the time ${backMs / 1_000} s after its restart; the rest was left alone`);
      return exitCodes.timeout;
    }
    output.confirmation({ id: name, action: 'restart', done: true }, () => `${name} has been restarted`);
  }
  return exitCodes.ok;
};

const processOf = async ({ bus }: OperatorConnection, name: string): Promise<TreeNode | undefined> =>
  findInTree(await askVerb(bus, 'host', 'supervisor.tree', {}), name);

/** The head last, so that there is one election. */
const headLast = async ({ bus, nodes }: OperatorConnection): Promise<readonly string[]> => {
  const { clusterHead } = await askVerb(bus, 'any', 'epoch.get', {});
  const names = nodes.map(({ name }) => name);
  return [...names.filter((name) => name !== clusterHead), ...names.filter((name) => name === clusterHead)];
};

const isBack = async (
  { clock, signal }: Context,
  connection: OperatorConnection,
  { id, incarnation }: TreeNode,
): Promise<boolean> => {
  const endMs = clock.elapsed() + backMs;
  while (clock.elapsed() < endMs && !signal.aborted) {
    const now = await processOf(connection, id);
    const isNew = now !== undefined && now.incarnation > incarnation;
    const epoch = isNew
      ? await askVerb(connection.bus, id, 'epoch.get', {}, timeout).catch(() => undefined)
      : undefined;
    if (epoch?.synchronized) return true;
    await pause(clock, lookMs, signal);
  }
  return false;
};
