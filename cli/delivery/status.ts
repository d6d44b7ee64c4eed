/** `isochron delivery status|holders` show the progress of deliveries and who holds shares. */

import { askVerb } from '../../bus/askVerb.ts';
import { deliveriesPerReplyMax } from '../../protocol/delivery/verbs.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import type { Handler } from '../arguments.ts';
import type { Context } from '../context.ts';
import { exitCodes } from '../exitCodes.ts';
import type { Colour } from '../output.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { formatCount, plain } from '../render/text.ts';
import { dateTimeText } from '../times.ts';
import { connectDeliveryService, type DeliveryConnection } from './connection.ts';
import { formatBackupId, parseBackupId, parseClientName } from './operands.ts';

type Filter = Pick<VerbRequest<'delivery.list'>, 'status' | 'overdue'>;

/** The server-side filters for each `--state`. Their results are concatenated. */
const filters = {
  waiting: [{ status: 'PENDING' }, { status: 'DELIVERED' }],
  failed: [{ status: 'FAILED' }],
  confirmed: [{ status: 'CONFIRMED' }],
  overdue: [{ overdue: true }],
} as const satisfies Readonly<Record<string, readonly Filter[]>>;

const noFilter: readonly Filter[] = [{}];

export const status: Handler<'delivery'> = async (context, args) => {
  const [id] = args.operands;
  const { client, state } = args;
  const selection = {
    ...(id === undefined ? {} : { id: parseBackupId(id, 'a delivery or a backup') }),
    ...(client === undefined ? {} : { client_id: parseClientName(client) }),
  };
  const { ask } = await connectDeliveryService(context);
  const pages: DeliveryPage[] = [];
  for (const filter of state === undefined ? noFilter : filters[state]) {
    let cursor: number | undefined;
    do {
      const paging = {
        ...(cursor === undefined ? {} : { before: cursor }),
        ...(args.all ? { limit: deliveriesPerReplyMax } : {}),
      };
      const page = await ask('delivery.list', () => ({
        ...selection,
        ...filter,
        ...paging,
        usability: pages.length === 0,
      }));
      pages.push(page);
      cursor = args.all ? page.next : undefined;
    } while (cursor !== undefined);
  }
  const lastPage = pages.at(-1);
  const deliveries = pages.flatMap((page) => page.deliveries);
  const isComplete = args.all || pages.every(({ next }) => next === undefined);
  const { output } = context;
  const names = Object.assign({}, ...pages.map((page) => page.names));
  const { reshare_due: resharesDue, usable } = pages[0] ?? {};
  output.result({ ...lastPage, usable, reshare_due: resharesDue, deliveries, names }, () => {
    if (deliveries.length === 0) return 'no deliveries';
    const columns = deliveryColumns(names, resharesDue ?? []);
    const hasProofs = deliveries.some(({ asked_at, proven_at }) => (asked_at ?? proven_at) !== undefined);
    const lines = tableLines(hasProofs ? [...columns, proofColumn] : columns, deliveries, output);
    return [...lines, ...(lastPage?.history ? ['', ...tableLines(historyColumns, lastPage.history, output)] : [])].join(
      '\n',
    );
  });
  if (!isComplete) output.message(`showing the newest ${deliveries.length}; use --all for the full list`);
  if (id === undefined && lastPage !== undefined) output.message(totalsText({ ...lastPage, usable }));
  for (const backup of resharesDue ?? []) output.warn(reshareWarning(backup, names));
  return exitCodes.ok;
};

const totalsText = ({
  counts: { PENDING, DELIVERED, CONFIRMED, FAILED },
  overdue: overdueCount = 0,
  usable,
}: DeliveryPage): string =>
  `total: ${PENDING + DELIVERED} waiting, ${CONFIRMED} confirmed, ${FAILED} failed; ${overdueCount} proofs overdue${usable === undefined ? '' : `; ${formatCount(usable, 'usable share')}`}`;

type ReshareDue = NonNullable<DeliveryPage['reshare_due']>[number];

