/**
 * Stores a validator's fleet: the enrolled devices, which can get keys without being cluster members. Each record has
 * the device's key-exchange public key (`kexKey`), the link secret that this validator computed from it, and the
 * enrolment time. Other validators compute their own secrets from the public key (`sharedFleet.ts`).
 *
 * Stored format: the entries `fleet.<shard>` and `fleetKeys.<shard>` hold the records of up to 1,024 devices. The first
 * entry holds each MAC and link secret. The second is `{of, keys}`, with each enrolment time and public key, where `of`
 * is the CRC-32 of the first entry. Version 0.1 did not write `fleetKeys`. If it is missing or `of` does not match, the
 * public keys are recovered from the secrets. A slot is a record's index across all shards.
 */
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { removedDeviceKey } from '../../protocol/identity/verbs.ts';
import { memo } from '../../runtime/world/memory.ts';
import { crcOf } from '../../storage/entries.ts';
import type { StoreValue } from '../../storage/store.ts';
import type { NodeActorWorld } from '../world.ts';

export interface EnrolledDevice {
  /** The device's 6-byte MAC address. */
  readonly mac: Uint8Array;
  /** The 32-byte X25519 shared secret with the device's key, or a provisioned secret. */
  readonly linkSecret: Uint8Array;
  /** The device's 32-byte public key. For a device enrolled by version 0.1, it is undefined until it is recovered. */
  readonly kexKey?: Uint8Array | undefined;
  /** Enrolment time in cluster time (Unix ms). If a device was enrolled with two keys, the later enrolment wins. */
  readonly enrolledAtMs?: number;
}

type StoreWorld = Pick<NodeActorWorld, 'store' | 'memory'>;

/** Maximum number of devices in one store entry (39 KB). Versions up to 0.6 fill their shards. */
const devicesPerShard = 1_024;
/** Number of devices in a new shard. It is small, because every change writes the whole shard again. */
const devicesPerNewShard = 24;
const macBytes = 6;
const keyBytes = 32;
/** Size of a record: MAC and secret in `fleet.<shard>`, or time and public key in `fleetKeys.<shard>`. */
const recordBytes = 38;
const secretsPrefix = 'fleet.';
const keysPrefix = 'fleetKeys.';

interface Fleet {
  /** The records of MAC address and link secret, as one byte array per store entry. */
  readonly shards: Uint8Array[];
  /** Enrolment times and public keys, at the same positions as in `shards`. */
  readonly keys: Uint8Array[];
  /** The index of each record, keyed by MAC in hex. */
  readonly slots: Map<string, number>;
  /** Store entries that could not be read. */
  readonly corruptEntries: string[];
  /** The number of devices that were not removed. */
  count: number;
  /** The hash buckets with which validators compare their fleets. They are computed on first use. */
  buckets?: FleetBuckets | undefined;
}

/** Returns the index of a record's shard, and its position in that shard. */
const locateSlot = (slot: number) => ({ index: Math.floor(slot / devicesPerShard), position: slot % devicesPerShard });

const recordAt = (shard: Uint8Array | undefined, position: number): Uint8Array =>
  shard?.subarray(position * recordBytes, (position + 1) * recordBytes) ?? new Uint8Array();

const recordMac = (record: Uint8Array): Uint8Array => record.subarray(0, macBytes);

const listMacs = (shard: Uint8Array): readonly string[] =>
  Array.from({ length: shard.length / recordBytes }, (_, position) => toHex(recordMac(recordAt(shard, position))));

const fleet = memo('fleet', ({ store }: Pick<NodeActorWorld, 'store'>): Fleet => {
  const loadedFleet: Fleet = { shards: [], keys: [], slots: new Map(), corruptEntries: [], count: 0 };
  for (const key of store.keys(secretsPrefix)) {
    const index = Number(key.slice(secretsPrefix.length));
    const storedValue = store.get(key);
    const isIntact = storedValue instanceof Uint8Array && storedValue.length % recordBytes === 0;
    if (!isIntact) loadedFleet.corruptEntries.push(key);
    // Copy into a plain array: a store may return a Buffer, whose `slice` would share memory instead of copying.
    const shard = isIntact ? new Uint8Array(storedValue) : new Uint8Array();
    loadedFleet.shards[index] = shard;
    loadedFleet.keys[index] = publicKeysForShard(shard, store.get(`${keysPrefix}${index}`));
    for (const [position, mac] of listMacs(shard).entries())
      loadedFleet.slots.set(mac, index * devicesPerShard + position);
  }
  for (const slot of loadedFleet.slots.values()) if (!isRemovedAt(loadedFleet, slot)) loadedFleet.count++;
  return loadedFleet;
});

