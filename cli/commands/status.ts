/** `isochron status [id]`: whether the cluster, a node or an actor is active; exit codes 0, 3 and 4 as in the LSB. */
import { commandText } from '../../cluster/commandText.ts';
import { addressOf, type OperatorConnection, observe, unknownIn } from '../../cluster/connect.ts';
import { ClusterStoppedError, UnknownIdError } from '../../cluster/errors.ts';
import {
  type ClusterView,
  epochAndPhaseAt,
  headOf,
  healthOf,
  isAnswering,
  isShortened,
  leadsMsOf,
  problemsOf,
} from '../../cluster/view.ts';
import { waitingPattern } from '../../runtime/keyed/record.ts';
import type { Arguments, Context } from '../command.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import type { Paint } from '../output.ts';
import { allRows, type ChildRow, childRow, colourOf, healthColours, nodeRow } from '../render/cluster.ts';
import { plain } from '../render/text.ts';
import { formatDuration } from '../times.ts';

export const run = async (context: Context, args: Arguments): Promise<ExitCode | undefined> => {
  const id = args.text('id');
  const observed = await observe(context).catch((error: unknown) => {
    if (error instanceof ClusterStoppedError) return error;
    throw error;
  });
  if (observed instanceof ClusterStoppedError) return showStopped(context, observed, id);
  const { connection, gatherer } = observed;
  if (id === undefined && connection.dir === '')
    return showPrograms(context, connection, await gatherer.gather({ trees: true }));
  if (id === undefined) {
    const view = await gatherer.gather({ trees: true, elections: true, elsewhere: true });
    return showCluster(context, view, connection, args.flag('check'));
  }
  const view = await gatherer.gather({ trees: true });
  return showRow(context, rowOf(view, connection, id));
};

/** All is as in the other documents, as far as it is known. */
const showStopped = (
  { output }: Context,
  { cluster, start }: ClusterStoppedError,
  id: string | undefined,
): ExitCode => {
  const asked = id === undefined ? {} : { id, status: 'stopped' };
  const text = (paint: Paint) => `${paint('bold', id ?? cluster)}  ${paint('dim', 'stopped')}\nstart it with: ${start}`;
  output.result({ cluster, health: 'stopped', active: false, ...asked }, text);
  return exitCodes.inactive;
};

const showPrograms = ({ output }: Context, { nodes }: OperatorConnection, view: ClusterView): ExitCode => {
  const programs = nodes.map(({ name }) => name);
  const problems = allRows(view).flatMap(({ id, state }) => (waitingPattern.test(state) ? `${id}: ${state}` : []));
  output.result({ programs, problems }, (paint) => {
    const found = `no cluster, but programs: ${programs.map(plain).join(', ')}; isochron ps --all`;
    return [found, ...problems.map((problem) => `problem       ${paint('yellow', plain(problem))}`)].join('\n');
  });
  return exitCodes.ok;
};

// ── The cluster ─────────────────────────────────────────────────────────────

const showCluster = (
  { output }: Context,
  view: ClusterView,
  { record }: OperatorConnection,
  isChecked: boolean,
): ExitCode => {
  const healthUrl = record?.health ?? null;
  const health = healthOf(view);
  const { head, term } = headOf(view);
  const synchronized = view.nodes.filter(({ epoch }) => epoch?.synchronized === true).length;
  const epoch =
    view.nodes.find(({ name }) => name === head)?.epoch ?? view.nodes.flatMap((node) => node.epoch ?? [])[0];
  const now = epoch === undefined ? null : epochAndPhaseAt(epoch, view.atMs);
  const leadsMs = leadsMsOf(view);
  const problems = [...problemsOf(view), ...hostProblems(view, record)];
  const document = {
    cluster: view.cluster,
    health,
    active: health !== 'down',
    head,
    term,
    leadsMs,
    epoch: now?.epoch ?? null,
    nodes: view.nodes.length,
    answering: view.nodes.filter(isAnswering).length,
    synchronized,
    problems,
    healthUrl,
  };
  output.result(document, (paint) => {
    const since = leadsMs === null ? '' : `, for ${formatDuration(leadsMs)}`;
    const lines = [
      `${paint('bold', view.cluster)}  ${paint(healthColours[health], health)}`,
      `head          ${head === null ? 'none' : `${head}, term ${term}${since}`}`,
      `epoch         ${now === null ? 'unknown' : `${now.epoch}, ${Math.floor(now.phase * 100)} % through`}`,
      `synchronized  ${synchronized} of ${view.nodes.length} nodes`,
      ...(healthUrl === null ? [] : [`probes        ${plain(healthUrl)}/readyz, /livez, /metrics`]),
      ...problems.map((problem) => `problem       ${paint('yellow', plain(problem))}`),
      ...(problems.some(isShortened) ? [`all nodes     ${commandText(['ps'])}`] : []),
    ];
    return lines.join('\n');
  });
  const isBad = health === 'down' || (isChecked && problems.length > 0);
  return isBad ? exitCodes.inactive : exitCodes.ok;
};

/** Nodes keep running without `up`, so no other check reports that it does not answer. */
const hostProblems = ({ hostTrouble }: ClusterView, record: OperatorConnection['record']): readonly string[] =>
  record === undefined || hostTrouble === undefined
    ? []
    : [`up (process ${record.pid}) does not answer, so failed nodes are not restarted`];

// ── A node or an actor ──────────────────────────────────────────────────────

/** @throws UnknownIdError when the id is in no tree and not in the membership */
const rowOf = (view: ClusterView, { nodes }: OperatorConnection, text: string): ChildRow => {
  const address = addressOf(text);
  const { id } = address;
  const known = allRows(view).find((row) => row.id === id);
  if (known !== undefined) return known;
  if (view.host !== undefined && id === view.host.id) return childRow(view.host);
  const node = view.nodes.find(({ name }) => name === address.to);
  // Without an answer from its node, an actor gets the status of the node.
  if (node !== undefined && node.tree === undefined)
    return { ...nodeRow(node), id, actor: id.slice(id.indexOf('/') + 1) };
  if (node?.tree !== undefined) throw unknownIn(node.tree, id);
  throw new UnknownIdError(
    id,
    nodes.map(({ name }) => name),
  );
};

const showRow = ({ output }: Context, row: ChildRow): ExitCode => {
  const active = row.status === 'running';
  output.result({ ...row, active }, (paint) => {
    const facts = [
      paint('bold', row.id),
      `${paint(colourOf(row.status), active ? 'active' : 'inactive')} (${row.status})`,
      ...(row.state === '' ? [] : [plain(row.state)]),
      `restarts ${row.restarts}`,
      ...(active ? [`up ${formatDuration(row.uptimeMs)}`] : []),
      ...(row.pid === null ? [] : [`pid ${row.pid}`]),
      ...(row.lastExit === null ? [] : [`last exit: ${plain(row.lastExit)}`]),
    ];
    return facts.join('  ');
  });
  return active ? exitCodes.ok : exitCodes.inactive;
};
