/**
 * Share delivery in virtual time. Each holder gets its share once and proves that it can read it. No one else gets it.
 */
import { expect, test } from 'vitest';
import { RequestVerifier } from '../../../actors/delivery/signers.ts';
import { type DeliveryKey, type DeliveryTransport, keyFromText } from '../../../client/delivery/index.ts';
import { keyToText, publicKeyFromLine, publicKeyToLine } from '../../../client/delivery/key.ts';
import { toBase64, toHex, utf8 } from '../../../protocol/bytes.ts';
import { openCurve } from '../../../protocol/delivery/curve.ts';
import { type Share, ShareError, secretBytesMax } from '../../../protocol/delivery/limits.ts';
import { requestSigningInput } from '../../../protocol/delivery/seal.ts';
import { combineShares } from '../../../protocol/delivery/share.ts';
import type { ShareReply, ShareRequest } from '../../../protocol/delivery/verbs.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { DeliveryCluster } from '../../support/delivery/deliveries.ts';
import { wrongClock } from '../../support/faults/clocks.ts';
import { diskError } from '../../support/faults/disks.ts';

const dayMs = 86_400_000;
const random = createRandom();

test('every holder receives and confirms its share, and a threshold of shares recovers the secret', {
  tags: 'slow',
}, async () => {
  const site = await DeliveryCluster.start();
  const { backup, deliveries, clients } = await site.holders(['alice', 'bob', 'carol']);
  const saved: Share[] = [];
  for (const client of clients) await site.settled(client.receive(backup, (share) => saved.push(share)));
  expect(await combineShares(saved.slice(1))).toEqual(utf8('the secret'));
  for (const delivery of deliveries)
    expect(await site.look(delivery)).toEqual({ status: 'CONFIRMED', steps: 'PENDING DELIVERED CONFIRMED', error: '' });
  await expect(site.settled(clients[0]!.request(backup))).rejects.toMatchObject({ code: 'WRONG_STATE' });
  expect(await site.ask('delivery.repair', { check: true })).toEqual({ found: [] });
});

test('concurrent requests each get the reply that was signed for that holder', async () => {
  const site = await DeliveryCluster.start();
  const { backup, clients } = await site.holders(['alice', 'bob', 'carol']);
  const received = await site.settled(Promise.all(clients.map((client) => client.request(backup))));
  expect(received.map(({ share }) => share.index)).toEqual([1, 2, 3]);
});

test('a client that lost the reply gets the same bytes again, even after a server crash', async () => {
  const site = await DeliveryCluster.start();
  const { backup, deliveries, clients } = await site.holders(['alice', 'bob']);
  const first = await site.settled(clients[0]!.request(backup));
  site.cluster.crash(site.server.name);
  site.cluster.start(site.server.name);
  await site.cluster.clock.advance(1_000);
  const again = await site.settled(clients[0]!.request(backup));
  expect(again).toEqual(first);
  await site.settled(clients[0]!.confirm(again));
  // The reply to a confirmation can be lost too.
  await site.settled(clients[0]!.confirm(first));
  expect(await site.look(deliveries[0]!)).toMatchObject({ steps: 'PENDING DELIVERED CONFIRMED' });
});

test('an unconfirmed delivery times out, and a new request retries it up to five times', { tags: 'slow' }, async () => {
  const site = await DeliveryCluster.start();
  const { backup, deliveries, clients } = await site.holders(['alice', 'bob']);
  const [delivery] = deliveries as [string];
  const attempt = () => site.settled(clients[0]!.request(backup));
  for (let retry = 0; retry < 5; retry++) {
    expect(await attempt()).toHaveProperty('deliveryId', delivery);
    await site.settled(clients[0]!.reject(delivery, 'the disk is full'));
  }
  await attempt();
  const tables = site.tablesOf(site.server.name);
  expect(tables.rows("SELECT due_at - delivered_at FROM delivery WHERE status = 'DELIVERED'")).toEqual([[5 * 60_000]]);
  // Expire the row directly, because simulating minutes of cluster traffic takes seconds.
  await site.settled(tables.write(() => tables.change("UPDATE delivery SET due_at = 1 WHERE status = 'DELIVERED'")));
  await site.cluster.clock.advance(61_000);
  expect(await site.look(delivery)).toMatchObject({ status: 'FAILED', error: 'not confirmed within 5 minutes' });
  await expect(site.settled(clients[0]!.request(backup))).rejects.toMatchObject({ code: 'WRONG_STATE' });
  expect(await site.ask('delivery.retry', { delivery_id: delivery })).toMatchObject({
    status: 'PENDING',
    retry_count: 6,
  });
  await expect(site.ask('delivery.retry', { delivery_id: delivery })).rejects.toMatchObject({ code: 'WRONG_STATE' });
  await site.settled(clients[0]!.receive(backup, () => undefined));
  expect((await site.look(delivery)).steps).toMatch(
    /^PENDING DELIVERED FAILED PENDING .* PENDING DELIVERED CONFIRMED$/,
  );
});