/**
 * Returns the stored public keys of a shard's devices, or zeros (unknown) if the keys are out of date. That happens
 * after a rollback to version 0.1, which updates the shard without updating its public keys.
 */
const publicKeysForShard = (shard: Uint8Array, storedValue: StoreValue | undefined): Uint8Array => {
  const { of: shardCrc, keys } = (storedValue ?? {}) as { readonly of?: StoreValue; readonly keys?: StoreValue };
  const matchesShard = shardCrc === crcOf(shard) && keys instanceof Uint8Array && keys.length === shard.length;
  return matchesShard ? new Uint8Array(keys) : new Uint8Array(shard.length);
};

/** Lists corrupt fleet entries. Their devices are unknown until another validator or an operator enrols them again. */
export const corruptFleetEntries = (world: StoreWorld): readonly string[] => fleet.of(world).corruptEntries;

const removedKeyBytes = fromHex(removedDeviceKey);

/** Checks whether a record is the tombstone of a removed device. It is retained so that the removal is replicated. */
export const isRemoved = ({ kexKey }: Pick<EnrolledDevice, 'kexKey'>): boolean =>
  kexKey !== undefined && kexKey[0] === removedKeyBytes[0] && equalBytes(kexKey, removedKeyBytes);

const isRemovedAt = ({ keys }: Fleet, slot: number): boolean => {
  const { index, position } = locateSlot(slot);
  return isRemoved({ kexKey: recordAt(keys[index], position).subarray(macBytes) });
};

/** Yields the MACs of all enrolled devices in hex. */
export function* enrolledMacs(world: StoreWorld): Generator<string> {
  const currentFleet = fleet.of(world);
  for (const [mac, slot] of currentFleet.slots) if (!isRemovedAt(currentFleet, slot)) yield mac;
}

export const countEnrolled = (world: StoreWorld): number => fleet.of(world).count;

export const findEnrolled = (world: StoreWorld, mac: string): EnrolledDevice | undefined => {
  const { slots: slotsByMac } = fleet.of(world);
  const slot = slotsByMac.get(mac);
  return slot === undefined ? undefined : readDevice(world, slot);
};

const readDevice = (world: StoreWorld, slot: number): EnrolledDevice => {
  const { shards, keys } = fleet.of(world);
  const { index, position } = locateSlot(slot);
  const record = recordAt(shards[index], position);
  const keyRecord = recordAt(keys[index], position);
  const kexKey = keyRecord.subarray(macBytes);
  const hasPublicKey = kexKey.some((byte) => byte !== 0);
  return {
    mac: recordMac(record),
    linkSecret: record.subarray(macBytes),
    ...(hasPublicKey ? { kexKey } : {}),
    enrolledAtMs: Buffer.from(keyRecord.buffer, keyRecord.byteOffset, macBytes).readUIntBE(0, macBytes),
  };
};

/**
 * Enrols devices or replaces their records. All changes are durable when it returns.
 * @throws StoreError
 */
export const enrol = (world: StoreWorld, devices: readonly EnrolledDevice[]): void => {
  const currentFleet = fleet.of(world);
  const { shards, keys, slots: slotsByMac } = currentFleet;
  const changedShards = new Map<number, { readonly shard: Uint8Array; readonly keys: Uint8Array }>();
  const newSlots = new Map<string, number>();
  let nextFreeSlot =
    shards.length === 0 ? 0 : (shards.length - 1) * devicesPerShard + (shards.at(-1)?.length ?? 0) / recordBytes;
  const allocateSlot = (): number => {
    const { index, position } = locateSlot(nextFreeSlot);
    if (position >= devicesPerNewShard) nextFreeSlot = (index + 1) * devicesPerShard;
    return nextFreeSlot++;
  };
  for (const device of devices) {
    const macHex = toHex(device.mac);
    const slot = slotsByMac.get(macHex) ?? newSlots.get(macHex) ?? allocateSlot();
    const { index, position } = locateSlot(slot);
    const oldShard = changedShards.get(index) ?? { shard: shards[index]?.slice(), keys: keys[index]?.slice() };
    const newShard = { shard: ensureCapacity(oldShard.shard, position), keys: ensureCapacity(oldShard.keys, position) };
    writeDeviceRecord(newShard, position, device);
    changedShards.set(index, newShard);
    newSlots.set(macHex, slot);
  }
  world.store.putAll(
    Object.fromEntries(
      [...changedShards].flatMap(([index, { shard, keys }]): [string, StoreValue][] => [
        [`${secretsPrefix}${index}`, shard],
        [`${keysPrefix}${index}`, { of: crcOf(shard), keys }],
      ]),
    ),
  );
  for (const [macHex, slot] of newSlots) if (slotsByMac.has(macHex)) tally(currentFleet, slot, -1);
  for (const [index, { shard, keys: publicKeys }] of changedShards) {
    shards[index] = shard;
    keys[index] = publicKeys;
  }
  for (const [macHex, slot] of newSlots) {
    slotsByMac.set(macHex, slot);
    tally(currentFleet, slot, 1);
  }
};

