/** `isochron ps`, `tree` and `top` show the processes and actors of a cluster as a table, a tree or a live screen. */
import {
  type ClusterObserver,
  connectObserver,
  connectOperator,
  parseActorAddress,
  requestForActor,
} from '../../../cluster/connect.ts';
import { messageOf, UnknownIdError, UsageError } from '../../../cluster/errors.ts';
import type { ClusterView } from '../../../cluster/status/view.ts';
import { every, sleepUnlessAborted } from '../../../timing/waiting.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../command.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { resolveKeyedAddress } from '../../keyedAddress.ts';
import { parseJsonOption } from '../../manifest/values.ts';
import type { Paint } from '../../output.ts';
import {
  allRows,
  childColumns,
  clusterTable,
  colourOf,
  type DisplayedTree,
  explainUnresponsiveNodes,
  healthLine,
  lastExitText,
  mergedTrees,
  nodeRows,
} from '../../render/cluster.ts';
import { renderTree, type TreeItem, tableLines } from '../../render/table.ts';
import { plain } from '../../render/text.ts';
import { type FullScreen, runFullScreen, type Screen, showRepeatedly } from '../../terminal.ts';
import { formatDuration } from '../../times.ts';

const watchIntervalMs = 1_000;

export const ps = async (context: Context, args: Arguments<'ps'>): Promise<ExitCode | undefined> => {
  const { output } = context;
  const { keyed } = args;
  if (keyed !== undefined) return listKeys(context, keyed, args);
  const { gatherer } = await connectObserver(context);
  const gather = () => gatherer.gather({ trees: true });
  const { id } = args;
  const rowsOf = (view: ClusterView) => {
    if (id === undefined) return args.all ? allRows(view) : nodeRows(view);
    const ids = new Set([
      id,
      ...subtreesOf(view, id)
        .flatMap(withDescendants)
        .map((child) => child.id),
    ]);
    return allRows(view).filter((row) => ids.has(row.id));
  };
  const linesOf = (view: ClusterView) => [
    ...tableLines(childColumns, rowsOf(view), output),
    ...(args.watch ? explainUnresponsiveNodes(view) : []),
  ];
  const documentOf = (view: ClusterView) => ({ cluster: view.cluster, units: rowsOf(view) });
  if (args.watch) {
    await showRepeatedly(context, watchIntervalMs, { gather, linesOf, documentOf });
    return undefined;
  }
  const view = await gather();
  output.result(documentOf(view), () => linesOf(view).join('\n'));
  for (const warning of explainUnresponsiveNodes(view)) output.message(warning);
  return undefined;
};

const listKeys = async (context: Context, actor: string, args: Arguments<'ps'>): Promise<ExitCode> => {
  const filter = keyFilterOf(args);
  const connection = await connectOperator(context);
  const address = await resolveKeyedAddress(connection, actor);
  const { id } = address;
  const keys: string[] = [];
  for (let total = 1; keys.length < total; ) {
    const found = await requestForActor(connection, address, 'actor.keys', { ...filter, id, after: keys.at(-1) });
    // Releases up to 0.5 ignore the filter, and a cleanup script would then get the keys of active actors.
    if (filter.status !== undefined && found.statuses === undefined)
      throw new UsageError(`${id} runs an earlier version of Isochron, which does not support --status`);
    total = found.keys.length === 0 ? 0 : found.total;
    keys.push(...found.keys);
  }
  context.output.result({ actor: id, keys }, () => keys.map(plain).join('\n'));
  return exitCodes.ok;
};

const keyFilterOf = (args: Arguments<'ps'>) => {
  const { state, where, search } = args;
  const fields = where === undefined ? undefined : parseJsonOption('--where', where);
  if (fields !== undefined && (typeof fields !== 'object' || fields === null))
    throw new UsageError(`--where: expected a JSON object, such as '{"customer":"Ann"}'`);
  const { status } = args;
  return { state, status, details: status !== undefined, search, where: fields as Record<string, unknown> | undefined };
};

// ── Tree ────────────────────────────────────────────────────────────────────

const withDescendants = (tree: DisplayedTree): readonly DisplayedTree[] => [
  tree,
  ...tree.children.flatMap(withDescendants),
];

/**
 * Returns the tree of a node or actor. The result is empty if its node does not respond.
 * @throws UnknownIdError
 */
const subtreesOf = (view: ClusterView, text: string): readonly DisplayedTree[] => {
  const { id, to } = parseActorAddress(text);
  const all = mergedTrees(view).flatMap(withDescendants);
  const found = all.filter((child) => child.id === id);
  if (found.length > 0 || view.nodes.some(({ name, tree }) => tree === undefined && [id, to].includes(name)))
    return found;
  throw new UnknownIdError(
    id,
    all.map((child) => child.id),
  );
};

export const tree = async (context: Context, args: Arguments<'tree'>): Promise<undefined> => {
  const { output } = context;
  const { gatherer } = await connectObserver(context);
  const view = await gatherer.gather({ trees: true });
  const { id } = args;
  const trees = id === undefined ? mergedTrees(view) : subtreesOf(view, id);
  output.result({ cluster: view.cluster, trees }, (paint) =>
    trees
      .flatMap((tree) => renderTree(toTreeItem(tree, paint), (branch) => paint('dim', branch), output.width))
      .join('\n'),
  );
  for (const warning of explainUnresponsiveNodes(view)) output.message(warning);
};

