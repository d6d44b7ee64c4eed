/**
 * A validator's request handlers for handing out the shares of a split secret, which the code calls a backup. Each
 * share belongs to one holder (`client`), who fetches it (`sendShare`) and then proves that it could decrypt it
 * (`handleConfirmation`). A delivery is the database row that tracks one share through these steps.
 *
 * Shares are normally sealed (encrypted) for their holders before they are stored. Two kinds are sealed only when they
 * are sent: those stored by releases 0.2 and 0.3, and those from a resharing, which gives a secret to new holders.
 */
import { fromBase64, toBase64 } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { isValidProof } from '../../protocol/delivery/dealing.ts';
import { verifyShareEvidence } from '../../protocol/delivery/holderSet.ts';
import { DeliveryError, sealAlgorithm } from '../../protocol/delivery/limits.ts';
import { commitmentAt, isSubShareBundle } from '../../protocol/delivery/reshare.ts';
import { confirmationProof, replySigningInput, type ShareContext, sealShare } from '../../protocol/delivery/seal.ts';
import type {
  BatchReply,
  BatchRequest,
  Confirmation,
  ConfirmationReply,
  DeliveryRecord,
  ShareReply,
  ShareRequest,
  StatusQuery,
} from '../../protocol/delivery/verbs.ts';
import { readSealedShare, readSealMetadata, type SealMetadata, systemKeyFields } from './deposits.ts';
import { recordProof } from './proofs.ts';
import {
  advanceReshares,
  createReshareInvitation,
  findOpenReshareId,
  readResharableSecret,
  retirementReason,
} from './resharing.ts';
import {
  assertNotSignedByFormerAdmin,
  reportDelivery,
  type ServerContext,
  transitionDelivery,
} from './serverContext.ts';
import { runCommand } from './storage/commands.ts';
import { type Delivery, type RegisteredClient, toDeliveryRecord } from './storage/records.ts';

// ── Sending a share ──

/** Authenticates a client's request and replies with its sealed share. Throws a `DeliveryError` if it is refused. */
export const sendShare = async (server: ServerContext, request: ShareRequest): Promise<ShareReply> => {
  const publicKey = fromBase64(request.client_public_key);
  const verifySignature = (): RegisteredClient =>
    server.requestVerifier.authenticate('request', request, [request.backup_id, publicKey], publicKey);
  const client = authenticate(server, verifySignature, publicKey, request.backup_id);
  const { delivery, isNew, reply } = await server.tables.write(() =>
    sealAndSign(server, client, request.backup_id, request.nonce),
  );
  if (isNew) reportDelivery(server, delivery);
  else server.world.log.info('delivery_repeated', { deliveryId: delivery.deliveryId, clientId: client.clientId });
  return reply;
};

/**
 * Authenticates a client. If the client's key is registered under another name, the error includes that name and the
 * cluster ID, so that the client can sign its request again.
 * @throws DeliveryError
 */
const authenticate = (
  { records, world }: ServerContext,
  verifySignature: () => RegisteredClient,
  publicKey: Uint8Array,
  backupId: string,
): RegisteredClient => {
  try {
    return verifySignature();
  } catch (error) {
    const isUnknown = error instanceof DeliveryError && error.code === 'CLIENT_UNKNOWN';
    const name = isUnknown ? records.findClientIdByKey(publicKey, backupId) : undefined;
    if (name === undefined) throw error;
    const details = { client_id: name, cluster: world.identity.cluster };
    throw new DeliveryError('CLIENT_UNKNOWN', `this key is registered as '${name}'`, details);
  }
};

/**
 * Size at which no more shares are added to a reply. It leaves enough headroom for the last share and base64 encoding
 * to fit in a NATS message.
 */
const batchBytesMax = 600_000;

/**
 * Sends several shares in one transaction, each as if it had been requested separately.
 * @throws DeliveryError for the whole request
 */
