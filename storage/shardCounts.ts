/** The shard counts that a definition on NATS can have. */

/** They divide the hash slots evenly, and they are even, so that a record stays in its stream when the count changes. */
export const shardCounts: readonly number[] = [2, 4, 8, 16, 32];

/** Only the events of one shard can share a write. Four shards need about a quarter of the disk flushes that 32 need. */
export const defaultShardCount = 4;