test('a batch of large shares is split into replies that fit in NATS messages', { tags: 'slow' }, async () => {
  const site = await DeliveryCluster.start();
  const { keys } = await site.holders(['alice', 'bob']);
  const backups: string[] = [];
  while (backups.length < 12)
    backups.push((await site.share('x'.repeat(secretBytesMax), 2, ['alice', 'bob'])).backup_id);
  const sizes: number[] = [];
  const transport = site.transport();
  const requestBatch = async (...asked: Parameters<typeof transport.requestBatch>) => {
    const reply = await transport.requestBatch(...asked);
    sizes.push(JSON.stringify(reply).length);
    return reply;
  };
  const counting = site.client(keys[0]!, { transport: { ...transport, requestBatch } });
  const received = await site.settled(counting.requestAll(backups));
  expect(received.map(({ share }) => share.backupId)).toEqual(backups);
  expect(sizes).toHaveLength(2);
  expect(Math.max(...sizes)).toBeLessThan(1_000_000);
});

test('a holder with a self-generated key learns its name from the server and can prove its share', async () => {
  const site = await DeliveryCluster.start();
  const { backup, deliveries, keys } = await site.holders(['frida', 'gero']);
  const own = { clientId: '', cluster: '', secret: keys[0]!.secret, validators: [] };
  const received = await site.settled(site.client(own).receive(backup, () => undefined));
  expect(await site.look(deliveries[0]!)).toMatchObject({ status: 'CONFIRMED' });
  expect(await site.settled(site.client(own).prove(received.share))).toBe(deliveries[0]);
  const answer = site.settled(site.client(keys[1]!).prove({ ...received.share, bytes: new Uint8Array(1) }));
  await expect(answer).rejects.toMatchObject({ code: 'PROOF_INVALID' });
  const stranger = site.client({ ...own, secret: site.keyOf('x').secret });
  await expect(site.settled(stranger.request(backup))).rejects.toMatchObject({ code: 'CLIENT_UNKNOWN' });
});

test('a saved reply can be decrypted later without the server', async () => {
  const site = await DeliveryCluster.start();
  const { backup, keys, clients } = await site.holders(['hugo', 'ines']);
  const answers: ShareReply[] = [];
  const transport = site.transport();
  const request: DeliveryTransport['request'] = async (...asked) => {
    answers.push(await transport.request(...asked));
    throw new ShareError('share', 'kept for later');
  };
  await expect(
    site.settled(site.client(keys[0]!, { transport: { ...transport, request } }).request(backup)),
  ).rejects.toThrow('kept for later');
  const received = clients[0]!.open(backup, answers[0]!);
  await site.settled(clients[0]!.confirm(received));
  expect(received.share).toMatchObject({ index: 1, backupId: backup });
  expect(() => clients[1]!.open(backup, answers[0]!)).toThrow('cannot decrypt');
  expect(() => clients[0]!.open('00'.repeat(16), answers[0]!)).toThrow('cannot decrypt');
});

test('a holder that cannot store its share reports the failure and receives it on the next attempt', async () => {
  const site = await DeliveryCluster.start();
  const { backup, deliveries, clients } = await site.holders(['alice', 'bob']);
  const full = clients[0]!.receive(backup, () => {
    throw diskError();
  });
  await expect(site.settled(full)).rejects.toMatchObject({ code: 'ENOSPC' });
  expect(await site.look(deliveries[0]!)).toMatchObject({ status: 'FAILED', error: 'the client could not store it' });
  await site.settled(clients[0]!.receive(backup, () => undefined));
  expect(await site.look(deliveries[0]!)).toMatchObject({ status: 'CONFIRMED' });
});