const toTreeItem = (tree: DisplayedTree, paint: Paint): TreeItem => ({
  label: labelOf(tree, paint),
  children: tree.children.map((child) => toTreeItem(child, paint)),
});

/** Formats a tree label such as `election  running  leading  restarts 1  up 3m12s`. Processes also get their pid. */
const labelOf = (tree: DisplayedTree, paint: Paint): string => {
  const { id, status, state, restarts, uptimeMs, pid } = tree;
  const lastExit = lastExitText(tree);
  const name = plain(id.slice(id.lastIndexOf('/') + 1));
  const parts = [
    paint('bold', name),
    paint(colourOf(status), status),
    ...(state === '' || state === status ? [] : [plain(state)]),
    ...(restarts === 0 ? [] : [paint('yellow', `restarts ${restarts}`)]),
    ...(lastExit === undefined ? [] : [paint('dim', `last exit: ${plain(lastExit)}`)]),
    ...(status === 'running' ? [paint('dim', `up ${formatDuration(uptimeMs)}`)] : []),
    ...(tree.label === undefined ? [] : [`(${plain(tree.label)})`]),
    ...(pid === null ? [] : [paint('dim', `pid ${pid}`)]),
  ];
  return parts.join('  ');
};

// ── Top ─────────────────────────────────────────────────────────────────────

const drawIntervalMs = 250;
const gatherIntervalMs = 1_000;
const widthWithoutTerminal = 200;

export const top = async (context: Context): Promise<ExitCode | undefined> => {
  const observation = await connectObserver(context);
  if (context.output.interactive) return runFullScreen(context, createTopScreen(context, observation));
  const view = await observation.gatherer.gather({ trees: true });
  const { cluster } = view;
  context.output.result({ cluster, nodes: nodeRows(view), units: allRows(view) }, (paint) =>
    [
      healthLine(view, paint),
      '',
      ...clusterTable(view, { paint, width: widthWithoutTerminal, nowMs: view.atMs }),
      '',
      ...rowLines(context, view, true),
    ].join('\n'),
  );
  return exitCodes.ok;
};

const rowLines = ({ output }: Context, view: ClusterView, all: boolean, width?: number): readonly string[] =>
  tableLines(childColumns, all ? allRows(view) : nodeRows(view), { paint: output.paint, width });

const createTopScreen =
  (context: Context, { gatherer }: ClusterObserver) =>
  (screen: Screen, end: AbortController): FullScreen => {
    const { clock, output } = context;
    const { paint } = output;
    let showsAll = true;
    let view: ClusterView | undefined;
    let errorMessage: string | undefined;
    /** The index of the first visible row, and the number of rows that fit. */
    let [from, visibleRows] = [0, 1];
    const draw = (): void => {
      const keys = `q quit   a ${showsAll ? 'nodes only' : 'all actors'}`;
      if (view === undefined) {
        screen.draw([plain(errorMessage ?? 'querying the nodes …'), paint('dim', keys)]);
        return;
      }
      const { width, height } = screen;
      const top = [
        errorMessage === undefined ? healthLine(view, paint) : paint('red', plain(errorMessage)),
        '',
        ...clusterTable(view, { paint, width, nowMs: clock.now() }),
        '',
      ];
      const [titles = '', ...rows] = rowLines(context, view, showsAll, width);
      visibleRows = Math.max(1, height - top.length - 3);
      from = Math.min(from, Math.max(0, rows.length - visibleRows));
      const pageRows = rows.slice(from, from + visibleRows);
      const part = `   ↑↓ scroll   ${from + 1}–${from + pageRows.length} of ${rows.length}`;
      screen.draw([
        ...top,
        titles,
        ...pageRows,
        '',
        paint('dim', pageRows.length < rows.length ? `${keys}${part}` : keys),
      ]);
    };
    const onKey = (key: string): void => {
      const steps: Readonly<Record<string, number>> = {
        next: 1,
        j: 1,
        back: -1,
        k: -1,
        pageNext: visibleRows,
        ' ': visibleRows,
        pageBack: -visibleRows,
        b: -visibleRows,
        start: Number.NEGATIVE_INFINITY,
        end: Number.MAX_SAFE_INTEGER,
      };
      from = Math.max(0, from + (steps[key] ?? 0));
      if (key === 'a') showsAll = !showsAll;
      if (key === 'q' || key === 'Q') end.abort();
      else draw();
    };
    const run = async (): Promise<void> => {
      draw();
      every(clock, drawIntervalMs, draw, end.signal);
      while (!end.signal.aborted) {
        try {
          view = await gatherer.gather({ trees: true });
          errorMessage = undefined;
        } catch (error) {
          errorMessage = messageOf(error);
        }
        await sleepUnlessAborted(clock, gatherIntervalMs, end.signal);
      }
    };
    return { onKey, run };
  };
