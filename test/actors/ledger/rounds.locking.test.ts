/** The locking rule of the ledger's rounds, against a malicious leader and a malicious voter. */
import { expect, test } from 'vitest';
import { Proposer } from '../../../actors/ledger/rounds.ts';
import { applyAnnouncedBlock } from '../../../actors/ledger/sync/apply.ts';
import { createContext } from '../../../actors/ledger/sync/context.ts';
import { Voter } from '../../../actors/ledger/voter.ts';
import { createMetrics } from '../../../index.ts';
import { toHex, utf8 } from '../../../protocol/bytes.ts';
import { createSigner, sha256 } from '../../../protocol/crypto.ts';
import type { Signer } from '../../../protocol/cryptoTypes.ts';
import { type Block, type BlockHeader, blockHash, encodeBlock, noStateRoot } from '../../../protocol/ledger/block.ts';
import {
  type Ballot,
  certify,
  encodeCertificate,
  encodeProven,
  ValidatorSet,
  votedBytes,
} from '../../../protocol/ledger/certificate.ts';
import type { RoundReply, RoundRequest } from '../../../protocol/ledger/verbs.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';

const chain = 'locking';
const signersFrom = (first: number) => [0, 1, 2, 3].map((i) => createSigner(sha256(Uint8Array.of(first + i))));
const setOf = (number: number, of: readonly Signer[]) =>
  new ValidatorSet(
    number,
    of.map(({ publicKey }) => ({ key: publicKey, power: 1 })),
  );
/** Block 1 replaces the retired validators with the current ones. The last of those is malicious. */
const [retired, current] = [signersFrom(0), signersFrom(10)];
const sets = [setOf(0, retired), setOf(1, current)] as const;

const blockOf = (text: string, header: Pick<BlockHeader, 'view' | 'parent'> & Partial<BlockHeader>): Block => {
  const payload = utf8(text);
  const content = { payloadBytes: payload.length, payloadRoot: sha256(payload), stateRoot: noStateRoot };
  return {
    payload,
    header: { height: 2, set: 1, timeMs: 0, proposer: 0, nextSet: sets[1].hash, ...content, ...header },
  };
};

const certificateOf = ({ header }: Block, view: number, by: readonly Signer[], more: Partial<Ballot> = {}) => {
  const { set, height } = header;
  const ballot: Ballot = { phase: 'prepare', set, view, height, block: blockHash(header), ...more };
  const votes = by.map((signer, voter) => ({ ballot, voter, signature: signer.sign(votedBytes(chain, ballot)) }));
  return certify(ballot, votes, sets[1]);
};

/** An honest validator that has block 1. It accepts only content that is currently in `acceptable`. */
const validatorOf = (signer: Signer, acceptable: Set<string>) => {
  const store = createMemoryStore();
  const world = { store, clock: createVirtualClock(), random: createSeededRandom(1), log: silentLog };
  const link = { discover: () => [], ask: () => Promise.reject(new Error('no peers')) };
  const context = createContext(
    { chain, link, validators: sets[0].validators },
    { ...world, metrics: createMetrics() },
  );
  const first = blockOf('first', { height: 1, set: 0, view: 5, parent: context.blocks.link.hash });
  const [prepared, committed] = [
    certificateOf(first, 5, retired),
    certificateOf(first, 5, retired, { phase: 'commit' }),
  ];
  const proven = { header: first.header, proof: { kind: 'double', prepared, committed } } as const;
  context.sets.learn(chain, { proven, set: sets[1] });
  applyAnnouncedBlock(context, { block: encodeBlock(first), proof: encodeProven(proven) });
  const voter = new Voter({
    chain,
    store,
    blocks: context.blocks,
    sets: context.sets,
    sign: signer.sign,
    isLeader: () => true,
    validate: ({ payload }) => (acceptable.has(Buffer.from(payload).toString()) ? undefined : 'unacceptable'),
    applyDecided: (decided) => applyAnnouncedBlock(context, decided),
    onFellBehind: () => {},
  });
  voter.isVoting = true;
  return { context, voter };
};

