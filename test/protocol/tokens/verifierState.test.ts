/** An offline verifier whose validators differ: one lags, disappears, has another key, or replies to another request. */
import { describe, expect, test } from 'vitest';
import { fromHex, toHex } from '../../../protocol/bytes.ts';
import { createSigner } from '../../../protocol/crypto.ts';
import type { MatFields } from '../../../protocol/messages.ts';
import { cutoffId, decodeToken, generateTokenId, revocationsHash } from '../../../protocol/tokens/mats.ts';
import {
  VerifierStateReplica,
  type VerifierStateReply,
  type VerifierStateRequest,
  verifierStateMethod,
} from '../../../protocol/tokens/verifierState.ts';
import { signMessage } from '../../../protocol/wire.ts';

const filled = (length: number, byte: number) => new Uint8Array(length).fill(byte);
const [oldKey, newKey] = [createSigner(filled(32, 1)), createSigner(filled(32, 2))];
const genesisMs = 1_000_000;
/** Epoch 10 begins at this time. */
const startMs = genesisMs + 100_000;
const ttlMs = 8_000;
const macs = ['01', '02', '03'].map((byte) => byte.repeat(6));
const idOf = (byte: number): string =>
  toHex(generateTokenId({ clusterId: 'lab', genesisMs }, (length) => filled(length, byte)));
const cursorOf = (version: number) => ({ run: '00'.repeat(8), version });
const listOf = (...bytes: number[]) => ({
  revocations: bytes.map((byte) => ({ matId: idOf(byte), epoch: 10 })),
  revocationsHash: toHex(revocationsHash(bytes.map((byte) => [idOf(byte), 10]))),
});
const signed = { signature: '00'.repeat(64) };

type Page = Partial<VerifierStateReply> & { readonly takesMs?: number };

const setUp = ({ maxAgeMs = undefined as number | undefined, hasTrust = false } = {}) => {
  const time = { elapsedMs: 0, suspendedMs: 0 };
  const clock = { elapsed: () => time.elapsedMs, now: () => 5_000 + time.elapsedMs + time.suspendedMs };
  const requests: (VerifierStateRequest & { to: string })[] = [];
  const pages: Page[] = [];
  const known = { keyRevocations: 0 };
  const fetchPage = async (to: string, request: VerifierStateRequest): Promise<VerifierStateReply> => {
    requests.push({ to, ...verifierStateMethod.request.parse(request) });
    const { takesMs = 0, ...page } = pages.shift()!;
    const nowMs = startMs + time.elapsedMs + takesMs / 2;
    time.elapsedMs += takesMs;
    return verifierStateMethod.reply.parse({
      ...{ request, validator: 'a', nowMs, genesisMs, epochDurationMs: 10_000, epochTolerance: 1, ttlMs },
      ...{ region: 'default', groupKeys: [toHex(oldKey.publicKey)], threshold: 1, validatorMacs: macs },
      ...{ cursor: cursorOf(0), unconfirmedMs: 0, revocationVersion: 0 },
      ...{ stale: false, more: false, ...listOf(), ...page },
    });
  };
  const trust = {
    random: (length: number) => filled(length, requests.length),
    authenticate: async (reply: VerifierStateReply) => ({ ...reply, groupKeys: reply.groupKeys.slice(0, 1) }),
    countKeyRevocations: () => known.keyRevocations,
  };
  const replica = new VerifierStateReplica({ cluster: 'lab', clock, fetchPage, maxAgeMs, ...(hasTrust && { trust }) });
  return {
    ...{ time, requests, known, replica },
    refresh: (first: Page = {}, ...more: Page[]) => {
      pages.push(first, ...more);
      return replica.refresh();
    },
    verify: (change: Partial<MatFields> = {}, signer = oldKey) => {
      const fields: MatFields = {
        ...{ type: 'mat', issuers: [fromHex(macs[0]!)], devicePseudonym: filled(12, 8), epoch: 10, ttlMs: 60_000 },
        ...{ region: 'default', matId: fromHex(idOf(1)), issuedAtMs: startMs, ...change },
      };
      return replica.verify(decodeToken(signMessage(fields, 'lab', signer.sign)));
    },
  };
};
const withNewKey = { validator: 'b', groupKeys: [toHex(newKey.publicKey)] };

