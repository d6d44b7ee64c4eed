/** Each link of the chain of trust from the system key to a validator's reply, before and after a revocation. */
import { describe, expect, test, vi } from 'vitest';
import { fromUtf8, toHex } from '../../../protocol/bytes.ts';
import { createSigner } from '../../../protocol/crypto.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import type { SnapshotFields } from '../../../protocol/membership/types.ts';
import { encodeNkeyPublic } from '../../../protocol/nkeys.ts';
import { StateTrust, type StateTrustOptions, signedStateBytes } from '../../../protocol/tokens/stateTrust.ts';
import type { VerifierStateReply } from '../../../protocol/tokens/verifierState.ts';
import {
  envelopeOf,
  fields,
  members,
  proofFields,
  stranger,
  systemKey,
  verify,
} from '../../support/cluster/membership.ts';

const signerOf = (byte: number) => createSigner(new Uint8Array(32).fill(byte));
const [validatorKey, newGroupKey, thirdGroupKey] = [signerOf(1), signerOf(2).publicKey, signerOf(3).publicKey];
const [first, second, device] = members as [(typeof members)[0], (typeof members)[0], (typeof members)[0]];
const validator = { ...first, peerKey: validatorKey.publicKey, peerId: encodeNkeyPublic(validatorKey.publicKey) };

/** Signs a membership. Later ones have higher numbers. */
const membershipOf = (number: number, change: Partial<SnapshotFields> = {}) => {
  const issuedAtNs = fields.issuedAtNs + BigInt(number);
  const envelope = envelopeOf({ members: [validator, second, device], issuedAtNs, ...change });
  const { hash, groupKey, revoked = [] } = verify(envelope);
  const reply = { membership: toHex(hash), groupKeys: [toHex(groupKey)], revocationVersion: revoked.length };
  return { envelope, reply };
};
type Membership = ReturnType<typeof membershipOf>;
const initial = membershipOf(0);
const withoutDevice = { members: [validator, second], revoked: [device.peerId] };
const deviceRevoked = membershipOf(1, withoutDevice);
const keyReplaced = membershipOf(1, { groupKey: newGroupKey });
const keyRevoked = membershipOf(1, { groupKey: newGroupKey, revoked: [encodeNkeyPublic(fields.groupKey)] });

const replyOf = ({ reply }: Membership, change: object = {}) =>
  ({ validator: validator.name, ...reply, ...change }) as VerifierStateReply;
const sign = (reply: VerifierStateReply, cluster = 'lab') => ({
  ...reply,
  signature: toHex(validatorKey.sign(signedStateBytes(cluster, reply))),
});

const setUp = (options: Partial<StateTrustOptions> = { membership: initial.envelope }) => {
  const fetchMembership = vi.fn<StateTrustOptions['fetchMembership']>();
  const trust = new StateTrust({ cluster: 'lab', systemKey, fetchMembership, ...options });
  const receive = (membership: Pick<Membership, 'envelope'>, reply: VerifierStateReply) => {
    fetchMembership.mockResolvedValue(membership.envelope);
    return trust.authenticate(reply);
  };
  return { trust, fetchMembership, receive };
};
const ignored = (reason: string) => ({ code: 'REPLY_INVALID', message: expect.stringContaining(reason) });

test('the signed bytes do not depend on the order of fields, and cover unknown fields but not the signature', () => {
  const reply = { b: [2, 1], signature: 'x', c: null, a: { z: 'text', y: 1 } } as unknown as VerifierStateReply;
  const text = fromUtf8(signedStateBytes('lab', reply));
  expect(text).toContain('verifier_state');
  expect(text).toContain('{"a":{"y":1,"z":"text"},"b":[2,1],"c":null}');
});

