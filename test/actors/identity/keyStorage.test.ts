/** Tests that stored keys survive every crash, are unreadable once they expire, and are migrated from version 0.7. */

import { copyFileSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { EpochKeys } from '../../../actors/identity/epochKeys.ts';
import { readEpochSecrets } from '../../../actors/identity/epochSecrets.ts';
import { keyRotation } from '../../../actors/identity/keyRotation.ts';
import { Keyring, keyring } from '../../../actors/identity/keyring.ts';
import { decryptKeyEntry, keyEntryPrefix, storedEpochs } from '../../../actors/identity/keyStorage.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { sha256, x25519Public } from '../../../protocol/crypto.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { StoreError } from '../../../storage/errors.ts';
import { createMemoryStore, type MemoryStore, type StoreImage } from '../../../storage/memory/store.ts';
import { openStore } from '../../../storage/sqlite/store.ts';
import type { Store, StoreValue } from '../../../storage/store.ts';
import { openReply } from '../../support/cluster/keyExchange.ts';
import { replyKey } from '../../support/cluster/replyKey.ts';
import { filled, TestNode } from '../../support/cluster/testNode.ts';
import { keysOf } from '../../support/cluster/tokens.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const random = createSeededRandom(5);
const newKeys = (epoch: number, device = 1) => ({
  ...keysOf(epoch),
  deviceMac: filled(6, device),
  featureKey: random.bytes(32),
  sessionKey: random.bytes(32),
  pseudonym: random.bytes(12),
});
type Keys = ReturnType<typeof newKeys>;
const put = (ring: Keyring, keys: Keys): void => ring.keysForEpoch(keys.epoch).put(toHex(keys.deviceMac), keys);
const open = (store: Store) => {
  const ring = new Keyring({ store, random });
  return { ring, damaged: ring.load() };
};
const contains = (data: Uint8Array, secret: Uint8Array): boolean => Buffer.from(data).includes(Buffer.from(secret));

/** Returns a shard as versions up to 0.7 store it. */
const clearShardOf = (keys: Keys): Uint8Array => {
  const epochKeys = new EpochKeys(keys.epoch);
  epochKeys.put(toHex(keys.deviceMac), keys);
  return epochKeys.shards[0]!.toStoredBytes();
};

class Crash extends Error {}

/** A validator's disk, with a record of every entry that it has ever held. */
class Disk {
  store: MemoryStore;
  ring: Keyring;
  writesUntilCrash = Number.POSITIVE_INFINITY;
  readonly #history: [string, StoreValue | undefined][] = [];

  constructor(image: StoreImage) {
    this.store = this.#mount(image);
    this.ring = open(this.store).ring;
  }

  #mount(image: StoreImage): MemoryStore {
    const onWrite = (names: readonly string[]): void => {
      for (const name of names) if (name.startsWith(keyEntryPrefix)) this.#history.push([name, this.store.get(name)]);
      if (this.writesUntilCrash-- === 0) throw new Crash();
    };
    return createMemoryStore({ image, onWrite });
  }

  restart(lastWrite: 'keep' | 'lose'): readonly string[] {
    this.store = this.#mount(this.store.crash(lastWrite));
    const { ring, damaged } = open(this.store);
    this.ring = ring;
    return damaged;
  }

  reveals({ sessionKey }: Keys): boolean {
    const plaintexts = readEpochSecrets(this.store).flatMap((secret) =>
      this.#history.flatMap(([name, value]) => decryptKeyEntry(name, value, secret) ?? []),
    );
    return [...plaintexts, ...this.store.image().values()].some((data) => contains(data, sessionKey));
  }
}

const stepArbitrary = fc.record({
  action: fc.constantFrom('derive', 'derive', 'deriveAhead', 'nextEpoch', 'revoke', 'restart'),
  crashAtWrite: fc.option(fc.nat(4), { freq: 2 }),
  lastWrite: fc.constantFrom('keep', 'lose'),
});