describe('validators that differ', () => {
  test.each([
    [ttlMs / 2, 'ok'],
    [ttlMs / 2 + 1, 'bad_signature'],
  ])('%i ms after a validator disappeared, a token with its group key is %s', async (silentMs, reason) => {
    const { time, refresh, verify } = setUp();
    time.elapsedMs = 100;
    await refresh();
    time.elapsedMs += silentMs;
    await refresh(withNewKey);
    expect([verify(), verify({}, newKey)]).toEqual([reason, 'ok']);
  });

  test('the lowest threshold counts until its validator has been silent for too long', async () => {
    const { time, refresh, verify } = setUp();
    await refresh();
    await refresh({ validator: 'b', threshold: 2 });
    expect(verify()).toBe('ok');
    time.elapsedMs = ttlMs;
    await refresh({ validator: 'b', threshold: 2 });
    expect(verify()).toBe('too_few_issuers');
  });

  test('only the newest reply names the issuers', async () => {
    const { refresh, verify } = setUp();
    await refresh();
    await refresh({ validator: 'b', validatorMacs: macs.slice(1) });
    expect(verify()).toBe('unknown_issuer');
  });

  test('no reply from before the revocation of a key is used', async () => {
    const { known, refresh, verify } = setUp({ hasTrust: true });
    await refresh();
    known.keyRevocations++;
    expect(verify()).toBe('stale_view');
    await refresh(withNewKey);
    expect([verify(), verify({}, newKey)]).toEqual(['bad_signature', 'ok']);
  });

  test('a key that the authentication has removed from a reply is not trusted', async () => {
    const { refresh, verify } = setUp({ hasTrust: true });
    await refresh({ groupKeys: [newKey, oldKey].map(({ publicKey }) => toHex(publicKey)) });
    expect(verify()).toBe('bad_signature');
  });

  test('a lagging validator cannot undo a revocation, which lasts until its epoch has expired', async () => {
    const { replica, refresh, verify } = setUp();
    const cutoff = { matId: cutoffId(filled(12, 9), startMs), epoch: 10 };
    expect(await refresh({ revocations: [...listOf(1).revocations, cutoff] })).toBe(true);
    expect(await refresh({ validator: 'b' })).toBe(false);
    expect([verify(), replica.revokedTokenIds()]).toEqual(['revoked', [idOf(1)]]);
    expect(await refresh({ nowMs: startMs + 40_000 })).toBe(true);
    expect(replica.revokedTokenIds()).toEqual([]);
  });
});

describe('the age of the state', () => {
  test('nothing is accepted before the first complete reply', async () => {
    const { replica, refresh, verify } = setUp();
    expect([verify(), replica.isStale, replica.maxAgeMs, replica.revokedTokenIds()]).toEqual([
      'stale_view',
      true,
      0,
      [],
    ]);
    await refresh({ stale: true, validatorMacs: macs.slice(0, 2) });
    expect([verify(), replica.ageMs]).toEqual(['stale_view', Number.POSITIVE_INFINITY]);
  });

  test.each(['elapsedMs', 'suspendedMs'] as const)('it is stale after half a token lifetime of %s', async (kind) => {
    const { time, refresh, verify } = setUp();
    await refresh();
    time[kind] = ttlMs / 2;
    expect(verify()).toBe('ok');
    time[kind]++;
    expect(verify()).toBe('stale_view');
  });

  test('it includes the time without confirmation, and the best confirmed reply counts', async () => {
    const { time, replica, refresh } = setUp();
    await refresh({ unconfirmedMs: 300, takesMs: 50 });
    expect(replica.ageMs).toBe(350);
    time.elapsedMs += 50;
    for (const page of [{ unconfirmedMs: 401 }, { unconfirmedMs: null }, { stale: true }]) await refresh(page);
    expect(replica.ageMs).toBe(400);
    await refresh({ unconfirmedMs: 399 });
    expect(replica.ageMs).toBe(399);
  });

  test.each([
    [2, undefined, false],
    [2, 60_000, true],
    [3, undefined, true],
  ])('with %i validators and maxAgeMs %s, an unconfirmed reply is stale: %s', async (count, maxAgeMs, isStale) => {
    const { replica, refresh } = setUp({ maxAgeMs });
    await refresh({ unconfirmedMs: null, validatorMacs: macs.slice(0, count) });
    expect(replica.isStale).toBe(isStale);
  });

  test("a token expires by the validator's clock, which was read halfway through the round trip", async () => {
    const { time, refresh, verify } = setUp();
    time.elapsedMs = 100;
    await refresh({ takesMs: 200 });
    expect([verify({ ttlMs: 300 }), verify({ ttlMs: 299 })]).toEqual(['ok', 'expired']);
  });

  test('an authenticating verifier asks for a confirmation that is recent enough', async () => {
    const { requests, refresh } = setUp({ hasTrust: true, maxAgeMs: 2_000 });
    await refresh();
    expect(requests).toMatchObject([{ confirmWithinMs: 500 }]);
  });
});

