/** What an administrator is told to do, when exactly one validator reports something different from the others. */
import { expect, test, vi } from 'vitest';
import { nextRecoveryStep, type RecoveryStep } from '../../../actors/ledger/recoveryStep.ts';
import { IsochronError } from '../../../index.ts';
import { toHex } from '../../../protocol/bytes.ts';
import type { LedgerStatus } from '../../../protocol/ledger/verbs.ts';
import { getMemberByName } from '../../../protocol/membership/successor.ts';
import { filled, firstSnapshot, TestNode } from '../../support/cluster/testNode.ts';
import { settled } from '../../support/cluster/tokens.ts';

/** The validators in the order of their ranks, which is also their order as voters. */
const names = ['validator-3', 'validator-2', 'validator-1'];
const voterOf = (name: string) => ({ key: getMemberByName(firstSnapshot, name).peerKey, power: 1 });
const keyOf = (name: string): string => toHex(voterOf(name).key);

/** The stalled set consists of two current validators and two lost ones. `validator-3` is a replacement. */
const nextSet = {
  number: 4,
  keys: [keyOf('validator-1'), keyOf('validator-2'), toHex(filled(32, 1)), toHex(filled(32, 2))],
  needsRecovery: true,
};
const stalled: LedgerStatus = {
  ...{ state: 'inStep', height: 9, targetHeight: 9, strategy: null, peers: 2, reason: null },
  ...{ votes: true, hasVoted: true, hash: 'aa'.repeat(32), nextSet },
  progress: {
    ...{ currentHeight: 9, targetHeight: 9, syncedBlocks: 0, remainingBlocks: 0, syncPercentage: 100 },
    ...{ estimatedCompletionMs: null, downloadRate: 0, currentStrategy: null, trend: 'steady' },
  },
};

type Change = Partial<LedgerStatus> | 'down';

/** Returns the next step, and the validators that were told to sync. */
const stepWith = async (changeOf: (name: string) => Change) => {
  const admin = new TestNode('device-1');
  const synced: string[] = [];
  for (const name of names) {
    const change = changeOf(name);
    if (change === 'down') continue;
    const bus = admin.connect(name);
    bus.answer('ledger.status', () => ({ ...stalled, ...change }));
    bus.answer('ledger.start', () => {
      synced.push(name);
      throw new IsochronError('BUSY', 409, 'a failure of this request must not end the recovery');
    });
  }
  const step = await settled<RecoveryStep>(admin, nextRecoveryStep(admin.connect('device-2'), firstSnapshot));
  return { step, synced };
};
const only = (odd: string, change: Change) => (name: string) => (name === odd ? change : {});
const differentTips = { type: 'wait', reason: 'the validators do not have the same last block and membership' };

test('validators that agree on a stalled chain tip are authorised to continue after it', async () => {
  const { step, synced } = await stepWith(() => ({}));
  expect(step).toMatchObject({
    type: 'authorise',
    plan: { chain: 'lab', set: { number: 4 }, afterHeight: 9, voters: names.map(voterOf) },
    survivors: { withVotes: names.slice(1).map(voterOf), withoutVotes: [] },
  });
  expect(synced).toEqual([]);
});

test.each(names)('nothing is authorised while %s has another chain tip or validator set', async (name) => {
  for (const change of [{ hash: 'bb'.repeat(32) }, { nextSet: { ...nextSet, number: 5 } }, { nextSet: null }])
    expect((await stepWith(only(name, change))).step).toEqual(differentTips);
});

test('nothing is authorised while no validator knows the next set', async () => {
  expect((await stepWith(() => ({ nextSet: null }))).step).toEqual(differentTips);
});

test.each<[Change, RegExp]>([
  ['down', /^validator-3 is not responding \([A-Z_]+\); start it/],
  [{ votes: false, state: 'syncing' }, /^validator-3 is not voting \(syncing\)$/],
  [{ votes: false, reason: 'STORE_FULL' }, /^validator-3 is not voting \(STORE_FULL\)$/],
])('a validator that reports %o is waited for', async (change, reason) => {
  const { step } = await stepWith(only('validator-3', change));
  expect(step).toEqual({ type: 'wait', reason: expect.stringMatching(reason) });
});

test('a programming error is not mistaken for a validator that is down', async () => {
  const bus = new TestNode('device-1').connect('device-2');
  vi.spyOn(bus, 'ask').mockRejectedValue(new TypeError('a bug'));
  await expect(nextRecoveryStep(bus, firstSnapshot)).rejects.toThrow('a bug');
});

test.each<[Partial<LedgerStatus>, readonly string[]]>([
  [{}, ['validator-2']],
  [{ state: 'syncing' }, []],
  [{ nextSet: { ...nextSet, needsRecovery: false } }, []],
  [{ nextSet: null }, []],
])(
  'a validator that is one block behind is told to sync only if it is idle and stalled: %#',
  async (change, synced) => {
    const lagging = only('validator-2', { height: 8, hash: 'bb'.repeat(32), ...change });
    expect(await stepWith(lagging)).toEqual({ step: differentTips, synced });
  },
);

test.each([
  ['a stalled set as working', { ...nextSet, needsRecovery: false }],
  ['a working set as stalled', { ...nextSet, keys: names.map(keyOf) }],
])('validators that regard %s have another membership, and are waited for', async (_, reportedSet) => {
  const { step } = await stepWith(() => ({ nextSet: reportedSet }));
  expect(step).toEqual({ type: 'wait', reason: expect.stringContaining('a different membership') });
});

test('the recovery is done once the set has a quorum', async () => {
  const { step } = await stepWith(() => ({ nextSet: { number: 5, keys: names.map(keyOf), needsRecovery: false } }));
  expect(step).toEqual({ type: 'done', height: 9 });
});

test.each([
  ['validator-1', false, ['validator-2'], ['validator-1']],
  ['validator-2', false, ['validator-1'], ['validator-2']],
  ['validator-3', false, ['validator-2', 'validator-1'], []],
])('if %s reports hasVoted: %s, only %j can vouch for the chain', async (name, hasVoted, withVotes, withoutVotes) => {
  const { step } = await stepWith(only(name, { hasVoted }));
  expect(step).toMatchObject({ survivors: { withVotes: withVotes.map(voterOf), withoutVotes } });
});