test('a crash at any write changes no saved key, and a completed erasure leaves none readable', {
  tags: 'slow',
}, () => {
  const property = fc.property(fc.boolean(), fc.array(stepArbitrary, { maxLength: 14 }), (isUpgrade, steps) => {
    let epoch = 10;
    let valid = isUpgrade ? [newKeys(10, 200)] : [];
    const erased: Keys[] = [];
    const earlierStore = createMemoryStore();
    for (const keys of valid) earlierStore.put('keys.1.0', clearShardOf(keys));
    const disk = new Disk(earlierStore.image());
    for (const [index, { action, crashAtWrite, lastWrite }] of steps.entries()) {
      const added = action.startsWith('derive') ? [newKeys(action === 'derive' ? epoch : epoch + 1, index)] : [];
      if (action === 'nextEpoch') epoch++;
      const ended = valid.filter((keys) => action === 'revoke' || keys.epoch < epoch - 1);
      valid = valid.filter((keys) => !ended.includes(keys));
      const apply = (): void => {
        disk.ring.deleteBefore(epoch - 1);
        if (action === 'revoke') disk.ring.clear();
        disk.ring.save();
      };
      for (const keys of added) put(disk.ring, keys);
      disk.writesUntilCrash = crashAtWrite ?? Number.POSITIVE_INFINITY;
      try {
        apply();
        valid.push(...added);
        disk.writesUntilCrash = Number.POSITIVE_INFINITY;
        if (action === 'restart') expect(disk.restart('keep')).toEqual([]);
      } catch (error) {
        if (!(error instanceof Crash)) throw error;
        expect(disk.restart(lastWrite)).toEqual([]);
        // A node repeats an interrupted expiry or revocation when it starts.
        apply();
      }
      erased.push(...ended);
      for (const keys of valid) expect(disk.ring.find(keys.epoch, keys.pseudonym)).toEqual(keys);
      expect(erased.filter((keys) => disk.reveals(keys))).toEqual([]);
    }
  });
  fc.assert(property, { numRuns: 300 });
});

test('a full disk prevents neither the erasure of a secret nor the replacement of all secrets', () => {
  const disk = new Disk(new Map());
  const keys = [newKeys(10), newKeys(11)];
  for (const one of keys) put(disk.ring, one);
  disk.ring.save();
  disk.store.resize(0);
  disk.ring.deleteBefore(11);
  disk.ring.save();
  expect(keys.map((one) => disk.reveals(one))).toEqual([false, true]);
  disk.ring.clear();
  disk.ring.save();
  expect(keys.map((one) => disk.reveals(one))).toEqual([false, false]);
});

test('an expired secret is erased even if its entries cannot be deleted', () => {
  const disk = new Disk(new Map());
  put(disk.ring, newKeys(10));
  disk.ring.save();
  const { writeAll } = disk.store;
  disk.store.writeAll = (entries, deletedKeys) => {
    if (deletedKeys.length > 0) throw new StoreError('STORE_FULL', 'data.sqlite', 'the disk is full');
    writeAll!.call(disk.store, entries, deletedKeys);
  };
  disk.ring.deleteBefore(11);
  expect(() => disk.ring.save()).toThrow(StoreError);
  expect(readEpochSecrets(disk.store)).toEqual([]);
});