const lossTexts: Readonly<Record<ReshareDue['lost'][number]['reason'], string>> = {
  removed: 'was removed',
  key_replaced: 'has a new key and has not confirmed the share since',
  proof_overdue: 'has not answered a proof request',
};

const reshareWarning = (backup: ReshareDue, names: Readonly<Record<string, string>>): string => {
  const { backup_id: backupId, lost, threshold, total, usable } = backup;
  const causes = lost.map(({ client_id, reason }) => `${client_id} ${lossTexts[reason]}`).join('; ');
  const advice =
    usable < threshold
      ? 'Too few remain for a reshare: have holders confirm any shares that they still have, or share the secret again'
      : `A reshare is due: isochron delivery reshare ${backupId} --threshold ${threshold} --to <holders>`;
  return `backup ${formatBackupId(backupId, names)} has ${usable} of ${total} shares usable, and needs ${threshold} (${causes}). ${advice}`;
};

const isUnusable = ({ backup_id, client_id, status }: ListedDelivery, resharesDue: readonly ReshareDue[]): boolean =>
  status === 'CONFIRMED' &&
  resharesDue.some(
    (backup) => backup.backup_id === backup_id && backup.lost.some((share) => share.client_id === client_id),
  );

type DeliveryPage = VerbReply<'delivery.list'>;
type ListedDelivery = DeliveryPage['deliveries'][number];

const colours: Readonly<Record<ListedDelivery['status'], Colour | undefined>> = {
  PENDING: undefined,
  DELIVERED: 'yellow',
  CONFIRMED: 'green',
  FAILED: 'red',
};

/** Returns the columns. The NAME column appears only if a backup has a name. */
const deliveryColumns = (
  names: Readonly<Record<string, string>>,
  resharesDue: readonly ReshareDue[],
): readonly TableColumn<ListedDelivery>[] => [
  { title: 'DELIVERY', text: ({ delivery_id }) => delivery_id },
  { title: 'CLIENT', text: ({ client_id }) => client_id },
  { title: 'BACKUP', text: ({ backup_id }) => backup_id, minWidth: 8, dropPriority: 2 },
  ...(Object.keys(names).length === 0
    ? []
    : [{ title: 'NAME', text: ({ backup_id }: ListedDelivery) => plain(names[backup_id] ?? '-'), minWidth: 8 }]),
  {
    title: 'STATE',
    text: (delivery) => {
      if (delivery.is_replaced) return 'REPLACED';
      return isUnusable(delivery, resharesDue) ? 'UNUSABLE' : delivery.status;
    },
    colour: (delivery) => {
      if (delivery.is_replaced) return undefined;
      return isUnusable(delivery, resharesDue) ? 'red' : colours[delivery.status];
    },
  },
  { title: 'RETRIES', text: ({ retry_count }) => String(retry_count), align: 'right' },
  {
    title: 'SINCE',
    text: ({ confirmed_at, delivered_at, created_at }) => dateTimeText(confirmed_at ?? delivered_at ?? created_at),
    dropPriority: 1,
  },
  { title: 'LAST ERROR', text: ({ last_error }) => plain(last_error) || '-', minWidth: 10, shrinksFirst: true },
];

const isProofPending = ({ asked_at, proven_at = 0 }: ListedDelivery): boolean =>
  asked_at !== undefined && proven_at < asked_at;

/** Shows when a holder was asked to prove, or last proved, that they still have their share. */
const proofColumn: TableColumn<ListedDelivery> = {
  title: 'PROOF',
  text: (delivery) => {
    if (isProofPending(delivery)) return `requested ${dateTimeText(delivery.asked_at ?? 0)}`;
    return delivery.proven_at === undefined ? '-' : `received ${dateTimeText(delivery.proven_at)}`;
  },
  colour: (delivery) => (isProofPending(delivery) ? 'yellow' : undefined),
};

type DeliveryHistoryEntry = NonNullable<DeliveryPage['history']>[number];

