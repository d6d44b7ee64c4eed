/**
 * Resharing a secret: the holders create the new shares, each part is verified, and old and new shares cannot be
 * combined.
 */
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { verifyHolderSet } from '../../../actors/delivery/holderSets.ts';
import { DeliveryClient } from '../../../client/delivery/index.ts';
import { concatBytes, fromBase64, toBase64, utf8 } from '../../../protocol/bytes.ts';
import { openCurve } from '../../../protocol/delivery/curve.ts';
import { systemKeyMac } from '../../../protocol/delivery/holderSet.ts';
import type { Share } from '../../../protocol/delivery/limits.ts';
import {
  assembleShare,
  commitmentAt,
  encodeSubShareBundle,
  extractKeyShare,
  feldmanSplit,
  type SubShare,
  sealSecret,
  splitShare,
  verifyShareValue,
} from '../../../protocol/delivery/reshare.ts';
import { requestSigningInput, sealShare } from '../../../protocol/delivery/seal.ts';
import {
  combineShares,
  readShare,
  shareFromText,
  shareToText,
  shareToWords,
  splitSecret,
} from '../../../protocol/delivery/share.ts';
import { signDocument } from '../../../protocol/delivery/signed.ts';
import type { Contribution, ContributionReply } from '../../../protocol/delivery/verbs.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { DeliveryCluster } from '../../support/delivery/deliveries.ts';
import { createDiskValidator } from '../../support/delivery/deliveryDisk.ts';
import { wrongClock } from '../../support/faults/clocks.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const random = (length: number) => new Uint8Array(randomBytes(length));
const secret = utf8('the secret');

const shared = async (total: number, threshold: number) => {
  const kept = sealSecret(secret, total, threshold, random);
  return { kept, shares: await splitSecret(secret, total, threshold, random, kept.values) };
};

/** The old holders split their shares, and each new holder assembles its share from the parts. */
const reshare = (
  from: readonly Share[],
  sealed: Uint8Array,
  total: number,
  threshold: number,
  change: (part: SubShare) => SubShare = (part) => part,
) => {
  const secrets = Array.from({ length: total }, () => random(32));
  const to = secrets.map((one, at) => ({ client_id: `new-${at + 1}`, public_key: openCurve().publicKey(one) }));
  const about = { reshare_id: 'r', backup_id: from[0]!.backupId };
  const split = from.map((share) => ({
    share,
    ...splitShare(share, { ...about, threshold, to }, random),
  }));
  return secrets.map((one, at) => {
    const parts = split.map(({ share: { index }, points, parts }) =>
      change({ place: index, client_id: `old-${index}`, points, sealed: parts[at]! }),
    );
    return () => assembleShare({ ...about, total, index: at + 1, sealed, parts }, to[at]!.client_id, one).share;
  });
};

test('any threshold of old holders can reshare to any number of new holders, repeatedly', async () => {
  let { kept, shares } = await shared(5, 3);
  for (const [total, threshold] of [
    [3, 2],
    [4, 4],
    [7, 2],
  ] as const) {
    shares = reshare(shares.slice(-shares[0]!.threshold), kept.sealed, total, threshold).map((assemble) => assemble());
    expect(new Set(shares.map(({ backupId }) => backupId)).size).toBe(1);
    expect(await combineShares(shares.slice(-threshold))).toEqual(secret);
    await expect(combineShares(shares.slice(1, threshold))).rejects.toThrow();
  }
  expect(shareFromText(shareToText(shares[0]!))).toEqual(shares[0]);
  const typed = shares.slice(0, 2).map((share) => shareFromText(shareToWords(share)!.join(' ')));
  expect(await combineShares(typed)).toEqual(secret);
});

test('old shares cannot be combined with new ones', async () => {
  const { kept, shares } = await shared(3, 2);
  const next = reshare(shares.slice(1), kept.sealed, 3, 2).map((assemble) => assemble());
  await expect(combineShares([shares[0]!, next[1]!])).rejects.toThrow('share 2 belongs to backup');
});

test('an invalid part is detected before it is used, and its sender is identified', async () => {
  const { kept, shares } = await shared(3, 2);
  // A holder cannot produce valid commitments for any value other than its own.
  for (const { index, bytes } of shares) {
    const { points } = feldmanSplit(extractKeyShare(readShare(bytes)), 3, 2, random);
    expect(points.subarray(0, 33)).toEqual(commitmentAt(kept.points, index));
  }
  expect(verifyShareValue(kept.points, 1, extractKeyShare(shares[1]!))).toBe(false);
  const forged = (part: SubShare) => (part.place === 3 ? { ...part, sealed: random(32) } : part);
  const [first] = reshare(shares.slice(1), kept.sealed, 3, 2, forged);
  expect(first).toThrow('the part from old-3 is invalid');
});

