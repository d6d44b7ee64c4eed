/** Tests each voting rule alone and after a restart, and the quorum that a leader needs in each step. */

import { expect, test } from 'vitest';
import { Proposer } from '../../../actors/ledger/rounds.ts';
import { applyAnnouncedBlock } from '../../../actors/ledger/sync/apply.ts';
import { createContext, dropLedger } from '../../../actors/ledger/sync/context.ts';
import { Voter } from '../../../actors/ledger/voter.ts';
import { createSigner, sha256 } from '../../../protocol/crypto.ts';
import { type BlockHeader, blockHash, encodeHeader, noStateRoot, originOf } from '../../../protocol/ledger/block.ts';
import {
  type Ballot,
  certify,
  encodeCertificate,
  findProofFault,
  ValidatorSet,
  votedBytes,
} from '../../../protocol/ledger/certificate.ts';
import type { RoundReply, RoundRequest } from '../../../protocol/ledger/verbs.ts';
import { createTestNetwork } from '../../../simulation/ledger/testChain.ts';
import { filled, TestNode } from '../../support/cluster/testNode.ts';
import { failDisk } from '../../support/faults/disks.ts';

const chain = 'votes';
const signers = [1, 2, 3, 4].map((seed) => createSigner(filled(32, seed)));
const set = new ValidatorSet(
  0,
  signers.map(({ publicKey }) => ({ key: publicKey, power: 1 })),
);
const draft = { payload: new Uint8Array(), stateRoot: noStateRoot, timeMs: 0, nextSet: set };

const headerOf = (view: number, change: Partial<BlockHeader> = {}): BlockHeader => ({
  height: 1,
  view,
  timeMs: 0,
  set: 0,
  proposer: 0,
  payloadBytes: 0,
  parent: originOf(chain),
  payloadRoot: sha256(),
  stateRoot: noStateRoot,
  nextSet: set.hash,
  ...change,
});
const lock = (view: number): RoundRequest => ({ step: 'lock', view });
const prepare = (view: number, change: Partial<BlockHeader> = {}): RoundRequest => ({
  step: 'prepare',
  view,
  block: encodeHeader(headerOf(view, change)),
});
const commit = (
  view: number,
  change: Partial<Ballot> = {},
  voters = [0, 1, 2],
): Extract<RoundRequest, { step: 'commit' }> => {
  const ballot: Ballot = { phase: 'prepare', set: 0, view, height: 1, block: blockHash(headerOf(view)), ...change };
  const votes = voters.map((voter) => ({ ballot, voter, signature: signers[voter]!.sign(votedBytes(chain, ballot)) }));
  return { step: 'commit', certificate: encodeCertificate(certify(ballot, votes, set)) };
};

const createVoter = (index = 0, node = new TestNode()) => {
  const context = createContext(
    { chain, link: createTestNetwork(node.clock, {}), validators: set.validators },
    node.world,
  );
  const voter = new Voter({
    ...context,
    sign: signers[index]!.sign,
    isLeader: (from) => from === 'leader',
    validate: () => undefined,
    applyDecided: (decided) => applyAnnouncedBlock(context, decided),
    onFellBehind: () => {},
  });
  voter.isVoting = true;
  const accept = (...requests: RoundRequest[]): void => {
    for (const request of requests) expect(voter.handleRequest('leader', request).refused).toBeUndefined();
  };
  return { node, context, voter, accept };
};

test.each<[string, RoundRequest[], RoundRequest, string]>([
  ['a second promise for a view', [lock(5)], lock(5), 'old_view'],
  ['a promise for a view in which it voted', [prepare(5)], lock(5), 'old_view'],
  ['a proposal below its promise', [lock(5)], prepare(4), 'old_view'],
  ['a second proposal in a view', [prepare(5)], prepare(5, { timeMs: 1 }), 'old_view'],
  ['a commit below its promise', [prepare(5), lock(6)], commit(5), 'old_view'],
  ['a commit below its last vote', [prepare(5), prepare(6)], commit(5), 'old_view'],
  ['a commit below its lock', [prepare(5), commit(7, { block: blockHash(headerOf(5)) })], commit(5), 'old_view'],
  ['another block while it is locked', [prepare(5), commit(5), lock(6)], prepare(6), 'locked'],
  ['a commit without a proposal', [], commit(5), 'unknown_block'],
  ['a commit of another block', [prepare(5, { timeMs: 1 })], commit(5), 'unknown_block'],
  ['a decided height', [], prepare(5, { height: 0 }), 'old_height'],
  ['a skipped height', [], prepare(5, { height: 2 }), 'behind'],
  ['another parent', [], prepare(5, { parent: noStateRoot }), 'wrong_parent'],
  [
    'a certified block of a later view',
    [],
    {
      step: 'prepare',
      view: 5,
      block: encodeHeader(headerOf(6)),
      justify: commit(4, { block: blockHash(headerOf(6)) }).certificate,
    },
    'wrong_view',
  ],
  ['a block of a later view', [], prepare(5, { view: 6 }), 'wrong_view'],
])('a voter refuses %s, even after a restart that discards its blocks', (_, history, request, refused) => {
  const { node, context, voter, accept } = createVoter();
  accept(...history);
  expect(voter.handleRequest('leader', request)).toEqual({ height: 0, refused });
  dropLedger(context, 'damaged');
  expect(createVoter(0, node.restart()).voter.handleRequest('leader', request)).toEqual({ height: 0, refused });
});

