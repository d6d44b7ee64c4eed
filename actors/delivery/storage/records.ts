/**
 * Reads and writes the tables of secret sharing. A secret (backup) is split into shares, each share goes to one holder
 * (client), and a delivery tracks that share until its holder has confirmed it. The disk key is the validators' own key
 * for stored data, and a sealed share is one that is encrypted for its holder.
 */
import type { DeliveryContext, DeliveryStatus } from '../../../machines/delivery.ts';
import type { DeliveryCounts, DeliveryRecord, DeliveryStep } from '../../../protocol/delivery/verbs.ts';
import type { Row, Tables } from '../../../storage/store.ts';
import { runCommand } from './commands.ts';
import { additionalTables } from './schema.ts';

export const hasAllTables = (tables: Tables): boolean =>
  tables.row("SELECT 1 FROM sqlite_schema WHERE name = 'event'") !== undefined;

export const databaseBytes = (tables: Tables): number =>
  Number(tables.rows('PRAGMA page_count')[0]?.[0]) * Number(tables.rows('PRAGMA page_size')[0]?.[0]);

/**
 * Creates the tables that were added after the first schema version.
 * @param generation the administrator generation to assume for old key approvals, whose signatures were not stored
 */
export const createMissingTables = async (tables: Tables, generation = 0): Promise<void> => {
  if (hasAllTables(tables)) return;
  await tables.write(() => {
    for (const sql of additionalTables) tables.change(sql);
    runCommand(tables, 'meta.generation', generation);
  });
};

export interface Delivery {
  /** The row's primary key, which increases with each new delivery. */
  readonly number: number;
  readonly deliveryId: string;
  readonly clientId: string;
  readonly backupId: string;
  /** The one-based index of the share in its backup. */
  readonly share: number;
  readonly status: DeliveryStatus;
  readonly createdAt: number;
  readonly deliveredAt: number | null;
  readonly confirmedAt: number | null;
  readonly retryCount: number;
  readonly lastError: string;
  /**
   * The share, encrypted with the validators' disk key. It is set only for shares that come from version 0.2 or 0.3 or
   * from a resharing, and is cleared when the holder confirms receipt.
   */
  readonly shareUnderDiskKey: Uint8Array | null;
  /**
   * The share, encrypted for its holder. It is cleared when the holder confirms receipt. If the delivery has a
   * `shareUnderDiskKey`, this field is null until the share is sent.
   */
  readonly encryptedShare: Uint8Array | null;
  readonly sealedAt: number | null;
  /**
   * The proof that the client must return. It is null before the share is sent, or if this node does not know the
   * share.
   */
  readonly proof: Uint8Array | null;
}

const columns =
  'number, delivery_id, client_id, backup_id, share, status, created_at, delivered_at, confirmed_at, retry_count, last_error, kept_share, encrypted_share, sealed_at, proof';

const parseDeliveryRow = (row: Row): Delivery => {
  const [number, deliveryId, clientId, backupId, share, status, createdAt, ...remainingColumns] = row;
  const [deliveredAt, confirmedAt, retryCount, lastError, shareUnderDiskKey, encryptedShare, sealedAt, proof] =
    remainingColumns;
  return {
    number,
    deliveryId,
    clientId,
    backupId,
    share,
    status,
    createdAt,
    deliveredAt,
    confirmedAt,
    retryCount,
    lastError,
    shareUnderDiskKey,
    encryptedShare,
    sealedAt,
    proof,
  } as unknown as Delivery;
};

/** Returns the public fields of a delivery. */
export const toDeliveryRecord = (delivery: Delivery): DeliveryRecord => ({
  delivery_id: delivery.deliveryId,
  client_id: delivery.clientId,
  backup_id: delivery.backupId,
  status: delivery.status,
  created_at: delivery.createdAt,
  ...(delivery.deliveredAt === null ? {} : { delivered_at: delivery.deliveredAt }),
  ...(delivery.confirmedAt === null ? {} : { confirmed_at: delivery.confirmedAt }),
  retry_count: delivery.retryCount,
  last_error: delivery.lastError,
});

export interface RegisteredClient {
  readonly clientId: string;
  readonly publicKey: Uint8Array;
  /** Whether an administrator has signed this client's key. */
  readonly isApproved: boolean;
}

