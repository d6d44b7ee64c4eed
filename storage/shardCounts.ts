/**
 * The numbers of shards over which one kind of keyed actor can be spread on NATS. Each key hashes to one of 32 slots.
 */

/**
 * The allowed shard counts. Each divides the 32 hash slots evenly. Each is also even, because a shard's parity selects
 * its stream, and a record must stay in its stream when the count changes.
 */
export const shardCounts: readonly number[] = [2, 4, 8, 16, 32];

/**
 * The default is low because commits are batched per shard. With 4 shards, the server flushes about a quarter as often
 * as with 32.
 */
export const defaultShardCount = 4;
