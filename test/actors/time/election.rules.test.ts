/** Tests each rule for election messages, polls and claims alone, from the viewpoint of `validator-2`. */

import { expect, test } from 'vitest';
import { membersFact } from '../../../actors/facts.ts';
import { election, hasHigherPriority } from '../../../actors/time/election.ts';
import { epoch } from '../../../actors/time/epoch.ts';
import { knownTerm } from '../../../actors/time/terms.ts';
import type { ElectionContext, PollResult } from '../../../machines/election.ts';
import { getMemberByName } from '../../../protocol/membership/successor.ts';
import { Members } from '../../../protocol/membership/types.ts';
import { termOf } from '../../../protocol/messages.ts';
import { type ElectionFactor, labParameters } from '../../../protocol/parameters.ts';
import type { ElectionReply } from '../../../protocol/time/verbs.ts';
import { firstSnapshot, macOf, signAs, startMs, TestNode } from '../../support/cluster/testNode.ts';
import { settled } from '../../support/cluster/tokens.ts';

const { signal } = new AbortController();
const following = { term: termOf(2, 3), leader: { name: 'validator-3', term: termOf(2, 3) } };
const leading = { term: termOf(2, 2), leader: { name: 'validator-2', term: termOf(2, 2) } };

type Kind = 'heartbeat' | 'coordinator' | 'election' | 'answer';
const messageOf = (type: Kind, from: string, term: number, seq = 1, signer = from): Uint8Array => {
  const fields = { from: macOf(from), clusterHead: macOf(from), term, seq, timestampMs: startMs, uptimeS: 0, rttMs: 0 };
  return signAs(signer, { type, ...fields });
};
const receive = (context: Partial<ElectionContext>, kind: Kind, from: string, term: number, signer = from) =>
  new TestNode().load(election, { context }).receive(from, `election.${kind}`, messageOf(kind, from, term, 1, signer));

test.each<Kind>(['heartbeat', 'coordinator', 'election'])('%s needs a signed, plausible term of the sender', (kind) => {
  expect(receive(following, kind, 'validator-3', termOf(3, 3), 'validator-1')).toBe('bad_signature');
  expect(receive(following, kind, 'device-1', termOf(3, 3))).toBe('not_a_validator');
  expect(receive(following, kind, 'validator-1', termOf(3, 3))).toBe('wrong_rank');
  expect(receive(following, kind, 'validator-3', termOf(999, 3))).toBe('implausible_term');
});

test.each<[Kind, string, number, number, string]>([
  ['heartbeat', 'validator-3', 2, 3, 'leader.seen'],
  ['heartbeat', 'validator-1', 2, 1, 'stale_term'],
  ['coordinator', 'validator-1', 3, 1, 'leader.seen'],
  ['coordinator', 'validator-3', 2, 3, 'replayed'],
  ['coordinator', 'validator-1', 2, 1, 'stale_term'],
  ['election', 'validator-1', 2, 1, 'candidacy.received'],
  // The node has credit for 181 rounds, of which two are reserved.
  ['election', 'validator-1', 179, 1, 'candidacy.received'],
  ['election', 'validator-1', 180, 1, 'implausible_term'],
  ['answer', 'validator-3', 3, 2, 'candidacy.answered'],
  ['answer', 'validator-3', 2, 2, 'unasked'],
  ['answer', 'validator-3', 4, 2, 'unasked'],
  ['answer', 'validator-1', 3, 2, 'weaker'],
  ['answer', 'device-1', 3, 2, 'not_a_validator'],
])('on a follower, %s from %s for round %i and rank %i results in %s', (kind, from, round, rank, result) => {
  expect(receive(following, kind, from, termOf(round, rank))).toBe(result);
});

test.each<[Kind, number, string]>([
  ['heartbeat', 2, 'staleLeader.seen'],
  ['heartbeat', 3, 'leader.seen'],
  ['election', 2, 'stale_term'],
  ['election', 3, 'candidacy.received'],
])('on the leader, %s of a lower rank for round %i results in %s', (kind, round, result) => {
  expect(receive(leading, kind, 'validator-1', termOf(round, 1))).toBe(result);
});

test.each([
  [3, 4, 'replayed'],
  [3, 5, 'replayed'],
  [3, 6, 'leader.seen'],
  [2, 9, 'replayed'],
  [4, 1, 'leader.seen'],
])('after heartbeat 5 of round 3, round %i and number %i result in %s', (round, seq, result) => {
  const actor = new TestNode().load(election, { context: following });
  actor.receive('validator-3', 'election.heartbeat', messageOf('heartbeat', 'validator-3', termOf(3, 3), 5));
  expect(
    actor.receive('validator-3', 'election.heartbeat', messageOf('heartbeat', 'validator-3', termOf(round, 3), seq)),
  ).toBe(result);
});

test('a restarted validator begins with the last term that it followed or claimed', async () => {
  const node = new TestNode();
  const { effects } = node.load(election);
  effects.storeTerm({ term: termOf(4, 3) });
  expect(node.restart().load(election).snapshot.context.term).toBe(termOf(4, 3));
  await effects.storeClaim({ term: termOf(5, 2), fitness: 'full' }, signal);
  expect(node.restart().load(election).snapshot.context.term).toBe(termOf(5, 2));
});

