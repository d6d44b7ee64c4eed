/** The exact limits of a token's validity and of the revocation set, and the incremental encoding of that set. */
import { describe, expect, test } from 'vitest';
import { concatBytes, fromHex, toBase64, toHex, u32Bytes, utf8 } from '../../../protocol/bytes.ts';
import { createSigner, sha256 } from '../../../protocol/crypto.ts';
import {
  banId,
  cutoffId,
  decodeToken,
  decodeTokenBase64,
  generateTokenId,
  oldestRetainedEpoch,
  Revocations,
  revocationsHash,
  revocationsMax,
  validateToken,
} from '../../../protocol/tokens/mats.ts';
import { signMessage } from '../../../protocol/wire.ts';

const filled = (length: number, byte: number) => new Uint8Array(length).fill(byte);
const idOf = (n: number): string => n.toString(16).padStart(32, '0');
const entryOf = (id: number | string, epoch = 10) => ({
  matId: fromHex(typeof id === 'number' ? idOf(id) : id),
  epoch,
});

test.each([
  [-5_001, 'expired'],
  [-5_000, 'ok'],
  [1_000, 'ok'],
  [1_001, 'expired'],
])('%i ms after its issue, a token with a lifetime of one second is %s', (ageMs, reason) => {
  const { publicKey, sign } = createSigner(filled(32, 1));
  const claims = { issuers: [filled(6, 1)], devicePseudonym: filled(12, 1), matId: filled(16, 1), region: 'r' };
  const token = decodeToken(
    signMessage({ type: 'mat', ...claims, epoch: 1, issuedAtMs: 9_000, ttlMs: 1_000 }, 'lab', sign),
  );
  const verifier = {
    ...{ clusterId: 'lab', genesisMs: 0, groupKeys: [publicKey], threshold: 1, toleratedEpochs: [1], region: 'r' },
    ...{ members: { byMac: () => ({ role: 'validator' }) as const }, isRevoked: () => false, isStale: false },
  };
  expect(validateToken(token, { ...verifier, nowMs: 9_000 + ageMs })).toBe(reason);
});

test('text that is too long or not base64 decodes to no bytes', () => {
  const texts = [toBase64(filled(3_072, 1)), toBase64(filled(3_075, 1)), '?'];
  expect(texts.map((text) => decodeTokenBase64(text).length)).toEqual([3_072, 0, 0]);
});

test("a token ID starts with a hash of the cluster's name and genesis time", () => {
  const id = generateTokenId({ clusterId: 'lab', genesisMs: 5 }, (length) => filled(length, 1));
  expect(id).toEqual(concatBytes(sha256(utf8('lab\u00005')).subarray(0, 4), filled(12, 1)));
});

describe('a cutoff', () => {
  const pseudonym = filled(12, 1);
  const covers = (set: Revocations, issuedAtMs: number, devicePseudonym = pseudonym) =>
    set.covers({ devicePseudonym, issuedAtMs, matId: filled(16, 1) });

  test('has the stored format of a token ID', () => {
    expect(cutoffId(pseudonym, 255.5)).toBe(`ffff${toHex(sha256(pseudonym)).slice(0, 16)}0000000000ff`);
    expect(banId(pseudonym)).toBe(`${cutoffId(pseudonym, 0).slice(0, 20)}ffffffffffff`);
  });

  test('covers only earlier tokens of its pseudonym, and the latest one counts even after a reload', () => {
    const set = new Revocations(
      1,
      [2_000, 1_000].map((beforeMs) => [cutoffId(pseudonym, beforeMs), 10]),
    );
    expect([covers(set, 1_999), covers(set, 2_000), covers(set, 0, filled(12, 2))]).toEqual([true, false, false]);
  });

  test('ends with its own epoch, and not with that of an earlier cutoff', () => {
    const set = new Revocations(1);
    set.merge([entryOf(cutoffId(pseudonym, 1_000), 9), entryOf(cutoffId(pseudonym, 2_000), 10)], 10);
    set.forget(13);
    expect(covers(set, 1_999)).toBe(true);
    set.forget(14);
    expect(covers(set, 0)).toBe(false);
  });
});

