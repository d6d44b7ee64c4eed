/**
 * SQLite discards the error of an automatic checkpoint, so the write-ahead log just grows until the disk is full. This
 * monitor notices that growth, and repeats the checkpoint to get the error.
 */
import { realpathSync, statSync } from 'node:fs';
import type Database from 'libsql';
import { queryValues, toStoreError } from './database.ts';

/** Twice the size at which SQLite checkpoints. Only a large transaction makes a healthy log grow beyond it. */
const suspiciousLogBytes = 8_000_000;
const transactionsPerCheck = 16;

/** Returns a function to call between two transactions. Each series of failures is reported once. */
export const monitorCheckpoints = (
  file: string,
  db: Database.Database,
  onFailure: (error: unknown) => void,
): (() => void) => {
  if (file === ':memory:') return () => {};
  const logFile = `${realpathSync(file)}-wal`;
  let transactionCount = 0;
  let previousBytes = 0;
  let isReported = false;
  return () => {
    if (++transactionCount % transactionsPerCheck !== 0) return;
    const bytes = statSync(logFile, { throwIfNoEntry: false })?.size ?? 0;
    const isGrowing = bytes > Math.max(previousBytes, suspiciousLogBytes);
    previousBytes = bytes;
    isReported &&= isGrowing;
    if (!isGrowing || isReported) return;
    try {
      queryValues(db, 'PRAGMA wal_checkpoint(PASSIVE)');
    } catch (error) {
      isReported = true;
      onFailure(toStoreError(file, error));
    }
  };
};
