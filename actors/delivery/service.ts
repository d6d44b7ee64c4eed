/**
 * The entry point of the delivery server, which hands the shares of split secrets (backups) to their holders (clients).
 * It has the handler for each RPC method, the operator's queries, and the maintenance that runs every minute. It is
 * loaded on first use.
 */

import { timerForStatus } from '../../machines/delivery.ts';
import { toBase64 } from '../../protocol/bytes.ts';
import { DeliveryError } from '../../protocol/delivery/limits.ts';
import { type DeliveryRecord, deliveriesPerReplyMax, type deliveryMethods } from '../../protocol/delivery/verbs.ts';
import type { GivenReply, VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import type { HistogramSeries } from '../../runtime/world/world.ts';
import { listEvents, recordEvent, trimEvents } from './auditLog.ts';
import { listHolders, registerClient, removeClient } from './clients.ts';
import { deleteAbandonedUploads, handleDeposit, handleSecretRequest, listClientKeys } from './deposits.ts';
import { refreshLiveDeliveries } from './liveProgress.ts';
import { countOverdueProofs, requestProofs, toListEntry } from './proofs.ts';
import { advanceReshares, contribute, handleReshare } from './resharing.ts';
import { reportDelivery, type ServerContext, stateTimeoutMs, transitionDelivery } from './serverContext.ts';
import { handleConfirmation, handleStatusQuery, sendShare, sendShares } from './shareTransfer.ts';
import { backUpIfDue, restoreDeliveries } from './storage/backups.ts';
import {
  type Delivery,
  type DeliveryFilter,
  databaseBytes,
  proofOverdueMs,
  toDeliveryRecord,
} from './storage/records.ts';
import { repair } from './storage/repair.ts';
import { listExposedSecrets } from './storage/upgrade.ts';
import { countUsableShares } from './usableShares.ts';

type ServedMethod = Exclude<keyof typeof deliveryMethods, 'delivery.follow' | 'delivery.ready' | 'delivery.upgrade'>;

export const handlers: {
  readonly [V in ServedMethod]: (
    server: ServerContext,
    request: VerbRequest<V>,
  ) => GivenReply<V> | Promise<GivenReply<V>>;
} = {
  'delivery.register': registerClient,
  'delivery.keys': listClientKeys,
  'delivery.deposit': handleDeposit,
  'delivery.request': sendShare,
  'delivery.batch': sendShares,
  'delivery.confirm': handleConfirmation,
  'delivery.status': handleStatusQuery,
  'delivery.contribute': contribute,
  'delivery.reshare': handleReshare,
  'delivery.secret': handleSecretRequest,
  'delivery.verify': requestProofs,
  'delivery.remove': removeClient,
  'delivery.holders': listHolders,
  'delivery.list': (server, request) => listDeliveries(server, request),
  'delivery.log': ({ tables }, request) => listEvents(tables, request),
  'delivery.name': (server, request) => nameBackup(server, request),
  'delivery.retry': (server, request) => retryDelivery(server, request),
  'delivery.repair': repair,
  'delivery.restore': restoreDeliveries,
  'delivery.profile': (server) => buildProfile(server),
};

export { BackupEraser } from './storage/backupErasure.ts';
export { openPrimary } from './storage/primary.ts';
export { upgrade } from './storage/upgrade.ts';
export { refreshLiveDeliveries };

// ── Operator requests ──

/**
 * Returns one delivery with its history if `id` names one, and otherwise a page of deliveries. For a single client, the
 * reply adds its key and the challenge that an administrator must sign to approve a key.
 */
const listDeliveries = (server: ServerContext, request: VerbRequest<'delivery.list'>): VerbReply<'delivery.list'> => {
  const { approvals, records } = server;
  const { client_id: clientId, id, limit = listLimitDefault } = request;
  const counts = records.counts();
  const toEntry = (delivery: Delivery): DeliveryRecord => toListEntry(server, delivery);
  const requestedDelivery = id === undefined ? undefined : records.findDelivery(id);
  const usability = request.usability ? countUsableShares(server, requestedDelivery?.backupId ?? id) : undefined;
  if (requestedDelivery !== undefined) {
    const displayNameFields = records.displayNames([requestedDelivery.backupId]);
    return {
      counts,
      ...usability,
      deliveries: [toEntry(requestedDelivery)],
      ...displayNameFields,
      history: [...records.history(requestedDelivery)],
    };
  }
  if (id !== undefined && !records.hasBackup(id))
    throw new DeliveryError('DELIVERY_UNKNOWN', `there is no delivery or backup with ID ${id}`);
  const filter: DeliveryFilter = { backupId: id, clientId, status: request.status, before: request.before };
  const overdueCutoff = request.overdue ? server.now() - proofOverdueMs : undefined;
  const deliveries = records.list(
    { ...filter, proofRequestedBefore: overdueCutoff },
    Math.min(limit, deliveriesPerReplyMax),
  );
  const nextCursor = deliveries.length === limit ? deliveries.at(-1)?.number : undefined;
  const page = {
    counts,
    overdue: countOverdueProofs(server),
    ...usability,
    deliveries: deliveries.map(toEntry),
    ...records.displayNames([
      ...deliveries.map(({ backupId }) => backupId),
      ...(usability?.reshare_due ?? []).map(({ backup_id }) => backup_id),
    ]),
    ...(nextCursor === undefined ? {} : { next: nextCursor }),
  };
  if (clientId === undefined) return page;
  const client = records.findClient(clientId);
  const key = client === undefined ? {} : { public_key: toBase64(client.publicKey) };
  return { ...page, client: { ...key, challenge: approvals.challenge } };
};

const listLimitDefault = 100;

/** @throws DeliveryError unless the delivery has failed */
const retryDelivery = async (
  server: ServerContext,
  { by: operator, delivery_id: deliveryId }: VerbRequest<'delivery.retry'>,
): Promise<DeliveryRecord> => {
  const retriedDelivery = await server.tables.write((): Delivery => {
    const delivery = server.records.findDelivery(deliveryId);
    if (delivery === undefined) throw new DeliveryError('DELIVERY_UNKNOWN', `there is no delivery ${deliveryId}`);
    recordEvent(server, { did: 'retried', backup_id: delivery.backupId, client_id: delivery.clientId, who: operator });
    return transitionDelivery(server, delivery, { type: 'retry.forced' });
  });
  reportDelivery(server, retriedDelivery);
  return toDeliveryRecord(retriedDelivery);
};

/** Sets the display name of a shared secret. Throws `BACKUP_UNKNOWN` for an unknown ID. */
const nameBackup = async (server: ServerContext, { backup_id, by: operator, name }: VerbRequest<'delivery.name'>) => {
  const { records, tables } = server;
  if (!records.hasBackup(backup_id)) throw new DeliveryError('BACKUP_UNKNOWN', `there is no backup ${backup_id}`);
  await tables.write(() => {
    records.nameBackup(backup_id, name);
    recordEvent(server, { did: 'named', backup_id, who: operator, more: name });
  });
  return { backup_id };
};

// ── Profile ─────────────────────────────────────────────────────────────────

/**
 * Reports the database size and request latencies. `seen` lists the secrets that a validator has seen in plaintext, and
 * `kept` counts the shares that are encrypted with the validators' own key.
 */
const buildProfile = ({ curve, records, tables, world }: ServerContext): VerbReply<'delivery.profile'> => {
  const metricFamily = world.metrics.families().find(({ name }) => name === 'delivery_work_seconds');
  const series = metricFamily?.kind === 'histogram' ? metricFamily.series : [];
  const decryptableShareCount = Number(tables.row('SELECT count(*) FROM delivery WHERE kept_share IS NOT NULL')?.[0]);
  return {
    seen: listExposedSecrets({ tables }),
    kept: decryptableShareCount,
    curve: curve.name,
    counts: records.counts(),
    bytes: databaseBytes(tables),
    steps: series.map((histogram) => ({
      step: histogram.labels.work ?? '',
      count: histogram.count,
      mean: histogram.count === 0 ? 0 : histogram.sum / histogram.count,
      p99: estimateP99(histogram),
    })),
  };
};

/** Returns the upper bound of the bucket that contains the 99th percentile, or 0 if it is above all buckets. */
const estimateP99 = ({ buckets, count }: HistogramSeries): number =>
  buckets.find((bucket) => bucket.count >= 0.99 * count)?.le ?? 0;

// ── Maintenance ──

const expireBatchSize = 200;

/** Expires overdue deliveries, rotates the signing key and writes backups. */
export const runMaintenance = async (server: ServerContext): Promise<void> => {
  const { keys, now, world } = server;
  keys.assertNoDataLoss();
  if (await keys.rotateSigningKeyIfDue(now())) world.log.info('delivery_key_replaced');
  await keys.finishDiskKeyRotation();
  let hasMoreExpired = true;
  while (hasMoreExpired) hasMoreExpired = (await expireBatch(server)) === expireBatchSize;
  await server.tables.write(() => deleteAbandonedUploads(server));
  await advanceReshares(server);
  refreshLiveDeliveries(server);
  await trimEvents(server);
  await backUpIfDue(server);
  world.metrics.gauge('delivery_proofs_overdue', countOverdueProofs(server));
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

/** Fails one batch of deliveries whose deadline has passed, and returns the size of the batch. */
const expireBatch = async (server: ServerContext): Promise<number> => {
  const { records, now, tables } = server;
  const failedDeliveries: Delivery[] = [];
  const count = await tables.write(() => {
    const expiredDeliveries = records.listExpired(now(), expireBatchSize);
    for (const delivery of expiredDeliveries) {
      const timer = timerForStatus(delivery.status);
      if (timer !== undefined) failedDeliveries.push(transitionDelivery(server, delivery, timer.event));
      // Version 0.2 scheduled finished deliveries for deletion. Extend the expiry instead, because the row is the
      // record of who holds the share.
      else records.extendExpiry(delivery, now() + stateTimeoutMs(delivery.status));
    }
    return expiredDeliveries.length;
  });
  for (const delivery of failedDeliveries) reportDelivery(server, delivery);
  return count;
};