/** Three honest validators have prepared `locked` in view 10; the first `locks` of them got the commit request. */
const interrupted = (locks = 3) => {
  const acceptable = new Set(['locked', 'other']);
  const honest = current.slice(0, 3).map((signer) => validatorOf(signer, acceptable));
  const parent = honest[0]!.context.blocks.link.hash;
  const locked = blockOf('locked', { view: 10, parent });
  const certificate = encodeCertificate(certificateOf(locked, 10, current));
  for (const { voter } of honest)
    voter.handleRequest('leader', { step: 'prepare', view: 10, block: encodeBlock(locked) });
  for (const { voter } of honest.slice(0, locks)) voter.handleRequest('leader', { step: 'commit', certificate });
  acceptable.delete('locked');
  /** Returns the first validator's reply to a proposal in view 20. */
  const propose = (block: Block, justify?: ReturnType<typeof certificateOf>): string => {
    const request = { step: 'prepare', view: 20, block: encodeBlock(block) } as const;
    const reply = honest[0]!.voter.handleRequest('leader', {
      ...request,
      ...(justify && { justify: encodeCertificate(justify) }),
    });
    return reply.refused ?? 'voted';
  };
  return { certificate, honest, locked, parent, propose };
};

test.each([0, 3])('a certified block gets a vote although its content is outdated (%i locks)', (locks) => {
  const { locked, propose } = interrupted(locks);
  expect(propose(locked)).toBe('wrong_view');
  expect(propose(locked, certificateOf(locked, 10, current))).toBe('voted');
});

test('a locked validator votes for another block only if that was certified in a later view', () => {
  const { parent, propose } = interrupted();
  expect(propose(blockOf('other', { view: 20, parent }))).toBe('locked');
  const other = blockOf('other', { view: 8, parent });
  for (const view of [8, 10]) expect(propose(other, certificateOf(other, view, current))).toBe('locked');
  expect(propose(other, certificateOf(other, 11, current))).toBe('voted');
});

test.each([0, 3])('a malicious leader cannot pass off a block as certified (%i locks)', (locks) => {
  const { locked, parent, propose } = interrupted(locks);
  const evil = blockOf('evil', { view: 15, parent });
  const malicious = current[3]!;
  const forged = {
    'too few votes': certificateOf(evil, 15, current.slice(0, 2)),
    'its own signature for everybody': certificateOf(evil, 15, [malicious, malicious, malicious, malicious]),
    'the certificate of another block': certificateOf(locked, 10, current),
    'retired validators': certificateOf(evil, 15, retired, { set: 0 }),
    'another height': certificateOf(evil, 15, current, { height: 1 }),
    'another phase': certificateOf(evil, 15, current, { phase: 'commit' }),
    'a view that has not ended': certificateOf(evil, 20, current),
  };
  for (const [how, justify] of Object.entries(forged)) expect(propose(evil, justify), how).toBe('bad_certificate');
  const ofRetired = blockOf('evil', { view: 15, parent, set: 0 });
  expect(propose(ofRetired, certificateOf(ofRetired, 15, retired))).toBe('wrong_set');
  expect(propose(blockOf('evil', { view: 20, parent }))).toBe(locks === 0 ? 'unacceptable' : 'locked');
});

test('a block that could never be applied gets no vote', () => {
  const { parent, propose } = interrupted(0);
  const notAfterParent = blockOf('other', { view: 5, parent });
  expect(propose(notAfterParent, certificateOf(notAfterParent, 11, current))).toBe('wrong_view');
  expect(propose(blockOf('other', { view: 20, parent, set: 2 }))).toBe('wrong_set');
});

type Interrupted = ReturnType<typeof interrupted>;

test.each<[string, (round: Interrupted) => RoundReply]>([
  ['claims more blocks', () => ({ height: 99 })],
  ['sends unreadable bytes', () => ({ height: 1, certificate: utf8('no'), block: utf8('no') })],
  ['sends values that are not bytes', () => ({ height: 1, certificate: 1, block: 'x', signature: [] }) as never],
  [
    'sends the true certificate with another block',
    ({ certificate, parent }) => ({
      height: 1,
      certificate,
      block: encodeBlock(blockOf('evil', { view: 10, parent })),
    }),
  ],
])('an honest leader commits the locked block although a malicious voter %s', async (_, lie) => {
  const round = interrupted(1);
  const { honest, locked } = round;
  const { blocks, sets: known } = honest[1]!.context;
  const proposer = new Proposer({
    chain,
    blocks,
    sets: known,
    index: () => 1,
    onFellBehind: () => {},
    listElectors: () => [
      { index: 3, ask: async () => lie(round) },
      ...honest.map(({ voter }, index) => ({
        index,
        ask: async (asked: RoundRequest) => voter.handleRequest('leader', asked),
      })),
    ],
    draftBlock: () => ({ payload: utf8('other'), stateRoot: noStateRoot, timeMs: 0, nextSet: sets[1] }),
  });
  await proposer.decide(20);
  for (const { context } of honest) expect(toHex(context.blocks.link.hash)).toBe(toHex(blockHash(locked.header)));
});
