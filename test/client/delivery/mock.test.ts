/** Tests that the mock delivery server fails like a real one, and that its clients behave like real ones. */
import { expect, test } from 'vitest';
import { combineShares, MockDeliveryServer, type Share } from '../../../client/delivery/index.ts';
import { utf8 } from '../../../protocol/bytes.ts';

const start = () =>
  MockDeliveryServer.start({ secret: utf8('the secret'), threshold: 2, clients: ['alice', 'bob', 'carol'] });

test('holders receive and confirm their shares, and retry temporary errors', { tags: 'slow' }, async () => {
  const server = await start();
  const shares: Share[] = [];
  server.failNext('unreachable', 'DELIVERY_AWAY');
  for (const name of ['alice', 'bob'])
    await server.client(name).receive(server.backupId, (share) => shares.push(share));
  expect(await combineShares(shares)).toEqual(utf8('the secret'));
  expect(server.recordOf('alice').status).toBe('CONFIRMED');
  await expect(server.client('alice').request(server.backupId)).rejects.toThrow('has confirmed this share');
});

test('permanent errors are not retried, and a damaged share fails its delivery', async () => {
  const server = await start();
  const carol = server.client('carol');
  server.failNext('CLIENT_UNKNOWN');
  await expect(carol.request(server.backupId)).rejects.toMatchObject({ code: 'CLIENT_UNKNOWN' });
  server.failNext('damagedShare');
  await expect(carol.request(server.backupId)).rejects.toThrow('cannot decrypt');
  expect(server.recordOf('carol')).toMatchObject({ status: 'FAILED', last_error: expect.stringContaining('decrypt') });
  await carol.receive(server.backupId, () => undefined);
  expect(server.recordOf('carol')).toMatchObject({ status: 'CONFIRMED', retry_count: 1 });
});

test('a confirmation whose reply was lost can be repeated safely', { tags: 'slow' }, async () => {
  const server = await start();
  const alice = server.client('alice', { timeoutMs: 5 });
  const received = await alice.request(server.backupId);
  expect(await alice.request(server.backupId)).toEqual(received);
  server.failNext('answerLost', 'slow');
  await alice.confirm(received);
  expect(server.recordOf('alice').status).toBe('CONFIRMED');
  expect(await alice.prove(received.share)).toBe(received.deliveryId);
});

test('a batch with an unknown backup still returns the other shares', async () => {
  const server = await start();
  const lines: string[] = [];
  const bob = server.client('bob', { log: (_, line) => lines.push(line) });
  const received = await bob.requestAll(['00'.repeat(16), server.backupId]);
  expect(received.map(({ share }) => share.backupId)).toEqual([server.backupId]);
  expect(lines).toContainEqual(expect.stringContaining('BACKUP_UNKNOWN'));
});

test('the client uses a custom backoff function', async () => {
  const server = await start();
  const failures: number[] = [];
  const pauseMs = (failure: number): number => failures.push(failure) && 0;
  server.failNext('unreachable', 'DELIVERY_AWAY', 'unreachable');
  await server.client('carol', { pauseMs }).request(server.backupId);
  expect(failures).toEqual([0, 1, 2]);
});