describe('fetching', () => {
  test('further pages come from the same validator, and continue after the last entry', async () => {
    const { replica, requests, refresh } = setUp();
    await refresh({ validator: 'b', ...listOf(1, 2, 3), more: true }, { ...listOf(4), more: true }, listOf(5));
    expect(requests).toEqual([{ to: 'any' }, { to: 'b', after: idOf(3) }, { to: 'b', after: idOf(4) }]);
    expect(replica.revokedTokenIds()).toEqual([1, 2, 3, 4, 5].map(idOf));
  });

  test.each<VerifierStateRequest>([
    { after: idOf(1) },
    { revocationsHash: '00'.repeat(32) },
    { since: [{ validator: 'a', ...cursorOf(1) }] },
    { nonce: 'ff'.repeat(16) },
  ])('a reply to the other request %j changes nothing', async (other) => {
    const { replica, refresh } = setUp({ hasTrust: true });
    const request = { nonce: '00'.repeat(16), ...other };
    await expect(refresh({ ...signed, request })).rejects.toMatchObject({
      code: 'REPLY_INVALID',
      message: 'a replied to a different mat.state request',
    });
    expect(replica.isStale).toBe(true);
  });

  test.each<[string, Page, number]>([
    ['lists new entries', { ...signed, ...listOf(2) }, 2],
    ['omits a list that this copy holds', { ...signed, ...listOf(1), revocations: [] }, 2],
    [
      'has an entry that cannot be merged yet',
      { ...signed, ...listOf(2), revocations: [...listOf(2).revocations, { matId: idOf(3), epoch: 99 }] },
      1,
    ],
  ])('after a reply that %s, the cursor is at the right version', async (_, page, version) => {
    const { requests, refresh } = setUp({ hasTrust: true });
    await refresh({ ...signed, ...listOf(1), cursor: cursorOf(1) });
    await refresh({ cursor: cursorOf(2), ...page });
    await refresh();
    expect(requests.at(-1)?.since).toEqual([{ validator: 'a', ...cursorOf(version) }]);
  });

  test('a hash that a stolen validator has announced without its entries does not advance a cursor', async () => {
    const { requests, refresh } = setUp();
    const omitted = { ...listOf(1), revocations: [] };
    await refresh({ validator: 'stolen', ...omitted });
    await refresh({ ...omitted, cursor: cursorOf(1) });
    await refresh();
    expect(requests.at(-1)?.since?.map(({ validator }) => validator)).toEqual(['stolen']);
  });

  test('a request has the cursors of the 16 validators that replied most recently', async () => {
    const { requests, refresh } = setUp();
    const names = Array.from({ length: 16 }, (_, index) => `v${index}`);
    for (const validator of [...names, 'v0', 'v16', 'v16']) await refresh({ validator, cursor: cursorOf(1) });
    expect(requests.at(-1)?.since?.map(({ validator }) => validator)).toEqual([...names.slice(2), 'v0', 'v16']);
  });
});
