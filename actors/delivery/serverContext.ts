/**
 * What all request handlers of the delivery server have in common: its tables, keys and checks, and the single function
 * that moves a delivery to its next state. A delivery tracks one share of a split secret until its holder (`client`)
 * has confirmed it. This file is loaded on the first request, because most nodes never deliver anything.
 */
import { applyDeliveryEvent, type DeliveryStatus, type ShareEvent, timerForStatus } from '../../machines/delivery.ts';
import { toHex } from '../../protocol/bytes.ts';
import { type Curve, openCurve } from '../../protocol/delivery/curve.ts';
import { DeliveryError, ShareError } from '../../protocol/delivery/limits.ts';
import { requiresSealedSecrets } from '../../protocol/membership/signedParameters.ts';
import type { Tables } from '../../storage/store.ts';
import { clusterNow, membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { ApprovalVerifier } from './approvals.ts';
import { recordEvent } from './auditLog.ts';
import { ServerKeys } from './keys.ts';
import { updateLiveDelivery } from './liveProgress.ts';
import { RequestVerifier } from './signers.ts';
import {
  createMissingTables,
  type Delivery,
  type DeliveryChange,
  DeliveryRecords,
  type RegisteredClient,
} from './storage/records.ts';

const dayMs = 86_400_000;
/** Finished deliveries never expire, because they record who holds a share and who has not fetched one. */
const neverExpiresMs = 365_000 * dayMs;

/** Returns how long a delivery may stay in a state. */
export const stateTimeoutMs = (status: DeliveryStatus): number => timerForStatus(status)?.delayMs ?? neverExpiresMs;

export interface ServerContext {
  readonly world: NodeActorWorld;
  readonly tables: Tables;
  readonly records: DeliveryRecords;
  readonly keys: ServerKeys;
  readonly requestVerifier: RequestVerifier;
  readonly approvals: ApprovalVerifier;
  readonly curve: Curve;
  /** Returns the time in whole milliseconds, the form in which it is stored and signed. */
  now(): number;
}

/** Returns a random ID for a delivery or a resharing. */
export const newId = ({ world }: ServerContext): string => toHex(world.random.bytes(16));

/** Loads the keys and builds the context on an open database. Throws a `StoreError` if the database fails. */
export const openServerContext = async (world: NodeActorWorld, tables: Tables): Promise<ServerContext> => {
  const { clock, identity, log, metrics } = world;
  // A validator without a clock battery boots in 1970, but holders sign with the real time.
  const now = (): number => Math.floor(Math.max(clock.now(), clusterNow(world)));
  const approvals = new ApprovalVerifier(world);
  await createMissingTables(tables, approvals.generation);
  const records = new DeliveryRecords(tables);
  const keys = await ServerKeys.open(world, tables, now());
  const curve = openCurve();
  const requestVerifier = new RequestVerifier({
    cluster: identity.cluster,
    curve,
    clock: { now, elapsed: () => clock.elapsed() },
    findClient: (clientId) => records.findClient(clientId),
  });
  metrics.gauge('delivery_curve_native', curve.name === 'native' ? 1 : 0);
  log.info('delivery_opened', { curve: curve.name });
  return { world, tables, records, keys, requestVerifier, approvals, curve, now };
};

/** Whether the signed membership forbids unsigned holder keys. */
export const requiresSealing = ({ world }: ServerContext): boolean =>
  requiresSealedSecrets(world.facts.get(membersFact)?.settings);

/**
 * Validates a list of recipients.
 * @throws ShareError, DeliveryError if a name is repeated or unknown or, with `requireApproval`, if any key is unsigned
 */
export const validateRecipients = (
  server: ServerContext,
  recipients: readonly string[],
  { requireApproval }: { readonly requireApproval: boolean },
): void => {
  const duplicateName = recipients.find((name, index) => recipients.indexOf(name) < index);
  if (duplicateName !== undefined) throw new ShareError('to', `client '${duplicateName}' is listed twice`);
  const clients = recipients.map((name) => server.records.findClient(name));
  const unknownNames = recipients.filter((_, index) => clients[index] === undefined);
  if (unknownNames.length > 0)
    throw new DeliveryError('CLIENT_UNKNOWN', `register these clients first: ${unknownNames.join(', ')}`, {
      clients: unknownNames,
    });
  assertDistinctKeys(clients);
  for (const client of clients) if (client !== undefined) assertNotSignedByFormerAdmin(server, client);
  const unapprovedNames = recipients.filter((_, index) => clients[index]?.isApproved === false);
  if (requireApproval && unapprovedNames.length > 0) {
    const names = unapprovedNames.join(', ');
    const reason = `no administrator has signed the key of ${names}; register them again on the machine that has keys/admin.nk`;
    throw new DeliveryError('APPROVAL_NEEDED', reason, { clients: unapprovedNames });
  }
};

/** Rejects two clients with the same key, because its owner could decrypt both shares. */
const assertDistinctKeys = (clients: readonly (RegisteredClient | undefined)[]): void => {
  const clientIdByKey = new Map<string, string>();
  for (const { clientId, publicKey } of clients.filter((client) => client !== undefined)) {
    const key = toHex(publicKey);
    const keyOwner = clientIdByKey.get(key);
    if (keyOwner !== undefined)
      throw new ShareError('to', `${keyOwner} and ${clientId} have the same key: one of them must generate a new key`);
    clientIdByKey.set(key, clientId);
  }
};

/**
 * Checks whether a client's key was approved by an administrator who has since been replaced. That administrator is no
 * longer trusted, so the current one must approve the key again.
 */
export const isSignedByFormerAdmin = (
  { approvals, records }: ServerContext,
  { clientId, isApproved }: RegisteredClient,
): boolean => isApproved && records.signerGeneration(clientId) < approvals.generation;

/**
 * @throws DeliveryError if the client's key must be confirmed by the current administrator before it gets new shares
 */
export const assertNotSignedByFormerAdmin = (server: ServerContext, client: RegisteredClient): void => {
  if (!isSignedByFormerAdmin(server, client)) return;
  const { clientId } = client;
  const reason = `the key for ${clientId} was signed by a former administrator; confirm it with: isochron delivery register ${clientId}`;
  throw new DeliveryError('APPROVAL_NEEDED', reason, { clients: [clientId] });
};

/**
 * Applies an event to a delivery, and records it in the audit log. Call it inside `tables.write`.
 * @param sent the encrypted share, if this event sends it to its holder
 * @throws DeliveryError if its state does not accept the event
 */
export const transitionDelivery = (
  server: ServerContext,
  delivery: Delivery,
  event: ShareEvent,
  sent?: DeliveryChange['sent'],
): Delivery => {
  const { status, retryCount, lastError } = delivery;
  const nextState = applyDeliveryEvent(status, { retryCount, lastError }, event);
  if (nextState.value === status) throw new DeliveryError('WRONG_STATE', rejectionText(delivery, event), { status });
  const now = server.now();
  const { context, value: newStatus } = nextState;
  server.records.applyTransition(
    delivery,
    { status: newStatus, context, dueAt: now + stateTimeoutMs(newStatus), ...(sent && { sent }) },
    now,
  );
  const action = auditActionNames[newStatus];
  const { backupId: backup_id, clientId } = delivery;
  if (action !== undefined)
    recordEvent(server, {
      did: action,
      backup_id,
      client_id: clientId,
      who: clientId,
      more: newStatus === 'FAILED' ? context.lastError : '',
    });
  return { ...delivery, status: newStatus, ...context, ...(sent && { ...sent, deliveredAt: now }) };
};

const rejectionText = ({ deliveryId, retryCount, status }: Delivery, { type }: ShareEvent): string =>
  type === 'retry.requested'
    ? `the delivery has failed ${retryCount + 1} times; an operator can restart it: isochron delivery retry ${deliveryId}`
    : `delivery ${deliveryId} is ${status}`;

/** The action names in the audit log. */
const auditActionNames: Partial<Record<DeliveryStatus, string>> = {
  DELIVERED: 'delivered',
  CONFIRMED: 'confirmed',
  FAILED: 'failed',
};

/** Reports a delivery's new state to the log and metrics. Call it after the transaction has committed. */
export const reportDelivery = (server: ServerContext, delivery: Delivery): void => {
  const { world, now } = server;
  updateLiveDelivery(server, delivery);
  const { deliveryId, clientId, status, retryCount, lastError, deliveredAt } = delivery;
  const durationMs = deliveredAt === null ? undefined : now() - deliveredAt;
  world.metrics.count('delivery_steps_total', { status });
  if (status === 'DELIVERED' && retryCount > 0) world.metrics.count('delivery_retries_total');
  if (status === 'CONFIRMED' && durationMs !== undefined)
    world.metrics.histogram('delivery_duration_seconds').observe(durationMs / 1_000);
  const fields = { deliveryId, clientId, status, durationMs };
  if (status === 'FAILED') world.log.warn('delivery', { ...fields, error: lastError });
  else world.log.info('delivery', fields);
};