export interface KeyApproval {
  readonly clientId: string;
  readonly publicKey: Uint8Array;
  /** The previous key, or an empty array for a new client. */
  readonly previousKey: Uint8Array;
  readonly challenge: Uint8Array;
  readonly signature: Uint8Array;
  /** The administrator's authorisation as JSON, if it is known. */
  readonly adminProof: string | null;
  /** The administrator's public key (`U…`). */
  readonly admin: string;
  /** A number that increases whenever the administrator is replaced. */
  readonly generation: number;
}

type NewDelivery = Pick<Delivery, 'deliveryId' | 'clientId' | 'backupId' | 'share'> & {
  readonly shareUnderDiskKey: Uint8Array;
};

type NewSealedDelivery = Pick<Delivery, 'deliveryId' | 'clientId' | 'backupId' | 'share'> & {
  readonly encryptedShare: Uint8Array;
  readonly sealedAt: number;
};

export interface DeliveryFilter {
  readonly backupId?: string | undefined;
  readonly clientId?: string | undefined;
  readonly status?: DeliveryStatus | undefined;
  /** Selects only deliveries with a lower number. */
  readonly before?: number | undefined;
  /** Selects only deliveries with an unanswered proof request from before this time. */
  readonly proofRequestedBefore?: number | undefined;
}

/** The changes that one statechart transition makes to a row. */
export interface DeliveryChange {
  readonly status: DeliveryStatus;
  readonly context: DeliveryContext;
  /** The time at which the new state expires. */
  readonly dueAt: number;
  /** The sealed share, if this transition sends it. */
  readonly sent?: { readonly encryptedShare: Uint8Array; readonly sealedAt: number; readonly proof: Uint8Array | null };
}

interface StoredShare extends Pick<Delivery, 'number' | 'deliveryId'> {
  /** The share, encrypted with the disk key. */
  readonly ciphertext: Uint8Array;
}

/** A proof request is overdue after this long without a reply, which allows for a holder's two-week holiday. */
export const proofOverdueMs: number = 14 * 86_400_000;

/** The SQL condition for a `proof` row whose request predates a given time and is unanswered. */
export const overdueCondition = 'asked_at <= ? AND coalesce(proven_at, 0) < asked_at';

/** A removed client's row has an empty key. */
const isRemoved = ([publicKey]: Row): boolean => (publicKey as Uint8Array).length === 0;

/**
 * The queries and updates of the delivery tables. Every method that writes must be called inside `tables.write`, unless
 * it says otherwise.
 */
export class DeliveryRecords {
  readonly #tables: Tables;

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  findClient(clientId: string): RegisteredClient | undefined {
    const row = this.#tables.row('SELECT public_key, registered_at FROM client WHERE client_id = ?', clientId);
    if (row === undefined || isRemoved(row)) return undefined;
    return { clientId, publicKey: row[0] as Uint8Array, isApproved: Number(row[1]) >= 0 };
  }

  /** Checks whether a client with this name was removed. */
  wasRemoved(clientId: string): boolean {
    const row = this.#tables.row('SELECT public_key FROM client WHERE client_id = ?', clientId);
    return row !== undefined && isRemoved(row);
  }

