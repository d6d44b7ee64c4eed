/** Who may take a holder's name, and what a removed or replaced key can still do. */
import { expect, test } from 'vitest';
import { toBase64, utf8 } from '../../../protocol/bytes.ts';
import { publicKeyOf, secretKeyOf, startValidator, type Validator } from '../../support/delivery/memoryValidator.ts';
import { verdictOf } from '../../support/verdict.ts';

const key = publicKeyOf('new key');

test.each<[string, (validator: Validator) => Promise<unknown>]>([
  ['is approved', ({ register }) => register('carol')],
  ['was removed', ({ register, ask }) => register('carol').then(() => ask('delivery.remove', { client_id: 'carol' }))],
  [
    'is unapproved but has a share',
    async ({ register, dealer }) => {
      await register('carol', { isApproved: false });
      await dealer({ adminProof: undefined }).share(utf8('secret'), 2, ['alice', 'carol']);
    },
  ],
])('a new key for a holder that %s needs both an approval and `replace`', async (_, prepare) => {
  const validator = await startValidator();
  await prepare(validator);
  await validator.restart();
  const register = (options: object) => verdictOf(() => validator.register('carol', { key, ...options }));
  expect(await register({ isApproved: false, replace: false })).toBe('CLIENT_EXISTS');
  expect(await register({ isApproved: true, replace: false })).toBe('CLIENT_EXISTS');
  expect(await register({ isApproved: false, replace: true })).toBe('APPROVAL_NEEDED');
  expect(await register({ isApproved: true, replace: true })).toBe('accepted');
});

test('only an administrator can reassign an unapproved name that has no shares', async () => {
  const { register } = await startValidator();
  await register('carol', { isApproved: false });
  expect(await verdictOf(() => register('carol', { key, isApproved: false }))).toBe('CLIENT_EXISTS');
  expect(await verdictOf(() => register('carol', { key }))).toBe('accepted');
});

test('only the first of two concurrent registrations gets a name', async () => {
  const { register } = await startValidator();
  const verdicts = [verdictOf(() => register('carol')), verdictOf(() => register('carol', { key, isApproved: false }))];
  expect(await Promise.all(verdicts)).toEqual(['accepted', 'CLIENT_EXISTS']);
});

test.each<[string, string, (validator: Validator) => unknown]>([
  ['was removed', 'CLIENT_UNKNOWN', ({ ask }) => ask('delivery.remove', { client_id: 'alice' })],
  ['was replaced', 'KEY_MISMATCH', ({ register }) => register('alice', { key, replace: true })],
  ['was approved by a former administrator', 'APPROVAL_NEEDED', ({ members }) => members.adminProof.generation++],
])('a key that %s gets no share, before or after a restart: %s', async (_, verdict, revoke) => {
  const validator = await startValidator();
  const backupId = await validator.share();
  const request = () => validator.holder('alice').request(backupId);
  await revoke(validator);
  expect(await verdictOf(request)).toBe(verdict);
  await validator.restart();
  expect(await verdictOf(request)).toBe(verdict);
});

test('a new key does not receive the share that was sent to the old key', async () => {
  const { share, holder, register, keyOf } = await startValidator();
  const backupId = await share();
  await holder('alice').request(backupId);
  await register('alice', { key, replace: true });
  const renewed = holder('alice', { key: { ...keyOf('alice'), secret: secretKeyOf('new key') } });
  await expect(renewed.request(backupId)).rejects.toThrow('sealed for a previous key');
});

test('`onlySealedSecrets` rejects unapproved holders', async () => {
  const { dealer, members, register } = await startValidator();
  await register('carol', { isApproved: false });
  members.settings.parameters.onlySealedSecrets = true;
  const operator = dealer({ adminProof: undefined });
  expect(await verdictOf(() => operator.share(utf8('secret'), 2, ['alice', 'carol']))).toBe('APPROVAL_NEEDED');
});

test('an approval works only once, but the administrator can sign the same request again', async () => {
  const { approvalOf, ask, register } = await startValidator();
  const request = { client_id: 'alice', public_key: toBase64(publicKeyOf('alice')) };
  const approval = approvalOf('alice', publicKeyOf('alice'));
  const confirm = () => verdictOf(() => ask('delivery.register', { ...request, approval }));
  expect([await confirm(), await confirm(), await confirm()]).toEqual([
    'accepted',
    'APPROVAL_NEEDED',
    'APPROVAL_NEEDED',
  ]);
  expect(await verdictOf(() => register('alice'))).toBe('accepted');
});
