/** Tests threshold signing against the RFC 9591 vectors, and the identification of misbehaving signers. */
import { ed25519, ed25519_FROST as frost } from '@noble/curves/ed25519.js';
import { describe, expect, it } from 'vitest';
import { concatBytes, fromHex, toHex, utf8 } from '../../../protocol/bytes.ts';
import { ed25519Verify } from '../../../protocol/crypto.ts';
import { dealGroupKey, parseGroupShare } from '../../../protocol/tokens/groupKey.ts';
import {
  type Commitment,
  createThresholdSigner,
  type SignatureShare,
  SigningError,
  type ThresholdShare,
} from '../../../protocol/tokens/thresholdSigner.ts';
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
    const prepared = own.map((signer, at) => {
      const { hidingRandomness, bindingRandomness } = signers[at]!;
      const draws = [hidingRandomness, bindingRandomness];
      return signer.prepare(() => fromHex(draws.shift() ?? ''));
    });
    const nonceCommitments = prepared.map((one) => one.commitment);
    expect(nonceCommitments.map(({ hiding, binding }) => [toHex(hiding), toHex(binding)])).toEqual(
      signers.map(({ hiding, binding }) => [hiding, binding]),
    );
    const parts = own.map((signer, at) => signer.sign(prepared[at]!, nonceCommitments, fromHex(message)));
    expect(parts.map(({ part }) => toHex(part))).toEqual(signers.map(({ part }) => part));
    expect(toHex(own[0]!.join(nonceCommitments, fromHex(message), parts))).toBe(rfc9591.signature);
    expect(ed25519Verify(fromHex(groupKey), fromHex(message), fromHex(rfc9591.signature))).toBe(true);
  });
});

describe('threshold signers', () => {
  const message = utf8('an admission token');
  let draws = 0;
  const random = (length: number): Uint8Array => Uint8Array.from({ length }, (_, i) => (i * 7 + ++draws * 13) & 0xff);

  /** Prepares signers 1 and 3 of a two-of-three group. */
  const started = async () => {
    const { groupKey, shares } = await dealGroupKey({ validators: 3, random });
    const [one, three] = await Promise.all(
      [shares[0]!, shares[2]!].map(async (share) => {
        const signer = await createThresholdSigner((await parseGroupShare(share)) as ThresholdShare);
        return { signer, prepared: signer.prepare(random) };
      }),
    );
    if (one === undefined || three === undefined) throw new Error('three shares were dealt');
    const commitments: readonly Commitment[] = [one.prepared.commitment, three.prepared.commitment];
    return { groupKey, one, three, commitments };
  };

  it('produce a valid Ed25519 signature', async () => {
    const { groupKey, one, three, commitments } = await started();
    const parts = [one, three].map(({ signer, prepared }) => signer.sign(prepared, commitments, message));
    expect(ed25519Verify(groupKey, message, one.signer.join(commitments, message, parts))).toBe(true);
  });

  it('are identified if they cheat', async () => {
    const { one, three, commitments } = await started();
    const good = one.signer.sign(one.prepared, commitments, message);
    const bad = three.signer.sign(three.prepared, commitments, utf8('another token'));
    let refusal: unknown;
    try {
      one.signer.join(commitments, message, [good, bad]);
    } catch (error) {
      refusal = error;
    }
    expect(refusal).toBeInstanceOf(SigningError);
    expect(refusal).toMatchObject({ code: 'SIGNING_FAILED', signers: [3] });
  });

  it('use each nonce only once', async () => {
    const { one, commitments } = await started();
    one.signer.sign(one.prepared, commitments, message);
    expect(() => one.signer.sign(one.prepared, commitments, message)).toThrow(SigningError);
  });

  it('fail without blaming a signer if a part is missing', async () => {
    const { one, commitments } = await started();
    const part: SignatureShare = one.signer.sign(one.prepared, commitments, message);
    expect(() => one.signer.join(commitments, message, [part])).toThrow(
      /the commitments, the message and the parts do not match/,
    );
    expect(() => one.signer.join([], concatBytes(), [])).toThrow(SigningError);
  });
});