describe('a reply', () => {
  test.each([[{}], [{ groupKeys: [] }]])('of a current validator is accepted without a request: %j', async (change) => {
    const { fetchMembership, receive } = setUp();
    const reply = sign(replyOf(initial, change));
    expect(await receive(initial, reply)).toEqual(reply);
    expect(fetchMembership).not.toHaveBeenCalled();
  });

  test.each([
    ['it is not a validator', { validator: device.name }, 'lab'],
    ['it is not a validator', { validator: 'stranger' }, 'lab'],
    ['it has an outdated token key', { groupKeys: ['other', ...initial.reply.groupKeys] }, 'lab'],
    ['its signature is invalid', { validator: second.name }, 'lab'],
    ['its signature is invalid', {}, 'other'],
  ])('is ignored if %s', async (reason, change, cluster) => {
    const reply = sign(replyOf(initial, change), cluster);
    await expect(setUp().receive(initial, reply)).rejects.toMatchObject(ignored(reason));
  });

  test('must be signed, before and after its validator has signed one', async () => {
    const { receive } = setUp();
    await expect(receive(initial, replyOf(initial))).rejects.toMatchObject(ignored('it is not signed'));
    await receive(initial, sign(replyOf(initial)));
    await expect(receive(initial, replyOf(initial))).rejects.toMatchObject(ignored('it is not signed'));
  });

  test('is ignored if its validator has missed a revocation', async () => {
    const { receive } = setUp();
    await receive(deviceRevoked, sign(replyOf(deviceRevoked)));
    await expect(receive(initial, sign(replyOf(initial)))).rejects.toMatchObject(ignored('missed a revocation'));
  });
});

describe('a membership', () => {
  const forged = { envelope: envelopeOf({}, signAdminProof(proofFields, stranger)) };

  test('must descend from the system key', async () => {
    await expect(setUp({}).receive(forged, replyOf(initial))).rejects.toThrow(/admin_proof/);
  });

  test('must be well formed, and belong to this cluster', async () => {
    await expect(setUp({}).trust.authenticate(replyOf(initial))).rejects.toMatchObject({
      code: 'MEMBERSHIP_ENVELOPE_INVALID',
    });
    expect(() => setUp({ cluster: 'other', membership: initial.envelope })).toThrow(/cluster/);
  });

  test('that is older than the known one is fetched once for each validator, and not adopted', async () => {
    const { fetchMembership, receive } = setUp({ membership: keyReplaced.envelope });
    for (const name of [validator.name, validator.name, second.name])
      await expect(receive(initial, replyOf(initial, { validator: name }))).rejects.toMatchObject(ignored('outdated'));
    expect(fetchMembership.mock.calls).toEqual([[validator.name], [second.name]]);
  });

  test('is fetched again for a validator that was not in it', async () => {
    const { fetchMembership, receive } = setUp();
    const reply = replyOf(keyReplaced, { validator: 'newcomer' });
    for (const _ of [1, 2]) await expect(receive(initial, reply)).rejects.toThrow();
    expect(fetchMembership).toHaveBeenCalledTimes(2);
  });
});

test.each<[string, Membership[], number]>([
  ['no change', [initial], 0],
  ['an unknown history with a revocation', [deviceRevoked], 0],
  ['a routine change of the key', [initial, keyReplaced], 0],
  ['the revocation of a device', [initial, deviceRevoked], 0],
  ['the revocation of the key', [initial, keyRevoked], 1],
  ['a new key and any revocation', [initial, membershipOf(1, { ...withoutDevice, groupKey: newGroupKey })], 1],
  ['the revocation of a validator', [initial, membershipOf(1, { members: [validator], revoked: [second.peerId] })], 1],
  ['a revocation and another change', [deviceRevoked, membershipOf(2, withoutDevice)], 0],
  [
    'a revocation and a routine change of the key',
    [deviceRevoked, membershipOf(2, { ...withoutDevice, groupKey: thirdGroupKey })],
    0,
  ],
])('after %s, the verifier knows whether earlier keys are revoked', async (_, history, revocations) => {
  const { trust, receive } = setUp({});
  for (const membership of history) await receive(membership, sign(replyOf(membership)));
  expect(trust.keyRevocations).toBe(revocations);
});