/** Adds a record to the device count and the bucket checksums, or subtracts it. */
const tally = (currentFleet: Fleet, slot: number, sign: 1 | -1): void => {
  if (!isRemovedAt(currentFleet, slot)) currentFleet.count += sign;
  if (currentFleet.buckets !== undefined) tallyBucket(currentFleet, currentFleet.buckets, slot, sign);
};

const writeDeviceRecord = (
  target: { readonly shard: Uint8Array; readonly keys: Uint8Array },
  position: number,
  { mac, linkSecret, kexKey = new Uint8Array(keyBytes), enrolledAtMs = 0 }: EnrolledDevice,
): void => {
  const offset = position * recordBytes;
  target.shard.set(mac, offset);
  target.shard.set(linkSecret, offset + macBytes);
  Buffer.from(target.keys.buffer, target.keys.byteOffset + offset, macBytes).writeUIntBE(
    Math.floor(enrolledAtMs),
    0,
    macBytes,
  );
  target.keys.set(kexKey, offset + macBytes);
};

const ensureCapacity = (shard: Uint8Array = new Uint8Array(), position: number): Uint8Array => {
  if (shard.length >= (position + 1) * recordBytes) return shard;
  const largerShard = new Uint8Array((position + 1) * recordBytes);
  largerShard.set(shard);
  return largerShard;
};

// ── Anti-entropy between validators ──

/** Number of hash buckets. With 100,000 devices, each bucket has about 400. */
const bucketCount = 256;

interface FleetBuckets {
  /** An order-independent checksum of the MACs and keys in each bucket. */
  readonly sums: Uint32Array;
  /** The record indexes in each bucket. */
  readonly slots: readonly Set<number>[];
}

const getBuckets = (world: StoreWorld): FleetBuckets => {
  const currentFleet = fleet.of(world);
  const buckets = currentFleet.buckets ?? computeBuckets(currentFleet);
  currentFleet.buckets = buckets;
  return buckets;
};

const tallyBucket = ({ keys, shards }: Fleet, { sums, slots }: FleetBuckets, slot: number, sign: 1 | -1): void => {
  const { index, position } = locateSlot(slot);
  const mac = recordMac(recordAt(shards[index], position));
  const bucket = crcOf(mac) % bucketCount;
  sums[bucket] = (sums[bucket] ?? 0) + sign * crcOf(mac, recordAt(keys[index], position).subarray(macBytes));
  slots[bucket]?.add(slot);
};

const computeBuckets = (currentFleet: Fleet): FleetBuckets => {
  const slots = Array.from({ length: bucketCount }, () => new Set<number>());
  const buckets = { sums: new Uint32Array(bucketCount), slots };
  for (const slot of currentFleet.slots.values()) tallyBucket(currentFleet, buckets, slot, 1);
  return buckets;
};

/** Returns a 4-byte checksum per bucket, or no bytes if no device is enrolled. */
export const bucketChecksums = (world: StoreWorld): Uint8Array => {
  if (fleet.of(world).slots.size === 0) return new Uint8Array();
  return new Uint8Array(getBuckets(world).sums.buffer.slice(0));
};

/** Number of devices sent in one reply (130 KB of JSON). */
const devicesPerReply = 1_024;

/**
 * Returns the next batch of devices from buckets whose checksums differ from another validator's. The scan starts at
 * `firstBucket`, and `next` is the bucket at which to continue.
 */
export const listDevicesInDifferingBuckets = (
  world: StoreWorld,
  peerChecksums: Uint8Array,
  firstBucket: number,
): { readonly devices: readonly EnrolledDevice[]; readonly next: number | null } => {
  const ownChecksums = bucketChecksums(world);
  const checksumAt = (sums: Uint8Array, bucket: number): string => toHex(sums.subarray(4 * bucket, 4 * bucket + 4));
  const devices: EnrolledDevice[] = [];
  for (let bucket = firstBucket; bucket < bucketCount && ownChecksums.length > 0; bucket++) {
    if (devices.length >= devicesPerReply) return { devices, next: bucket };
    if (checksumAt(ownChecksums, bucket) === checksumAt(peerChecksums, bucket)) continue;
    for (const slot of getBuckets(world).slots[bucket] ?? []) devices.push(readDevice(world, slot));
  }
  return { devices, next: null };
};

/** Returns all enrolled devices in storage order. */
export const enrolledDevices = (world: StoreWorld): readonly EnrolledDevice[] =>
  [...fleet.of(world).slots.values()].map((slot) => readDevice(world, slot));
