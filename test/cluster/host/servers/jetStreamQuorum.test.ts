/** Tests that servers join JetStream without ever running two empty servers next to one with data. */
import { expect, it } from 'vitest';
import { type LocalState, nextQuorumStep } from '../../../../cluster/host/servers/jetStreamQuorum.ts';
import { observe, type Scene, serverNamed } from '../../../support/servers/observations.ts';

const survivor = { own: '1', replacedPeer: serverNamed('2') };
const withStandIn = { ...survivor, standIn: serverNamed('2') };
const empty = (own: string) => ({ own, hasLog: false, hasSuffix: true });
const waiting = (own: string) => ({ ...empty(own), isWaiting: true });

const pair = { members: '1 2-3', peers: '1 2', running: '1', waiting: '2-3' };
const oldPair = { ...pair, state: { canEvacuate: false } };
const withEmptyVoter = { ...oldPair, running: '1 2-3', waiting: '' };
const growing = { members: '1 2 3 4', peers: '1 2', waiting: '3-3 4-4' };
const allLost = { members: '1-3 2-4', peers: '', waiting: '1-3 2-4' };

it.each<[string, Scene, Partial<LocalState> & { own: string }, string | undefined]>([
  ['the first of two new servers joins', growing, waiting('3-3'), 'admit'],
  ['the second new server waits', growing, waiting('4-4'), undefined],
  ['it waits while the first restarts', { ...growing, waiting: '4-4', isRecent: true }, waiting('4-4'), undefined],
  ['it skips a server that is down', { ...growing, waiting: '4-4' }, waiting('4-4'), 'admit'],
  ['no server joins beside another', { ...growing, running: '1 2 4-4', waiting: '3-3' }, waiting('3-3'), undefined],
  ['a replacement waits for a leader', pair, waiting('2-3'), undefined],
  ['a leader without a quorum admits nothing', { ...pair, hasLeader: true }, waiting('2-3'), undefined],
  ['a rescue admits nothing', { ...pair, hasLeader: true, state: { isRescued: true } }, waiting('2-3'), undefined],
  ['a replacement waits for a survivor that is down', { ...pair, running: '' }, waiting('2-3'), undefined],
  ['a replacement that missed the leader waits again', withEmptyVoter, empty('2-3'), 'withdraw'],
  ['a recent server needs no stand-in', pair, survivor, undefined],
  ['an older survivor starts a stand-in', oldPair, survivor, 'startStandIn'],
  ['the survivor first allows for an election', { ...oldPair, isRecent: true }, survivor, undefined],
  ['a validator that is only down gets no stand-in', { ...oldPair, waiting: '' }, survivor, undefined],
  ['a removed validator gets no stand-in', { ...oldPair, members: '1', waiting: '' }, { own: '1' }, undefined],
  ['a server that turned JetStream off gets no stand-in', { ...oldPair, waiting: '2' }, survivor, undefined],
  ['no stand-in starts next to an empty voter', withEmptyVoter, survivor, undefined],
  ['a stand-in runs while the replacement waits', { ...oldPair, running: '1 2' }, withStandIn, undefined],
  ['a stand-in stops if a voter appears without a leader', withEmptyVoter, withStandIn, 'stopStandIn'],
  ['a stand-in stops after the join', { members: '1 2-3', peers: '1 2 2-3' }, withStandIn, 'stopStandIn'],
  ['the first of two replacements founds a new group', allLost, waiting('1-3'), 'admit'],
  ['the founder needs a stand-in', { ...allLost, running: '1-3', waiting: '2-4' }, empty('1-3'), 'startStandIn'],
  ['the second of two replacements waits', allLost, waiting('2-4'), undefined],
  ['a removed name is given up', { members: '1 2-3', peers: '1', running: '1 2' }, { own: '2' }, 'rename'],
  ['a name that is still a peer is retained', { members: '1 2-3', peers: '1 2' }, { own: '2' }, undefined],
])('%s', (_, scene, { own, ...local }, step) => {
  const observation = observe(scene);
  const server = observation.members.find(({ name }) => name === serverNamed(own))!;
  const defaults = { isWaiting: false, hasSuffix: false, hasLog: true, replacedPeer: undefined, standIn: undefined };
  expect(nextQuorumStep(observation, server, { ...defaults, ...local })).toBe(step);
});