export const sendShares = async (server: ServerContext, request: BatchRequest): Promise<BatchReply> => {
  const publicKey = fromBase64(request.client_public_key);
  const verifySignature = (): RegisteredClient =>
    server.requestVerifier.authenticate('batch', request, [publicKey, ...request.backup_ids], publicKey);
  const client = authenticate(server, verifySignature, publicKey, request.backup_ids[0] ?? '');
  let replyBytesSoFar = 0;
  const sendNext = (backupId: string): ReturnType<typeof sealAndSign> => {
    if (replyBytesSoFar > batchBytesMax)
      throw new DeliveryError('BATCH_FULL', 'the share did not fit in the reply; request it again');
    const transfer = sealAndSign(server, client, backupId, request.nonce);
    replyBytesSoFar += transfer.delivery.encryptedShare?.length ?? 0;
    return transfer;
  };
  const results = await Promise.allSettled(
    request.backup_ids.map((backupId) => server.tables.write(() => sendNext(backupId))),
  );
  const shares: BatchReply['shares'] = [];
  const refusals: BatchReply['refused'] = [];
  for (const [index, result] of results.entries()) {
    const backup_id = request.backup_ids[index] ?? '';
    if (result.status === 'fulfilled') {
      if (result.value.isNew) reportDelivery(server, result.value.delivery);
      shares.push({ ...(await result.value.reply), backup_id });
    } else if (result.reason instanceof DeliveryError) {
      const { code, message } = result.reason;
      refusals.push({ backup_id, code, message });
    } else throw result.reason;
  }
  return { shares, refused: refusals };
};

/**
 * Seals a share inside the transaction that stores it. To save time, the reply is signed while the disk write is in
 * progress, and is sent once both have finished. All replies of a transaction are signed in one batch, which avoids
 * waking a thread for each.
 */
const sealAndSign = (server: ServerContext, client: RegisteredClient, backupId: string, nonce: string) => {
  const transfer = prepareShareForClient(server, client, backupId);
  const reply = Promise.resolve().then(() => signReply(server, transfer.delivery, nonce));
  // This promise is dropped if the transaction or another reply fails, so its rejection must not count as unhandled.
  reply.catch(() => undefined);
  return { ...transfer, reply };
};

/**
 * Seals a client's share. A client that missed the reply gets the same bytes again. If the delivery has failed, the
 * request starts a new attempt. `isNew` is true if the delivery changed its state.
 */
const prepareShareForClient = (
  server: ServerContext,
  client: RegisteredClient,
  backupId: string,
): { delivery: Delivery; isNew: boolean } => {
  const storedDelivery = server.records.findDeliveryForClient(client.clientId, backupId);
  if (storedDelivery === undefined) {
    // The ID may be that of a resharing, whose invitation a holder fetches in the same way as a share.
    const delivery = createReshareInvitation(server, client, backupId);
    if (delivery === undefined) throw unknownDeliveryError(server, client, backupId);
    return { delivery, isNew: false };
  }
  if (storedDelivery.status === 'DELIVERED') return { delivery: storedDelivery, isNew: false };
  if (storedDelivery.status === 'CONFIRMED') {
    const reshareId = findOpenReshareId(server, backupId);
    throw new DeliveryError(
      'WRONG_STATE',
      `'${client.clientId}' has confirmed this share, so the server no longer has it`,
      { status: 'CONFIRMED', delivery_id: storedDelivery.deliveryId, ...(reshareId && { reshare_id: reshareId }) },
    );
  }
  assertNotSignedByFormerAdmin(server, client);
  const attempt =
    storedDelivery.status === 'FAILED'
      ? transitionDelivery(server, storedDelivery, { type: 'retry.requested' })
      : storedDelivery;
  return {
    delivery: transitionDelivery(server, attempt, { type: 'share.requested' }, sealForClient(server, attempt, client)),
    isNew: true,
  };
};

