/** `isochron status [id]` reports whether the cluster, a node or an actor is active, with LSB exit codes 0, 3 and 4. */

import { type ActorAddress, findInTree, resolveAddress, unknownIdError } from '../../../cluster/actorRouting.ts';
import { type ClusterObserver, commandOn, connectObserver, type OperatorConnection } from '../../../cluster/connect.ts';
import {
  ClusterHiddenError,
  ClusterStoppedError,
  messageOf,
  UnknownIdError,
  UsageError,
} from '../../../cluster/errors.ts';
import { nodeConfigSchema } from '../../../cluster/files/configSchema.ts';
import { nodePaths } from '../../../cluster/files/nodeFiles.ts';
import { readValidatedJson } from '../../../cluster/files/read.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import { findExposedKeys } from '../../../cluster/membership/exposedKeys.ts';
import { findUndeliveredMembership } from '../../../cluster/membership/undelivered.ts';
import { resolveServerLogin } from '../../../cluster/serverLogin.ts';
import { fixText, healthReportOf, ownProblemsOf } from '../../../cluster/status/health.ts';
import { findNodeDir } from '../../../cluster/status/localNode.ts';
import {
  confirmedStorageProblems,
  fsyncText,
  inspectClusterStorage,
  inspectNodeStorage,
  inspectServerStorage,
  replicasText,
  type StorageReport,
  unknownStorageReport,
  validatorsOnlyText,
} from '../../../cluster/status/storage.ts';
import { copiesText, failuresText, unknownTolerance } from '../../../cluster/status/tolerance.ts';
import { type ClusterView, formatNameList, isTruncated } from '../../../cluster/status/view.ts';
import { isApplication, targetOf } from '../../../cluster/target.ts';
import type { ComponentStatus, HealthReport } from '../../../protocol/health.ts';
import { roundOf } from '../../../protocol/messages.ts';
import { inspectCommandOf, missingWorkerWarnings, problemsOf } from '../../../protocol/supervisor/problems.ts';
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { fetchNodeReport, nodeCommandFormatter, pollUntilSettled } from '../../healthReport.ts';
import type { Colour, Paint } from '../../output.ts';
import {
  allRows,
  type ChildRow,
  childRow,
  healthColours,
  lastExitText,
  nodeRow,
  statusColour,
} from '../../render/cluster.ts';
import { withoutStackTrace } from '../../render/stackTraces.ts';
import { displayWidth, plain, wrapHanging } from '../../render/text.ts';
import { countStuckActors, deadLettersText, unreadableText } from '../../stuckActors.ts';
import { formatDuration } from '../../times.ts';

export const run = async (context: Context, args: Arguments<'status'>): Promise<ExitCode | undefined> => {
  const nodeDir = isApplication(await targetOf(context)) ? undefined : findNodeDir(context);
  if (nodeDir !== undefined) return showLocalNode(context, args, nodeDir);
  const { id } = args;
  const observer = await connectObserver(context).catch((error: unknown) => {
    if (error instanceof ClusterStoppedError) return error;
    throw error instanceof ClusterHiddenError ? error.toRefusal() : error;
  });
  if (observer instanceof ClusterStoppedError) return showStopped(context, observer, id);
  const { connection, gatherer } = observer;
  if (id === undefined && connection.isApplication) return showProcesses(context, args, observer);
  if (id === undefined) {
    const { dir, record } = connection;
    const inspectStorage = () =>
      inspectClusterStorage(connection).then(
        (storage) => storage ?? unknownStorageReport(validatorsOnlyText),
        storageReportFromError,
      );
    const exposedKeys = findExposedKeys(dir);
    const report = await fetchHealthReport(context, args, inspectStorage, async () => {
      const [view, undeliveredMembership] = await Promise.all([
        gatherer.gather({ trees: true, elections: true, partitions: true, summarizesDevices: true }),
        findUndeliveredMembership(connection),
      ]);
      const health = healthReportOf({ ...view, hostPid: record?.pid, undeliveredMembership, exposedKeys });
      return { ...health, healthUrl: record?.health ?? null };
    });
    return showReport(context, args, report, (words) => commandFor(context, dir, words));
  }
  const address = await resolveAddress(connection, id);
  const view = await gatherer.gather({ trees: true, summarizesDevices: true, focus: address.id.split('/')[0] });
  const row = findRow(view, connection, address);
  const tree = view.nodes.map((node) => findInTree(node.tree, row.id)).find(Boolean);
  const lastExit = (row.role === null && tree !== undefined ? lastExitText(tree) : undefined) ?? row.lastExit;
  const health = await checkActors(context, connection, tree === undefined ? [] : [tree]);
  const nodeTree = view.nodes.find(({ name }) => name === row.id)?.tree;
  if (nodeTree !== undefined) health.problems.push(...ownProblemsOf(nodeTree));
  const code = showRow(context, row, lastExit, health);
  return args.check && health.problems.length > 0 ? exitCodes.inactive : code;
};

