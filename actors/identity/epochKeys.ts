/**
 * The device keys that a validator has derived for one epoch, as fixed-size binary records that can be looked up by a
 * device's MAC address or pseudonym.
 *
 * Records are grouped into shards, each of which is one store entry. A slot is a record's index across all shards.
 * Seeded keys can be derived again from the epoch's stored random seed (`seededKeys.ts`), so their records are never
 * stored. They have negative slots (`~index`).
 */
import { concatBytes, u32Bytes } from '../../protocol/bytes.ts';
import type { FeatureKeys } from '../../protocol/identity/featureKeys.ts';
import type { ChannelName } from '../radio/links.ts';

/** The keys of one device for one epoch, as derived by that device and one validator. */
export interface KeyMaterial extends Pick<FeatureKeys, 'featureKey' | 'sessionKey' | 'digest'> {
  readonly epoch: number;
  /** The device's 6-byte MAC address. */
  readonly deviceMac: Uint8Array;
  readonly validatorMac: Uint8Array;
  /** The 16-byte random input of the derivation. */
  readonly nonce: Uint8Array;
  /** Number of earlier key derivations for this device and epoch (the counter Ci in docs/wire.md). */
  readonly counter: number;
  /** The 12-byte identifier that stands in for the device's MAC while these keys are valid. */
  readonly pseudonym: Uint8Array;
  /** The source of the channel bits in the keys: the radio (`sampler`), an application (`request`) or none (`test`). */
  readonly channel: ChannelName;
  /** The 32-byte digest of the radio measurement settings (feature configuration) that were current. */
  readonly planDigest: Uint8Array;
}

/** The random value from which the first keys of all enrolled devices in an epoch follow (`seededKeys.ts`). */
export interface EpochSeed {
  readonly epoch: number;
  /** The derivation counter of the seeded keys. It grows whenever the seed is erased. */
  readonly counter: number;
  /** Null once the keys have been erased. `isShared` marks a seed of version 0.7, whose nonce all devices use. */
  readonly inputs: { readonly nonce: Uint8Array; readonly planDigest: Uint8Array; readonly isShared?: boolean } | null;
}

/** The content of one store entry: a shard or a seed. */
export type StoredKeys =
  | { readonly epoch: number; readonly index: number; readonly shard: Uint8Array }
  | { readonly epoch: number; readonly seed: EpochSeed };

/** Maximum number of devices in a shard. A full shard is 85 KB and takes a few milliseconds to store. */
const devicesPerShard = 512;
/** A stored shard of this size gets no more records, because each addition would write all of them again. */
const appendableRecordsMax = 4;

/**
 * A record stores its channel as an index into this list, plus one. Zero means that the keys were erased and only their
 * counter remains.
 */
const channels: readonly ChannelName[] = ['sampler', 'test', 'request'];

/** A shard header holds the epoch and the validator's MAC. */
const headerBytes = 10;
/** Byte offsets of the fields in a record. */
const offsets = {
  mac: 0,
  derivations: 6,
  channel: 10,
  nonce: 11,
  pseudonym: 27,
  planDigest: 39,
  featureKey: 71,
  sessionKey: 103,
  digest: 135,
};
const recordBytes = 167;
/** Maximum number of superseded key sets per device. */
const supersededKeysMax = 8;
/** Initial capacity of a shard in records. It is small because most clusters have few devices. */
const initialCapacity = 8;

class Shard {
  /** The header and records in their stored form. */
  bytes: Uint8Array;
  count: number;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.count = Math.floor((bytes.length - headerBytes) / recordBytes);
  }

  record(position: number): Uint8Array {
    const offset = headerBytes + position * recordBytes;
    return this.bytes.subarray(offset, offset + recordBytes);
  }

  /** Appends a zeroed record and returns its position. */
  append(): number {
    const length = headerBytes + this.count * recordBytes;
    if (length === this.bytes.length) {
      const capacity = Math.min(Math.max(initialCapacity, 2 * this.count), devicesPerShard);
      const largerBytes = new Uint8Array(headerBytes + capacity * recordBytes);
      largerBytes.set(this.bytes);
      this.bytes = largerBytes;
    }
    return this.count++;
  }

  /** Returns the bytes to store, without the unused capacity. */
  toStoredBytes(): Uint8Array {
    return this.bytes.subarray(0, headerBytes + this.count * recordBytes);
  }
}