const unknownDeliveryError = (
  server: ServerContext,
  { clientId }: RegisteredClient,
  backupId: string,
): DeliveryError => {
  const retiredReason = retirementReason(server, backupId);
  if (retiredReason !== undefined) return new DeliveryError('WRONG_STATE', retiredReason);
  return server.records.hasBackup(backupId)
    ? new DeliveryError('DELIVERY_UNKNOWN', `'${clientId}' holds no share of backup ${backupId}`)
    : new DeliveryError('BACKUP_UNKNOWN', `there is no backup ${backupId}`);
};

/** Returns the share encrypted for its holder. If this node can read the share, it also returns the expected proof. */
const sealForClient = (server: ServerContext, delivery: Delivery, { publicKey }: RegisteredClient) => {
  const { curve, keys, world } = server;
  const presealedShare = readSealedShare(server, delivery, publicKey);
  if (presealedShare !== undefined) return presealedShare;
  const { deliveryId, shareUnderDiskKey } = delivery;
  const plaintext = keys.decrypt(shareUnderDiskKey ?? new Uint8Array(), deliveryId);
  const sealedAt = server.now();
  const context = toShareContext({ ...delivery, sealedAt });
  const encryptedShare = sealShare(curve, publicKey, plaintext, context, (length) => world.random.bytes(length));
  // The server cannot compute the confirmation proof after a resharing, because only the holder can decrypt the
  // sub-shares that make up the new share.
  const proof = isSubShareBundle(plaintext) ? null : confirmationProof(plaintext, deliveryId);
  return { encryptedShare, sealedAt, proof };
};

/** Builds the reply that carries a sealed share. The signature covers the request's `nonce`. */
const signReply = async (server: ServerContext, delivery: Delivery, nonce: string): Promise<ShareReply> => {
  const { keys, world } = server;
  const { encryptedShare, deliveryId, share: shareIndex } = delivery;
  const ciphertext = encryptedShare ?? new Uint8Array();
  const context = toShareContext(delivery);
  // `proof` certifies the signing key, and `signAside` signs without blocking this thread.
  const { publicKey, untilMs, proof, signAside } = keys.signingKey;
  const signature = await signAside(replySigningInput(world.identity.cluster, context, nonce, ciphertext));
  return {
    delivery_id: deliveryId,
    encrypted_share: toBase64(ciphertext),
    signature: toBase64(signature),
    timestamp: context.timestamp,
    share: shareIndex,
    server_key: toBase64(publicKey),
    server_key_until: untilMs,
    server_key_proof: toBase64(proof),
    algorithm: sealAlgorithm,
    ...systemKeyFields(server, delivery),
  };
};

const toShareContext = ({ deliveryId, clientId, backupId, share, sealedAt }: Delivery): ShareContext => ({
  deliveryId,
  clientId,
  backupId,
  share,
  timestamp: sealedAt ?? 0,
});

// ── Confirmations ──

/** Checks a client's proof that it has read its share, and marks the delivery as confirmed or failed. */
export const handleConfirmation = async (
  server: ServerContext,
  confirmation: Confirmation,
): Promise<ConfirmationReply> => {
  const { delivery_id: deliveryId, received_successfully: isReceived, reason = '' } = confirmation;
  const proof = fromBase64(confirmation.proof ?? '');
  const signedValues = [deliveryId, Uint8Array.of(isReceived ? 1 : 0), proof, reason];
  const client = server.requestVerifier.authenticate('confirm', confirmation, signedValues);
  const { delivery, isNew } = await server.tables.write(() => applyConfirmation(server, client, confirmation, proof));
  if (isNew) reportDelivery(server, delivery);
  // A share without a stored proof may come from a resharing, which ends once all new holders have confirmed.
  if (isNew && delivery.proof === null) await advanceReshares(server);
  if (delivery.status === 'CONFIRMED') return { confirmed: true, message: isNew ? 'confirmed' : 'confirmed before' };
  if (isReceived)
    throw new DeliveryError('PROOF_INVALID', 'the proof does not match the share; request the share again');
  return { confirmed: false, message: 'the delivery has failed; request the share again' };
};