describe('on SQLite', { tags: 'slow' }, () => {
  const setUp = () => {
    const dir = temporaryDirectory();
    const file = join(dir, 'data.sqlite');
    const reopen = (): Store => {
      const store = openStore(file);
      onTestFinished(() => store.close());
      return store;
    };
    const filesWith = (secret: Uint8Array) =>
      readdirSync(dir).filter(
        (name) => statSync(join(dir, name)).isFile() && contains(readFileSync(join(dir, name)), secret),
      );
    return { secretsFile: `${file}-secrets`, reopen, filesWith };
  };

  test('the secret is only in its own file, and is overwritten in place', () => {
    const { secretsFile, reopen, filesWith } = setUp();
    const store = reopen();
    const { ring } = open(store);
    const keys = newKeys(10);
    put(ring, keys);
    ring.save();
    const { key } = readEpochSecrets(store)[0]!;
    const { ino, mode, size } = statSync(secretsFile);
    expect([filesWith(key), filesWith(keys.sessionKey), mode & 0o777]).toEqual([['data.sqlite-secrets'], [], 0o600]);
    for (let epoch = 11; epoch < 30; epoch++) {
      ring.deleteBefore(epoch - 1);
      put(ring, newKeys(epoch));
      ring.save();
    }
    expect([filesWith(key), statSync(secretsFile)]).toMatchObject([[], { ino, size }]);
  });

  test.each<[string, (file: string) => void]>([
    ['deleted', (file) => rmSync(file)],
    ['truncated', (file) => truncateSync(file, 20)],
    ['overwritten', (file) => writeFileSync(file, filled(10_000, 0xff))],
    ['restored', (file) => copyFileSync(`${file}.old`, file)],
  ])('keys count as missing if the secrets file was %s, and new keys are stored', (_, damage) => {
    const { secretsFile, reopen } = setUp();
    const saveAndClose = (keys: Keys) => {
      const store = reopen();
      const { ring, damaged } = open(store);
      const earlierKeys = ring.findDerivedKeys(10, toHex(keys.deviceMac));
      put(ring, keys);
      ring.save();
      store.close();
      return { damaged, earlierKeys };
    };
    saveAndClose(newKeys(9));
    copyFileSync(secretsFile, `${secretsFile}.old`);
    saveAndClose(newKeys(10));
    damage(secretsFile);
    const keys = newKeys(10);
    expect(saveAndClose(keys)).toEqual({ damaged: expect.arrayContaining(['epochKeys.10.0']), earlierKeys: undefined });
    expect(saveAndClose(newKeys(11))).toEqual({ damaged: [], earlierKeys: keys });
  });

  /** Writes forty epochs as version 0.7 does, and returns their keys. The last two are still stored. */
  const writeAsEarlierVersion = (store: Store): readonly Keys[] =>
    Array.from({ length: 40 }, (_, epoch) => {
      const keys = newKeys(epoch);
      store.putAll({ [`keys.${epoch % 3}.0`]: clearShardOf(keys), [`keys.${(epoch + 1) % 3}.0`]: null });
      return keys;
    });
  const startNode = (store: Store): TestNode => {
    const node = new TestNode('validator-2', { store: store as MemoryStore });
    node.load(keyRotation);
    return node;
  };

  test('an upgrade keeps the valid keys and leaves no key in any file, even after a rollback', () => {
    const { reopen, filesWith } = setUp();
    const store = reopen();
    for (let upgrade = 0; upgrade < 2; upgrade++) {
      const written = writeAsEarlierVersion(store);
      expect(filesWith(written[0]!.sessionKey)).not.toEqual([]);
      const node = startNode(store);
      expect(written.flatMap(({ sessionKey }) => filesWith(sessionKey))).toEqual([]);
      const restartedKeyring = keyring.of(startNode(node.store).world);
      for (const keys of written.slice(-2))
        expect(restartedKeyring.findDerivedKeys(keys.epoch, toHex(keys.deviceMac))).toEqual(keys);
      expect([store.keys('keys.'), storedEpochs(store)]).toEqual([[], [38, 39]]);
    }
  });

  test('a rewrite that fails is repeated at the next start, and then never again', () => {
    const { reopen, filesWith, secretsFile } = setUp();
    const store = reopen();
    const [expiredKeys] = writeAsEarlierVersion(store);
    const backupMarker = secretsFile.replace('-secrets', '-copying');
    writeFileSync(backupMarker, '');
    startNode(store);
    expect(filesWith(expiredKeys!.sessionKey)).not.toEqual([]);
    rmSync(backupMarker);
    const purge = vi.spyOn(store, 'purgeDeleted');
    for (let start = 0; start < 2; start++) startNode(store);
    expect([filesWith(expiredKeys!.sessionKey), purge.mock.calls.length]).toEqual([[], 1]);
  });
});

test('a seed of version 0.7 keeps its formula, even if the disk is too full to migrate it', async () => {
  const deviceMac = '0a0000000001';
  const nonce = sha256(filled(1, 1)).slice(0, 16);
  const node = new TestNode();
  const load = (validator: TestNode) => validator.load(keyRotation, { context: { epoch: 10 } });
  await load(node).request('operator', 'keys.enrol', {
    devices: [{ deviceMac, kexKey: toHex(x25519Public(filled(32, 1))) }],
  });
  node.store.put('keySeeds', [{ epoch: 10, counter: 0, inputs: { nonce, planDigest: filled(32, 2) } }]);
  for (const bytesMax of [0, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]) {
    node.store.resize(bytesMax);
    const reply = await load(node.restart()).request('validator-1', 'keys.get', {
      deviceMac,
      epoch: 10,
      own: true,
      replyKey,
    });
    expect(openReply(reply, 'validator-1').nonce).toEqual(nonce);
    expect([...node.store.image().values()].some((entry) => contains(entry, nonce))).toBe(bytesMax === 0);
  }
});