/** Reports a stopped cluster, using the same JSON fields as a running one where their values are known. */
const showStopped = (
  { output }: Context,
  { cluster, start: startCommand }: ClusterStoppedError,
  id: string | undefined,
): ExitCode => {
  const idFields = id === undefined ? {} : { id, status: 'stopped' };
  const text = (paint: Paint) =>
    `${paint('bold', id ?? cluster)}  ${paint('dim', 'stopped')}\nstart it with: ${startCommand}`;
  output.result({ cluster, health: 'stopped', active: false, ...idFields }, text);
  return exitCodes.inactive;
};

const showProcesses = async (
  context: Context,
  args: Arguments<'status'>,
  { connection, gatherer }: ClusterObserver,
): Promise<ExitCode> => {
  const processNames = connection.nodes.map(({ name }) => name);
  const [view, storage] = await Promise.all([
    gatherer.gather({ trees: true }),
    connection.login.server === ''
      ? undefined
      : inspectServerStorage(resolveServerLogin(context, connection.login.server), args.monitor, context.clock),
  ]);
  const trees = view.nodes.flatMap(({ tree }) => tree ?? []);
  const health = await checkActors(context, connection, trees);
  health.warnings.push(...missingWorkerWarnings(trees));
  const { actors, warnings } = health;
  const problems = [...health.problems, ...(storage ? confirmedStorageProblems(storage) : [])];
  context.output.result({ programs: processNames, problems, warnings, actors, storage }, (paint) => {
    const summary = `these processes are running actors: ${processNames.map(plain).join(', ')}; list them with: ${commandOn(context, connection, ['ps', '--all'])}`;
    return [summary, ...actorLines(health, paint), ...storageLines(storage, paint)]
      .flatMap((line) => wrapLine(line, line === summary ? '' : labelledLine('', ''), context.output.width))
      .join('\n');
  });
  return args.check && problems.length > 0 ? exitCodes.inactive : exitCodes.ok;
};

/** Finds the problems of the actors in these trees, each with the command that shows its cause. */
const checkActors = async (context: Context, connection: OperatorConnection, trees: readonly TreeNode[]) => {
  const actors = connection.isApplication ? await countStuckActors(context, connection, trees) : [];
  const problems: string[] = [];
  const warnings: string[] = [];
  const treeProblems = problemsOf(trees);
  for (const { actor, text, isFailure } of treeProblems) {
    const command = commandOn(context, connection, inspectCommandOf(actor));
    (isFailure ? problems : warnings).push(`${withoutStackTrace(text)}; see the details with: ${command}`);
  }
  // A count can find a loss several seconds before the application reports it.
  for (const { id, error, hasLostData } of actors) {
    const isReported = treeProblems.some(({ actor }) => actor.id === id && actor.dataLoss !== undefined);
    if (hasLostData && !isReported) problems.push(`${id} has lost data: ${error}`);
  }
  return {
    actors,
    problems: [...problems, ...actors.flatMap(unreadableText)],
    warnings: [...actors.flatMap(deadLettersText), ...warnings],
  };
};

type ActorHealth = Awaited<ReturnType<typeof checkActors>>;

/** Thousands of dynamic children can have the same problem. */
const listedProblemsMax = 20;

const actorLines = ({ problems, warnings }: ActorHealth, paint: Paint): readonly string[] => {
  const lines = [
    ...problems.map((problem) => labelledLine('problem', paint('yellow', plain(problem)))),
    ...warnings.map((warning) => labelledLine('warning', plain(warning))),
  ];
  const omittedCount = lines.length - listedProblemsMax;
  return omittedCount <= 0
    ? lines
    : [...lines.slice(0, listedProblemsMax), labelledLine('', `and ${omittedCount} more; see --json`)];
};

