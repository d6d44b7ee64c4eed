/** The limits on fetching and confirming a share. */
import { expect, test } from 'vitest';
import { runMaintenance } from '../../../actors/delivery/service.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import { splitSecret } from '../../../protocol/delivery/share.ts';
import { startValidator } from '../../support/delivery/memoryValidator.ts';
import { verdictOf } from '../../support/verdict.ts';

const dayMs = 86_400_000;

test('a holder can retry five times, across restarts, and then needs an operator', async () => {
  const { share, holder, restart, ask } = await startValidator();
  const backupId = await share();
  const alice = holder('alice');
  const { deliveryId } = await alice.request(backupId);
  for (let retry = 1; retry <= 5; retry++) {
    await alice.reject(deliveryId, 'the disk is full');
    await alice.request(backupId);
  }
  await alice.reject(deliveryId, 'the disk is full');
  await restart();
  await expect(alice.request(backupId)).rejects.toThrow('the delivery has failed 6 times');
  await ask('delivery.retry', { delivery_id: deliveryId });
  expect(await alice.request(backupId)).toMatchObject({ deliveryId });
});

test("a client cannot fetch, read, confirm or reject another holder's delivery", async () => {
  const { share, holder, register } = await startValidator();
  const backupId = await share();
  const received = await holder('alice').request(backupId);
  await register('carol');
  const carol = holder('carol');
  expect(await verdictOf(() => carol.request(backupId))).toBe('DELIVERY_UNKNOWN');
  expect(await verdictOf(() => carol.status(received.deliveryId))).toBe('DELIVERY_UNKNOWN');
  expect(await verdictOf(() => carol.confirm(received))).toBe('DELIVERY_UNKNOWN');
  expect(await verdictOf(() => carol.reject(received.deliveryId, 'no'))).toBe('DELIVERY_UNKNOWN');
});

test('only the right proof confirms a share, which is then deleted from the validator', async () => {
  const { share, holder, server } = await startValidator();
  const backupId = await share();
  const alice = holder('alice');
  const received = await alice.request(backupId);
  const damaged = { ...received, share: { ...received.share, bytes: utf8('damaged') } };
  expect(await verdictOf(() => alice.confirm(damaged))).toBe('PROOF_INVALID');
  await alice.confirm(await alice.request(backupId));
  expect(server().records.findDelivery(received.deliveryId)).toMatchObject({
    status: 'CONFIRMED',
    encryptedShare: null,
  });
  expect(await verdictOf(() => alice.request(backupId))).toBe('WRONG_STATE');
  expect(await verdictOf(() => alice.confirm(damaged))).toBe('WRONG_STATE');
  expect(await verdictOf(() => alice.confirm(received))).toBe('accepted');
});

test.each([
  ['DELIVERED', 300_000],
  ['PENDING', 30 * dayMs],
])('a delivery fails when it has been %s for %i ms', async (status, timeoutMs) => {
  const { share, holder, server, time } = await startValidator();
  const backupId = await share();
  if (status === 'DELIVERED') await holder('alice').request(backupId);
  const statusAt = async (elapsedMs: number) => {
    time.elapsedMs = elapsedMs;
    await runMaintenance(server());
    return server().records.findDeliveryForClient('alice', backupId)?.status;
  };
  expect(await statusAt(timeoutMs - 1)).toBe(status);
  expect(await statusAt(timeoutMs)).toBe('FAILED');
});

test('the signing key survives a restart, and is replaced after 30 days, one day before it expires', async () => {
  const { server, time, restart } = await startValidator();
  const { publicKey, untilMs } = server().keys.signingKey;
  time.elapsedMs = 30 * dayMs - 1;
  await restart();
  expect(server().keys.signingKey).toMatchObject({ publicKey, untilMs });
  time.elapsedMs++;
  await runMaintenance(server());
  expect(server().keys.signingKey.publicKey).not.toEqual(publicKey);
  expect(untilMs - server().now()).toBe(dayMs);
});

test('a share that an older release stored also needs the right proof', async () => {
  const { holder, server } = await startValidator();
  const { keys, records, tables, world, now } = server();
  const share = (await splitSecret(utf8('secret'), 2, 2, (length) => world.random.bytes(length)))[0]!;
  const { backupId } = share;
  const deliveryId = '11'.repeat(16);
  const shareUnderDiskKey = keys.encrypt(share.bytes, deliveryId);
  await tables.write(() => {
    records.addBackup(backupId, 2, 2, now());
    records.add({ deliveryId, clientId: 'alice', backupId, share: 1, shareUnderDiskKey }, now(), now() + dayMs);
  });
  const alice = holder('alice');
  await alice.request(backupId);
  expect(await verdictOf(() => alice.confirm({ deliveryId, share: { ...share, bytes: utf8('damaged') } }))).toBe(
    'PROOF_INVALID',
  );
  expect(await verdictOf(() => alice.receive(backupId, () => {}))).toBe('accepted');
});
