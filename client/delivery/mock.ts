/**
 * An in-memory delivery server for testing applications that hold shares (docs/delivery.md). Keys, sealing and server
 * signatures are real. Client signatures are not verified, and nothing is persisted.
 */
import { fromBase64, toBase64, toHex } from '../../protocol/bytes.ts';
import { createSigner, equalBytes } from '../../protocol/crypto.ts';
import { openCurve } from '../../protocol/delivery/curve.ts';
import { DeliveryError, type DeliveryRefusal, deliveryRetriesMax, type Share } from '../../protocol/delivery/limits.ts';
import {
  confirmationProof,
  replySigningInput,
  type ShareContext,
  sealShare,
  serverKeySigningInput,
} from '../../protocol/delivery/seal.ts';
import { splitSecret } from '../../protocol/delivery/share.ts';
import type {
  BatchReply,
  BatchRequest,
  Confirmation,
  DeliveryRecord,
  ShareReply,
  ShareRequest,
} from '../../protocol/delivery/verbs.ts';
import { nkeyOf } from '../../protocol/identity/identity.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { delay } from '../../timing/waiting.ts';
import { DeliveryClient, type DeliveryClientOptions } from './client.ts';
import type { DeliveryKey } from './key.ts';
import { type CallLimits, type DeliveryTransport, ServerUnreachableError } from './transport.ts';

export interface MockDeliveryOptions {
  /** The secret to split. */
  readonly secret: Uint8Array;
  /** The number of shares needed to recover the secret. */
  readonly threshold: number;
  /** The names of the holders, each of which gets one share. */
  readonly clients: readonly string[];
}

/**
 * A failure to inject. `unreachable`: no server replies. `answerLost`: the request is processed but the reply is lost.
 * `slow`: like `answerLost`, but only after the client's timeout. `damagedShare`: the share is corrupted in transit.
 * Any other value is the error code to return.
 */
export type MockFailure = 'unreachable' | 'answerLost' | 'slow' | 'damagedShare' | DeliveryRefusal;

interface HolderState {
  readonly key: DeliveryKey;
  readonly share: Share;
  record: DeliveryRecord;
  /** The last sealed share, which is returned again for repeated requests until it is confirmed. */
  lastSealedShare?: { readonly sealed: Uint8Array; readonly timestamp: number };
}

const cluster = 'mock';
const dayMs = 86_400_000;
const random = createRandom();
const clock = createClock();
/** Returns the current time in whole milliseconds, as signed timestamps require. */
const now = (): number => Math.floor(clock.now());

export class MockDeliveryServer {
  /** The ID of the server's only backup. */
  readonly backupId: string;
  /** A transport that calls this server in memory. */
  readonly transport: DeliveryTransport = {
    request: (request, limits) => this.#respond(limits, (isDamaged) => this.#request(request, isDamaged)),
    requestBatch: (request, limits) => this.#respond(limits, (isDamaged) => this.#requestBatch(request, isDamaged)),
    confirm: (confirmation, limits) => this.#respond(limits, () => this.#confirm(confirmation)),
    status: ({ client_id, delivery_id }, limits) =>
      this.#respond(limits, () => this.#getHolderOfDelivery(client_id, delivery_id).record),
    close: async () => undefined,
  };
  readonly #signer: ReturnType<typeof createSigner>;
  readonly #clients: ReadonlyMap<string, HolderState>;
  #injectedFailures: MockFailure[] = [];

  private constructor(seed: Uint8Array, backupId: string, clients: ReadonlyMap<string, HolderState>) {
    this.#signer = createSigner(seed);
    this.backupId = backupId;
    this.#clients = clients;
  }

  /** Splits the secret, and returns a server with a key and a pending delivery for each holder. */
  static async start({ secret, threshold, clients }: MockDeliveryOptions): Promise<MockDeliveryServer> {
    const seed = random.bytes(32);
    const validators = [nkeyOf(seed).publicKey];
    const shares = await splitSecret(secret, clients.length, threshold, (length) => random.bytes(length));
    const holders = shares.map((share, index): readonly [string, HolderState] => {
      const clientId = clients[index] ?? '';
      const ids = { delivery_id: toHex(random.bytes(16)), client_id: clientId, backup_id: share.backupId };
      const record = { ...ids, status: 'PENDING', created_at: now(), retry_count: 0, last_error: '' } as const;
      return [clientId, { key: { clientId, cluster, secret: random.bytes(32), validators }, share, record }];
    });
    return new MockDeliveryServer(seed, shares[0]?.backupId ?? '', new Map(holders));
  }

  /** Creates a client with its key. It accepts the same options as a real client. */
  client(clientId: string, options: Partial<DeliveryClientOptions> = {}): DeliveryClient {
    return new DeliveryClient({ key: this.#getHolder(clientId).key, transport: this.transport, ...options });
  }

  /** Makes the next calls fail in the given ways, in order. */
  failNext(...failures: readonly MockFailure[]): void {
    this.#injectedFailures.push(...failures);
  }

  /** Returns the current record of a holder's delivery. */
  recordOf(clientId: string): DeliveryRecord {
    return this.#getHolder(clientId).record;
  }

  #getHolder(clientId: string): HolderState {
    const holder = this.#clients.get(clientId);
    if (holder === undefined) throw new DeliveryError('CLIENT_UNKNOWN', `no client is registered as '${clientId}'`);
    return holder;
  }

  #getHolderOfDelivery(clientId: string, deliveryId: string): HolderState {
    const holder = this.#getHolder(clientId);
    if (holder.record.delivery_id === deliveryId) return holder;
    throw new DeliveryError('DELIVERY_UNKNOWN', `'${clientId}' has no delivery ${deliveryId}`);
  }

