/** Compares the ciphersuite with noble's own instance, which earlier releases use. */
import { ED25519_TORSION_SUBGROUP, ed25519, ed25519_FROST } from '@noble/curves/ed25519.js';
import { expect, test } from 'vitest';
import { loadFrost } from '../../../protocol/tokens/frost.ts';

test("it signs together with noble's instance, and rejects a commitment outside the subgroup", async () => {
  const frost = await loadFrost();
  const dealt = frost.trustedDealer({ min: 2, max: 2 });
  const [own, other] = Object.values(dealt.secretShares).map((secret) => ({ secret, ...frost.commit(secret) }));
  const message = Uint8Array.of(1);
  const commitments = [own!.commitments, other!.commitments];
  const sign = (list: typeof commitments) => frost.signShare(own!.secret, dealt.public, own!.nonces, list, message);
  const hiding = ed25519.Point.BASE.add(ed25519.Point.fromHex(ED25519_TORSION_SUBGROUP[1]!)).toBytes();
  expect(() => sign([own!.commitments, { ...other!.commitments, hiding: Uint8Array.from(hiding) }])).toThrow(
    'subgroup',
  );
  const signature = frost.aggregate(dealt.public, commitments, message, {
    [own!.secret.identifier]: sign(commitments),
    [other!.secret.identifier]: ed25519_FROST.signShare(
      other!.secret,
      dealt.public,
      other!.nonces,
      commitments,
      message,
    ),
  });
  expect(ed25519.verify(signature, message, dealt.public.commitments[0]!)).toBe(true);
});