test('an entry is merged from the oldest relevant epoch to one beyond the tolerance, and a later epoch wins', () => {
  const set = new Revocations(1);
  const entries = [7, 8, 12, 13].map((epoch) => entryOf(epoch, epoch));
  expect(set.merge(entries, 10)).toEqual(entries.slice(1, 3));
  expect(set.merge([entryOf(8, 9), entryOf(12, 11)], 10)).toEqual([entryOf(8, 9)]);
  expect([set.expiringIds(10), set.expiringIds(11)]).toEqual([[], [idOf(8)]]);
  expect(
    [idOf(8), idOf(7)].map((id) => set.covers({ ...entryOf(id), devicePseudonym: filled(12, 1), issuedAtMs: 0 })),
  ).toEqual([true, false]);
  expect([set.has(idOf(8)), oldestRetainedEpoch(10, 1), oldestRetainedEpoch(1, 1)]).toEqual([true, 7, 0]);
});

test('an entry that arrives after its epoch was forgotten is forgotten too', () => {
  const set = new Revocations(1);
  expect(set.forget(20)).toBe(false);
  set.merge([entryOf(1, 10)], 10);
  expect([set.forget(20), set.size]).toEqual([true, 0]);
});

test('the changes since a known version are listed once each, without expired entries', () => {
  const set = new Revocations(1);
  for (const entry of [entryOf(1), entryOf(2, 8), entryOf(3), entryOf(3, 11)]) set.merge([entry], 10);
  expect(set.changesSince(1, 11)).toEqual([[idOf(3), 11]]);
  expect([set.changesSince(4, 10), set.changesSince(5, 10), set.changesSince(-1, 10)]).toEqual([
    [],
    undefined,
    undefined,
  ]);
  set.forget(12);
  expect(set.changesSince(0, 0)).toEqual([
    [idOf(1), 10],
    [idOf(3), 11],
  ]);
});

test('the hash that is updated with each change equals that of the whole sorted list', () => {
  const set = new Revocations(1);
  const epochs = new Map<number, number>();
  const batches = [
    [[5, 9]],
    [
      [9, 10],
      [1, 10],
    ],
    [
      [5, 10],
      [7, 8],
      [3, 9],
    ],
    [
      [9, 11],
      [1, 11],
    ],
    [
      [10, 10],
      [0, 10],
    ],
  ] as const;
  for (const batch of batches) {
    set.merge(
      batch.map(([id, epoch]) => entryOf(id, epoch)),
      10,
    );
    for (const [id, epoch] of batch) epochs.set(id, epoch);
    for (const epoch of [10, 11]) {
      const relevant = [...epochs].filter((entry) => entry[1] >= epoch - 2).sort(([a], [b]) => a - b);
      const expected = sha256(concatBytes(...relevant.flatMap(([id, of]) => [fromHex(idOf(id)), u32Bytes(of)])));
      expect([set.hash(epoch), set.count(epoch)]).toEqual([expected, relevant.length]);
      expect(set.entries(epoch)).toEqual(relevant.map(([id, of]) => [idOf(id), of]));
      expect(revocationsHash(set.entries(epoch).toReversed())).toEqual(expected);
    }
  }
});

test('a full set refuses a new entry, but still extends a known one', () => {
  const set = new Revocations(
    1,
    Array.from({ length: 2 * revocationsMax - 1 }, (_, index) => [`${index}`, 10]),
  );
  expect(set.merge([entryOf(1), entryOf(2), entryOf(1, 11)], 10)).toEqual([entryOf(1), entryOf(1, 11)]);
});

test('after more changes than are remembered, the list is encoded from scratch', () => {
  const set = new Revocations(1);
  expect(set.count(12)).toBe(0);
  set.merge([entryOf(0, 10)], 10);
  // These entries are not relevant in epoch 12, which keeps the encoded list short.
  const [last, ...others] = Array.from({ length: 16_384 }, (_, index) => entryOf(index + 1, 9));
  set.merge(others, 10);
  expect(set.changesSince(0, 12)).toEqual([[idOf(0), 10]]);
  set.merge([last!], 10);
  expect([set.changesSince(0, 12), set.count(12)]).toEqual([undefined, 1]);
});

test('a hash that was computed earlier does not keep a forgotten entry', () => {
  const set = new Revocations(1);
  set.merge([entryOf(1, 8), entryOf(2, 9)], 10);
  expect(set.count(10)).toBe(2);
  const retainedHash = set.hash(11);
  set.forget(12);
  expect(set.hash(11)).toBe(retainedHash);
  expect(set.hash(10)).toEqual(revocationsHash([[idOf(2), 9]]));
});

test('only the hashes of the last two epochs are cached', () => {
  const set = new Revocations(1);
  const [first, second] = [10, 11, 12].map((epoch) => set.hash(epoch));
  expect(set.hash(11)).toBe(second);
  expect(set.hash(10)).not.toBe(first);
});