test("a client with a wrong clock adopts the server's time", async () => {
  const site = await DeliveryCluster.start();
  const { backup, keys } = await site.holders(['alice', 'bob']);
  const client = site.client(keys[0]!, { clock: wrongClock(site.cluster.clock, -dayMs) });
  expect(await site.settled(client.request(backup))).toHaveProperty('share.backupId', backup);
});

test('a lost key can be replaced, and the server cannot reseal shares for the new one', async () => {
  const site = await DeliveryCluster.start();
  const { backup, clients } = await site.holders(['alice', 'bob']);
  await site.settled(clients[0]!.request(backup));
  const key = site.keyOf('alice');
  await expect(site.register(key)).rejects.toMatchObject({ code: 'CLIENT_EXISTS' });
  const approval = await site.approval(key);
  await expect(site.register(key, { approval })).rejects.toMatchObject({ code: 'CLIENT_EXISTS' });
  expect(await site.register(key, { approval, replace: true })).toEqual({
    client_id: 'alice',
    undeliverable: [backup],
  });
  await expect(site.settled(clients[0]!.request(backup))).rejects.toMatchObject({ code: 'KEY_MISMATCH' });
  await expect(site.settled(site.client(key).request(backup))).rejects.toMatchObject({ code: 'WRONG_STATE' });
});

test("only an administrator can replace a holder's key, and each signature is valid once", async () => {
  const site = await DeliveryCluster.start();
  const { keys, backup } = await site.holders(['alice', 'bob']);
  const [first] = keys as [DeliveryKey];
  const [stolen, next] = [site.keyOf('alice'), site.keyOf('alice')];
  const { nodes, system } = site.cluster.material;
  const replace = true;
  const refused = { code: 'APPROVAL_NEEDED' };
  await expect(site.register(stolen, { replace })).rejects.toMatchObject(refused);
  for (const stranger of [nodes[0]!.member.seed, system.seed])
    await expect(
      site.register(stolen, { replace, approval: await site.approval(stolen, stranger) }),
    ).rejects.toMatchObject(refused);
  const approval = await site.approval(stolen);
  await expect(site.register(next, { replace, approval })).rejects.toMatchObject(refused);
  await expect(site.register({ ...stolen, clientId: 'bob' }, { replace, approval })).rejects.toMatchObject(refused);
  const replaceWith = async (key: DeliveryKey) => site.register(key, { replace, approval: await site.approval(key) });
  expect(await replaceWith(stolen)).toEqual({ client_id: 'alice', undeliverable: [backup] });
  expect(await replaceWith(first)).toEqual({ client_id: 'alice' });
  await expect(site.register(stolen, { replace, approval })).rejects.toMatchObject(refused);
  await expect(site.settled(site.client(stolen).request(backup))).rejects.toMatchObject({ code: 'KEY_MISMATCH' });
  expect(await site.settled(site.client(first).request(backup))).toHaveProperty('share.index', 1);
});

test('an administrator does not share with a name that an operator registered, and can reclaim it', async () => {
  const site = await DeliveryCluster.start();
  const [taken, alice, bob] = [site.keyOf('alice'), site.keyOf('alice'), site.keyOf('bob')];
  await site.register(taken);
  await site.register(bob, { approval: await site.approval(bob) });
  await expect(site.share('x', 2, ['alice', 'bob'], true)).rejects.toMatchObject({ code: 'APPROVAL_NEEDED' });
  expect(await site.register(alice, { approval: await site.approval(alice) })).toEqual({ client_id: 'alice' });
  const { backup_id: backup, unapproved } = await site.share('x', 2, ['alice', 'bob'], true);
  expect(unapproved).toEqual([]);
  await expect(site.settled(site.client(taken).request(backup))).rejects.toMatchObject({ code: 'KEY_MISMATCH' });
  expect(await site.settled(site.client(alice).request(backup))).toHaveProperty('share.index', 1);
});