/**
 * Converts bytes to hex with few allocations. It runs for up to 100,000 devices in a row, and `toHex` would allocate
 * twenty strings for each.
 */
const toHexFast = ({ buffer, byteOffset, length }: Uint8Array): string =>
  Buffer.from(buffer, byteOffset, length).toString('hex');

const readU32 = (bytes: Uint8Array, offset: number): number =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getUint32(offset);

/** Returns the epoch of a stored shard, or undefined if the value is malformed. */
export const epochOfShard = (storedShard: unknown): number | undefined => {
  const isShard =
    storedShard instanceof Uint8Array &&
    storedShard.length >= headerBytes &&
    (storedShard.length - headerBytes) % recordBytes === 0 &&
    storedShard.length <= headerBytes + devicesPerShard * recordBytes;
  return isShard ? readU32(storedShard, 0) : undefined;
};

const shardIndexOf = (slot: number): number => Math.floor((slot < 0 ? ~slot : slot) / devicesPerShard);
const positionOf = (slot: number): number => (slot < 0 ? ~slot : slot) % devicesPerShard;
const pseudonymIn = (record: Uint8Array): string => toHexFast(record.subarray(offsets.pseudonym, offsets.planDigest));

export class EpochKeys {
  readonly epoch: number;
  readonly shards: Shard[] = [];
  /** The indexes of the shards that differ from their stored form. */
  readonly changedShards = new Set<number>();
  #seededShards: Shard[] = [];
  /** Record indexes, keyed by MAC and by pseudonym in hex. */
  readonly #slotsByMac = new Map<string, number>();
  readonly #slotsByPseudonym = new Map<string, number>();
  /** Record indexes of superseded keys by MAC, oldest first, for applications that still use them. */
  readonly #supersededSlots = new Map<string, readonly number[]>();
  /** Record indexes of the keys that an application may have received. */
  readonly #slotsInUse = new Set<number>();
  /**
   * MACs of the devices that have already fetched this epoch's keys. Requests need not wait for their key agreement.
   */
  readonly prefetchedMacs = new Set<string>();

  constructor(epoch: number) {
    this.epoch = epoch;
  }

  /** Loads a shard from the store. */
  loadShard(index: number, storedShard: Uint8Array): void {
    while (this.shards.length <= index) this.shards.push(new Shard(storedShard.slice(0, headerBytes)));
    // Copy into a plain array: a store may return a Buffer, whose `slice` would share memory instead of copying.
    const shard = new Shard(new Uint8Array(storedShard));
    this.shards[index] = shard;
    for (let position = 0; position < shard.count; position++) {
      const record = shard.record(position);
      const slot = index * devicesPerShard + position;
      this.#indexRecord(toHexFast(record.subarray(offsets.mac, offsets.derivations)), slot);
      // Treat all loaded keys as in use. Whether an application received them is not stored, because that would cost a
      // disk sync per request.
      this.#slotsInUse.add(slot);
      if (record[offsets.channel] !== 0) this.#slotsByPseudonym.set(pseudonymIn(record), slot);
    }
  }

  /** Returns how often keys were derived for a device in this epoch, which is the counter of its next keys. */
  derivationCount(mac: string): number {
    return this.#derivationCountAt(this.#slotsByMac.get(mac));
  }

  /** Whether an application may have received a device's current keys. */
  isInUse(mac: string): boolean {
    const slot = this.#slotsByMac.get(mac);
    return slot !== undefined && this.#slotsInUse.has(slot);
  }

  markInUse(mac: string): void {
    const slot = this.#slotsByMac.get(mac);
    if (slot !== undefined) this.#slotsInUse.add(slot);
  }

