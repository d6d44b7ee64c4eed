/**
 * The keyring holds the device keys known to this node, by epoch, and is shared by all its actors. Secrets exist only
 * here and in the store, never in a statechart, a fact or a log. Keys derived by this validator are kept as fixed-size
 * binary records. Memory holds them for up to 100,000 devices over two or three epochs, and objects would take ten
 * times the space.
 *
 * Keys are looked up by the device's MAC address, or by their pseudonym, the device's identifier for one set of keys.
 *
 * Stored format: the entries `keys.<slot>.<shard>` hold the records of one epoch. Version 0.1 used the slot `epoch %
 * 3`; later versions use any free slot. A device has several records if its keys were replaced, and the one with the
 * highest counter is current. Most keys of enrolled devices have no record, and are restored from the epoch's seed when
 * they are first looked up after a restart (`seededKeys.ts`).
 */
import { fromBase64, toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { openKeys, type SealRecipient, type TransferredKeys } from '../../protocol/identity/seal.ts';
import { memo } from '../../runtime/world/memory.ts';
import type { Store, StoreValue } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import { membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { EpochKeys, epochOfShard, type KeyMaterial } from './epochKeys.ts';
import {
  type EpochSeed,
  type SeededFleet,
  type SeedingWorld,
  seededFleetOf,
  seedsSchema,
  seedsStoreKey,
} from './seededKeys.ts';

export type { KeyMaterial };

/**
 * Shards are stored as `keys.<slot>.<shard>`. A new epoch takes the first free slot, so that old keys are overwritten
 * rather than merely deleted.
 */
const storePrefix = 'keys.';

/** Returns the epochs for which a store holds keys. */
export const storedEpochs = (store: Store): readonly number[] => {
  const epochs = store.keys(storePrefix).map((key) => epochOfShard(store.get(key)));
  return [...new Set(epochs.filter((epoch) => epoch !== undefined))];
};

/** Number of devices whose keys are restored before yielding to the event loop (about 10 ms). */
const devicesPerYield = 128;

export class Keyring {
  readonly #store: Store;
  /** Keys derived by other nodes, by epoch and then by pseudonym in hex. */
  readonly #receivedKeys = new Map<number, Map<string, KeyMaterial>>();
  /** The same keys by epoch and then by the device's MAC in hex, in order of arrival. */
  readonly #receivedByDevice = new Map<number, Map<string, readonly KeyMaterial[]>>();
  readonly #derivedKeys = new Map<number, EpochKeys>();
  readonly #seeds = new Map<number, EpochSeed>();
  /** The epochs whose seeds were added, erased or deleted since the last `save`. */
  readonly #changedSeeds = new Set<number>();
  /** The epochs whose seeds an earlier process has used, so that any enrolled device may have received its keys. */
  readonly #unrestoredEpochs = new Set<number>();
  /** The running restorations by the clock that drives them, because an actor's timers end with the actor. */
  readonly #restorations = new WeakMap<Clock, Promise<void>>();
  #fleet: SeededFleet | undefined;
  /** The storage slot of each epoch. */
  readonly #slots = new Map<number, number>();
  /** Store entries that the next `save` deletes. */
  readonly #pendingDeletes = new Set<string>();
  /**
   * The oldest retained epoch. Keys of earlier epochs are ignored, so that a late reply cannot restore deleted keys.
   */
  #oldestRetainedEpoch = 0;
  #hasSaveFailed = false;

  constructor(store: Store) {
    this.#store = store;
  }

  /** Adds keys received from a validator. They are not persisted. */
  put(material: KeyMaterial): void {
    const { epoch, pseudonym } = material;
    if (epoch < this.#oldestRetainedEpoch) return;
    const keysByPseudonym = this.#receivedKeys.get(epoch) ?? new Map<string, KeyMaterial>();
    this.#receivedKeys.set(epoch, keysByPseudonym.set(toHex(pseudonym), material));
    const mac = toHex(material.deviceMac);
    const keysByDevice = this.#receivedByDevice.get(epoch) ?? new Map<string, readonly KeyMaterial[]>();
    const otherKeys = keysByDevice.get(mac)?.filter((keys) => !equalBytes(keys.pseudonym, pseudonym)) ?? [];
    this.#receivedByDevice.set(epoch, keysByDevice.set(mac, [...otherKeys, material]));
  }

  /** Finds keys by their pseudonym in any of the given epochs. */
  findInEpochs(epochs: readonly number[], pseudonym: string): KeyMaterial | undefined {
    return epochs.map((epoch) => this.find(epoch, pseudonym)).find((keys) => keys !== undefined);
  }

  /**
   * Like `findInEpochs`, but also finds seeded keys from before a restart. Without the device's MAC, that means deriving
   * the keys of the whole fleet once.
   */
  async findOrRestore(clock: Clock, epochs: readonly number[], pseudonym: string, mac?: string) {
    if (mac !== undefined) this.#restoreDevice(mac);
    const keys = this.findInEpochs(epochs, pseudonym);
    if (keys !== undefined || mac !== undefined || this.#unrestoredEpochs.size === 0) return keys;
    const restoration = this.#restorations.get(clock) ?? this.#restoreFleet(clock);
    this.#restorations.set(clock, restoration);
    await restoration.finally(() => this.#restorations.delete(clock));
    return this.findInEpochs(epochs, pseudonym);
  }

  async #restoreFleet(clock: Clock): Promise<void> {
    const macs = this.#fleet?.macs();
    for (let count = 1, next = macs?.next(); next?.done === false; count++, next = macs?.next()) {
      this.#restoreDevice(next.value);
      if (count % devicesPerYield === 0) await delay(clock, 0);
    }
    this.#unrestoredEpochs.clear();
  }

  /** Restored keys count as in use, like those that are loaded from a record. */
  #restoreDevice(mac: string): void {
    for (const epoch of this.#unrestoredEpochs)
      if (this.#deriveSeeded(epoch, mac)) this.keysForEpoch(epoch).markInUse(mac);
  }

  /** Derives a device's keys from the epoch's seed, unless it has had other keys. Returns whether it did. */
  #deriveSeeded(epoch: number, mac: string): boolean {
    const seed = this.#seeds.get(epoch);
    const epochKeys = this.keysForEpoch(epoch);
    if (seed === undefined || epochKeys.has(mac) || epochKeys.derivationCount(mac) > seed.counter) return false;
    const keys = this.#fleet?.derive(seed, mac);
    if (keys !== undefined) epochKeys.putSeeded(mac, keys);
    return keys !== undefined;
  }

  /**
   * Derives an enrolled device's keys from the epoch's seed, which `createInputs` provides if there is none. Returns
   * false if the device has had other keys since the seed was created.
   */
  deriveFromSeed(epoch: number, mac: string, createInputs: () => EpochSeed['inputs']): boolean {
    const { counter = 0, inputs = null } = this.#seeds.get(epoch) ?? {};
    if (inputs === null) this.#setSeed({ epoch, counter, inputs: createInputs() });
    return this.#deriveSeeded(epoch, mac);
  }

  #setSeed(seed: EpochSeed): void {
    this.#seeds.set(seed.epoch, seed);
    this.#changedSeeds.add(seed.epoch);
  }

  /** Returns the derivation counter for a device's next keys. */
  nextCounter(epoch: number, mac: string): number {
    this.#restoreDevice(mac);
    return Math.max(this.keysForEpoch(epoch).derivationCount(mac), this.#seeds.get(epoch)?.counter ?? 0);
  }

  /** Whether the keys that this validator has derived for a device would survive a power cut. */
  isStored(epoch: number, mac: string): boolean {
    const epochKeys = this.keysForEpoch(epoch);
    return epochKeys.isSeeded(mac) ? !this.#changedSeeds.has(epoch) : epochKeys.isStored(mac);
  }

  find(epoch: number, pseudonym: Uint8Array | string): KeyMaterial | undefined {
    const pseudonymHex = typeof pseudonym === 'string' ? pseudonym : toHex(pseudonym);
    return (
      this.#derivedKeys.get(epoch)?.findByPseudonym(pseudonymHex) ?? this.#receivedKeys.get(epoch)?.get(pseudonymHex)
    );
  }

  /**
   * Returns the newest keys received for a device and validator. Without `validatorMac`, it uses the validator whose
   * keys were received most recently.
   * @param mac the device's MAC in hex
   */
  findReceivedKeys(epoch: number, mac: string, validatorMac?: Uint8Array): KeyMaterial | undefined {
    const deviceKeys = this.#receivedByDevice.get(epoch)?.get(mac) ?? [];
    const validator = validatorMac ?? deviceKeys.at(-1)?.validatorMac;
    // Sort by derivation counter rather than arrival, because a lookup by pseudonym can fetch old keys after newer
    // ones.
    return deviceKeys
      .filter((keys) => validator !== undefined && equalBytes(keys.validatorMac, validator))
      .sort((a, b) => a.counter - b.counter)
      .at(-1);
  }

  /** Returns every pseudonym of a device that this node knows. The MAC and the pseudonyms are in hex. */
  listPseudonyms(mac: string): readonly string[] {
    return this.listKeys(mac).map(({ pseudonym }) => toHex(pseudonym));
  }

  /** Returns all of a device's keys, including replaced and received ones. The MAC is in hex. */
  listKeys(mac: string): readonly KeyMaterial[] {
    this.#restoreDevice(mac);
    const derivedKeys = [...this.#derivedKeys.values()].flatMap((keys) => keys.listByDevice(mac));
    const receivedKeys = [...this.#receivedByDevice.values()].flatMap((keysByDevice) => keysByDevice.get(mac) ?? []);
    return [...derivedKeys, ...receivedKeys];
  }

  /** Returns the keys that this validator derives for an epoch. `save` persists them. */
  keysForEpoch(epoch: number): EpochKeys {
    const existingKeys = this.#derivedKeys.get(epoch);
    if (existingKeys !== undefined) return existingKeys;
    let slot = 0;
    while (!this.#claimSlot(epoch, slot)) slot++;
    const keys = new EpochKeys(epoch);
    this.#derivedKeys.set(epoch, keys);
    return keys;
  }

  /**
   * Returns the keys that this validator has derived for a device, if any.
   * @param mac in hex
   */
  findDerivedKeys(epoch: number, mac: string): KeyMaterial | undefined {
    this.#restoreDevice(mac);
    return this.#derivedKeys.get(epoch)?.findByDevice(mac);
  }

  epochs(): readonly number[] {
    return [...new Set([...this.#derivedKeys.keys(), ...this.#receivedKeys.keys()])];
  }

  /** Deletes the keys of epochs before `epoch`. The next `save` deletes them from disk. */
  deleteBefore(epoch: number): void {
    this.#oldestRetainedEpoch = epoch;
    for (const keyEpoch of this.#receivedKeys.keys()) {
      if (keyEpoch >= epoch) continue;
      this.#receivedKeys.delete(keyEpoch);
      this.#receivedByDevice.delete(keyEpoch);
    }
    for (const [keyEpoch, { shards }] of this.#derivedKeys) {
      if (keyEpoch >= epoch) continue;
      for (const index of shards.keys()) this.#pendingDeletes.add(this.#storeKey(keyEpoch, index));
      if (this.#seeds.delete(keyEpoch)) this.#changedSeeds.add(keyEpoch);
      this.#unrestoredEpochs.delete(keyEpoch);
      this.#slots.delete(keyEpoch);
      this.#derivedKeys.delete(keyEpoch);
    }
  }

  /** Erases all keys but keeps their counters, so that none is reused. The next `save` erases them on disk. */
  clear(): void {
    this.#receivedKeys.clear();
    this.#receivedByDevice.clear();
    for (const keys of this.#derivedKeys.values()) keys.erase();
    this.#unrestoredEpochs.clear();
    for (const { epoch, counter, inputs } of this.#seeds.values())
      if (inputs !== null) this.#setSeed({ epoch, counter: counter + 1, inputs: null });
  }

  /** Like `clear`, for the keys of one device. The MAC is in hex. */
  eraseDevice(mac: string): void {
    this.#restoreDevice(mac);
    for (const [epoch, keysByDevice] of this.#receivedByDevice) {
      for (const { pseudonym } of keysByDevice.get(mac) ?? []) this.#receivedKeys.get(epoch)?.delete(toHex(pseudonym));
      keysByDevice.delete(mac);
    }
    for (const keys of this.#derivedKeys.values()) keys.eraseDevice(mac);
  }

  /** Whether `save` has anything to write. */
  get isChanged(): boolean {
    return (
      this.#pendingDeletes.size > 0 ||
      this.#changedSeeds.size > 0 ||
      [...this.#derivedKeys.values()].some(({ changedShards }) => changedShards.size > 0)
    );
  }

  /** Whether the last `save` failed and left changes that are still unwritten. */
  get hasSaveFailed(): boolean {
    return this.#hasSaveFailed && this.isChanged;
  }

  /** @throws StoreError */
  save(): void {
    this.#hasSaveFailed = true;
    this.#writeChanges();
    this.#hasSaveFailed = false;
  }

  /** Deletions come first, because they succeed even on a full disk. */
  #writeChanges(): void {
    if (this.#pendingDeletes.size > 0)
      this.#store.putAll(Object.fromEntries([...this.#pendingDeletes].map((key) => [key, null])));
    this.#pendingDeletes.clear();
    const entries: Record<string, StoreValue> = {};
    if (this.#changedSeeds.size > 0) entries[seedsStoreKey] = [...this.#seeds.values()];
    for (const { changedShards, epoch, shards } of this.#derivedKeys.values())
      for (const index of changedShards) entries[this.#storeKey(epoch, index)] = shards[index]?.toStoredBytes() ?? null;
    if (Object.keys(entries).length === 0) return;
    this.#store.putAll(entries);
    this.#changedSeeds.clear();
    for (const { changedShards } of this.#derivedKeys.values()) changedShards.clear();
  }

  /** Loads the keys stored by an earlier process. Returns the corrupt entries, whose keys are treated as missing. */
  load(fleet?: SeededFleet): readonly string[] {
    this.#fleet ??= fleet;
    if (this.#derivedKeys.size > 0) return [];
    const corruptEntries: string[] = [];
    for (const key of this.#store.keys(storePrefix)) {
      const storedShard = this.#store.get(key);
      const epoch = epochOfShard(storedShard);
      const [slot = 0, index = 0] = key.slice(storePrefix.length).split('.').map(Number);
      if (epoch !== undefined && this.#claimSlot(epoch, slot))
        this.keysForEpoch(epoch).loadShard(index, storedShard as Uint8Array);
      else if (storedShard !== null) corruptEntries.push(key);
    }
    for (const key of corruptEntries) this.#pendingDeletes.add(key);
    return [...corruptEntries, ...this.#loadSeeds()];
  }

  #loadSeeds(): readonly string[] {
    const { data: seeds } = seedsSchema.safeParse(this.#store.get(seedsStoreKey) ?? []);
    for (const seed of seeds ?? []) {
      this.keysForEpoch(seed.epoch);
      this.#seeds.set(seed.epoch, seed);
      if (seed.inputs !== null) this.#unrestoredEpochs.add(seed.epoch);
    }
    return seeds === undefined ? [seedsStoreKey] : [];
  }

  /** Assigns a storage slot to an epoch. Returns false if that conflicts with an existing assignment. */
  #claimSlot(epoch: number, slot: number): boolean {
    const isFree = !this.#slots.has(epoch) && ![...this.#slots.values()].includes(slot);
    if (isFree) this.#slots.set(epoch, slot);
    return this.#slots.get(epoch) === slot;
  }

  #storeKey(epoch: number, index: number): string {
    return `${storePrefix}${this.#slots.get(epoch)}.${index}`;
  }
}

export const keyring = memo('keyring', ({ store }: { readonly store: Store }) => new Keyring(store));

type LoadingWorld = Pick<NodeActorWorld, 'log' | 'memory' | 'metrics' | 'store'>;

export const reportDamagedKeys = ({ log, metrics }: LoadingWorld, storeKeys: readonly string[]): void => {
  for (const key of storeKeys) {
    metrics.count('keys_damaged_total');
    log.error('keys_damaged', { key });
  }
};

/** Returns the keyring, after loading the keys that an earlier process stored. */
export const loadKeyring = (world: LoadingWorld & SeedingWorld): Keyring => {
  const nodeKeyring = keyring.of(world);
  reportDamagedKeys(world, nodeKeyring.load(seededFleetOf(world)));
  return nodeKeyring;
};

type RecipientWorld = Pick<NodeActorWorld, 'facts' | 'identity'>;

/** Returns this node's key-exchange key, in the form that decrypts data that was sealed (encrypted) for it. */
export const ownRecipient = ({ facts, identity }: RecipientWorld): SealRecipient => ({
  publicKey: facts.get(membersFact)?.byName(identity.name)?.kexKey ?? new Uint8Array(),
  agree: (key) => identity.agree(key),
});

/**
 * Decrypts keys that were sealed for this node.
 * @throws DecryptionError if they are for another node or were modified
 */
export const unsealOwnKeys = (world: RecipientWorld, sealed: string): TransferredKeys =>
  openKeys(fromBase64(sealed), ownRecipient(world));