test.each([
  ['too few votes', commit(5, {}, [0, 1]), 'bad_certificate'],
  ['another phase', commit(5, { phase: 'commit' }), 'bad_certificate'],
  ['another set', commit(5, { set: 1 }), 'bad_certificate'],
  ['another height', commit(5, { height: 2 }), 'old_height'],
])('a voter does not lock on a certificate with %s', (_, request, refused) => {
  const { voter, accept } = createVoter();
  accept(prepare(5));
  expect(voter.handleRequest('leader', request)).toEqual({ height: 0, refused });
  expect(voter.lock).toBeUndefined();
});

test.each([lock(6), prepare(6), commit(5)])(
  '$step needs the leader, a voter that has caught up, and a working disk',
  (request) => {
    const { node, voter, accept } = createVoter();
    accept(prepare(5));
    expect(voter.handleRequest('follower', request).refused).toBe('not_the_head');
    voter.isVoting = false;
    expect(voter.handleRequest('leader', request).refused).toBe('away');
    voter.isVoting = true;
    failDisk(node.store, 'put');
    expect(() => voter.handleRequest('leader', request)).toThrow('no space left');
  },
);

type Tamper = (reply: RoundReply, request: RoundRequest, index: number) => RoundReply;
const createRound = (tamper: Tamper = (reply) => reply) => {
  const voters = signers.map((_, index) => createVoter(index));
  const electors = voters.map(({ voter }, index) => ({
    index,
    ask: async (request: RoundRequest) => tamper(voter.handleRequest('leader', request), request, index),
  }));
  const proposer = new Proposer({
    ...voters[0]!.context,
    listElectors: () => electors,
    index: () => 0,
    draftBlock: () => draft,
    onFellBehind: () => {},
  });
  return { voters, proposer };
};

test.each<[string, Partial<RoundReply>, string]>([
  ['lock', { refused: 'away' }, 'NO_QUORUM'],
  ['lock', { height: 1 }, 'BEHIND'],
  ['prepare', { signature: filled(64, 1) }, 'NO_QUORUM'],
  ['commit', { signature: filled(64, 1) }, 'NO_QUORUM'],
])('a leader tolerates one bad %s reply out of four, but not two (%#)', async (step, change, code) => {
  const decide = (faulty: number) =>
    createRound((reply, request, index) =>
      request.step === step && index < faulty ? { ...reply, ...change } : reply,
    ).proposer.decide(5);
  expect(findProofFault(chain, (await decide(1))!.proven, () => set)).toBeUndefined();
  await expect(decide(2)).rejects.toMatchObject({ code });
});

test('a leader proposes the block with the latest lock, and the decision releases all locks', async () => {
  const { voters, proposer } = createRound();
  for (const [index, view] of [3, 5, 4].entries()) voters[index]!.accept(prepare(view), commit(view));
  expect((await proposer.decide(6))?.block.header).toMatchObject({ height: 1, view: 5 });
  expect((await proposer.decide(7))?.block.header).toMatchObject({ height: 2, view: 7 });
});

test('a leader ignores a reported lock that lacks a quorum', async () => {
  const forged = { certificate: commit(4, {}, [3]).certificate, block: encodeHeader(headerOf(4)) };
  const { proposer } = createRound((reply, _, index) => (index === 3 ? { ...reply, ...forged } : reply));
  expect((await proposer.decide(5))?.block.header.view).toBe(5);
});

test('a leader ignores a reported lock for a decided height', async () => {
  const outdated = { certificate: commit(4).certificate, block: encodeHeader(headerOf(4)) };
  const { proposer } = createRound((reply, _, index) => (index === 3 ? { ...reply, ...outdated } : reply));
  await proposer.decide(5);
  expect((await proposer.decide(6))?.block.header.height).toBe(2);
});
