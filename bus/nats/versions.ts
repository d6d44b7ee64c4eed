/** The versions of nats-server that Isochron's guarantees depend on. */

/**
 * The oldest nats-server that is safe for three replicas. Older versions can lose replicated data
 * (storage/jetstream/changeLog.ts).
 */
export const safeReplicationVersionMin = [2, 9, 21] as const;

/**
 * The oldest nats-server that enforces storage limits without losing data. Older versions check an account's limit only
 * after a message has replaced its predecessor, and then remove the new message. They also underestimate a message's
 * size when they check `max_bytes`, and then evict the stream's oldest message.
 */
export const safeStorageLimitsVersionMin = [2, 10, 14] as const;

/**
 * The oldest nats-server whose deletions survive a crash. Older versions may serve a deleted message again, unless it
 * was also erased.
 */
export const durableDeletionVersionMin = [2, 10, 0] as const;

/** The oldest nats-server that honours `sync_interval: always` for the Raft log. */
export const fsyncVersionMin = [2, 10, 23] as const;

/** The oldest nats-server that can read several subjects from one replica as a snapshot, isolated from writes. */
export const snapshotReadsVersionMin = [2, 12, 0] as const;

/** Checks whether a server honours `sync_interval: always`. A server without a cluster has no Raft log. */
export const supportsFsync = (version: string, isClustered: boolean): boolean =>
  isAtLeast(version, isClustered ? fsyncVersionMin : [2, 10]);

export const isAtLeast = (version: string, minimum: readonly number[]): boolean => {
  const parts = version.split('.').map((part) => Number.parseInt(part, 10));
  const firstDifference = minimum.findIndex((part, i) => part !== parts[i]);
  return firstDifference === -1 || (parts[firstDifference] ?? 0) > (minimum[firstDifference] ?? 0);
};
