/** Tests that the newest valid membership wins, in whatever order nodes receive the snapshots. */
import { describe, expect, it } from 'vitest';
import type { Envelope } from '../../../protocol/membership/envelope.ts';
import { compareSnapshots } from '../../../protocol/membership/successor.ts';
import type { MembershipErrorCode } from '../../../protocol/membership/types.ts';
import { encodeNkeyPublic } from '../../../protocol/nkeys.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { holder, laterProof, successor } from '../../support/cluster/heldMembership.ts';
import { envelopeOf, members, nowMs, ns, refusal, stranger, verify } from '../../support/cluster/membership.ts';
import { offerMutatedSnapshots } from '../../support/durable/changedSnapshots.ts';
import { failDisk } from '../../support/faults/disks.ts';

const [first, second, device] = members;
if (first === undefined || second === undefined || device === undefined) throw new Error('three members');
const strangerId = encodeNkeyPublic(stranger.publicKey);
const later = (envelope: Envelope, byMs: number, change = {}) =>
  successor(verify(envelope), change, { atMs: nowMs + byMs });

describe('a node', () => {
  const old = envelopeOf();
  const present = later(old, 1_000, { revoked: [device.peerId], members: [first, second] });
  const handedOver = successor(verify(present), {}, { adminProof: laterProof(strangerId), signer: stranger });
  const skewed = nowMs + 61_000;
  const refused: readonly [string, MembershipErrorCode, Envelope, Envelope, ('admin' | 'member')?][] = [
    ['an older snapshot', 'MEMBERSHIP_ROLLED_BACK', later(old, 1_000), later(old, 500)],
    ['an expired snapshot', 'MEMBERSHIP_EXPIRED', old, later(old, 0, { expiresAtNs: ns(nowMs - 1) })],
    ['a snapshot from the future', 'MEMBERSHIP_FROM_FUTURE', old, later(old, 0, { issuedAtNs: ns(skewed) })],
    ['a snapshot of another cluster', 'MEMBERSHIP_WRONG_CLUSTER', old, later(old, 0, { clusterId: 'bal' })],
    ['a different genesis time', 'MEMBERSHIP_WRONG_CLUSTER', old, later(old, 0, { genesisMs: 1 })],
    ['a duplicate member', 'MEMBERSHIP_DUPLICATE_NAME', old, later(old, 0, { members: [first, second, first] })],
    ['a member with a revoked key', 'MEMBERSHIP_KEY_REVOKED', present, later(present, 9, { members })],
    ['a dropped revocation', 'MEMBERSHIP_KEY_REVOKED', present, later(present, 9, { revoked: [], members })],
    ['a replaced administrator', 'ADMIN_PROOF_REVOKED', handedOver, later(present, 2_000)],
    ['a change that ignores the last one', 'MEMBERSHIP_FORKED', later(old, 1_000), later(old, 2_000), 'admin'],
  ];
  it.each(refused)('rejects %s with %s', (_what, code, current, next, from) => {
    const node = holder(current);
    const { hash } = node.present();
    expect(refusal(() => node.take(next, from)).code).toBe(code);
    expect(node.present().hash).toEqual(hash);
  });

  it('accepts the current snapshot again without a change', () => {
    const node = holder(old);
    expect(node.take(present)).toMatchObject({ seq: 2 });
    expect(node.take(present, 'admin')).toBeUndefined();
  });

  it('recovers from a stolen administrator key through the system key', () => {
    const node = holder(old);
    const mallory = { ...device, name: 'mallory' };
    node.take(successor(verify(old), { members: [first, mallory] }, { atMs: nowMs + 59_000 }), 'admin');
    const rescue = successor(node.present(), { members }, { adminProof: laterProof(strangerId), signer: stranger });
    expect(node.take(rescue, 'admin')).toMatchObject({ members: [first, second, device] });
    const again = later(old, 59_999, { seq: 99, members: [mallory, first] });
    expect(refusal(() => node.take(again, 'admin')).code).toBe('ADMIN_PROOF_REVOKED');
  });

  it('persists a snapshot before using it, so a restart does not bring back the previous one', () => {
    const node = holder(old);
    node.take(present);
    expect(holder(old, node.store).present().seq).toBe(2);
    const full = holder(old);
    failDisk(full.store, 'put');
    expect(() => full.take(present)).toThrow('no space left');
    expect(full.present().seq).toBe(1);
  });
});

it('nodes that have seen the same snapshots agree, in whatever order they arrived', { tags: 'slow' }, () => {
  const random = createSeededRandom(16);
  const pick = <T>(from: readonly T[]): T => from[Math.floor(random.fraction() * from.length)] as T;
  const begin = verify(envelopeOf());
  const all = Array.from({ length: 12 }, () =>
    successor(
      begin,
      {
        members: pick([members, [first, second], [first, device]]),
        revoked: pick([[], [strangerId], [encodeNkeyPublic(first.kexKey)]]),
        issuedAtNs: ns(nowMs) + BigInt(pick([1, 2, 3]) * 1_000_000_000),
      },
      random.fraction() < 0.2 ? { adminProof: laterProof() } : {},
    ),
  );
  const newest = all.map((one) => verify(one)).reduce((a, b) => (compareSnapshots(b, a) > 0 ? b : a));
  for (let node = 0; node < 10; node++) {
    const { present, take } = holder();
    const shuffled = all
      .map((one) => ({ one, at: random.fraction() }))
      .sort((a, b) => a.at - b.at)
      .map(({ one }) => one);
    for (const one of shuffled) {
      const before = present();
      try {
        take(one);
      } catch {
        expect(present()).toBe(before);
      }
      expect(compareSnapshots(present(), before)).toBeGreaterThanOrEqual(0);
    }
    expect(present().hash).toEqual(newest.hash);
  }
});

it('a tampered snapshot is never accepted, even if it is signed again', () => {
  const refused = offerMutatedSnapshots(600, 16);
  expect(refused.MEMBERSHIP_SIGNATURE_INVALID).toBeGreaterThan(300);
  expect(refused.ADMIN_PROOF_REVOKED).toBeGreaterThan(15);
});
