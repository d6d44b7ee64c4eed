/** `isochron ls` lists the clusters and the inspectable applications that are running on this machine. */
import { type ClusterRecord, ClusterRecords } from '../../../cluster/clusterRecords.ts';
import { messageOf } from '../../../cluster/errors.ts';
import { readClusterName } from '../../../cluster/files/clusterFiles.ts';
import { listLocalApplications } from '../../../cluster/localApplications.ts';
import type { Context } from '../../context.ts';
import { type TableColumn, tableLines } from '../../render/table.ts';
import { currentWebUiUrl } from './webUiUrl.ts';

export const ls = async ({ env, output }: Context): Promise<undefined> => {
  const rows = new ClusterRecords(env).live().map((record) => {
    const { temporary: _temporary, processStart: _processStart, hasLock: _hasLock, ...fields } = record;
    return { cluster: readClusterName(record.dir), ...fields, console: currentWebUiUrl(record) ?? null };
  });
  const sockets = await listLocalApplications(env).catch((error: unknown) => {
    output.warn(`the applications cannot be listed: ${messageOf(error)}`);
    return [];
  });
  const applications = sockets.map(({ name, pid }) => ({ name, pid }));
  output.result({ clusters: rows, applications }, () =>
    [
      ...(rows.length === 0 ? ['No cluster is running on this machine.'] : tableLines(columns, rows, output)),
      ...(applications.length === 0 ? [] : ['', ...tableLines(applicationColumns, applications, output)]),
    ].join('\n'),
  );
};

type ClusterRow = Omit<ClusterRecord, 'temporary' | 'processStart' | 'hasLock'> & { readonly cluster: string | null };

const columns: readonly TableColumn<ClusterRow>[] = [
  { title: 'CLUSTER', text: ({ cluster }) => cluster ?? '-' },
  { title: 'SERVER', text: ({ inMemory, nats }) => nats ?? (inMemory ? 'in memory' : 'starting') },
  { title: 'PID', text: ({ pid }) => String(pid), align: 'right', dropPriority: 1 },
  { title: 'DIRECTORY', text: ({ dir }) => dir },
];

const applicationColumns: readonly TableColumn<{ readonly name: string; readonly pid: number }>[] = [
  { title: 'APPLICATION', text: ({ name }) => name },
  { title: 'PID', text: ({ pid }) => String(pid), align: 'right' },
];
