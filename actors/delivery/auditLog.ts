/**
 * The audit log of secret sharing: who did what, when, and for whom. It is stored next to the deliveries and retained
 * for years. It contains no secrets, a restore never removes entries from it, and `isochron delivery log` can read it
 * even while the cluster is stopped.
 */
import { type DeliveryEvent, deliveriesPerReplyMax } from '../../protocol/delivery/verbs.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import type { Tables } from '../../storage/store.ts';
import { runCommand } from './storage/commands.ts';

/**
 * An audit event to record. `did` is the action, `who` is the user or holder who took it, and `more` has the details.
 */
type NewEvent = Pick<DeliveryEvent, 'did'> & { readonly [F in keyof DeliveryEvent]?: DeliveryEvent[F] | undefined };

/**
 * Appends an event. Call it inside `tables.write`. The same action on the same client and secret within one millisecond
 * is recorded once.
 */
export const recordEvent = (
  { now, tables }: { readonly now: () => number; readonly tables: Tables },
  event: NewEvent,
): void => {
  const { backup_id = '', client_id = '', did: action, more: details = '', who: user = 'unknown' } = event;
  runCommand(tables, 'event.add', now(), action, client_id, backup_id, user, details.slice(0, eventDetailCharsMax));
};

const eventDetailCharsMax = 1_000;

/** Lists the events after the cursor `after`, oldest first. An empty client or backup ID matches every event. */
export const listEvents = (
  tables: Pick<Tables, 'rows'>,
  { after, client_id = '', backup_id = '', limit = deliveriesPerReplyMax }: VerbRequest<'delivery.log'>,
): VerbReply<'delivery.log'> => {
  const sql = `SELECT at, did, client_id, backup_id, who, more FROM event
    WHERE (at, did, client_id, backup_id) > (?, ?, ?, ?) AND ? IN ('', client_id) AND ? IN ('', backup_id)
    ORDER BY at, did, client_id, backup_id LIMIT ?`;
  const {
    at: afterMs = 0,
    did: afterAction = '',
    client_id: afterClientId = '',
    backup_id: afterBackupId = '',
  } = after ?? {};
  const events = tables
    .rows(
      sql,
      afterMs,
      afterAction,
      afterClientId,
      afterBackupId,
      client_id,
      backup_id,
      Math.min(limit, deliveriesPerReplyMax),
    )
    .map(
      ([at, did, client_id, backup_id, who, more]) => ({ at, did, client_id, backup_id, who, more }) as DeliveryEvent,
    );
  return { events };
};

/**
 * Maximum number of events retained (less than 100 MB in total). Holders generate many events automatically, so their
 * events have a separate limit and cannot displace those of operators.
 */
const retentionLimits = { holders: 200_000, operators: 100_000 };

/** Deletes the oldest events that exceed the limits. */
export const trimEvents = async (
  { tables }: { readonly tables: Tables },
  { holders, operators }: typeof retentionLimits = retentionLimits,
): Promise<void> => {
  const findCutoffMs = (sql: string, count: number): number => Number(tables.row(sql, count)?.[0] ?? 0);
  const holderEventsSql = 'SELECT at FROM event WHERE who = client_id ORDER BY at DESC LIMIT 1 OFFSET ?';
  const operatorEventsSql = 'SELECT at FROM event WHERE who <> client_id ORDER BY at DESC LIMIT 1 OFFSET ?';
  const holderCutoffMs = findCutoffMs(holderEventsSql, holders);
  const operatorCutoffMs = findCutoffMs(operatorEventsSql, operators);
  if (holderCutoffMs + operatorCutoffMs === 0) return;
  await tables.write(() => {
    runCommand(tables, 'event.trimHolders', holderCutoffMs);
    runCommand(tables, 'event.trimPeople', operatorCutoffMs);
  });
};