test('a modified reshared share is rejected, and a forged one is identified', async () => {
  const { kept, shares } = await shared(3, 2);
  const [first, second] = reshare(shares.slice(1), kept.sealed, 2, 2).map((assemble) => assemble()) as [Share, Share];
  for (let at = 0; at < first.bytes.length; at++) {
    const changed = first.bytes.slice();
    changed[at]! ^= 1;
    expect(() => readShare(changed)).toThrow(/changed|not a backup share/);
  }
  const forged = { ...second, value: concatBytes(random(32), second.value.subarray(32)) };
  await expect(combineShares([first, forged], (at) => `${at}.share`)).rejects.toThrow('1.share was forged');
});

test('a holder takes no system key from forged parts, and is warned about an unsigned holder set', async () => {
  const { kept, shares } = await shared(2, 2);
  const [key, systemKey] = [random(32), 'of the server'];
  const publicKey = openCurve().publicKey(key);
  const about = { reshare_id: 'r', backup_id: shares[0]!.backupId };
  const to = ['alice', 'bob'].map((client_id) => ({ client_id, public_key: publicKey }));
  const parts = shares.map((share) => {
    const { parts, points, values } = splitShare(share, { ...about, threshold: 2, to }, random);
    const mark = systemKeyMac(values[0]!, systemKey);
    return { place: share.index, client_id: 'old', points, sealed: parts[0]!, mark };
  });
  const given = { ...about, total: 2, index: 1, sealed: kept.sealed, parts, circle: '{}', system_key: systemKey };
  const [wanted, place] = ['ab'.repeat(16), { share: 1, timestamp: 1 }];
  const context = { ...place, deliveryId: 'cd'.repeat(16), clientId: 'alice', backupId: wanted };
  const warnings: string[] = [];
  const client = new DeliveryClient({
    key: { clientId: 'alice', cluster: 'lab', secret: key, validators: [] },
    transport: {} as never,
    log: (_, message) => warnings.push(message),
  });
  const open = (backupId: string, bytes: Uint8Array) => {
    const sealed = toBase64(sealShare(openCurve(), publicKey, bytes, { ...context, backupId }, random));
    return client.open(backupId, { ...place, delivery_id: context.deliveryId, encrypted_share: sealed } as never);
  };
  expect(() => open(wanted, encodeSubShareBundle(given))).toThrow('a share from a different backup');
  expect([client.systemKey, warnings]).toEqual([undefined, []]);
  const { backupId } = assembleShare(given, 'alice', key).share;
  const { circle: _, ...unsigned } = given;
  expect(open(backupId, encodeSubShareBundle(unsigned)).share.backupId).toBe(backupId);
  expect(warnings).toEqual([expect.stringContaining('no administrator has signed')]);
  expect(() => open(backupId, encodeSubShareBundle({ ...given, system_key: 'of an attacker' }))).toThrow();
  expect(client.systemKey).toBeUndefined();
  expect(warnings.at(-1)).toContain('cannot be verified');
});

test('a former administrator cannot sign a holder set after a handover', async () => {
  const { admin, desk, proof } = createDiskValidator(temporaryDirectory());
  const { approvals, world } = await desk();
  const document = {
    cluster: 'lab',
    reshare_id: 'ab'.repeat(16),
    backup_id: 'cd'.repeat(16),
    threshold: 2,
    to: ['alice', 'bob'].map((name) => ({ client_id: name, public_key: toBase64(openCurve().publicKey(random(32))) })),
    points: '',
    sealed: '',
    signed_at: 1,
    admin_proof: proof,
  };
  const circle = signDocument('circle', document, nkeySigner(admin.seed));
  expect(verifyHolderSet({ approvals, world }, circle).signer).toBe(admin.publicKey);
  const next = { approvals: { generation: 1 } as typeof approvals, world };
  expect(() => verifyHolderSet(next, circle)).toThrow('the current administrator must sign');
});

// ── On a cluster ────────────────────────────────────────────────────────────

