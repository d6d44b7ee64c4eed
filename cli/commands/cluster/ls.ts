import { type ClusterRecord, ClusterRecords } from '../../../cluster/clusterRecords.ts';
import { readClusterName } from '../../../cluster/files/clusterFiles.ts';
import type { Context } from '../../context.ts';
import { type TableColumn, tableLines } from '../../render/table.ts';

export const ls = async ({ env, output }: Context): Promise<undefined> => {
  const rows = new ClusterRecords(env)
    .live()
    .map(({ temporary: _, processStart: __, ...record }) => ({ cluster: readClusterName(record.dir), ...record }));
  output.result({ clusters: rows }, () =>
    rows.length === 0 ? 'No cluster is running on this machine.' : tableLines(columns, rows, output).join('\n'),
  );
};

type Row = Omit<ClusterRecord, 'temporary' | 'processStart'> & { readonly cluster: string | null };

const columns: readonly TableColumn<Row>[] = [
  { title: 'CLUSTER', text: ({ cluster }) => cluster ?? '-' },
  { title: 'SERVER', text: ({ inMemory, nats }) => nats ?? (inMemory ? 'in memory' : 'starting') },
  { title: 'PID', text: ({ pid }) => String(pid), align: 'right', optional: 1 },
  { title: 'DIRECTORY', text: ({ dir }) => dir },
];
