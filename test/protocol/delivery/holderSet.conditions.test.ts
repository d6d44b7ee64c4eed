/** Each condition under which a holder accepts a signed list of new holders. */
import { expect, test } from 'vitest';
import { concatBytes, toBase64, utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { encodeInvitation, readReshareInvitation, verifyResharedShare } from '../../../protocol/delivery/holderSet.ts';
import {
  areValidCommitments,
  commitmentAt,
  readResharedShare,
  sealSecret,
} from '../../../protocol/delivery/reshare.ts';
import { type SignedHolderSet, signDocument } from '../../../protocol/delivery/signed.ts';
import { signEnvelope } from '../../../protocol/membership/envelope.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import {
  admin,
  counter,
  nowMs,
  ns,
  proof,
  proofFields,
  stranger,
  system,
  systemKey,
} from '../../support/cluster/membership.ts';
import { publicKeyOf } from '../../support/delivery/memoryValidator.ts';
import { verdictOf } from '../../support/verdict.ts';

const random = counter();
const secret = sealSecret(utf8('secret'), 2, 2, random);
const otherSecret = sealSecret(utf8('other'), 2, 2, random);
// The header contains the format version, the threshold, the number of shares and this share's index.
const body = concatBytes(Uint8Array.of(3, 2, 2, 1), secret.points, secret.values[0]!, secret.sealed);
const share = readResharedShare(concatBytes(body, sha256(body)));
const holders = ['alice', 'bob'].map((client_id) => ({ client_id, public_key: publicKeyOf(client_id) }));
const to = holders.map((holder) => ({ ...holder, public_key: toBase64(holder.public_key) }));
const resharing = { reshare_id: '11'.repeat(16), backup_id: share.backupId, threshold: 2 };
const document = {
  ...resharing,
  cluster: 'lab',
  to,
  points: toBase64(secret.points),
  sealed: toBase64(sha256(secret.sealed)),
  signed_at: nowMs,
  admin_proof: proof,
};
const trust = { cluster: 'lab', systemKey, nowMs };
const ageMaxMs = 30 * 86_400_000;
const invalid = 'SIGNATURE_INVALID';

const sign = (change: Partial<SignedHolderSet> = {}, signer = admin) =>
  signDocument('circle', { ...document, ...change }, signer);
const authorised = (change: object, signer = system) =>
  sign({ admin_proof: signAdminProof({ ...proofFields, ...change }, signer) });
const invite = (envelope: object | undefined, { points } = secret) =>
  encodeInvitation(
    { ...resharing, place: 1, to: holders, ...(envelope && { signed: JSON.stringify(envelope) }) },
    commitmentAt(points, 1),
  );

const commonCases: [string, string, object][] = [
  ['is correct', 'accepted', sign()],
  ['has a changed payload', invalid, { ...sign(), payload: sign({ signed_at: nowMs + 1 }).payload }],
  ['has another payload type', invalid, signEnvelope('text/plain', utf8(JSON.stringify(document)), admin)],
  ['has another signer', invalid, sign({}, stranger)],
  ['is for another cluster', invalid, sign({ cluster: 'other' })],
  ["is from another cluster's administrator", invalid, authorised({ clusterId: 'other' })],
  ['relies on another system key', invalid, authorised({}, stranger)],
  ['has other commitments', invalid, sign({ points: toBase64(otherSecret.points) })],
  ['has another ciphertext', invalid, sign({ sealed: toBase64(sha256(otherSecret.sealed)) })],
];

test.each<[string, string, object | undefined]>([
  ...commonCases,
  ['is missing', 'APPROVAL_NEEDED', undefined],
  ['names no administrator', 'APPROVAL_NEEDED', sign({ admin_proof: undefined })],
  ['is for another resharing', invalid, sign({ reshare_id: '22'.repeat(16) })],
  ['is for another backup', invalid, sign({ backup_id: '22'.repeat(16) })],
  ['was signed as the authorisation began', 'accepted', authorised({ validFromNs: ns(nowMs) })],
  ['was signed before the authorisation began', invalid, authorised({ validFromNs: ns(nowMs + 1) })],
  ['was signed as the authorisation ended', 'accepted', authorised({ validToNs: ns(nowMs) })],
  ['was signed after the authorisation ended', invalid, authorised({ validToNs: ns(nowMs - 1) })],
  ['has one key under two names', invalid, sign({ to: [...to, { ...to[0]!, client_id: 'carol' }] })],
])('an invitation whose list %s: %s', async (_, verdict, envelope) => {
  expect(await verdictOf(() => readReshareInvitation(invite(envelope), share, trust))).toBe(verdict);
});

test.each([
  [ageMaxMs, 'accepted'],
  [ageMaxMs + 1, invalid],
  [-ageMaxMs - 1, invalid],
])('an invitation whose list is %i ms old: %s', async (ageMs, verdict) => {
  expect(await verdictOf(() => readReshareInvitation(invite(sign()), share, { ...trust, nowMs: nowMs + ageMs }))).toBe(
    verdict,
  );
});

test("an invitation must come from a server that knows the share's commitment", () => {
  expect(() => readReshareInvitation(invite(sign(), otherSecret), share, trust)).toThrow('could not prove');
});

test('the holders and the threshold come from the signed list, not from the invitation', () => {
  const circle = readReshareInvitation(invite(sign({ threshold: 3, to: to.toReversed() })), share, trust);
  expect(circle).toMatchObject({ threshold: 3, to: [{ client_id: 'bob' }, { client_id: 'alice' }] });
});

test.each<[string, string, object]>([
  ...commonCases,
  ['names no administrator', invalid, sign({ admin_proof: undefined })],
  ['has another threshold', invalid, sign({ threshold: 3 })],
  ['has more holders', invalid, sign({ to: [...to, ...to] })],
  ["has another key in this holder's place", invalid, sign({ to: to.toReversed() })],
])('a new share whose list %s: %s', async (_, verdict, envelope) => {
  expect(await verdictOf(() => verifyResharedShare(envelope, share, publicKeyOf('alice'), trust))).toBe(verdict);
});

test('the commitments of a contribution must match both the threshold and the contributed share', () => {
  const first = secret.points.subarray(0, 33);
  expect([1, 2, 3].map((threshold) => areValidCommitments(secret.points, threshold, first))).toEqual([
    false,
    true,
    false,
  ]);
  expect(areValidCommitments(otherSecret.points, 2, first)).toBe(false);
});
