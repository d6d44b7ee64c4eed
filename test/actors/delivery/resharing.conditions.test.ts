/** What the validator requires before it starts, continues and completes a resharing. */
import { expect, test } from 'vitest';
import { verifyHolderSet } from '../../../actors/delivery/holderSets.ts';
import { toBase64 } from '../../../protocol/bytes.ts';
import { signDocument } from '../../../protocol/delivery/signed.ts';
import type { Confirmation, Contribution } from '../../../protocol/delivery/verbs.ts';
import { admin, adminId, nowMs, proof } from '../../support/cluster/membership.ts';
import { publicKeyOf, startValidator } from '../../support/delivery/memoryValidator.ts';
import { verdictOf } from '../../support/verdict.ts';

const to = ['alice', 'bob'];
const entryOf = (name: string, keyOwner = name) => ({ client_id: name, public_key: toBase64(publicKeyOf(keyOwner)) });

test('the current administrator must have signed exactly the requested resharing', async () => {
  const { share, ask, members, server } = await startValidator();
  const backup_id = await share();
  const { points, sealed } = await ask('delivery.secret', { backup_id });
  const document = {
    cluster: 'lab',
    reshare_id: '11'.repeat(16),
    backup_id,
    threshold: 2,
    to: to.map((name) => entryOf(name)),
    points,
    sealed,
    signed_at: nowMs,
    admin_proof: proof,
  };
  const cases: [string, object][] = [
    ['APPROVAL_NEEDED', { admin_proof: undefined }],
    ['WRONG_STATE', { backup_id: '22'.repeat(16) }],
    ['WRONG_STATE', { threshold: 3 }],
    ['WRONG_STATE', { points: sealed }],
    ['WRONG_STATE', { sealed: points }],
    ['WRONG_STATE', { to: document.to.toReversed() }],
    ['KEY_MISMATCH', { to: [entryOf('alice'), entryOf('bob', 'carol')] }],
    ['accepted', {}],
    ['WRONG_STATE', { reshare_id: '22'.repeat(16) }],
  ];
  for (const [verdict, change] of cases) {
    const circle = signDocument('circle', { ...document, ...change }, admin);
    expect(
      await verdictOf(() => ask('delivery.reshare', { backup_id, threshold: 2, to, circle })),
      Object.keys(change).join(),
    ).toBe(verdict);
  }
  members.adminProof.generation++;
  expect(await verdictOf(() => verifyHolderSet(server(), signDocument('circle', document, admin)))).toBe(
    'APPROVAL_NEEDED',
  );
});

test.each([
  ['an unapproved holder', 'APPROVAL_NEEDED', 2, ['alice', 'carol']],
  ['an unknown holder', 'CLIENT_UNKNOWN', 2, ['alice', 'dave']],
  ['the same holder twice', 'SHARE_INVALID', 2, ['alice', 'alice']],
  ['fewer holders than the threshold', 'SHARE_INVALID', 3, to],
])('a resharing to %s: %s', async (_, verdict, threshold, holders) => {
  const { share, ask, register } = await startValidator();
  await register('carol', { isApproved: false });
  const backup_id = await share();
  expect(await verdictOf(() => ask('delivery.reshare', { backup_id, threshold, to: holders }))).toBe(verdict);
});

const startResharing = async () => {
  const validator = await startValidator();
  const { holder, ask } = validator;
  await validator.register('carol');
  const backup_id = await validator.share();
  await validator.dealer().reshare(backup_id, 2, [...to, 'carol']);
  const receive = async (name: string, id = backup_id) => (await holder(name).receive(id, () => {})).share;
  const contribute = async (name: string) => holder(name).contribute(await receive(name), () => true);
  return { ...validator, backup_id, receive, contribute, progress: () => ask('delivery.reshare', { backup_id }) };
};

test('new shares need the old threshold, and replace the old shares when every new holder has confirmed', async () => {
  const { contribute, receive, progress, restart } = await startResharing();
  await contribute('alice');
  expect(await progress()).toMatchObject({ state: 'splitting' });
  await restart();
  await contribute('bob');
  for (const name of [...to, 'carol']) {
    const { state, next_backup_id } = await progress();
    expect(state).toBe('delivering');
    await receive(name, next_backup_id);
  }
  expect(await progress()).toMatchObject({ state: 'replaced' });
});

