/** `isochron ps` and `tree` show the processes and actors of a cluster or application as a table or a tree. */

import { type ActorAddress, resolveAddress } from '../../../cluster/actorRouting.ts';
import { connectObserver } from '../../../cluster/connect.ts';
import { UnknownIdError } from '../../../cluster/errors.ts';
import type { GatherSelection } from '../../../cluster/status/gather.ts';
import type { ClusterView } from '../../../cluster/status/view.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import type { Paint } from '../../output.ts';
import {
  allRows,
  childColumns,
  type DisplayedTree,
  explainUnresponsiveNodes,
  lastExitText,
  liveChildColumns,
  mergedTrees,
  nodeRows,
  statusColour,
} from '../../render/cluster.ts';
import { tableLines } from '../../render/table.ts';
import { plain } from '../../render/text.ts';
import { renderTree, type TreeItem } from '../../render/tree.ts';
import { showRepeatedly } from '../../terminal.ts';
import { formatDuration } from '../../times.ts';
import { listKeyedActors } from './keyedList.ts';

const watchIntervalMs = 1_000;

/** Spares the healthy devices that the command does not show. */
const focusOn = (address: ActorAddress | undefined): GatherSelection =>
  address === undefined ? {} : { summarizesDevices: true, focus: address.id.split('/')[0] };

export const ps = async (context: Context, args: Arguments<'ps'>): Promise<undefined> => {
  const { output } = context;
  const { keyed } = args;
  if (keyed !== undefined) return listKeyedActors(context, keyed, args);
  const { connection, gatherer } = await connectObserver(context);
  const address = args.id === undefined ? undefined : await resolveAddress(connection, args.id);
  const fetchView = () => gatherer.gather({ trees: true, usage: true, pacesDevices: args.watch, ...focusOn(address) });
  const selectRows = (view: ClusterView) => {
    if (address === undefined) return args.all ? allRows(view) : nodeRows(view);
    const ids = new Set([
      address.id,
      ...findSubtrees(view, address)
        .flatMap(withDescendants)
        .map((child) => child.id),
    ]);
    return allRows(view).filter((row) => ids.has(row.id));
  };
  const toLines = (view: ClusterView) => [
    ...tableLines(args.watch ? liveChildColumns(selectRows(view)) : childColumns, selectRows(view), output),
    ...(args.watch ? explainUnresponsiveNodes(view) : []),
  ];
  const toJson = (view: ClusterView) => ({ cluster: view.cluster, units: selectRows(view) });
  if (args.watch) {
    await showRepeatedly(context, watchIntervalMs, { gather: fetchView, toLines, toJson });
    return undefined;
  }
  const view = await fetchView();
  output.result(toJson(view), () => toLines(view).join('\n'));
  for (const warning of explainUnresponsiveNodes(view)) output.message(warning);
  return undefined;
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
const findSubtrees = (view: ClusterView, { id, to: nodeName }: ActorAddress): readonly DisplayedTree[] => {
  const allChildren = mergedTrees(view).flatMap(withDescendants);
  const matches = allChildren.filter((child) => child.id === id);
  if (matches.length > 0 || view.nodes.some(({ name, tree }) => tree === undefined && [id, nodeName].includes(name)))
    return matches;
  throw new UnknownIdError(
    id,
    allChildren.map((child) => child.id),
  );
};

export const tree = async (context: Context, args: Arguments<'tree'>): Promise<undefined> => {
  const { output } = context;
  const { connection, gatherer } = await connectObserver(context);
  const address = args.id === undefined ? undefined : await resolveAddress(connection, args.id);
  const view = await gatherer.gather({ trees: true, ...focusOn(address) });
  const trees = address === undefined ? mergedTrees(view) : findSubtrees(view, address);
  output.result({ cluster: view.cluster, trees }, (paint) =>
    trees
      .flatMap((tree) => renderTree(toTreeItem(tree, paint), (branch) => paint('dim', branch), output.width))
      .join('\n'),
  );
  for (const warning of explainUnresponsiveNodes(view)) output.message(warning);
};

const toTreeItem = (tree: DisplayedTree, paint: Paint): TreeItem => ({
  label: formatLabel(tree, paint),
  children: tree.children.map((child) => toTreeItem(child, paint)),
});

/** Formats a tree label such as `election  running  leading  restarts 1  up 3m12s`. Processes also get their pid. */
const formatLabel = (tree: DisplayedTree, paint: Paint): string => {
  const { id, status, state, restarts, uptimeMs, pid } = tree;
  const lastExit = lastExitText(tree);
  const name = plain(id.slice(id.lastIndexOf('/') + 1));
  const parts = [
    paint('bold', name),
    paint(statusColour(status), status),
    ...(state === '' || state === status ? [] : [plain(state)]),
    ...(restarts === 0 ? [] : [paint('yellow', `restarts ${restarts}`)]),
    ...(lastExit === undefined ? [] : [paint('dim', `last exit: ${plain(lastExit)}`)]),
    ...(status === 'running' ? [paint('dim', `up ${formatDuration(uptimeMs)}`)] : []),
    ...(tree.label === undefined ? [] : [`(${plain(tree.label)})`]),
    ...(pid === null ? [] : [paint('dim', `pid ${pid}`)]),
  ];
  return parts.join('  ');
};
