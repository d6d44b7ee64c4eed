/** Tests that the invariants of forward secrecy hold, and that each one fails when its measure is removed. */
// @module-tag slow
// @spies-on-modules
import { afterEach, expect, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import { askNode } from '../../../actors/application/api.ts';
import type { StoredKeys } from '../../../actors/identity/epochKeys.ts';
import { EpochSecrets } from '../../../actors/identity/epochSecrets.ts';
import * as keyExchange from '../../../actors/identity/keyExchange.ts';
import * as keyReplication from '../../../actors/identity/keyReplication.ts';
import { KeyStorage } from '../../../actors/identity/keyStorage.ts';
import * as seededKeys from '../../../actors/identity/seededKeys.ts';
import { actor, defineActor, task } from '../../../index.ts';
import { toHex } from '../../../protocol/bytes.ts';
import * as crypto from '../../../protocol/crypto.ts';
import * as redact from '../../../runtime/observability/log/redact.ts';
import type { UncheckedLog } from '../../../runtime/world/world.ts';
import { type Invariant, parseScenario, runScenario, SimulatedCluster } from '../../../simulation/index.ts';
import { keysAgree } from '../../../simulation/invariants/keys.ts';
import {
  laterKeysStaySecret,
  noClearSecrets,
  pastKeysStaySecret,
  secretsAreErased,
} from '../../../simulation/invariants/secrecy.ts';
import { Watch } from '../../../simulation/watch.ts';

afterEach(() => void vi.restoreAllMocks());

/** An application that keeps its device's keys in its context, and logs them. */
const session = defineActor({
  name: 'session',
  machine: setup({ actors: { fetchKeys: task<object>() } }).createMachine({
    initial: 'waiting',
    states: {
      waiting: { after: { 5000: 'fetching' } },
      fetching: {
        invoke: {
          src: 'fetchKeys',
          onDone: { target: 'waiting', actions: assign({ keys: ({ event }) => event.output }) },
          onError: 'waiting',
        },
      },
    },
  }),
  effects: ({ bus, log }) => ({
    fetchKeys: async () => {
      const { epoch } = await askNode(bus, 'get_current_epoch', {});
      const keys = await askNode(bus, 'generate_or_get_key_material', { deviceMac: '020100000001', epoch });
      (log as UncheckedLog).info('session_opened', keys);
      return keys;
    },
  }),
});

const run = async (watched: readonly Invariant[], changes: object = {}) => {
  const scenario = parseScenario({ devices: 2, durationMs: 125_000, ...changes });
  const actors = ({ name }: { readonly name: string }) => (name === 'device-1' ? [actor(session)] : []);
  const { violations } = await runScenario(scenario, { watched, actors });
  return violations.map(({ what }) => what).join('\n');
};

test('a correct cluster passes', async () => {
  const watched = [laterKeysStaySecret, noClearSecrets, pastKeysStaySecret, secretsAreErased];
  expect(await run(watched, { faults: [{ type: 'theft', node: 'validator-2', atMs: 100_000, forMs: 1_000 }] })).toBe(
    '',
  );
});

test('keys from a radio channel have a secret nonce too', async () => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'lab', radio: () => 'sim:' });
  const watch = new Watch(cluster, { watched: [noClearSecrets, pastKeysStaySecret] });
  watch.startAll();
  await cluster.clock.advance(31_000);
  watch.end();
  expect(cluster.metrics('validator-2').map(({ name }) => name)).toContain('keys_agreed_total');
  expect(watch.violations).toEqual([]);
});

const keepSecrets = () => vi.spyOn(EpochSecrets.prototype, 'discard').mockReturnValue();

const storeInClear = () => {
  const { aesGcmSeal } = crypto;
  vi.spyOn(crypto, 'aesGcmSeal').mockImplementation((key, nonce, text, aad) =>
    Buffer.from(aad).includes('epochKeys.') ? text : aesGcmSeal(key, nonce, text, aad),
  );
};