/** Wraps a line that is too wide. A suggested command at its end gets a line of its own, so that it can be copied. */
const wrapLine = (line: string, indent: string, width: number | undefined): readonly string[] => {
  if (width === undefined || displayWidth(line) <= width) return [line];
  const [text = '', ...commands] = line.slice(indent.length).split(/(?<=with:) /);
  return [
    ...wrapHanging(text, width, line.slice(0, indent.length), indent),
    ...commands.map((command) => (displayWidth(indent + command) <= width ? indent : '') + command),
  ];
};

const storageReportFromError = (error: unknown): StorageReport => unknownStorageReport(messageOf(error));

const storageLines = (storage: StorageReport | undefined, paint: Paint): readonly string[] => {
  if (storage === undefined || (storage.streams === 0 && storage.error === null)) return [];
  const problems = confirmedStorageProblems(storage).map((problem) =>
    labelledLine('problem', paint('yellow', plain(problem))),
  );
  if (storage.error !== null)
    return [labelledLine('storage', `${paint('dim', 'unknown')}: ${plain(storage.error)}`), ...problems];
  return [labelledLine('storage', replicasText(storage)), labelledLine('fsync', fsyncText(storage)), ...problems];
};

// ── The cluster ─────────────────────────────────────────────────────────────

/**
 * Fetches the health report. With `--check`, it polls until all checks have finished or one has failed, because an exit
 * code cannot express "unknown". A storage problem is polled again too, because replicas lag briefly after every start.
 */
const fetchHealthReport = async <T extends HealthReport>(
  context: Context,
  args: Arguments<'status'>,
  inspectStorage: () => Promise<StorageReport | undefined>,
  fetchReport: () => Promise<T>,
): Promise<T & Pick<StatusReport, 'storage'>> => {
  const fetchHealthAndStorage = async () => {
    const [report, storage] = await Promise.all([fetchReport(), inspectStorage()]);
    const storageProblems = storage === undefined ? [] : confirmedStorageProblems(storage);
    return { report, storage, storageProblems, settling: report.settling || storageProblems.length > 0 };
  };
  const { report, storage, storageProblems } = await pollUntilSettled(
    context,
    fetchHealthAndStorage,
    (result) => !args.check || result.report.problems.length > 0,
  );
  return { ...report, storage, problems: [...report.problems, ...storageProblems] };
};

/**
 * Shows the cluster as the node in `dir` sees it.
 * @throws UsageError, FileError, ClusterUnavailableError
 */
const showLocalNode = async (context: Context, args: Arguments<'status'>, dir: string): Promise<ExitCode> => {
  const config = readValidatedJson(nodePaths(dir).config, nodeConfigSchema);
  if (args.id !== undefined)
    throw new UsageError(`${dir} is the directory of node ${config.name}; omit the id, or use the cluster directory`);
  try {
    const inspectStorage = () => inspectNodeStorage(dir, config).catch(storageReportFromError);
    const report = await fetchHealthReport(context, args, inspectStorage, () => fetchNodeReport(dir, config));
    return showReport(context, args, { ...report, healthUrl: null, node: config.name }, nodeCommandFormatter(dir));
  } catch (error) {
    if (error instanceof ClusterStoppedError) return showStopped(context, error, config.name);
    throw error;
  }
};

interface StatusReport extends HealthReport {
  readonly healthUrl: string | null;
  /** The node that reported this view. */
  readonly node?: string;
  readonly storage?: StorageReport | undefined;
}

const statusColours: Readonly<Record<ComponentStatus, Colour>> = {
  ok: 'green',
  unknown: 'dim',
  warning: 'yellow',
  failed: 'red',
};

