/**
 * Keyset pagination: a page continues after the position at which the previous one ended, wherever the actor at that
 * position has moved since. The cursor of the order by key is the key itself. In an order by time, it also holds
 * the time, and a checksum that tells it from a key and identifies its order.
 */
import { crc32 } from 'node:zlib';
import type { Order, Position } from './actorTable.ts';

const checksumBytes = 4;
const timeBytes = 8;

const timeOrders = ['oldest', 'newest'] as const;

interface TimeCursor {
  readonly order: (typeof timeOrders)[number];
  readonly position: Position;
}

const cursorChecksumOf = (order: Order, cursor: Buffer): number => crc32(cursor.subarray(checksumBytes), crc32(order));

export const encodeCursor = (order: Order, { key, atMs }: Position): string => {
  if (order === 'key') return key;
  const bytes = Buffer.concat([Buffer.alloc(checksumBytes + timeBytes), Buffer.from(key)]);
  bytes.writeDoubleBE(atMs, checksumBytes);
  bytes.writeUInt32BE(cursorChecksumOf(order, bytes));
  return bytes.toString('base64url');
};

/** Returns undefined for anything but a cursor of an order by time. */
export const decodeTimeCursor = (text: string): TimeCursor | undefined => {
  const bytes = Buffer.from(text, 'base64url');
  const keyStart = checksumBytes + timeBytes;
  if (bytes.length <= keyStart) return undefined;
  const order = timeOrders.find((candidate) => bytes.readUInt32BE() === cursorChecksumOf(candidate, bytes));
  if (order === undefined) return undefined;
  return { order, position: { key: bytes.toString('utf8', keyStart), atMs: bytes.readDoubleBE(checksumBytes) } };
};