/** Stores the outcome of a confirmation. `isNew` is true if the delivery changed its state. */
const applyConfirmation = (
  server: ServerContext,
  client: RegisteredClient,
  { delivery_id: deliveryId, received_successfully: isReceived, reason = '', evidence }: Confirmation,
  proof: Uint8Array,
): { delivery: Delivery; isNew: boolean } => {
  const storedDelivery = requireClientDelivery(server, client, deliveryId);
  const sealMetadata = readSealMetadata(server.tables, deliveryId);
  const isProven = verifyPossession(server, storedDelivery, sealMetadata, { proof, evidence });
  // A repeated confirmation only refreshes the proof. The client lost the first reply, or was asked for a new proof.
  if (storedDelivery.status === 'CONFIRMED' && isProven) {
    recordProof(server, storedDelivery);
    return { delivery: storedDelivery, isNew: false };
  }
  if (storedDelivery.status === 'CONFIRMED' && isReceived)
    throw new DeliveryError('WRONG_STATE', `this share differs from the one that '${client.clientId}' confirmed`);
  const delivery = transitionDelivery(server, storedDelivery, toConfirmationEvent(isReceived, isProven, reason));
  if (sealMetadata === undefined && storedDelivery.proof === null && isProven)
    server.records.setProof(storedDelivery, proof);
  return { delivery, isNew: true };
};

/**
 * Checks that the holder has the share. For a share that was stored sealed, the proof is checked against the digest in
 * `sealMetadata`. The holder of a reshared share sends `evidence` instead, a proof that it knows the share's value.
 * Valid evidence is recorded.
 */
const verifyPossession = (
  server: ServerContext,
  delivery: Delivery,
  sealMetadata: SealMetadata | undefined,
  { proof, evidence }: { readonly proof: Uint8Array; readonly evidence: string | undefined },
): boolean => {
  if (sealMetadata !== undefined) return isValidProof(sealMetadata.digest, proof);
  if (evidence === undefined) return isExpectedProof(delivery, proof);
  const isValid = isValidEvidence(server, delivery, evidence);
  if (isValid) runCommand(server.tables, 'evidence.put', delivery.number, server.now());
  return isValid;
};

/** Verifies the evidence against the secret's public commitments, from which each share's public value follows. */
const isValidEvidence = (
  { tables }: ServerContext,
  { backupId, deliveryId, share: shareIndex }: Delivery,
  evidence: string,
): boolean => {
  const commitments = readResharableSecret(tables, backupId)?.points;
  if (commitments === undefined) return false;
  return verifyShareEvidence(commitmentAt(commitments, shareIndex), deliveryId, fromBase64(evidence));
};

/** After a resharing, the server has no proof to compare with, so only evidence can confirm the share. */
const isExpectedProof = ({ proof: expectedProof }: Delivery, proof: Uint8Array): boolean =>
  expectedProof !== null && equalBytes(expectedProof, proof);

const toConfirmationEvent = (isReceived: boolean, isProven: boolean, reason: string) => {
  if (!isReceived) return { type: 'share.rejected', reason: reason || 'the client could not read it' } as const;
  if (isProven) return { type: 'share.proven' } as const;
  return { type: 'share.rejected', reason: 'the client sent a wrong proof' } as const;
};

/** Returns the status of one of the requesting client's deliveries. */
export const handleStatusQuery = async (server: ServerContext, query: StatusQuery): Promise<DeliveryRecord> => {
  const client = server.requestVerifier.authenticate('status', query, [query.delivery_id]);
  // Reading inside a write transaction ensures that the reply contains only durable data.
  return server.tables.write(() => toDeliveryRecord(requireClientDelivery(server, client, query.delivery_id)));
};

/** Returns a delivery. Throws `DELIVERY_UNKNOWN` unless it belongs to this client. */
const requireClientDelivery = (
  { records }: ServerContext,
  { clientId }: RegisteredClient,
  deliveryId: string,
): Delivery => {
  const delivery = records.findDelivery(deliveryId);
  if (delivery?.clientId === clientId) return delivery;
  throw new DeliveryError('DELIVERY_UNKNOWN', `'${clientId}' has no delivery ${deliveryId}`);
};
