/** `isochron servers` lists a cluster's nats-servers and the routes between them. */
import { readClusterFiles, readClusterMembership } from '../../../cluster/files/clusterFiles.ts';
import { findCluster } from '../../../cluster/findCluster.ts';
import { inspectServers, type ServerView } from '../../../cluster/status/servers.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { type TableColumn, tableLines } from '../../render/table.ts';
import { plain } from '../../render/text.ts';
import { formatDuration } from '../../times.ts';

const unknownCell = '-';

const columns: readonly TableColumn<ServerView>[] = [
  { title: 'SERVER', text: ({ name }) => plain(name) },
  {
    title: 'STATE',
    text: ({ running }) => (running ? 'running' : 'missing'),
    colour: ({ running }) => (running ? 'green' : 'red'),
  },
  { title: 'VERSION', text: ({ version }) => plain(version ?? unknownCell), dropPriority: 1 },
  { title: 'UP', text: ({ uptimeMs }) => (uptimeMs === null ? unknownCell : formatDuration(uptimeMs)), align: 'right' },
  { title: 'CLIENTS', text: ({ clients }) => String(clients ?? unknownCell), align: 'right', dropPriority: 2 },
  { title: 'CONNECTED TO', text: ({ routes }) => plain(routes?.join(', ') || unknownCell), minWidth: 14 },
  { title: 'URL', text: ({ url }) => plain(url ?? unknownCell) },
];

export const run = async (context: Context): Promise<ExitCode> => {
  const { clock, output } = context;
  const { dir, record } = findCluster(context);
  const files = readClusterFiles(dir);
  const view = await inspectServers(files, readClusterMembership(files).snapshot, clock, record !== undefined);
  const { problems, servers, silence: noResponseNote } = view;
  output.result({ cluster: files.config.cluster, ...view }, (paint) =>
    [
      ...tableLines(columns, servers, output),
      ...problems.map((problem) => `problem  ${paint('yellow', plain(problem))}`),
      ...(noResponseNote === null ? [] : [noResponseNote]),
    ].join('\n'),
  );
  if (servers.every(({ running }) => !running)) return exitCodes.inactive;
  return problems.length === 0 ? exitCodes.ok : exitCodes.failure;
};