  /** Runs a request, applying the next injected failure if there is one. */
  async #respond<T>({ signal, timeoutMs }: CallLimits, handleRequest: (isDamaged: boolean) => T): Promise<T> {
    const failure = this.#injectedFailures.shift();
    if (failure === undefined || failure === 'damagedShare') return handleRequest(failure !== undefined);
    if (failure === 'answerLost' || failure === 'slow') handleRequest(false);
    if (failure === 'slow') await delay(clock, timeoutMs, signal);
    if (failure === 'unreachable' || failure === 'answerLost' || failure === 'slow')
      throw new ServerUnreachableError('mock:', new Error(`injected failure: ${failure}`));
    throw new DeliveryError(failure, `injected failure: ${failure}`);
  }

  #requestBatch({ backup_ids, ...request }: BatchRequest, isDamaged: boolean): BatchReply {
    const reply: BatchReply = { shares: [], refused: [] };
    for (const backup_id of backup_ids) {
      try {
        reply.shares.push({ ...this.#request({ ...request, backup_id }, isDamaged), backup_id });
      } catch (error) {
        if (!(error instanceof DeliveryError) || error.code === 'CLIENT_UNKNOWN') throw error;
        reply.refused.push({ backup_id, code: error.code, message: error.message });
      }
    }
    return reply;
  }

  #request({ client_id: clientId, backup_id, nonce }: ShareRequest, isDamaged: boolean): ShareReply {
    const holder = this.#getHolder(clientId);
    if (backup_id !== this.backupId) throw new DeliveryError('BACKUP_UNKNOWN', `there is no backup ${backup_id}`);
    const { timestamp, sealed } =
      holder.record.status === 'DELIVERED' && holder.lastSealedShare ? holder.lastSealedShare : sealForDelivery(holder);
    const replyCiphertext = sealed.slice();
    if (isDamaged) replyCiphertext[replyCiphertext.length - 1] = (replyCiphertext.at(-1) ?? 0) ^ 1;
    const { publicKey, sign } = this.#signer;
    const keyExpiryMs = timestamp + dayMs;
    return {
      delivery_id: holder.record.delivery_id,
      encrypted_share: toBase64(replyCiphertext),
      signature: toBase64(sign(replySigningInput(cluster, toShareContext(holder, timestamp), nonce, replyCiphertext))),
      timestamp,
      share: holder.share.index,
      server_key: toBase64(publicKey),
      server_key_until: keyExpiryMs,
      server_key_proof: toBase64(sign(serverKeySigningInput(cluster, publicKey, keyExpiryMs))),
    };
  }

  #confirm({ client_id, delivery_id, received_successfully, proof = '', reason = '' }: Confirmation) {
    const holder = this.#getHolderOfDelivery(client_id, delivery_id);
    const { record, share } = holder;
    const isProven =
      received_successfully && equalBytes(fromBase64(proof), confirmationProof(share.bytes, delivery_id));
    if (record.status === 'CONFIRMED' && isProven) return { confirmed: true, message: 'confirmed before' };
    if (record.status !== 'DELIVERED') throw wrongStateError(`delivery ${delivery_id} is ${record.status}`, record);
    if (isProven) {
      holder.record = { ...record, status: 'CONFIRMED', confirmed_at: now() };
      return { confirmed: true, message: 'confirmed' };
    }
    const error = received_successfully ? 'the client sent a wrong proof' : reason || 'the client could not read it';
    holder.record = { ...record, status: 'FAILED', last_error: error };
    if (received_successfully)
      throw new DeliveryError('PROOF_INVALID', 'the proof does not match the share; request the share again');
    return { confirmed: false, message: 'the delivery has failed; request the share again' };
  }
}

const wrongStateError = (message: string, { delivery_id, status }: DeliveryRecord): DeliveryError =>
  new DeliveryError('WRONG_STATE', message, { status, ...(status === 'CONFIRMED' ? { delivery_id } : {}) });

/**
 * Seals the share for a new delivery attempt.
 * @throws DeliveryError
 */
const sealForDelivery = (holder: HolderState): NonNullable<HolderState['lastSealedShare']> => {
  const { key, record, share } = holder;
  const { client_id, retry_count, status } = record;
  if (status === 'CONFIRMED')
    throw wrongStateError(`'${client_id}' has confirmed this share, so the server no longer has it`, record);
  if (status === 'FAILED' && retry_count >= deliveryRetriesMax)
    throw wrongStateError(`the delivery has failed ${retry_count + 1} times`, record);
  const timestamp = now();
  holder.record = {
    ...record,
    status: 'DELIVERED',
    delivered_at: timestamp,
    retry_count: retry_count + (status === 'FAILED' ? 1 : 0),
  };
  const curve = openCurve();
  const randomBytes = (length: number): Uint8Array => random.bytes(length);
  const sealed = sealShare(
    curve,
    curve.publicKey(key.secret),
    share.bytes,
    toShareContext(holder, timestamp),
    randomBytes,
  );
  holder.lastSealedShare = { sealed, timestamp };
  return holder.lastSealedShare;
};

const toShareContext = ({ record, share }: HolderState, timestamp: number): ShareContext => ({
  deliveryId: record.delivery_id,
  clientId: record.client_id,
  backupId: share.backupId,
  share: share.index,
  timestamp,
});
