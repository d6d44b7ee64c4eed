/** Tests threshold signing against the RFC 9591 vectors and noble, and the identification of misbehaving signers. */
import { ED25519_TORSION_SUBGROUP, ed25519, ed25519_FROST as frost } from '@noble/curves/ed25519.js';
import { describe, expect, it } from 'vitest';
import { fromHex, toHex, utf8 } from '../../../protocol/bytes.ts';
import { ed25519Verify } from '../../../protocol/crypto.ts';
import { dealGroupKey, parseGroupShare } from '../../../protocol/tokens/groupKey.ts';
import {
  type Commitment,
  createThresholdSigner,
  SigningError,
  type ThresholdShare,
} from '../../../protocol/tokens/thresholdSigner.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { rfc9591 } from '../../vectors/frost.ts';

const owned = (hex: string): Uint8Array<ArrayBuffer> => Uint8Array.from(fromHex(hex));

describe('FROST(Ed25519, SHA-512)', () => {
  it('reproduces the commitments, shares and signature of RFC 9591, Appendix E.1', async () => {
    const { threshold, validators, groupKey, message, signers } = rfc9591;
    const identifierOf = (index: number) => frost.Identifier.fromNumber(index);
    const scalar = (hex: string): bigint => ed25519.Point.Fn.fromBytes(owned(hex));
    const pointOf = (value: bigint) => Uint8Array.from(ed25519.Point.BASE.multiply(value).toBytes());
    const commitments = [rfc9591.secret, rfc9591.coefficient].map((hex) => pointOf(scalar(hex)));
    expect(toHex(commitments[0]!)).toBe(groupKey);
    const verifyingShares = Object.fromEntries(
      signers.map(({ index, share }) => [identifierOf(index), pointOf(scalar(share))]),
    );
    const shareOf = (index: number, share: string): ThresholdShare => ({
      scheme: 'frost',
      threshold,
      validators,
      index,
      groupKey: fromHex(groupKey),
      secret: { identifier: identifierOf(index), signingShare: owned(share) },
      public: { signers: { min: threshold, max: validators }, commitments, verifyingShares },
    });
    const own = await Promise.all(signers.map(({ index, share }) => createThresholdSigner(shareOf(index, share))));
    const prepare = (at: number) => {
      const { hidingRandomness, bindingRandomness } = signers[at]!;
      const draws = [hidingRandomness, bindingRandomness];
      return own[at]!.prepare(() => fromHex(draws.shift() ?? ''));
    };
    const prepared = own.map((_, at) => prepare(at));
    const nonceCommitments = prepared.map((one) => one.commitment);
    expect(nonceCommitments.map(({ hiding, binding }) => [toHex(hiding), toHex(binding)])).toEqual(
      signers.map(({ hiding, binding }) => [hiding, binding]),
    );
    const parts = own.map((signer, at) => signer.sign(prepared[at]!, nonceCommitments, fromHex(message)));
    expect(parts.map(({ part }) => toHex(part))).toEqual(signers.map(({ part }) => part));
    const signature = own[0]!.aggregate(prepare(0), nonceCommitments, fromHex(message), parts.slice(1));
    expect(toHex(signature)).toBe(rfc9591.signature);
    expect(ed25519Verify(fromHex(groupKey), fromHex(message), fromHex(rfc9591.signature))).toBe(true);
  });
});

const message = utf8('an admission token');

const randomOf = (seed: number) => {
  const random = createSeededRandom(seed);
  return (length = 32) => Uint8Array.from(random.bytes(length));
};

const sharesOf = async (validators: number, threshold: number) => {
  const { shares } = await dealGroupKey({ validators, threshold, random: randomOf(validators) });
  return (await Promise.all(shares.map(parseGroupShare))) as ThresholdShare[];
};

