/** Each condition under which a holder trusts a validator's reply. */
import { expect, test } from 'vitest';
import type { CallLimits } from '../../../client/delivery/transport.ts';
import { toBase64 } from '../../../protocol/bytes.ts';
import type { BatchReply, BatchRequest, ShareReply, ShareRequest } from '../../../protocol/delivery/verbs.ts';
import { adminId, nowMs, stranger } from '../../support/cluster/membership.ts';
import { startValidator } from '../../support/delivery/memoryValidator.ts';
import { verdictOf } from '../../support/verdict.ts';

test('a correctly signed server key is rejected once it has expired, even if it was verified before', async () => {
  const { share, holder, server, time } = await startValidator();
  const backupId = await share();
  const alice = holder('alice');
  time.elapsedMs = server().keys.signingKey.untilMs - nowMs;
  expect(await verdictOf(() => alice.request(backupId))).toBe('accepted');
  time.elapsedMs++;
  await expect(alice.request(backupId)).rejects.toThrow('its key has expired');
  await expect(holder('alice').requestAll([backupId])).rejects.toThrow('its key has expired');
});

test('one of the validators in the key file must have signed the server key', async () => {
  const { share, holder, keyOf } = await startValidator();
  const backupId = await share();
  const key = keyOf('alice');
  const distrusting = holder('alice', { key: { ...key, validators: [adminId] } });
  for (const attempt of ['first', 'second'])
    expect(await verdictOf(() => distrusting.request(backupId)), attempt).toBe('SERVER_UNTRUSTED');
  const trusting = holder('alice', { key: { ...key, validators: [adminId, ...key.validators] } });
  expect(await verdictOf(() => trusting.request(backupId))).toBe('accepted');
});

test('a reply is rejected if any signed field has changed, or if it answers an earlier request', {
  tags: 'slow',
}, async () => {
  const { share, holder, transport, ask } = await startValidator();
  const backupId = await share();
  const replies: ShareReply[] = [];
  let change: Partial<ShareReply> = {};
  const request = async (message: ShareRequest) => {
    const reply = await ask('delivery.request', message);
    replies.push(reply);
    return { ...reply, ...change };
  };
  const alice = holder('alice', { transport: { ...transport, request } });
  await alice.request(backupId);
  const zeros = toBase64(new Uint8Array(64));
  const cases: [Partial<ShareReply>, string][] = [
    [{ server_key: toBase64(stranger.publicKey) }, 'not signed by any validator'],
    [{ server_key_until: 2 * nowMs }, 'not signed by any validator'],
    [{ server_key_proof: zeros }, 'not signed by any validator'],
    [{ signature: zeros }, 'its signature is invalid'],
    [{ encrypted_share: zeros }, 'its signature is invalid'],
    [{ delivery_id: '00'.repeat(16) }, 'its signature is invalid'],
    [{ share: 2 }, 'its signature is invalid'],
    [{ timestamp: 1 }, 'its signature is invalid'],
    [replies[0]!, 'its signature is invalid'],
  ];
  for (const [fields, reason] of cases) {
    change = fields;
    await expect(alice.request(backupId), Object.keys(fields).join()).rejects.toThrow(reason);
  }
});

test('a holder learns the system key only with its proof, and never replaces a known one', async () => {
  const { share, holder, transport, ask, keyOf } = await startValidator();
  const backupId = await share();
  const { systemKey, ...key } = keyOf('alice');
  const systemKeyAfter = async (known: { systemKey?: string }, system_key: string) => {
    const request = async (message: ShareRequest) => ({ ...(await ask('delivery.request', message)), system_key });
    const alice = holder('alice', { key: { ...key, ...known }, transport: { ...transport, request } });
    await alice.request(backupId);
    return alice.systemKey;
  };
  expect(await systemKeyAfter({}, systemKey)).toBe(systemKey);
  expect(await systemKeyAfter({}, adminId)).toBeUndefined();
  expect(await systemKeyAfter({ systemKey: adminId }, systemKey)).toBe(adminId);
});

test('a share that could not be saved is not confirmed', async () => {
  const { share, holder, server } = await startValidator();
  const backupId = await share();
  await expect(holder('alice').receive(backupId, () => Promise.reject(new Error('disk full')))).rejects.toThrow(
    'disk full',
  );
  expect(server().records.findDeliveryForClient('alice', backupId)?.status).toBe('FAILED');
});

test('a batch yields no share under a backup ID that the server has chosen', async () => {
  const { share, holder, transport, keyOf } = await startValidator();
  const backupId = await share();
  const requestedId = 'ab'.repeat(16);
  const suggestions: BatchReply[] = [
    { shares: [], refused: [{ backup_id: backupId, code: 'BATCH_FULL', message: 'request it again' }] },
  ];
  const requestBatch = async (message: BatchRequest, limits: CallLimits) =>
    suggestions.pop() ?? transport.requestBatch(message, limits);
  await expect(
    holder('alice', { transport: { ...transport, requestBatch } }).requestAll([requestedId]),
  ).rejects.toThrow('a backup that was not requested');
  // This key lists no validators, so no signature ties a reply to its request.
  const recordBatch = async (message: BatchRequest, limits: CallLimits) => {
    suggestions.push(await transport.requestBatch(message, limits));
    return suggestions[0]!;
  };
  await holder('alice', { transport: { ...transport, requestBatch: recordBatch } }).requestAll([backupId]);
  const key = { ...keyOf('alice'), validators: [] };
  await expect(
    holder('alice', { key, transport: { ...transport, requestBatch } }).requestAll([requestedId]),
  ).rejects.toThrow('a backup that was not requested');
});
