/** Tests that a client accepts keys only from validators. */
import { expect, test, vi } from 'vitest';
import { createKeyRequester } from '../../client/keyRequester.ts';
import type { ClientCredentials } from '../../client/login.ts';
import { toHex } from '../../protocol/bytes.ts';
import { x25519Public } from '../../protocol/crypto.ts';
import { getMemberByName, withUpdatedMember } from '../../protocol/membership/successor.ts';
import { linkSecretOf } from '../support/cluster/keyExchange.ts';
import { filled, firstSnapshot, material, nextMembership } from '../support/cluster/testNode.ts';

const validator = getMemberByName(firstSnapshot, 'validator-1');
const newKey = x25519Public(filled(32, 1));
const withNewKey = nextMembership(withUpdatedMember(firstSnapshot, { ...validator, kexKey: newKey }));

const setUp = (change: Partial<ClientCredentials> = {}, served: unknown = material.membership) => {
  const fetchMembership = vi.fn(async () => served);
  const credentials: ClientCredentials = {
    cluster: 'lab',
    name: 'device-1',
    role: 'device',
    nats: '',
    natsSeed: '',
    kexSecret: material.nodes.find(({ name }) => name === 'device-1')!.kex.secret,
    systemKey: material.system.publicKey,
    membership: material.membership,
    ...change,
  };
  return { ...createKeyRequester(credentials, fetchMembership), fetchMembership };
};

test('a known validator is accepted without a request', async () => {
  const { fetchMembership, linkSecretWith } = setUp();
  expect(await linkSecretWith(toHex(validator.kexKey))).toEqual(linkSecretOf('device-1', 'validator-1'));
  expect(fetchMembership).not.toHaveBeenCalled();
});

test.each([
  ['a stranger', newKey],
  ['a device', getMemberByName(firstSnapshot, 'device-2').kexKey],
])('%s is rejected as the sender of keys', async (_, key) => {
  await expect(setUp().linkSecretWith(toHex(key))).rejects.toMatchObject({ code: 'REPLY_INVALID' });
});

test("a validator's new key is accepted from a newer membership, and ends its old key", async () => {
  const { linkSecretWith } = setUp({}, withNewKey);
  await linkSecretWith(toHex(validator.kexKey));
  expect(await linkSecretWith(toHex(newKey))).toHaveLength(32);
  await expect(linkSecretWith(toHex(validator.kexKey))).rejects.toMatchObject({ code: 'REPLY_INVALID' });
});

test('neither an older nor a foreign membership supplies a key', async () => {
  await expect(setUp({ membership: withNewKey }).linkSecretWith(toHex(validator.kexKey))).rejects.toThrow(
    /not a validator/,
  );
  const foreign = setUp({ systemKey: material.admin.publicKey, membership: undefined });
  await expect(foreign.linkSecretWith(toHex(validator.kexKey))).rejects.toThrow(/admin_proof/);
});

test('credentials without the system key are refused, because no sender could be verified', () => {
  expect(() => setUp({ systemKey: undefined })).toThrow(/login.systemKey/);
});