const historyColumns: readonly TableColumn<DeliveryHistoryEntry>[] = [
  { title: 'TIME', text: ({ at }) => dateTimeText(at) },
  { title: 'STATE', text: ({ status }) => status, colour: ({ status }) => colours[status] },
  { title: 'ATTEMPT', text: ({ retry_count }) => String(retry_count + 1), align: 'right' },
  { title: 'ERROR', text: ({ error }) => plain(error) || '-' },
];

// ── Holders ─────────────────────────────────────────────────────────────────

export const showHolders: Handler<'delivery'> = async (context) => {
  const holders = await fetchAllHolders(await connectDeliveryService(context));
  const { output } = context;
  output.result({ holders }, () =>
    holders.length === 0 ? 'no holders' : tableLines(holderColumns, holders, output).join('\n'),
  );
  return exitCodes.ok;
};

type Holder = VerbReply<'delivery.holders'>['holders'][number];

const fetchAllHolders = async ({ ask }: Pick<DeliveryConnection, 'ask'>): Promise<readonly Holder[]> => {
  const holders: Holder[] = [];
  for (let cursor: string | undefined = ''; cursor !== undefined; ) {
    const paging = cursor === '' ? {} : { after: cursor };
    const page: VerbReply<'delivery.holders'> = await ask('delivery.holders', () => paging);
    holders.push(...page.holders);
    cursor = page.next;
  }
  return holders;
};

/** Returns the holders who receive no new shares because a former administrator signed their keys. */
export const holdersToConfirm = async (context: Context): Promise<readonly string[]> => {
  const connection = await connectDeliveryService(context);
  const { bus, names } = connection;
  const hasDeliveries = async (name: string): Promise<boolean> =>
    (await askVerb(bus, name, 'actor.snapshot', { id: `${name}/deliveries` })).value !== 'idle';
  // Skip the query if secret sharing is not in use, because it would make the validators create their databases.
  const hasDeliveriesResults = await Promise.allSettled(names.map(hasDeliveries));
  if (hasDeliveriesResults.every((result) => result.status === 'fulfilled' && !result.value)) return [];
  return (await fetchAllHolders(connection)).filter((holder) => holder.is_former).map((holder) => holder.client_id);
};

/** Checks whether release 0.3 or earlier has approved a holder's key, without storing the administrator's signature. */
export const hasUnverifiableHolders = async (context: Context): Promise<boolean> => {
  const connection = await connectDeliveryService(context);
  for (const { client_id: name } of await fetchAllHolders(connection)) {
    const { clients } = await connection.ask('delivery.keys', () => ({ clients: [name] }));
    if (clients.some(({ approved, signed }) => approved && signed === undefined)) return true;
  }
  return false;
};

const keyStatusLabels: Readonly<Record<Holder['state'], string>> = {
  approved: 'signed by an administrator',
  registered: 'registered by an operator, not signed',
  removed: 'removed',
};

const holderColumns: readonly TableColumn<Holder>[] = [
  { title: 'CLIENT', text: ({ client_id }) => client_id },
  {
    title: 'KEY',
    text: ({ is_former, state }) => (is_former ? 'signed by a former administrator' : keyStatusLabels[state]),
    colour: ({ state }) => (state === 'approved' ? undefined : 'yellow'),
  },
  { title: 'SINCE', text: ({ since }) => dateTimeText(since) },
  { title: 'SHARES', text: ({ held: shareCount }) => String(shareCount), align: 'right' },
  { title: 'WAITING', text: ({ waiting: waitingCount }) => String(waitingCount), align: 'right' },
  {
    title: 'OVERDUE',
    text: ({ overdue: overdueCount }) => String(overdueCount),
    colour: ({ overdue: overdueCount }) => (overdueCount > 0 ? 'red' : undefined),
    align: 'right',
  },
  { title: 'LAST SEEN', text: ({ seen_at }) => (seen_at === undefined ? 'never' : dateTimeText(seen_at)) },
];