/** A 2-of-3 secret with its holders, and further clients. An administrator has signed all their keys. */
const site = async (...others: string[]) => {
  const cluster = await DeliveryCluster.start();
  const names = ['alice', 'bob', 'carol', ...others];
  const keys = names.map((name) => cluster.keyOf(name));
  for (const key of keys) await cluster.register(key, { approval: await cluster.approval(key) });
  const { backup_id: backup } = await cluster.share('the secret', 2, names.slice(0, 3));
  const clientOf = (name: string) => cluster.client(keys[names.indexOf(name)]!);
  const receive = async (name: string, id: string): Promise<Share> =>
    (await cluster.settled(clientOf(name).receive(id, () => undefined))).share;
  const held = new Map<string, Share>();
  for (const name of names.slice(0, 3)) held.set(name, await receive(name, backup));
  const contribute = (name: string, share = held.get(name)!) =>
    cluster.settled(clientOf(name).contribute(share, () => true));
  const begin = async (to: string[], threshold = 2) => {
    const answer = await cluster.settled(cluster.dealer().reshare(backup, threshold, to));
    return 'reply' in answer ? answer.reply : answer;
  };
  const progress = () => cluster.ask('delivery.reshare', { backup_id: backup });
  const keyOf = (name: string) => keys[names.indexOf(name)]!;
  return { backup, begin, clientOf, cluster, contribute, held, keyOf, look: progress, receive };
};

test('resharing with the available holders survives a crash and then retires the old shares', {
  tags: 'slow',
}, async () => {
  const { backup, begin, clientOf, cluster, contribute, held, look: progress, receive } = await site('dave', 'erin');
  expect(await begin(['alice', 'dave', 'erin'])).toMatchObject({ state: 'splitting', needed: 2, taken: [] });
  expect(await cluster.settled(clientOf('alice').contribute(held.get('alice')!, () => false))).toBeUndefined();
  expect(await contribute('alice')).toEqual({ taken: 1, needed: 2 });
  cluster.cluster.crash(cluster.server.name);
  cluster.cluster.start(cluster.server.name);
  await cluster.cluster.clock.advance(1_000);
  // A holder that lost the reply contributes again, which changes nothing.
  expect(await contribute('alice')).toEqual({ taken: 1, needed: 2 });
  expect(await progress()).toMatchObject({ state: 'splitting', taken: ['alice'] });
  expect(await contribute('bob')).toEqual({ taken: 2, needed: 2 });
  const { next_backup_id: next, ...rest } = await progress();
  expect(rest).toMatchObject({ state: 'delivering', taken: ['alice', 'bob'], refused: [] });
  await expect(contribute('carol')).rejects.toMatchObject({ code: 'WRONG_STATE' });
  const shares = [await receive('dave', next!), await receive('erin', next!)];
  expect(await combineShares(shares)).toEqual(secret);
  // The old shares stay valid until every new holder has confirmed.
  expect(await progress()).toMatchObject({ state: 'delivering' });
  expect(await cluster.settled(clientOf('carol').prove(held.get('carol')!))).toMatch(/^[0-9a-f]{32}$/);
  shares.push(await receive('alice', next!));
  expect(await progress()).toEqual({ backup_id: backup, state: 'replaced', next_backup_id: next });
  await expect(cluster.settled(clientOf('carol').prove(held.get('carol')!))).rejects.toMatchObject({
    code: 'WRONG_STATE',
  });
  expect(await cluster.settled(clientOf('dave').prove(shares[0]!))).toMatch(/^[0-9a-f]{32}$/);
  await expect(begin(['bob', 'carol'])).rejects.toMatchObject({ code: 'WRONG_STATE' });
  expect(await cluster.ask('delivery.repair', { check: true })).toEqual({ found: [] });
});

test("a contribution that does not match the holder's share is rejected and reported, and does no harm", async () => {
  const { begin, cluster, contribute, held, keyOf, look: progress, receive } = await site('dave', 'erin');
  await begin(['dave', 'erin']);
  const carol = keyOf('carol');
  // The contribution is well-formed, but a different value was split.
  let points = feldmanSplit(random(32), 2, 2, random).points;
  const forge = async ({
    client_id,
    nonce,
    parts,
    reshare_id,
    timestamp,
  }: Contribution): Promise<ContributionReply> => {
    const about = [reshare_id, points, ...parts.map((part) => fromBase64(part))];
    const bytes = requestSigningInput('sim', 'contribute', { client_id, nonce, timestamp }, about);
    const signature = toBase64(openCurve().sign(carol.secret, bytes));
    const message = { client_id, nonce, timestamp, signature, reshare_id, points: toBase64(points), parts };
    return transport.contribute!(message, { timeoutMs: 1_000 });
  };
  const transport = cluster.transport();
  const forger = cluster.client(carol, { transport: { ...transport, contribute: forge } });
  const forged = () => cluster.settled(forger.contribute(held.get('carol')!, () => true));
  await expect(forged()).rejects.toMatchObject({ code: 'PROOF_INVALID' });
  // The first point is correct, and the second is not on the curve.
  const [[dealt]] = cluster.tablesOf(cluster.server.name).rows('SELECT points FROM dealing') as [[Uint8Array]];
  points = concatBytes(commitmentAt(dealt, 3), new Uint8Array(33));
  await expect(forged()).rejects.toMatchObject({ code: 'PROOF_INVALID' });
  await contribute('alice');
  expect(await progress()).toMatchObject({ state: 'splitting', taken: ['alice'], refused: ['carol'] });
  expect(await contribute('carol')).toEqual({ taken: 2, needed: 2 });
  const { next_backup_id: next, taken, refused } = await progress();
  expect([taken, refused]).toEqual([['carol', 'alice'], []]);
  expect(await combineShares([await receive('dave', next!), await receive('erin', next!)])).toEqual(secret);
});

