/**
 * `isochron delivery log` shows the audit log of shared secrets, and `delivery name` labels a backup. Here, a backup is
 * one secret that was split into shares.
 */

import { existsSync, readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { deliveryTablesName } from '../../actors/delivery/storage/schema.ts';
import { callerName } from '../../cluster/connect.ts';
import { readDeliveryEvents } from '../../cluster/delivery/events.ts';
import { ClusterUnavailableError } from '../../cluster/errors.ts';
import { clusterPaths } from '../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../cluster/files/nodeFiles.ts';
import { findCluster } from '../../cluster/findCluster.ts';
import type { DeliveryEvent } from '../../protocol/delivery/verbs.ts';
import type { VerbRequest } from '../../protocol/verbs.ts';
import type { Handler } from '../arguments.ts';
import type { Context } from '../context.ts';
import { exitCodes } from '../exitCodes.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { plain } from '../render/text.ts';
import { dateTimeText, parseSince } from '../times.ts';
import { connectDeliveryService } from './connection.ts';
import { parseBackupId, parseClientName } from './operands.ts';

type LogQuery = VerbRequest<'delivery.log'>;

export const log: Handler<'delivery'> = async (context, args) => {
  const [source] = args.operands;
  const file = source === undefined ? undefined : resolve(context.cwd, source);
  const isFile = file !== undefined && existsSync(file);
  const { client, since } = args;
  const query: LogQuery = {
    ...(client === undefined ? {} : { client_id: parseClientName(client) }),
    ...(source === undefined || isFile
      ? {}
      : { backup_id: parseBackupId(source, 'a backup, or a delivery database file') }),
    ...(since === undefined ? {} : { after: { at: parseSince(since, context.clock.now()) } }),
  };
  const events = isFile ? readDeliveryEvents(file, query, context.clock) : await readNewestLog(context, query);
  context.output.result({ events }, () =>
    events.length === 0 ? 'no events' : tableLines(columns, events, context.output).join('\n'),
  );
  return exitCodes.ok;
};

/** Reads the log from the running cluster, or from the local validator databases if the cluster is stopped. */
const readNewestLog = async (context: Context, query: LogQuery): Promise<readonly DeliveryEvent[]> => {
  try {
    const { ask } = await connectDeliveryService(context);
    const events: DeliveryEvent[] = [];
    for (let after = query.after; ; after = events.at(-1)) {
      const page = await ask('delivery.log', () => ({ ...query, ...(after === undefined ? {} : { after }) }));
      if (page.events.length === 0) return events;
      events.push(...page.events);
    }
  } catch (error) {
    const logs = error instanceof ClusterUnavailableError ? readStoredLogs(context, query) : [];
    if (logs.length === 0) throw error;
    context.output.message('The cluster is not running, so this log was read from the local validator databases.');
    const lastEventMs = (events: readonly DeliveryEvent[]): number => events.at(-1)?.at ?? 0;
    return logs.reduce((newestLog, events) => (lastEventMs(events) > lastEventMs(newestLog) ? events : newestLog));
  }
};

const readStoredLogs = (context: Context, query: LogQuery): readonly (readonly DeliveryEvent[])[] => {
  const { node, nodes } = clusterPaths(findCluster(context).dir);
  return readdirSync(nodes)
    .map((name) => nodePaths(node(name)).tables(deliveryTablesName))
    .filter((file) => existsSync(file))
    .map((file) => readDeliveryEvents(file, query, context.clock));
};

const columns: readonly TableColumn<DeliveryEvent>[] = [
  { title: 'TIME', text: ({ at: atMs }) => dateTimeText(atMs) },
  { title: 'WHO', text: ({ who: author }) => plain(author) },
  { title: 'ACTION', text: ({ did: action }) => plain(action) },
  { title: 'CLIENT', text: ({ client_id }) => client_id || '-' },
  { title: 'BACKUP', text: ({ backup_id }) => backup_id || '-', minWidth: 8, dropPriority: 1 },
  {
    title: 'DETAILS',
    text: ({ more: details }) => plain(details) || '-',
    minWidth: 10,
    shrinksFirst: true,
  },
];

export const nameBackup: Handler<'delivery'> = async (context, args) => {
  const [id = '', text = ''] = args.operands;
  const backup_id = parseBackupId(id);
  const { ask } = await connectDeliveryService(context);
  await ask('delivery.name', () => ({ backup_id, name: text.trim(), by: callerName() }));
  context.output.confirmation(
    { backup_id, name: text.trim() },
    () => `${backup_id} is now named '${plain(text.trim())}'`,
  );
  return exitCodes.ok;
};
