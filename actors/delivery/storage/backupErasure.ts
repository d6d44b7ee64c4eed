/**
 * Erases from a validator's backup files the shares that its database has deleted. Each file is rewritten rather than
 * removed, because it must still restore the shares that are pending.
 */
import { errorText } from '../../../protocol/errors.ts';
import { type BurstLog, createBurstLog } from '../../../runtime/observability/log/logBurst.ts';
import type { Backups } from '../../../storage/sqlite/backups.ts';
import type { Tables } from '../../../storage/store.ts';
import { delay } from '../../../timing/waiting.ts';
import type { NodeActorWorld } from '../../world.ts';
import type { ReadWriteLock } from '../readWriteLock.ts';
import { listBackupNames } from './backups.ts';
import { eraseDeletedShares } from './deletedShares.ts';
import { erasureDebounceMs, erasureIntervalMsPerByte } from './erasure.ts';
import { createMissingTables, databaseBytes, hasAllTables } from './records.ts';
import { deliverySchema, deliveryTablesName } from './schema.ts';

const warningIntervalMs = 3_600_000;

/** The result changes whenever a share is deleted, and with every restore. */
const deletionsSql = `SELECT (SELECT count FROM tally WHERE status = 'CONFIRMED'), (SELECT count(*) FROM retired),
  (SELECT group_concat(reshare_id) FROM reshare), (SELECT max(at) FROM event WHERE did = 'restored')`;

export class BackupEraser {
  readonly #world: NodeActorWorld;
  readonly #lock: ReadWriteLock;
  readonly #warnings: BurstLog;
  /** For each backup, the result of `deletionsSql` when it was last checked. */
  readonly #checkedAt = new Map<string, string>();
  #isDue = false;
  #isRunning = false;

  constructor(world: NodeActorWorld, lock: ReadWriteLock) {
    this.#world = world;
    this.#lock = lock;
    this.#warnings = createBurstLog(world.log, world.clock, warningIntervalMs);
  }

  /** Call this whenever the database or the backups may have changed. A failed erasure is retried at the next call. */
  schedule(): void {
    const { backups } = this.#world;
    this.#isDue = true;
    if (!this.#isRunning && backups !== undefined) void this.#run(backups);
  }

  async #run(backups: Backups): Promise<void> {
    this.#isRunning = true;
    while (this.#isDue) {
      await delay(this.#world.clock, erasureDebounceMs);
      this.#isDue = false;
      await this.#eraseAll(backups).catch((error: unknown) => this.#warn(error));
    }
    this.#isRunning = false;
  }

  async #eraseAll(backups: Backups): Promise<void> {
    const names = listBackupNames(this.#world);
    const tables = names.length === 0 ? undefined : this.#world.openTables?.(deliveryTablesName, deliverySchema);
    if (tables === undefined || !hasAllTables(tables)) return;
    const deletions = JSON.stringify(tables.row(deletionsSql));
    const dueNames = names.filter((name) => this.#checkedAt.get(name) !== deletions);
    for (const name of dueNames)
      try {
        // The lock keeps out a restore, which uses the same scratch file.
        await this.#lock.withReadLock(() => this.#erase(backups, name, tables));
        this.#checkedAt.set(name, deletions);
      } catch (error) {
        this.#warn(error);
      }
    if (dueNames.length > 0) await delay(this.#world.clock, databaseBytes(tables) * erasureIntervalMsPerByte);
  }

  async #erase(backups: Backups, name: string, tables: Tables): Promise<void> {
    const copy = await backups.open(name, deliverySchema);
    try {
      await createMissingTables(copy);
      // A backup that was removed in the meantime must not reappear.
      if (!(await eraseDeletedShares(tables, copy)) || !backups.names().includes(name)) return;
      await backups.write(name, copy.copy());
      this.#world.log.info('delivery_backup_erased', { name });
    } finally {
      copy.close();
    }
  }

  #warn(error: unknown): void {
    this.#warnings.warn('delivery_backup_not_erased', { reason: errorText(error) });
  }
}