const showReport = (
  { output }: Context,
  args: Arguments<'status'>,
  report: StatusReport,
  formatCommand: (words: readonly string[]) => string,
): ExitCode => {
  const {
    cluster,
    components,
    epoch,
    head: leader,
    health,
    healthUrl,
    leadsMs: leadershipMs,
    node,
    phase,
    problems,
    term,
    tolerance = unknownTolerance,
  } = report;
  output.result({ ...report, active: health !== 'down' }, (paint) => {
    const leadershipDuration = leadershipMs === null ? '' : ` for ${formatDuration(leadershipMs)}`;
    const lines = [
      `${paint('bold', cluster)}  ${paint(healthColours[health], health)}${node === undefined ? '' : `  as seen by ${node}`}`,
      labelledLine(
        'leader',
        leader === null ? 'none' : `${leader}${leadershipDuration}, term ${term}${electionRoundSuffix(term)}`,
      ),
      labelledLine('epoch', epoch === null ? 'unknown' : `${epoch}, ${Math.floor((phase ?? 0) * 100)} % through`),
      labelledLine('synchronized', `${report.synchronized} of ${report.nodes} nodes`),
      ...Object.entries(report.versions ?? {}).map(([version, names]) =>
        labelledLine('version', `${plain(version)} on ${formatNameList(names)}`),
      ),
      ...(healthUrl === null ? [] : [labelledLine('probes', `${plain(healthUrl)}/readyz, /livez, /metrics`)]),
      ...components.map(({ name, status, detail }) =>
        labelledLine(name, `${paint(statusColours[status], status)}${detail === '' ? '' : `: ${plain(detail)}`}`),
      ),
      ...components.flatMap(({ findings }) =>
        findings.flatMap(({ status, cause, fix }) => [
          labelledLine('problem', paint(statusColours[status], plain(cause))),
          labelledLine('  fix', plain(output.rewriteCommands(fixText(fix, formatCommand)))),
        ]),
      ),
      ...components.flatMap(({ warnings = [] }) =>
        warnings.map((warning) => labelledLine('warning', paint('yellow', plain(warning)))),
      ),
      labelledLine('survives', failuresText(tolerance)),
      labelledLine('copies', output.rewriteCommands(copiesText(tolerance))),
      ...(report.storage?.error === validatorsOnlyText ? [] : storageLines(report.storage, paint)),
      ...(problems.some(isTruncated) ? [labelledLine('all nodes', formatCommand(['ps']))] : []),
    ];
    return lines.join('\n');
  });
  const isFailure = health === 'down' || (args.check && problems.length > 0);
  return isFailure ? exitCodes.inactive : exitCodes.ok;
};

/** Formats the election round that a term encodes, because terms are not consecutive numbers. */
const electionRoundSuffix = (term: number | null): string =>
  term === null ? '' : ` (election round ${roundOf(term)})`;

const labelledLine = (label: string, text: string): string => `${label.padEnd(14)}${text}`;

// ── A node or an actor ──────────────────────────────────────────────────────

/** @throws UnknownIdError if the id is neither in a supervision tree nor in the membership */
const findRow = (view: ClusterView, { nodes }: OperatorConnection, address: ActorAddress): ChildRow => {
  const { id } = address;
  const matchingRow = allRows(view).find((row) => row.id === id);
  if (matchingRow !== undefined) return matchingRow;
  if (view.host !== undefined && id === view.host.id) return childRow(view.host);
  const node = view.nodes.find(({ name }) => name === address.to);
  // If its node does not respond, an actor is reported with the node's status.
  if (node !== undefined && node.tree === undefined)
    return { ...nodeRow(node), id, actor: id.slice(id.indexOf('/') + 1) };
  if (node?.tree !== undefined) throw unknownIdError(node.tree, id);
  throw new UnknownIdError(id, [
    ...nodes.map(({ name }) => name),
    ...allRows(view).flatMap((row) => (row.id.endsWith(`/${id}`) ? row.id : [])),
  ]);
};

const showRow = ({ output }: Context, row: ChildRow, lastExit: string | null, health: ActorHealth): ExitCode => {
  const active = row.status === 'running';
  output.result({ ...row, active, problems: health.problems, warnings: health.warnings }, (paint) => {
    const parts = [
      paint('bold', row.id),
      `${paint(statusColour(row.status), active ? 'active' : 'inactive')} (${row.status})`,
      ...(row.state === '' ? [] : [plain(row.state)]),
      `restarts ${row.restarts}`,
      ...(active ? [`up ${formatDuration(row.uptimeMs)}`] : []),
      ...(row.pid === null ? [] : [`pid ${row.pid}`]),
      ...(lastExit === null ? [] : [`last exit: ${plain(lastExit)}`]),
    ];
    const details = actorLines(health, paint).flatMap((line) => wrapLine(line, labelledLine('', ''), output.width));
    return [parts.join('  '), ...details].join('\n');
  });
  return active ? exitCodes.ok : exitCodes.inactive;
};