test('the old shares stay valid if removals leave fewer confirmed holders than the new threshold', async () => {
  const { contribute, receive, progress, ask } = await startResharing();
  for (const name of to) await contribute(name);
  await receive('carol', (await progress()).next_backup_id);
  for (const client_id of to) await ask('delivery.remove', { client_id });
  expect(await progress()).toMatchObject({ state: 'delivering' });
});

test("a contribution needs its holder's consent and signature", async () => {
  const { holder, receive, progress, ask, transport } = await startResharing();
  const share = await receive('alice');
  expect(await holder('alice').contribute(share, async () => false)).toBeUndefined();
  const contribute = (message: Contribution) =>
    ask('delivery.contribute', { ...message, parts: message.parts.toReversed() });
  const alice = holder('alice', { transport: { ...transport, contribute } });
  expect(await verdictOf(() => alice.contribute(share, () => true))).toBe('SIGNATURE_INVALID');
  expect(await progress()).toMatchObject({ taken: [] });
});

test.each([
  ['wrong', toBase64(new Uint8Array(64).fill(1))],
  ['no', undefined],
])('a new holder cannot confirm its share with %s evidence', async (_what, evidence) => {
  const { contribute, holder, progress, ask, transport } = await startResharing();
  for (const name of to) await contribute(name);
  const { next_backup_id = '' } = await progress();
  const confirm = (message: Confirmation) => ask('delivery.confirm', { ...message, evidence });
  const carol = holder('carol', { transport: { ...transport, confirm } });
  expect(await verdictOf(() => carol.receive(next_backup_id, () => {}))).toBe('PROOF_INVALID');
});

test('only a holder that has confirmed its old share is invited to contribute', async () => {
  const { holder, ask, backup_id } = await startResharing();
  const { reshare } = await ask('delivery.secret', { backup_id });
  for (const name of ['alice', 'carol'])
    await expect(holder(name).request(reshare!.reshare_id)).rejects.toThrow('has no share of backup');
});

test('a holder contributes nothing to a validator that it does not trust', async () => {
  const { holder, keyOf, receive } = await startResharing();
  const share = await receive('alice');
  const alice = holder('alice', { key: { ...keyOf('alice'), validators: [adminId] } });
  expect(await verdictOf(() => alice.contribute(share, () => true))).toBe('SERVER_UNTRUSTED');
});

test('no share is split for a holder who was removed during the resharing', async () => {
  const { ask, contribute } = await startResharing();
  await ask('delivery.remove', { client_id: 'carol' });
  await expect(contribute('alice')).rejects.toThrow('carol was removed');
});

const losses = ['removal', 'new key'].flatMap((loss) =>
  [['alice'], ['alice', 'bob']].flatMap((victims) =>
    [2, 3].map((confirmedCount) => ({ loss, victims, confirmedCount })),
  ),
);

test.each(losses)('only usable new shares can replace the old ones: %j', async ({ confirmedCount, loss, victims }) => {
  const { ask, contribute, progress, receive, register, time } = await startResharing();
  for (const name of to) await contribute(name);
  const { next_backup_id } = await progress();
  const names = [...to, 'carol'];
  for (const name of names.slice(0, confirmedCount)) await receive(name, next_backup_id);
  time.elapsedMs += 1_000;
  for (const name of victims)
    if (loss === 'removal') await ask('delivery.remove', { client_id: name });
    else await register(name, { key: publicKeyOf(`${name}-2`), replace: true });
  for (const name of names.slice(confirmedCount)) await receive(name, next_backup_id);
  const wasSafe = confirmedCount === names.length || victims.length === 1;
  expect((await progress()).state).toBe(wasSafe ? 'replaced' : 'delivering');
});

test('resharing a replaced backup names its successor', async () => {
  const { backup_id, contribute, dealer, progress, receive } = await startResharing();
  for (const name of to) await contribute(name);
  const { next_backup_id } = await progress();
  for (const name of [...to, 'carol']) await receive(name, next_backup_id);
  await expect(dealer().reshare(backup_id, 2, to)).rejects.toThrow(`backup ${next_backup_id} has replaced`);
});