  /** Whether a device has keys that were not erased. */
  has(mac: string): boolean {
    return (this.#record(this.#slotsByMac.get(mac))?.[offsets.channel] ?? 0) !== 0;
  }

  /** Whether a device's current keys follow from the epoch's seed. */
  isSeeded(mac: string): boolean {
    return (this.#slotsByMac.get(mac) ?? 0) < 0;
  }

  /** Whether a device's record is on disk. */
  isStored(mac: string): boolean {
    const slot = this.#slotsByMac.get(mac);
    return slot !== undefined && slot >= 0 && !this.changedShards.has(shardIndexOf(slot));
  }

  findByDevice(mac: string): KeyMaterial | undefined {
    return this.#readKeys(this.#slotsByMac.get(mac));
  }

  findByPseudonym(pseudonym: string): KeyMaterial | undefined {
    return this.#readKeys(this.#slotsByPseudonym.get(pseudonym));
  }

  /** Returns a device's superseded and current keys. */
  listByDevice(mac: string): readonly KeyMaterial[] {
    return this.#listDeviceSlots(mac).flatMap((slot) => this.#readKeys(slot) ?? []);
  }

  /**
   * Replaces a device's keys. The previous keys can still be found by their pseudonym.
   * @param mac in hex
   */
  put(mac: string, keys: KeyMaterial): void {
    this.#storeSeededRecord(mac);
    this.#write(this.#reusableSlot(mac) ?? this.#allocateSlot(keys.validatorMac), mac, keys);
  }

  /** Adds seeded keys for a device that has no keys yet. */
  putSeeded(mac: string, keys: KeyMaterial): void {
    this.#slotsByMac.delete(mac);
    this.#supersededSlots.delete(mac);
    const isFull = (this.#seededShards.at(-1)?.count ?? devicesPerShard) === devicesPerShard;
    this.#write(~this.#append(this.#seededShards, keys.validatorMac, isFull), mac, keys);
  }

  /**
   * Moves a device's seeded keys into a stored record before they are replaced or erased. The seed no longer applies to
   * a device that has a record, so the keys and their counter would otherwise be lost in a restart.
   */
  #storeSeededRecord(mac: string): void {
    const keys = this.isSeeded(mac) ? this.findByDevice(mac) : undefined;
    if (keys === undefined) return;
    this.#record(this.#slotsByMac.get(mac))?.fill(0);
    this.#slotsByMac.delete(mac);
    this.#write(this.#allocateSlot(keys.validatorMac), mac, keys);
  }

  #write(slot: number, mac: string, keys: KeyMaterial): void {
    const record = this.#record(slot);
    if (record === undefined) return;
    if (record[offsets.channel] !== 0) this.#slotsByPseudonym.delete(pseudonymIn(record));
    record.set(keys.deviceMac, offsets.mac);
    record.set(u32Bytes(keys.counter + 1), offsets.derivations);
    record[offsets.channel] = channels.indexOf(keys.channel) + 1;
    record.set(keys.nonce, offsets.nonce);
    record.set(keys.pseudonym, offsets.pseudonym);
    record.set(keys.planDigest, offsets.planDigest);
    record.set(keys.featureKey, offsets.featureKey);
    record.set(keys.sessionKey, offsets.sessionKey);
    record.set(keys.digest, offsets.digest);
    this.#markChanged(slot);
    this.#slotsInUse.delete(slot);
    this.#indexRecord(mac, slot);
    this.#slotsByPseudonym.set(toHexFast(keys.pseudonym), slot);
  }

  /** Erases the keys but keeps their counters, so that none is reused. For seeded keys, the seed holds the counter. */
  erase(): void {
    for (const [mac, slot] of this.#slotsByMac) if (slot < 0) this.#slotsByMac.delete(mac);
    for (const { bytes } of this.#seededShards) bytes.fill(0);
    this.#seededShards = [];
    this.#slotsByPseudonym.clear();
    this.#slotsInUse.clear();
    for (const [index, shard] of this.shards.entries()) {
      for (let position = 0; position < shard.count; position++) shard.record(position).fill(0, offsets.channel);
      this.changedShards.add(index);
    }
  }

  /** Like `erase`, for the keys of one device. */
  eraseDevice(mac: string): void {
    this.#storeSeededRecord(mac);
    for (const slot of this.#listDeviceSlots(mac)) {
      const record = this.#record(slot);
      if (record === undefined) continue;
      this.#slotsByPseudonym.delete(pseudonymIn(record));
      this.#slotsInUse.delete(slot);
      record.fill(0, offsets.channel);
      this.#markChanged(slot);
    }
  }

  #derivationCountAt(slot: number | undefined): number {
    const record = this.#record(slot);
    return record === undefined ? 0 : readU32(record, offsets.derivations);
  }

  #listDeviceSlots(mac: string): readonly number[] {
    const currentSlot = this.#slotsByMac.get(mac);
    return currentSlot === undefined ? [] : [...(this.#supersededSlots.get(mac) ?? []), currentSlot];
  }

  /**
   * Indexes a record under its device. Records are loaded in any order, so the one with the highest derivation counter
   * becomes the current one.
   */
  #indexRecord(mac: string, slot: number): void {
    if (!this.#slotsByMac.has(mac)) {
      this.#slotsByMac.set(mac, slot);
      return;
    }
    const slots = [...new Set([...this.#listDeviceSlots(mac), slot])];
    slots.sort((a, b) => this.#derivationCountAt(a) - this.#derivationCountAt(b));
    this.#slotsByMac.set(mac, slots.pop() ?? slot);
    this.#supersededSlots.set(mac, slots);
  }

  /**
   * Returns a slot to overwrite: the device's erased record, or its oldest record once `supersededKeysMax` is reached.
   */
  #reusableSlot(mac: string): number | undefined {
    if (!this.has(mac)) return this.#slotsByMac.get(mac);
    const supersededSlots = this.#supersededSlots.get(mac) ?? [];
    return supersededSlots.length < supersededKeysMax ? undefined : supersededSlots[0];
  }

  #allocateSlot(validatorMac: Uint8Array): number {
    const count = this.shards.at(-1)?.count ?? devicesPerShard;
    const isChanged = this.changedShards.has(this.shards.length - 1);
    return this.#append(this.shards, validatorMac, count >= (isChanged ? devicesPerShard : appendableRecordsMax));
  }

  #append(shards: Shard[], validatorMac: Uint8Array, needsNewShard: boolean): number {
    if (needsNewShard) shards.push(new Shard(concatBytes(u32Bytes(this.epoch), validatorMac)));
    return (shards.length - 1) * devicesPerShard + (shards.at(-1)?.append() ?? 0);
  }

  #markChanged(slot: number): void {
    if (slot >= 0) this.changedShards.add(shardIndexOf(slot));
  }

  #shard(slot: number): Shard | undefined {
    return (slot < 0 ? this.#seededShards : this.shards)[shardIndexOf(slot)];
  }

  #record(slot: number | undefined): Uint8Array | undefined {
    return slot === undefined ? undefined : this.#shard(slot)?.record(positionOf(slot));
  }

  /** Reads the keys in a slot. The result is a copy, because the record may change. */
  #readKeys(slot: number | undefined): KeyMaterial | undefined {
    const record = this.#record(slot)?.slice();
    const channel = channels[(record?.[offsets.channel] ?? 0) - 1];
    const shard = this.#shard(slot ?? 0);
    if (record === undefined || channel === undefined || shard === undefined) return undefined;
    return {
      epoch: this.epoch,
      deviceMac: record.subarray(offsets.mac, offsets.derivations),
      validatorMac: shard.bytes.slice(4, headerBytes),
      counter: readU32(record, offsets.derivations) - 1,
      channel,
      nonce: record.subarray(offsets.nonce, offsets.pseudonym),
      pseudonym: record.subarray(offsets.pseudonym, offsets.planDigest),
      planDigest: record.subarray(offsets.planDigest, offsets.featureKey),
      featureKey: record.subarray(offsets.featureKey, offsets.sessionKey),
      sessionKey: record.subarray(offsets.sessionKey, offsets.digest),
      digest: record.subarray(offsets.digest),
    };
  }
}