it.each([
  { validators: 3, indexes: [3, 1], seed: 1 },
  { validators: 3, indexes: [2, 3], seed: 2 },
  { validators: 5, indexes: [4, 2, 5], seed: 3 },
  { validators: 7, indexes: [7, 1, 3, 6], seed: 4 },
])('every result equals that of noble: %o', { tags: 'slow' }, async ({ validators, indexes, seed }) => {
  const allShares = await sharesOf(validators, indexes.length);
  const shares = indexes.map((index) => allShares[index - 1]!);
  const signers = await Promise.all(shares.map(createThresholdSigner));
  const [random, referenceRandom] = [randomOf(seed), randomOf(seed)];
  const prepared = signers.map((signer) => signer.prepare(random));
  const reference = shares.map(({ secret }) => frost.commit(secret, referenceRandom));
  const commitments = prepared.map(({ commitment }) => commitment);
  const referenceCommitments = reference.map((one) => one.commitments);
  const hexOf = ({ hiding, binding }: Omit<Commitment, 'index'>) => toHex(hiding) + toHex(binding);
  expect(commitments.map(hexOf)).toEqual(referenceCommitments.map(hexOf));

  const referenceParts = shares.map((share, at) =>
    frost.signShare(share.secret, share.public, reference[at]!.nonces, referenceCommitments, message),
  );
  const parts = signers.slice(1).map((signer, at) => signer.sign(prepared[at + 1]!, commitments, message));
  expect(parts.map(({ part }) => toHex(part))).toEqual(referenceParts.slice(1).map(toHex));
  const partsById = Object.fromEntries(shares.map(({ secret }, at) => [secret.identifier, referenceParts[at]!]));
  expect(toHex(signers[0]!.aggregate(prepared[0]!, commitments, message, parts))).toBe(
    toHex(frost.aggregate(shares[0]!.public, referenceCommitments, message, partsById)),
  );
});

describe('threshold signers', async () => {
  const random = randomOf(1);
  const shares = await sharesOf(3, 2);
  const [one, three] = [await createThresholdSigner(shares[0]!), await createThresholdSigner(shares[2]!)];

  /** Prepares signers 1 and 3 of a two-of-three group. */
  const started = () => {
    const [own, other] = [one.prepare(random), three.prepare(random)];
    return { own, other, commitments: [own.commitment, other.commitment] };
  };
  const blaming = (...signers: number[]) => expect.objectContaining({ code: 'SIGNING_FAILED', signers });

  it('produce a valid Ed25519 signature', () => {
    const { own, other, commitments } = started();
    const signature = one.aggregate(own, commitments, message, [three.sign(other, commitments, message)]);
    expect(ed25519Verify(shares[0]!.groupKey, message, signature)).toBe(true);
  });

  it.each<[string, (part: Uint8Array) => Uint8Array]>([
    ['a wrong share', (part) => part.with(0, part[0]! ^ 1)],
    ['zero', () => new Uint8Array(32)],
    ['a share with its top bit set', (part) => part.with(31, part[31]! | 0x80)],
  ])('are identified if they send %s', (_, change) => {
    const { own, other, commitments } = started();
    const part = change(three.sign(other, commitments, message).part);
    expect(() => one.aggregate(own, commitments, message, [{ index: 3, part }])).toThrow(blaming(3));
  });

  it.each(['hiding', 'binding'] as const)('refuse a %s commitment outside the prime-order subgroup', (field) => {
    const smallOrder = ED25519_TORSION_SUBGROUP.map((hex) => ed25519.Point.fromHex(hex));
    const mixedOrder = smallOrder.filter((point) => !point.is0()).map((point) => point.add(ed25519.Point.BASE));
    const notOnCurve = fromHex(`02${'00'.repeat(31)}`);
    const notCanonical = fromHex(`ee${'ff'.repeat(30)}7f`);
    const points = [...[...smallOrder, ...mixedOrder].map((point) => point.toBytes()), notOnCurve, notCanonical];
    expect(points).toHaveLength(17);
    for (const point of points) {
      const { own, other } = started();
      const commitments = [own.commitment, { ...other.commitment, [field]: point }];
      expect(() => one.sign(own, commitments, message)).toThrow(blaming(3));
    }
  });

  it.each<[string, (own: Commitment, other: Commitment) => readonly Commitment[]]>([
    ['too few signers', (own) => [own]],
    ['a signer twice', (own, other) => [own, other, other]],
    ['an unknown signer', (own, other) => [own, { ...other, index: 4 }]],
    ['no commitment of their own', (own, other) => [{ ...own, index: 2 }, other]],
    ['a change to their own commitment', (own, other) => [{ ...own, binding: other.binding }, other]],
  ])('refuse a list with %s', (_, listOf) => {
    const { own, other } = started();
    expect(() => one.sign(own, listOf(own.commitment, other.commitment), message)).toThrow(blaming());
  });

  it('use each nonce only once, even if the first attempt failed', () => {
    for (const isFirstValid of [true, false]) {
      const { own, commitments } = started();
      if (isFirstValid) one.sign(own, commitments, message);
      else expect(() => one.sign(own, [], message)).toThrow(SigningError);
      expect(() => one.sign(own, commitments, message)).toThrow('already used');
    }
  });

  it('fail without blaming a signer if a part is missing', () => {
    const { own, commitments } = started();
    expect(() => one.aggregate(own, commitments, message, [])).toThrow(blaming());
  });
});
