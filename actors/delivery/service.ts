/**
 * The entry point of the delivery server, loaded on first use. It has the handler for each RPC method, the operator's
 * queries and repairs, and the maintenance that runs every minute.
 */

import { timerOf } from '../../machines/delivery.ts';
import { toBase64 } from '../../protocol/bytes.ts';
import { DeliveryError } from '../../protocol/delivery/limits.ts';
import { type DeliveryRecord, deliveriesListedMax, type deliveryVerbs } from '../../protocol/delivery/verbs.ts';
import type { GivenReply, VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import type { HistogramSeries } from '../../runtime/world/world.ts';
import { delay } from '../../timing/waiting.ts';
import { listEvents, recordEvent, trimEvents } from './auditLog.ts';
import { listHolders, registerClient, removeClient } from './clients.ts';
import { deleteAbandonedUploads, handleDeposit, handleSecretRequest, listClientKeys, reseal } from './deposits.ts';
import { refreshLiveDeliveries } from './liveProgress.ts';
import { countOverdue, listEntryOf, overdueMs, requestProofs } from './proofs.ts';
import { advanceReshares, contribute, reshare } from './resharing.ts';
import { reportDelivery, type ServerContext, stateTimeoutMs, transitionDelivery } from './serverContext.ts';
import { createBackup, handleConfirmation, handleStatusQuery, sendShare, sendShares } from './shareTransfer.ts';
import { backUpIfDue, restoreDeliveries } from './storage/backups.ts';
import { runCommand } from './storage/commands.ts';
import { type Delivery, deliveryRecordOf, type Filter } from './storage/records.ts';
import { listExposedSecrets } from './storage/upgrade.ts';

type ServedVerb = Exclude<keyof typeof deliveryVerbs, 'delivery.follow' | 'delivery.ready' | 'delivery.upgrade'>;

export const handlers: {
  readonly [V in ServedVerb]: (
    server: ServerContext,
    request: VerbRequest<V>,
  ) => GivenReply<V> | Promise<GivenReply<V>>;
} = {
  'delivery.register': registerClient,
  'delivery.create': createBackup,
  'delivery.keys': listClientKeys,
  'delivery.deposit': handleDeposit,
  'delivery.reseal': reseal,
  'delivery.request': sendShare,
  'delivery.batch': sendShares,
  'delivery.confirm': handleConfirmation,
  'delivery.status': handleStatusQuery,
  'delivery.contribute': contribute,
  'delivery.reshare': reshare,
  'delivery.secret': handleSecretRequest,
  'delivery.verify': requestProofs,
  'delivery.remove': removeClient,
  'delivery.holders': listHolders,
  'delivery.list': (server, request) => listDeliveries(server, request),
  'delivery.log': ({ tables }, request) => listEvents(tables, request),
  'delivery.name': (server, request) => nameBackup(server, request),
  'delivery.retry': (server, request) => retryDelivery(server, request),
  'delivery.repair': (server, request) => repair(server, request),
  'delivery.restore': restoreDeliveries,
  'delivery.profile': (server) => profile(server),
};

export { openPrimary } from './storage/primary.ts';
export { upgrade } from './storage/upgrade.ts';
export { refreshLiveDeliveries };

// ── Operator requests ──

const listDeliveries = (server: ServerContext, request: VerbRequest<'delivery.list'>): VerbReply<'delivery.list'> => {
  const { approvals, records } = server;
  const { client_id: clientId, id, limit = listLimitDefault } = request;
  const counts = records.counts();
  const recordOf = (delivery: Delivery): DeliveryRecord => listEntryOf(server, delivery);
  const one = id === undefined ? undefined : records.delivery(id);
  if (one !== undefined) {
    const named = records.namesOf([one.backupId]);
    return { counts, deliveries: [recordOf(one)], ...named, history: [...records.history(one)] };
  }
  if (id !== undefined && !records.hasBackup(id))
    throw new DeliveryError('DELIVERY_UNKNOWN', `there is no delivery or backup with ID ${id}`);
  const filter: Filter = { backupId: id, clientId, status: request.status, before: request.before };
  const overdueCutoff = request.overdue ? server.now() - overdueMs : undefined;
  const found = records.list({ ...filter, askedBefore: overdueCutoff }, Math.min(limit, deliveriesListedMax));
  const next = found.length === limit ? found.at(-1)?.number : undefined;
  const about = {
    counts,
    overdue: countOverdue(server),
    deliveries: found.map(recordOf),
    ...records.namesOf(found.map(({ backupId }) => backupId)),
    ...(next === undefined ? {} : { next }),
  };
  if (clientId === undefined) return about;
  const known = records.client(clientId);
  const key = known === undefined ? {} : { public_key: toBase64(known.publicKey) };
  return { ...about, client: { ...key, challenge: approvals.challenge } };
};

const listLimitDefault = 100;

/** @throws DeliveryError unless the delivery has failed */
const retryDelivery = async (
  server: ServerContext,
  { by, delivery_id: deliveryId }: VerbRequest<'delivery.retry'>,
): Promise<DeliveryRecord> => {
  const retried = await server.tables.write((): Delivery => {
    const found = server.records.delivery(deliveryId);
    if (found === undefined) throw new DeliveryError('DELIVERY_UNKNOWN', `there is no delivery ${deliveryId}`);
    recordEvent(server, { did: 'retried', backup_id: found.backupId, client_id: found.clientId, who: by });
    return transitionDelivery(server, found, { type: 'retry.forced' });
  });
  reportDelivery(server, retried);
  return deliveryRecordOf(retried);
};

/** @throws DeliveryError */
const nameBackup = async (server: ServerContext, { backup_id, by, name }: VerbRequest<'delivery.name'>) => {
  const { records, tables } = server;
  if (!records.hasBackup(backup_id)) throw new DeliveryError('BACKUP_UNKNOWN', `there is no backup ${backup_id}`);
  await tables.write(() => {
    records.nameBackup(backup_id, name);
    recordEvent(server, { did: 'named', backup_id, who: by, more: name });
  });
  return { backup_id };
};

// ── Repair ──────────────────────────────────────────────────────────────────

interface TableFault {
  readonly problem: string;
  readonly find: string;
  readonly repair: Parameters<typeof runCommand>[1];
}

const faults: readonly TableFault[] = [
  {
    problem: 'confirmed shares that are still stored',
    find: "SELECT count(*) FROM delivery WHERE status = 'CONFIRMED' AND kept_share IS NOT NULL",
    repair: 'repair.confirmed',
  },
  {
    problem: 'history of deliveries that do not exist',
    find: 'SELECT count(*) FROM history WHERE delivery NOT IN (SELECT number FROM delivery)',
    repair: 'repair.history',
  },
  {
    problem: 'wrong totals',
    find: 'SELECT count(*) FROM tally WHERE count <> (SELECT count(*) FROM delivery WHERE delivery.status = tally.status)',
    repair: 'repair.tally',
  },
];

const repair = async (server: ServerContext, { check = false }: VerbRequest<'delivery.repair'>) => {
  const { tables } = server;
  const found: VerbReply<'delivery.repair'>['found'] = [];
  const damage = await tables.findDamage();
  if (damage !== undefined) found.push({ problem: `the database file is damaged: ${damage}`, count: 1, mended: false });
  for (const { problem, find, repair: repairCommand } of faults) {
    const count = Number(tables.rows(find)[0]?.[0]);
    if (count === 0) continue;
    if (!check) await tables.write(() => runCommand(tables, repairCommand));
    found.push({ problem, count, mended: !check });
  }
  const unreadable = await countUnreadableShares(server);
  if (unreadable > 0) found.push({ problem: 'shares that this node cannot read', count: unreadable, mended: false });
  return { found };
};

const countUnreadableShares = async ({ keys, records, world }: ServerContext): Promise<number> => {
  let count = 0;
  for (let after: number | undefined = 0; after !== undefined; await delay(world.clock, 0)) {
    const shares = records.storedShares(after);
    for (const [, deliveryId, share] of shares) {
      try {
        keys.open(share, deliveryId);
      } catch {
        count += 1;
      }
    }
    after = shares.at(-1)?.[0];
  }
  return count;
};

// ── Profile ─────────────────────────────────────────────────────────────────

const profile = ({ curve, records, tables, world }: ServerContext): VerbReply<'delivery.profile'> => {
  const pages = Number(tables.rows('PRAGMA page_count')[0]?.[0]);
  const pageBytes = Number(tables.rows('PRAGMA page_size')[0]?.[0]);
  const family = world.metrics.families().find(({ name }) => name === 'delivery_work_seconds');
  const series = family?.kind === 'histogram' ? family.series : [];
  const kept = Number(tables.row('SELECT count(*) FROM delivery WHERE kept_share IS NOT NULL')?.[0]);
  return {
    seen: listExposedSecrets({ tables }),
    kept,
    curve: curve.name,
    counts: records.counts(),
    bytes: pages * pageBytes,
    steps: series.map((one) => ({
      step: one.labels.work ?? '',
      count: one.count,
      mean: one.count === 0 ? 0 : one.sum / one.count,
      p99: p99Of(one),
    })),
  };
};

/** Returns the upper bound of the bucket that contains the 99th percentile, or 0 if it is above all buckets. */
const p99Of = ({ buckets, count }: HistogramSeries): number =>
  buckets.find((bucket) => bucket.count >= 0.99 * count)?.le ?? 0;

// ── Maintenance ──

const expireBatchSize = 200;

/** Expires overdue deliveries, rotates the signing key and writes backups. */
export const runMaintenance = async (server: ServerContext): Promise<void> => {
  const { keys, now, world } = server;
  keys.checkLoss();
  if (await keys.renew(now())) world.log.info('delivery_key_replaced');
  await keys.finishDiskKeyRotation();
  for (let expired = expireBatchSize; expired === expireBatchSize; ) expired = await expireBatch(server);
  await server.tables.write(() => deleteAbandonedUploads(server));
  await advanceReshares(server);
  refreshLiveDeliveries(server);
  await trimEvents(server);
  await backUpIfDue(server);
  world.metrics.gauge('delivery_proofs_overdue', countOverdue(server));
  const counts = Object.entries(server.records.counts());
  world.metrics.gauges(
    'deliveries',
    counts.map(([status, value]) => ({ labels: { status }, value })),
  );
};

/** Clears the gauges, because another validator is the primary and reports them. */
export const clearGauges = ({ metrics }: ServerContext['world']): void => {
  metrics.gauges('deliveries', []);
  metrics.gauges('delivery_proofs_overdue', []);
};

const expireBatch = async (server: ServerContext): Promise<number> => {
  const { records, now, tables } = server;
  const failed: Delivery[] = [];
  const count = await tables.write(() => {
    const expiredDeliveries = records.due(now(), expireBatchSize);
    for (const delivery of expiredDeliveries) {
      const timer = timerOf(delivery.status);
      if (timer !== undefined) failed.push(transitionDelivery(server, delivery, timer.event));
      // Older versions deleted the delivery at this point. It is now retained, because it records who holds a share.
      else records.extendExpiry(delivery, now() + stateTimeoutMs(delivery.status));
    }
    return expiredDeliveries.length;
  });
  for (const delivery of failed) reportDelivery(server, delivery);
  return count;
};