test('operators can share among holders they registered, and an administrator can approve those keys', async () => {
  const site = await DeliveryCluster.start();
  const { keys } = await site.holders(['alice', 'bob']);
  expect(await site.share('x', 2, ['alice', 'bob'])).toHaveProperty('unapproved', ['alice', 'bob']);
  for (const key of keys) await site.register(key, { approval: await site.approval(key) });
  expect(await site.share('x', 2, ['alice', 'bob'], true)).toHaveProperty('backup_id');
});

test("correcting the server's clock rejects no valid request and accepts no replay", () => {
  const curve = openCurve();
  const secret = new Uint8Array(32).fill(7);
  const client = { clientId: 'alice', publicKey: curve.publicKey(secret), isApproved: true };
  for (const wrongMs of [dayMs, -dayMs]) {
    let [now, elapsed] = [1_700_000_000_000 + wrongMs, 5_000];
    const clock = { now: () => now, elapsed: () => elapsed };
    const signers = new RequestVerifier({ cluster: 'sim', curve, clock, findClient: () => client });
    const check = (timestamp: number, nonce = String(timestamp)) => {
      const fields = { client_id: 'alice', nonce, timestamp };
      const signature = toBase64(curve.sign(secret, requestSigningInput('sim', 'request', fields, [])));
      return () => signers.authenticate('request', { ...fields, signature }, []);
    };
    elapsed += 10_000;
    now = 1_700_000_010_000;
    expect(check(now - 10_001)).toThrow('the request signature has expired');
    expect(check(now - 10_000)()).toBe(client);
    expect(check(now, 'once')()).toBe(client);
    now -= 1_000;
    expect(check(now + 1_000, 'once')).toThrow('already been used');
  }
});

test('a client trusts only a server that a validator vouches for, and only the reply to its own request', async () => {
  const site = await DeliveryCluster.start();
  const { backup, keys } = await site.holders(['alice', 'bob']);
  const [key] = keys as [(typeof keys)[0]];
  const untrusting = site.client({ ...key, validators: [site.cluster.material.system.publicKey] });
  await expect(site.settled(untrusting.request(backup))).rejects.toMatchObject({ code: 'SERVER_UNTRUSTED' });
  const bus = site.cluster.connect('operator', 'operator');
  const ask = async (asked: ShareRequest) => (await bus.ask(site.server.name, 'delivery.request', asked)) as ShareReply;
  let kept: ShareReply | undefined;
  const request = async (asked: ShareRequest): Promise<ShareReply> => {
    kept ??= await ask(asked);
    return kept;
  };
  const none = () => Promise.reject();
  const transport = { request, requestBatch: none, confirm: none, status: none, close: async () => {} };
  const client = site.client(key, { transport });
  expect(await site.settled(client.request(backup))).toHaveProperty('share.index', 1);
  await expect(site.settled(client.request(backup))).rejects.toMatchObject({ code: 'SERVER_UNTRUSTED' });
  let longer = 0;
  const prolonged = async (asked: ShareRequest): Promise<ShareReply> => {
    const reply = await ask(asked);
    return { ...reply, server_key_until: reply.server_key_until + longer };
  };
  const other = site.client(key, { transport: { ...transport, request: prolonged } });
  expect(await site.settled(other.request(backup))).toHaveProperty('share.index', 1);
  longer = 1;
  await expect(site.settled(other.request(backup))).rejects.toMatchObject({ code: 'SERVER_UNTRUSTED' });
});

test('a draining server accepts confirmations but sends no shares, and works again after a key rotation', {
  tags: 'slow',
}, async () => {
  const site = await DeliveryCluster.start();
  const { backup, clients } = await site.holders(['alice', 'bob']);
  const id = `${site.server.name}/deliveries`;
  const send = (type: string) => site.ask('actor.send', { id, event: { type } });
  const received = await site.settled(clients[0]!.request(backup));
  await send('operator.drain');
  await site.settled(clients[0]!.confirm(received));
  const noRetries = site.client({ ...site.keyOf('bob') }, { totalMs: 0 });
  await expect(site.settled(noRetries.request(backup))).rejects.toMatchObject({ code: 'DELIVERY_AWAY' });
  await send('operator.resume');
  await send('operator.rotate');
  expect(await site.settled(clients[1]!.request(backup))).toHaveProperty('share.index', 2);
});

