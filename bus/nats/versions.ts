/** The versions of nats-server that Isochron's guarantees depend on. */

/** Older servers can lose data that is replicated on three servers (see storage/jetstream/changeLog.ts). */
export const replicatedVersionMin = [2, 9, 21] as const;

/**
 * Older servers check an account's storage limit only after a message has replaced its predecessor, and then remove it.
 * They also underestimate a message's size when they check `max_bytes`, and then evict the stream's oldest message.
 */
export const limitsVersionMin = [2, 10, 14] as const;

/** After a crash, older servers may serve a recently deleted message again, unless it was also erased. */
export const durableDeletionVersionMin = [2, 10, 0] as const;

/** Older servers ignore `sync_interval: always` for the Raft log, or do not have that setting. */
export const fsyncVersionMin = [2, 10, 23] as const;

/** Older servers cannot read several subjects of one replica in isolation from writes. */
export const provenReadsVersionMin = [2, 12, 0] as const;

export const isAtLeast = (version: string, minimum: readonly number[]): boolean => {
  const parts = version.split('.').map((part) => Number.parseInt(part, 10));
  const firstDifference = minimum.findIndex((part, i) => part !== parts[i]);
  return firstDifference === -1 || (parts[firstDifference] ?? 0) > (minimum[firstDifference] ?? 0);
};
