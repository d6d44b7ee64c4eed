/** A dealer verifies the keys and secrets that a validator reports. */
import { expect, test } from 'vitest';
import type { DealerOptions } from '../../../client/delivery/index.ts';
import { toBase64, utf8 } from '../../../protocol/bytes.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import { proofFields, stranger, system } from '../../support/cluster/membership.ts';
import { publicKeyOf, startValidator, type Validator } from '../../support/delivery/memoryValidator.ts';
import { verdictOf } from '../../support/verdict.ts';

/** Returns a dealer that receives `reply` instead of the validator's reply to one method. */
const dealerReceiving = ({ ask, dealer }: Validator, method: string, reply: object) =>
  dealer({ ask: (async (verb, request) => (verb === method ? reply : ask(verb, request))) as DealerOptions['ask'] });

test("a holder's key needs the signature of this cluster's administrator", async () => {
  const validator = await startValidator();
  const [alice, bob] = (await validator.ask('delivery.keys', { clients: ['alice', 'bob'] })).clients;
  const withProof = (admin_proof: object) => ({ signed: { ...alice?.signed, admin_proof } });
  const cases = [
    ['unchanged', 'accepted', {}],
    ['another key', 'SIGNATURE_INVALID', { public_key: toBase64(publicKeyOf('carol')) }],
    ["another holder's signed key", 'SIGNATURE_INVALID', { ...bob, client_id: 'alice' }],
    ['another system key', 'SIGNATURE_INVALID', withProof(signAdminProof(proofFields, stranger))],
    ['another cluster', 'SIGNATURE_INVALID', withProof(signAdminProof({ ...proofFields, clusterId: 'other' }, system))],
    ['no approval', 'APPROVAL_NEEDED', { signed: undefined, approved: false }],
  ] as const;
  for (const [name, verdict, change] of cases) {
    const dealer = dealerReceiving(validator, 'delivery.keys', { clients: [{ ...alice, ...change }, bob] });
    expect(await verdictOf(() => dealer.share(utf8('secret'), 2, ['alice', 'bob'])), name).toBe(verdict);
  }
});

test.each(['points', 'sealed'])('a secret is not reshared if `%s` differs from its manifest', async (field) => {
  const validator = await startValidator();
  const backupId = await validator.share();
  const secret = await validator.ask('delivery.secret', { backup_id: backupId });
  const dealer = dealerReceiving(validator, 'delivery.secret', { ...secret, [field]: toBase64(publicKeyOf('other')) });
  await expect(dealer.reshare(backupId, 2, ['alice', 'bob'])).rejects.toThrow('a different secret');
});

test('shares that were sealed for a replaced key are not stored', async () => {
  const validator = await startValidator();
  const to = ['alice', 'bob'];
  const dealer = dealerReceiving(validator, 'delivery.keys', await validator.ask('delivery.keys', { clients: to }));
  await validator.register('alice', { key: publicKeyOf('new key'), replace: true });
  expect(await verdictOf(() => dealer.share(utf8('secret'), 2, to))).toBe('KEY_MISMATCH');
});

test('a new key makes an uncollected share undeliverable, which the registration and the status report', async () => {
  const { ask, holder, register, share } = await startValidator();
  const [collected, uncollected] = [await share(), await share()];
  await holder('alice').receive(collected, () => {});
  const reply = await register('alice', { key: publicKeyOf('new key'), replace: true });
  expect(reply).toMatchObject({ held: [collected], undeliverable: [uncollected] });
  const { reshare_due } = await ask('delivery.list', { id: uncollected, usability: true });
  expect(reshare_due).toMatchObject([{ lost: [{ client_id: 'alice', reason: 'key_replaced' }] }]);
});
