/**
 * The keyring holds the device keys known to this node, by epoch, and is shared by all its actors. Secrets exist only
 * here and in the store, never in a statechart, a fact or a log. Keys derived by this validator are kept as fixed-size
 * binary records. Memory holds them for up to 100,000 devices over two or three epochs, and objects would take ten
 * times the space.
 *
 * Keys are looked up by the device's MAC address, or by their pseudonym, the device's identifier for one set of keys.
 *
 * A device has several records if its keys were replaced, and the one with the highest counter is current. Most keys of
 * enrolled devices have no record, and are restored from the epoch's seed when they are first looked up after a restart
 * (`seededKeys.ts`). Records and seeds are stored in encrypted form (`keyStorage.ts`).
 */
import { toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { memo } from '../../runtime/world/memory.ts';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import type { NodeActorWorld } from '../world.ts';
import { EpochKeys, type EpochSeed, type KeyMaterial, type StoredKeys } from './epochKeys.ts';
import { KeyStorage } from './keyStorage.ts';
import { type SeededFleet, type SeedingWorld, seededFleetOf } from './seededKeys.ts';

export type { KeyMaterial };

export type KeyringWorld = Pick<NodeActorWorld, 'random' | 'store'>;

/** Number of devices whose keys are restored before yielding to the event loop (about 10 ms). */
const devicesPerYield = 128;

export class Keyring {
  readonly #storage: KeyStorage;
  /** Keys derived by other nodes, by epoch and then by pseudonym in hex. */
  readonly #receivedKeys = new Map<number, Map<string, KeyMaterial>>();
  /** The same keys by epoch and then by the device's MAC in hex, in order of arrival. */
  readonly #receivedByDevice = new Map<number, Map<string, readonly KeyMaterial[]>>();
  readonly #derivedKeys = new Map<number, EpochKeys>();
  readonly #seeds = new Map<number, EpochSeed>();
  /** The epochs whose seeds were added or erased since the last `save`. */
  readonly #changedSeeds = new Set<number>();
  /** The epochs whose seeds an earlier process has used, so that any enrolled device may have received its keys. */
  readonly #unrestoredEpochs = new Set<number>();
  /** The running restorations by the clock that drives them, because an actor's timers end with the actor. */
  readonly #restorations = new WeakMap<Clock, Promise<void>>();
  #fleet: SeededFleet | undefined;
  #isLoaded = false;
  /** The epochs that an earlier version stored in the clear. The next `save` stores all their keys again. */
  #clearEpochs: ReadonlySet<number> = new Set();
  /**
   * The oldest retained epoch. Keys of earlier epochs are ignored, so that a late reply cannot restore deleted keys.
   */
  #oldestRetainedEpoch = 0;
  #hasSaveFailed = false;

  constructor({ random, store }: KeyringWorld) {
    this.#storage = new KeyStorage(store, random);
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
    this.#storage.deleteBefore(epoch);
    for (const keyEpoch of this.#receivedKeys.keys()) {
      if (keyEpoch >= epoch) continue;
      this.#receivedKeys.delete(keyEpoch);
      this.#receivedByDevice.delete(keyEpoch);
    }
    for (const keyEpoch of this.#derivedKeys.keys()) {
      if (keyEpoch >= epoch) continue;
      this.#seeds.delete(keyEpoch);
      this.#changedSeeds.delete(keyEpoch);
      this.#unrestoredEpochs.delete(keyEpoch);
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
      this.#setSeed({ epoch, counter: inputs === null ? counter : counter + 1, inputs: null });
    this.#storage.replaceSecrets();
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
      this.#storage.isChanged ||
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

  #writeChanges(): void {
    const changes: StoredKeys[] = [];
    for (const [epoch, seed] of this.#seeds)
      if (this.#changedSeeds.has(epoch) || this.#clearEpochs.has(epoch)) changes.push({ epoch, seed });
    for (const { changedShards, epoch, shards } of this.#derivedKeys.values())
      for (const index of this.#clearEpochs.has(epoch) ? shards.keys() : changedShards) {
        const shard = shards[index]?.toStoredBytes();
        if (shard !== undefined) changes.push({ epoch, index, shard });
      }
    this.#storage.write(changes);
    this.#clearEpochs = new Set();
    this.#changedSeeds.clear();
    for (const { changedShards } of this.#derivedKeys.values()) changedShards.clear();
  }

  /** Loads the keys stored by an earlier process. Returns the unreadable entries, whose keys are treated as missing. */
  load(fleet?: SeededFleet): readonly string[] {
    this.#fleet ??= fleet;
    if (this.#isLoaded || this.#derivedKeys.size > 0) return [];
    const { clearEpochs, damagedEntries, keys } = this.#storage.load();
    this.#isLoaded = true;
    for (const stored of keys) {
      const { epoch } = stored;
      const epochKeys = this.keysForEpoch(epoch);
      if ('seed' in stored) {
        this.#seeds.set(epoch, stored.seed);
        if (stored.seed.inputs !== null) this.#unrestoredEpochs.add(epoch);
      } else epochKeys.loadShard(stored.index, stored.shard);
    }
    this.#clearEpochs = clearEpochs;
    return damagedEntries;
  }
}

export const keyring = memo('keyring', (world: KeyringWorld) => new Keyring(world));

type LoadingWorld = Pick<NodeActorWorld, 'log' | 'memory' | 'metrics'>;

export const reportDamagedKeys = ({ log, metrics }: LoadingWorld, storeKeys: readonly string[]): void => {
  for (const key of storeKeys) {
    metrics.count('keys_damaged_total');
    log.error('keys_damaged', { key });
  }
};

/** Returns the keyring, after loading the keys that an earlier process stored. */
export const loadKeyring = (world: KeyringWorld & LoadingWorld & SeedingWorld): Keyring => {
  const nodeKeyring = keyring.of(world);
  reportDamagedKeys(world, nodeKeyring.load(seededFleetOf(world)));
  return nodeKeyring;
};