test('holders can prove again that they have their shares, and overdue proofs are listed', async () => {
  const site = await DeliveryCluster.start();
  const { backup, clients } = await site.holders(['alice', 'bob', 'carol']);
  const shares: Share[] = [];
  for (const client of clients.slice(0, 2)) await site.settled(client.receive(backup, (share) => shares.push(share)));
  expect(await site.ask('delivery.verify', { backup_id: backup })).toEqual({ asked: 2, waiting: 1 });
  await site.settled(clients[0]!.prove(shares[0]!));
  await expect(site.settled(clients[1]!.prove(shares[0]!))).rejects.toMatchObject({ code: 'WRONG_STATE' });
  const overdueProofs = async () => {
    const { deliveries, overdue } = await site.ask('delivery.list', { overdue: true });
    return [overdue, ...deliveries.map(({ client_id }) => client_id)];
  };
  expect(await overdueProofs()).toEqual([0]);
  const tables = site.tablesOf(site.server.name);
  await site.settled(tables.write(() => tables.change('UPDATE proof SET asked_at = 1')));
  // A repeated request does not extend the deadline.
  await site.ask('delivery.verify', {});
  expect(await overdueProofs()).toEqual([1, 'bob']);
  const { holders } = await site.ask('delivery.holders', {});
  expect(holders.map(({ held, overdue, waiting }) => [held, waiting, overdue])).toEqual([
    [1, 0, 0],
    [1, 0, 1],
    [0, 1, 0],
  ]);
  await site.settled(clients[1]!.prove(shares[1]!));
  expect(await overdueProofs()).toEqual([0]);
  await site.settled(tables.write(() => tables.change('UPDATE proof SET asked_at = 1, proven_at = NULL')));
  await site.ask('delivery.remove', { client_id: 'alice' });
  expect(await overdueProofs()).toEqual([1, 'bob']);
});

test('a removed client gets no more shares, and only an administrator can reuse its name', async () => {
  const site = await DeliveryCluster.start();
  const { backup, clients } = await site.holders(['alice', 'bob']);
  await site.register(site.keyOf('carol'));
  await site.settled(clients[1]!.receive(backup, () => undefined));
  await expect(site.ask('delivery.remove', { client_id: 'mallory' })).rejects.toMatchObject({ code: 'CLIENT_UNKNOWN' });
  const removed = { client_id: 'alice', held: [], waiting: [backup] };
  for (let time = 0; time < 2; time++)
    expect(await site.ask('delivery.remove', { client_id: 'alice' })).toEqual(removed);
  expect(await site.ask('delivery.remove', { client_id: 'bob' })).toMatchObject({ held: [backup], waiting: [] });
  await expect(site.settled(clients[0]!.request(backup))).rejects.toMatchObject({ code: 'CLIENT_UNKNOWN' });
  await expect(site.share('x', 2, ['alice', 'bob'])).rejects.toMatchObject({ code: 'CLIENT_UNKNOWN' });
  const key = site.keyOf('alice');
  await expect(site.register(key)).rejects.toMatchObject({ code: 'CLIENT_EXISTS' });
  await expect(site.register(key, { replace: true })).rejects.toMatchObject({ code: 'APPROVAL_NEEDED' });
  expect(await site.register(key, { replace: true, approval: await site.approval(key) })).toEqual({
    client_id: 'alice',
  });
  const { backup_id: next } = await site.share('x', 2, ['alice', 'carol']);
  expect(await site.settled(site.client(key).request(next))).toHaveProperty('share.index', 1);
});

test('an invalid request to share a secret is rejected with the reason', async () => {
  const site = await DeliveryCluster.start();
  await site.holders(['alice', 'bob']);
  await expect(site.share('x', 3, ['alice', 'bob'])).rejects.toMatchObject({ code: 'SHARE_INVALID' });
  await expect(site.share('x', 2, ['alice', 'alice'])).rejects.toMatchObject({ code: 'SHARE_INVALID' });
  await expect(site.share('x', 2, ['alice', 'mallory'])).rejects.toMatchObject({ code: 'CLIENT_UNKNOWN' });
  await expect(site.share('', 2, ['alice', 'bob'])).rejects.toMatchObject({ code: 'SHARE_INVALID' });
});