const ignoreReplyKeys = () => {
  const { sealForRecipient } = keyExchange;
  vi.spyOn(keyExchange, 'sealForRecipient').mockImplementation((world, { member }, keys, description) => ({
    sealed: sealForRecipient(world, { member, replyKey: toHex(member.kexKey) }, keys, description).sealed,
  }));
};

const publishNonces = () => {
  const { describeKeys } = keyReplication;
  vi.spyOn(keyReplication, 'describeKeys').mockImplementation((world, keys) => ({
    ...describeKeys(world, keys),
    nonce: toHex(keys.nonce),
  }));
};

const shareNonces = () => {
  const { deriveKeyMaterial } = seededKeys;
  vi.spyOn(seededKeys, 'deriveKeyMaterial').mockImplementation((world, device, inputs, features) => {
    const nonce = crypto.sha256(Uint8Array.of(inputs.epoch, inputs.counter), world.identity.mac).slice(0, 16);
    return deriveKeyMaterial(world, device, { ...inputs, nonce }, features);
  });
};

test.each<[string, Invariant, () => unknown, RegExp]>([
  ['past keys: erasure', pastKeysStaySecret, keepSecrets, /its disk reveals/],
  ['past keys: encryption', pastKeysStaySecret, storeInClear, /its disk reveals/],
  ['past keys: one-time keys', pastKeysStaySecret, ignoreReplyKeys, /long-term key of device-1 opened/],
  ['past keys: a secret nonce', pastKeysStaySecret, publishNonces, /a secret in the clear/],
  ['past keys: a nonce per device', pastKeysStaySecret, shareNonces, /the same nonce/],
  ['recovery: one-time keys', laterKeysStaySecret, ignoreReplyKeys, /a listening thief learned/],
  ['clear secrets: a secret nonce', noClearSecrets, publishNonces, /a message to device-1/],
  ['clear secrets: encryption', noClearSecrets, storeInClear, /the entry epochKeys/],
  [
    'clear secrets: logs',
    noClearSecrets,
    () => vi.spyOn(redact, 'withoutSecrets').mockImplementation(String),
    /log line/,
  ],
  [
    'clear secrets: inspection',
    noClearSecrets,
    () => vi.spyOn(redact, 'isSecretField').mockReturnValue(false),
    /inspection/,
  ],
  ['erasure', secretsAreErased, keepSecrets, /it has the secret of epoch 0/],
])('a missing measure is detected (%s)', async (_, invariant, removeMeasure, expected) => {
  removeMeasure();
  expect(await run([invariant])).toMatch(expected);
});

/** The leader restarts just after epoch 1 has begun, with a backup from epoch 0. */
const restore = (files: string, validators: number) => ({
  validators,
  durationMs: 1,
  faults: [{ type: 'keyRestore', node: `validator-${validators}`, files, atMs: 25_000, forMs: 6_000 }],
});

test.each(['database', 'secrets', 'both'])('keys agree after the leader has restored: %s', async (files) => {
  for (const validators of [1, 2])
    expect(await run([keysAgree, secretsAreErased], restore(files, validators))).toBe('');
});

test('a missing measure is detected (restore: entries without their secret count as missing)', async () => {
  const { load, write } = KeyStorage.prototype;
  // Decryption with the wrong secret, and without authentication, would yield wrong keys.
  const garbledShards = new Map<string, StoredKeys>();
  vi.spyOn(KeyStorage.prototype, 'write').mockImplementation(function (this: KeyStorage, changes) {
    for (const stored of changes.filter((change) => 'shard' in change))
      garbledShards.set(`epochKeys.${stored.epoch}.${stored.index}`, {
        ...stored,
        shard: stored.shard.slice().fill(1, 81, 145),
      });
    write.call(this, changes);
  });
  vi.spyOn(KeyStorage.prototype, 'load').mockImplementation(function (this: KeyStorage) {
    const loaded = load.call(this);
    return { ...loaded, keys: [...loaded.keys, ...loaded.damagedEntries.map((name) => garbledShards.get(name)!)] };
  });
  expect(await run([keysAgree], restore('secrets', 1))).toMatch(/pseudonym/);
});