test('a holder does not contribute to a holder set that is unsigned, expired or from another cluster', async () => {
  const { backup, clientOf, cluster, contribute, held } = await site('dave', 'erin');
  await cluster.ask('delivery.reshare', { backup_id: backup, threshold: 2, to: ['dave', 'erin'] });
  await expect(contribute('alice')).rejects.toMatchObject({ code: 'APPROVAL_NEEDED' });
  // An administrator signs a resharing that an operator started.
  await cluster.settled(cluster.dealer().reshare(backup, 2, ['dave', 'erin']));
  const { clock } = cluster.cluster;
  const later = wrongClock(clock, 31 * 86_400_000);
  const { systemKey: _, ...earlier } = cluster.keyOf('x');
  const agree = () => {
    throw new Error('nobody may be asked');
  };
  const secret = { secret: cluster.secretOf('alice') };
  for (const [code, client] of [
    ['SIGNATURE_INVALID', cluster.client({ ...cluster.keyOf('alice'), ...secret }, { clock: later })],
    [
      'SIGNATURE_INVALID',
      cluster.client({ ...cluster.keyOf('alice'), ...secret, systemKey: cluster.cluster.material.admin.publicKey }),
    ],
    ['SYSTEM_KEY_UNKNOWN', cluster.client({ ...earlier, ...secret, clientId: 'alice' })],
  ] as const)
    await expect(cluster.settled(client.contribute(held.get('alice')!, agree))).rejects.toMatchObject({ code });
  expect(await cluster.settled(clientOf('alice').contribute(held.get('alice')!, () => true))).toMatchObject({
    taken: 1,
  });
});

test('only one resharing runs at a time, and cancelling it keeps the old shares valid', async () => {
  const { backup, begin, clientOf, cluster, contribute, look: progress, receive } = await site('dave', 'erin');
  await begin(['dave', 'erin']);
  expect(await begin(['dave', 'erin'])).toMatchObject({ state: 'splitting' });
  await expect(begin(['alice', 'dave'])).rejects.toMatchObject({ code: 'WRONG_STATE' });
  await contribute('alice');
  await contribute('bob');
  const { next_backup_id: given } = await progress();
  await receive('dave', given!);
  const cancelled = await cluster.ask('delivery.reshare', { backup_id: backup, cancel: true });
  expect(cancelled).toEqual({ backup_id: backup, state: 'cancelled', next_backup_id: given });
  await expect(cluster.settled(clientOf('erin').request(given!))).rejects.toMatchObject({ code: 'WRONG_STATE' });
  await begin(['alice', 'dave']);
  await contribute('bob');
  await contribute('carol');
  const { next_backup_id: next } = await progress();
  for (const name of ['alice', 'dave']) await receive(name, next!);
  expect(await progress()).toMatchObject({ state: 'replaced', next_backup_id: next });
});

test('resharing requires signed holder keys and a backup in the current format', async () => {
  const { backup, begin, cluster } = await site();
  await cluster.register(cluster.keyOf('mallory'));
  await expect(begin(['alice', 'mallory'])).rejects.toMatchObject({ code: 'APPROVAL_NEEDED' });
  await expect(begin(['alice', 'bob'], 3)).rejects.toMatchObject({ code: 'SHARE_INVALID' });
  const tables = cluster.tablesOf(cluster.server.name);
  await cluster.settled(
    tables.write(() => tables.change('DELETE FROM dealing') + tables.change('DELETE FROM manifest')),
  );
  await expect(begin(['alice', 'bob'])).rejects.toMatchObject({ code: 'WRONG_STATE' });
  await expect(cluster.ask('delivery.reshare', { backup_id: backup })).rejects.toMatchObject({ code: 'WRONG_STATE' });
});