test('repair finds and fixes inconsistencies in the tables', async () => {
  const site = await DeliveryCluster.start();
  const { backup, clients, deliveries } = await site.holders(['alice', 'bob']);
  await site.settled(clients[0]!.receive(backup, () => undefined));
  const tables = site.tablesOf(site.server.name);
  const damage = [
    "UPDATE tally SET count = 7 WHERE status = 'FAILED'",
    "UPDATE delivery SET kept_share = x'00' WHERE status = 'CONFIRMED'",
    "INSERT INTO history VALUES (99, 0, 'PENDING', 0, '')",
  ];
  await site.settled(Promise.all(damage.map((sql) => tables.write(() => tables.change(sql)))));
  const found = (mended: boolean) => ({
    found: ['confirmed shares that are still stored', 'history of deliveries that do not exist', 'wrong totals'].map(
      (problem) => ({ problem, count: 1, mended }),
    ),
  });
  expect(await site.ask('delivery.repair', {})).toEqual(found(true));
  expect(await site.ask('delivery.repair', { check: true })).toEqual({ found: [] });
  await site.settled(
    tables.write(() => tables.change("UPDATE delivery SET kept_share = x'00' WHERE delivery_id = ?", deliveries[1]!)),
  );
  const unreadable = { problem: 'shares that this node cannot read', count: 1, mended: false };
  expect(await site.ask('delivery.repair', {})).toEqual({ found: [unreadable] });
  expect(await site.ask('delivery.profile', {})).toMatchObject({ counts: { PENDING: 1, CONFIRMED: 1, FAILED: 0 } });
});

test('a client key file is read despite a BOM or CRLF, and errors do not reveal the key', async () => {
  const key = (await DeliveryCluster.start()).keyOf('alice');
  const text = keyToText(key);
  expect(keyFromText(text)).toEqual(key);
  expect(keyFromText(`\uFEFF${text.replaceAll('\n', '\r\n')}`)).toEqual(key);
  const secret = toHex(key.secret);
  for (const wrong of ['', secret, text.replace(secret, '00'.repeat(32)), text.replace(secret, secret.slice(2))]) {
    expect(() => keyFromText(wrong)).toThrow('expected a client key');
    expect(() => keyFromText(wrong)).not.toThrow(secret.slice(2));
  }
  expect(() => keyFromText(`{\n"cluster": "lab"\n"secret_key": "${secret}"}`)).toThrow('(invalid JSON on line 3)');
});

test('a key file from an older version opens, and a protected one needs its passphrase', { tags: 'slow' }, () => {
  const validators = ['UAHVGGJFVTBWGAOXUG45VX5JDFX747AHXIT7AARQHYYYEZ33A5UKSBQP'];
  const earlier = { client_id: 'alice', cluster: 'lab', secret_key: '0b'.repeat(32), validators };
  const key = keyFromText(JSON.stringify(earlier));
  expect(key).toEqual({ clientId: 'alice', cluster: 'lab', secret: new Uint8Array(32).fill(11), validators });
  const locked = keyToText(key, { passphrase: 'correct horse', random: (length) => random.bytes(length) });
  expect(locked).not.toContain(earlier.secret_key);
  expect(keyFromText(locked, 'key', 'correct horse')).toEqual(key);
  expect(() => keyFromText(locked)).toThrow('key: this key is protected by a passphrase');
  expect(() => keyFromText(locked, 'key', 'wrong horse')).toThrow('the passphrase is wrong');
});

test('a public key line survives email quoting, and a changed character is detected', () => {
  const publicKey = openCurve().publicKey(new Uint8Array(32).fill(11));
  const line = publicKeyToLine(publicKey);
  expect(publicKeyFromLine(`> ${line.toUpperCase().replace(/.{40}/, '$&\n> ')}\n`)).toEqual(publicKey);
  for (const at of [25, 50, line.length - 1]) {
    const wrong = line.slice(0, at) + (line[at] === 'a' ? 'b' : 'a') + line.slice(at + 1);
    expect(() => publicKeyFromLine(wrong)).toThrow('missing or incorrect character');
  }
  expect(() => publicKeyFromLine(line.slice(0, -1))).toThrow('missing or incorrect character');
  expect(() => publicKeyFromLine('hello')).toThrow('as printed by isochron delivery key');
});