  /**
   * Marks a client as removed. Its row is kept with an empty key, so that no one else can register the name and receive
   * its shares.
   */
  removeClient(clientId: string, now: number): void {
    runCommand(this.#tables, 'client.remove', now, clientId);
    runCommand(this.#tables, 'client.unsign', clientId);
  }

  /** Stores an administrator's signature on a client's key. */
  putSignedKey(key: KeyApproval): void {
    const { admin, adminProof, challenge, clientId, generation, publicKey, previousKey, signature } = key;
    const signatureColumns = [challenge, signature, adminProof, admin, generation];
    runCommand(this.#tables, 'client.sign', clientId, publicKey, previousKey, ...signatureColumns);
  }

  /** Returns the generation of the administrator who signed a client's key. */
  signerGeneration(clientId: string): number {
    const sql = `SELECT coalesce((SELECT generation FROM signed_key WHERE client_id = ?),
      (SELECT value FROM meta WHERE name = 'generation'), 0)`;
    return Number(this.#tables.row(sql, clientId)?.[0]);
  }

  /** Returns another client that has the same key, if there is one. */
  findOtherClientWithKey(publicKey: Uint8Array, clientId: string): string | undefined {
    const row = this.#tables.row(
      'SELECT client_id FROM client WHERE public_key = ? AND client_id <> ?',
      publicKey,
      clientId,
    );
    return row && String(row[0]);
  }

  /** Sets the display name of a backup. An empty name removes it. */
  nameBackup(backupId: string, name: string): void {
    if (name === '') runCommand(this.#tables, 'backup.unname', backupId);
    else runCommand(this.#tables, 'backup.name', backupId, name);
  }

  /** Returns the display names of these backups as a reply field, which is omitted if none has a name. */
  displayNames(backupIds: Iterable<string>): { readonly names?: Record<string, string> } {
    const entries = [...new Set(backupIds)].flatMap((id) => {
      const row = this.#tables.row('SELECT name FROM name WHERE backup_id = ?', id);
      return row === undefined ? [] : [[id, String(row[0])] as const];
    });
    return entries.length === 0 ? {} : { names: Object.fromEntries(entries) };
  }

  /**
   * Returns the name under which a key is registered. If there are several, it prefers one that holds a share of the
   * backup.
   */
  findClientIdByKey(publicKey: Uint8Array, backupId: string): string | undefined {
    const holdsShareSql =
      'EXISTS (SELECT 1 FROM delivery WHERE backup_id = ? AND delivery.client_id = client.client_id)';
    const sql = `SELECT client_id FROM client WHERE public_key = ? ORDER BY ${holdsShareSql} DESC LIMIT 1`;
    const row = this.#tables.row(sql, publicKey, backupId);
    return row && String(row[0]);
  }

  /**
   * Stores a client. A negative registration time marks an unapproved key. With this encoding, keys stored before
   * approvals existed stay valid, and copying a row also copies the flag.
   */
  putClient({ clientId, publicKey, isApproved }: RegisteredClient, now: number): void {
    runCommand(this.#tables, 'client.put', clientId, publicKey, isApproved ? now : -now);
  }

  /** Checks whether the administrator's signature for this key is stored. Releases up to 0.3 did not store it. */
  hasKeySignature({ clientId, publicKey }: Pick<RegisteredClient, 'clientId' | 'publicKey'>): boolean {
    const sql = 'SELECT 1 FROM signed_key WHERE client_id = ? AND public_key = ?';
    return this.#tables.row(sql, clientId, publicKey) !== undefined;
  }

  hasBackup(backupId: string): boolean {
    return this.#tables.row('SELECT 1 FROM backup WHERE backup_id = ?', backupId) !== undefined;
  }

  /** Adds a secret that was split into `total` shares, any `threshold` of which recover it. */
  addBackup(backupId: string, threshold: number, total: number, now: number): void {
    runCommand(this.#tables, 'backup.add', backupId, threshold, total, now);
  }

  /** Adds a pending delivery whose share is encrypted with the disk key. It expires at `dueAt`. */
  add({ deliveryId, clientId, backupId, share, shareUnderDiskKey }: NewDelivery, now: number, dueAt: number): void {
    runCommand(this.#tables, 'delivery.add', deliveryId, clientId, backupId, share, now, dueAt, shareUnderDiskKey);
    runCommand(this.#tables, 'delivery.begin', now, deliveryId);
  }

  /** Adds a share that only its client can decrypt. */
  addSealed(
    { deliveryId, clientId, backupId, share, encryptedShare, sealedAt }: NewSealedDelivery,
    now: number,
    dueAt: number,
  ) {
    runCommand(
      this.#tables,
      'delivery.addSealed',
      deliveryId,
      clientId,
      backupId,
      share,
      now,
      dueAt,
      encryptedShare,
      sealedAt,
    );
    runCommand(this.#tables, 'delivery.begin', now, deliveryId);
  }

  /** Replaces a share with the same share sealed for another key. */
  replaceSealedShare({ number }: Delivery, encryptedShare: Uint8Array, sealedAt: number): void {
    runCommand(this.#tables, 'delivery.reseal', encryptedShare, sealedAt, number);
  }

  findDelivery(deliveryId: string): Delivery | undefined {
    const row = this.#tables.row(`SELECT ${columns} FROM delivery WHERE delivery_id = ?`, deliveryId);
    return row && parseDeliveryRow(row);
  }

  findDeliveryForClient(clientId: string, backupId: string): Delivery | undefined {
    const condition = 'backup_id = ? AND client_id = ?';
    const row = this.#tables.row(`SELECT ${columns} FROM delivery WHERE ${condition}`, backupId, clientId);
    return row && parseDeliveryRow(row);
  }

  /** Returns the deliveries whose state has expired, oldest first. */
  listExpired(now: number, limit: number): readonly Delivery[] {
    const sql = `SELECT ${columns} FROM delivery WHERE due_at <= ? ORDER BY due_at LIMIT ?`;
    return this.#tables.rows(sql, now, limit).map(parseDeliveryRow);
  }

  /** Lists the matching deliveries, newest first. SQLite treats the default `limit` of -1 as unlimited. */
  list({ backupId, clientId, status, before, proofRequestedBefore }: DeliveryFilter, limit = -1): readonly Delivery[] {
    const conditions = {
      'backup_id = ?': backupId,
      'client_id = ?': clientId,
      'status = ?': status,
      'number < ?': before,
      [`number IN (SELECT delivery FROM proof WHERE ${overdueCondition})`]: proofRequestedBefore,
    };
    const activeConditions = Object.entries(conditions).filter(
      (entry): entry is [string, string | number] => entry[1] !== undefined,
    );
    const whereClause =
      activeConditions.length === 0 ? '' : `WHERE ${activeConditions.map(([condition]) => condition).join(' AND ')}`;
    const sql = `SELECT ${columns} FROM delivery ${whereClause} ORDER BY number DESC LIMIT ?`;
    return this.#tables.rows(sql, ...activeConditions.map(([, value]) => value), limit).map(parseDeliveryRow);
  }

  /** Moves a delivery to its next state. A confirmed share is deleted, so that only its holder has it. */
  applyTransition({ number }: Delivery, { status, context, dueAt, sent }: DeliveryChange, now: number): void {
    const { retryCount, lastError } = context;
    const step = [status, retryCount, lastError, dueAt] as const;
    if (status === 'CONFIRMED') runCommand(this.#tables, 'delivery.confirm', ...step, now, null, null, number);
    else if (sent === undefined) runCommand(this.#tables, 'delivery.move', ...step, number);
    else {
      const { encryptedShare, sealedAt, proof } = sent;
      runCommand(this.#tables, 'delivery.send', ...step, now, encryptedShare, sealedAt, proof, number);
    }
    const error = status === 'FAILED' ? lastError : '';
    runCommand(this.#tables, 'delivery.step', number, now, status, retryCount, error);
  }

  /** Stores the proof that the holder's later confirmations must match. */
  setProof({ number }: Delivery, proof: Uint8Array): void {
    runCommand(this.#tables, 'delivery.setProof', proof, number);
  }

  /** Extends the expiry of the delivery's current state. */
  extendExpiry({ number }: Delivery, dueAt: number): void {
    runCommand(this.#tables, 'delivery.keep', dueAt, number);
  }

  /** Returns the next batch of the shares that are encrypted with the disk key. Batching keeps the node responsive. */
  listStoredShares(afterNumber = 0): readonly StoredShare[] {
    const sql = `SELECT number, delivery_id, kept_share FROM delivery
      WHERE number > ? AND kept_share IS NOT NULL ORDER BY number LIMIT 200`;
    return this.#tables
      .rows(sql, afterNumber)
      .map(([number, deliveryId, ciphertext]) => ({ number, deliveryId, ciphertext }) as StoredShare);
  }

  /** Calls `rewrite` for every share that is encrypted with the disk key. It opens one transaction per batch itself. */
  async rewriteStoredShares(rewrite: (share: StoredShare) => void): Promise<void> {
    let lastNumber: number | undefined = 0;
    while (lastNumber !== undefined)
      lastNumber = await this.#tables.write((): number | undefined => {
        const shares = this.listStoredShares(lastNumber);
        for (const share of shares) rewrite(share);
        return shares.at(-1)?.number;
      });
  }

  /** Replaces a stored share with its re-encrypted form. */
  updateStoredShare(number: number, shareUnderDiskKey: Uint8Array): void {
    runCommand(this.#tables, 'delivery.keepShare', shareUnderDiskKey, number);
  }

  /** Returns every status that a delivery has had, oldest first. */
  history({ number }: Delivery): readonly DeliveryStep[] {
    const sql = 'SELECT at, status, retry_count, error FROM history WHERE delivery = ? ORDER BY rowid';
    return this.#tables
      .rows(sql, number)
      .map(([at, status, retry_count, error]) => ({ at, status, retry_count, error }) as DeliveryStep);
  }

  /** Returns the number of deliveries in each status. */
  counts(): DeliveryCounts {
    return Object.fromEntries(this.#tables.rows('SELECT status, count FROM tally')) as DeliveryCounts;
  }
}