test('a term that cannot be stored is not claimed', async () => {
  const node = new TestNode();
  node.store.resize(0);
  await expect(node.load(election).effects.storeClaim({ ...leading, fitness: 'full' }, signal)).rejects.toMatchObject({
    code: 'TERM_NOT_STORED',
  });
  expect(knownTerm(node.world)).toBe(0);
});

test('a validator defers only to validators with a higher priority', () => {
  expect(new TestNode().load(election).eventForFact(membersFact, new Members(firstSnapshot))).toMatchObject({
    higherPriorityPeers: ['validator-3'],
  });
});

test.each<[string, Partial<ElectionReply>, Partial<PollResult>]>([
  ['a recent heartbeat', { headSilentMs: 799 }, { isLeaderAlive: true, isIsolated: false }],
  ['two missed heartbeats', { headSilentMs: 800 }, { isLeaderAlive: false }],
  ['no leader', { clusterHead: null }, { isLeaderAlive: false }],
  ['the polling validator as leader', { clusterHead: 'validator-2' }, { isLeaderAlive: false }],
  ['an older term', { term: termOf(1, 3) }, { isLeaderAlive: false, term: following.term }],
  ['a later term', { term: termOf(7, 3) }, { isLeaderAlive: true, term: termOf(7, 3) }],
  ['an implausible term', { term: termOf(180, 3) }, { term: following.term }],
  ['a cold start while another validator is silent', { hadHead: false }, { isColdStart: false }],
])('a poll evaluates a reply that reports %s', async (_, change, result) => {
  const node = new TestNode();
  const reply = {
    clusterHead: 'validator-3',
    term: following.term,
    state: 'following',
    sinceMs: 0,
    hadHead: true,
    headSilentMs: 0,
    fitness: 'full',
    uptimeMs: 0,
  };
  node.connect('validator-1').answer('election.get', () => ({ ...reply, ...change }));
  expect(await settled(node, node.load(election).effects.pollValidators(following, signal))).toMatchObject(result);
});

test.each([false, true])('a poll detects a cold start unless a validator has had a leader (%s)', async (hadHead) => {
  const node = new TestNode();
  const reply = {
    clusterHead: null,
    term: 0,
    state: 'starting',
    sinceMs: 0,
    hadHead: false,
    headSilentMs: null,
    fitness: 'full',
    uptimeMs: 0,
  };
  node.connect('validator-1').answer('election.get', () => reply);
  node.connect('validator-3').answer('election.get', () => ({ ...reply, hadHead }));
  expect(await settled(node, node.load(election).effects.pollValidators(following, signal))).toMatchObject({
    isColdStart: !hadHead,
  });
});

test.each([
  [leading.term, []],
  [termOf(3, 1), [{ type: 'term.seen', term: termOf(3, 1) }]],
])('a leader reacts to term %i on a device only if it is later than its own', async (term, expected) => {
  const node = new TestNode();
  const reply = await new TestNode('device-1').load(epoch).request('validator-2', 'epoch.get', {});
  node.connect('device-1').answer('epoch.get', () => ({ ...reply, term }));
  node.load(election).effects.watchTerms(leading, new AbortController().signal, (event) => node.events.push(event));
  await node.clock.advance(2 * labParameters.electionTimeoutMs);
  expect(node.events).toEqual(expected);
});

test.each([
  [12, [{ type: 'epoch.ahead' }]],
  [20_000, []],
])('a follower in epoch %i takes over only if it may step the clock', async (ownEpoch, expected) => {
  const node = new TestNode();
  node.setClock({ epoch: ownEpoch });
  node.load(election).effects.watchEpoch(following, new AbortController().signal, (event) => node.events.push(event));
  await node.clock.advance(labParameters.electionTimeoutMs);
  expect(node.events).toEqual(expected);
});

test('a poll without replies reports isolation, unless there is no other validator', async () => {
  const node = new TestNode();
  const poll = () => settled(node, node.load(election).effects.pollValidators(following, signal));
  expect(await poll()).toMatchObject({ isIsolated: true });
  node.setMembers({ members: [getMemberByName(firstSnapshot, 'validator-2')] });
  expect(await poll()).toMatchObject({ isIsolated: false });
});

test.each<[ElectionFactor, object]>([
  ['uptime', { uptimeS: 6 }],
  ['latency', { rttMs: 4 }],
])('the better %s wins, and the higher address breaks a tie', (factor, advantage) => {
  const low = { mac: macOf('validator-1'), uptimeS: 5, rttMs: 5 };
  const high = { ...low, mac: macOf('validator-2') };
  expect(hasHigherPriority({ ...low, ...advantage }, high, [factor])).toBe(true);
  expect(hasHigherPriority(high, low, [factor])).toBe(true);
  expect(hasHigherPriority(low, high, [factor])).toBe(false);
});
