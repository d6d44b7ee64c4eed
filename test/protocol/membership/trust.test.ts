/** Which membership changes revoke the validators' secrets or a device's keys, when only one member differs. */
import { expect, test } from 'vitest';
import { toHex } from '../../../protocol/bytes.ts';
import { exposesValidatorSecrets, formerDevices, trustedKeysOf } from '../../../protocol/membership/trust.ts';
import { type Member, Members, type Snapshot } from '../../../protocol/membership/types.ts';
import { encodeNkeyPublic } from '../../../protocol/nkeys.ts';
import { envelopeOf, members, verify } from '../../support/cluster/membership.ts';

const snapshot = verify(envelopeOf());
const [first, second, device] = members as [Member, Member, Member];
const ofGeneration = (generation: number) => ({ adminProof: { ...snapshot.adminProof, generation } });
const membersWith = (change: Partial<Snapshot>) => new Members({ ...snapshot, ...ofGeneration(1), ...change });
const before = () => trustedKeysOf(membersWith({}));

test.each<[string, Partial<Snapshot>, boolean]>([
  ['no change', {}, false],
  ['the removal of a validator', { members: [first, device] }, false],
  ['the revocation of a device', { members: [first, second], revoked: [device.peerId] }, false],
  ['the revocation of one validator', { members: [first, device], revoked: [second.peerId] }, true],
  ['a new key for a destroyed validator', { members: [{ ...first, peerId: device.peerId }, second] }, false],
  ['the revocation of the token key', { revoked: [encodeNkeyPublic(snapshot.groupKey)] }, true],
  ['a new administrator', ofGeneration(2), true],
])("after %s, the validators' secrets are treated correctly", (_, change, isExposed) => {
  expect(exposesValidatorSecrets(before(), membersWith(change))).toBe(isExposed);
});

test.each<[string, Member[], boolean]>([
  ['is unchanged', [device], false],
  ['has left', [], true],
  ['has a new key', [{ ...device, kexKey: first.kexKey }], true],
  ['has become a client', [{ ...device, role: 'client' }], true],
])('a device that %s is treated correctly', (_, devices, isFormer) => {
  const former = { mac: toHex(device.mac), name: device.name, kexKey: toHex(device.kexKey) };
  expect(formerDevices(before(), membersWith({ members: [first, ...devices] }))).toEqual(isFormer ? [former] : []);
});

test('a list of members without a signed snapshot has no token key to revoke', () => {
  const unsigned = new Members({ members });
  expect(trustedKeysOf(unsigned)).toMatchObject({ groupKey: '', adminGeneration: 0 });
  expect(exposesValidatorSecrets(before(), unsigned)).toBe(false);
});
