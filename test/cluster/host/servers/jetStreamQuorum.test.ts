/** Tests that a pair regains its JetStream quorum without ever running two empty servers next to one with data. */
import { expect, it } from 'vitest';
import type { KnownServer } from '../../../../cluster/host/servers/jetStreamPlan.ts';
import {
  nextQuorumStep,
  type QuorumSituation,
  withoutStaleLeader,
} from '../../../../cluster/host/servers/jetStreamQuorum.ts';
import { peerIdOf } from '../../../../storage/jetstream/peers.ts';

interface Case extends Partial<QuorumSituation> {
  /** The state of the other validator's server, which has the name `other`. */
  readonly other?: 'waiting' | 'voting' | 'down';
  readonly hasLeader?: boolean;
}

const stepOf = ({ other = 'waiting', hasLeader = false, ...changes }: Case) =>
  nextQuorumStep({
    peers: {
      answering: new Set([
        'own',
        ...(other === 'down' ? [] : ['other']),
        ...(changes.standIn ? [changes.standIn] : []),
      ]),
      disabled: new Set(other === 'waiting' ? ['other'] : []),
      ids: hasLeader ? new Set() : undefined,
    },
    own: { name: 'own', validator: 'validator-1', server: 'validator-1-3' } as KnownServer,
    isWaiting: false,
    hasLog: true,
    isFirst: true,
    replacementNames: ['other'],
    standIn: undefined,
    isLeaderless: !hasLeader,
    ...changes,
  });

const waiting = { isWaiting: true, hasLog: false };

it.each<[string, Case, string | undefined]>([
  ['the survivor starts a stand-in while the replacement waits', {}, 'startStandIn'],
  ['the survivor first allows for an election', { isLeaderless: false }, undefined],
  ['a validator that is only down gets no stand-in', { other: 'down' }, undefined],
  ['a validator that was only removed gets no stand-in', { other: 'down', replacementNames: [] }, undefined],
  [
    'a server that has turned JetStream off under its old name gets no stand-in',
    { replacementNames: ['new'] },
    undefined,
  ],
  ['no stand-in starts next to an empty voter', { other: 'voting' }, undefined],
  ['a stand-in keeps running while the replacement waits', { standIn: 'old' }, undefined],
  ['a stand-in stops if another voter appears without a leader', { standIn: 'old', other: 'voting' }, 'stopStandIn'],
  [
    'a replacement leaves the stand-in of the same process alone',
    { ...waiting, standIn: 'old', other: 'voting' },
    undefined,
  ],
  ['a replacement waits for a leader', { ...waiting, other: 'voting' }, undefined],
  ['a replacement waits for a survivor that is down', { ...waiting, other: 'down' }, undefined],
  ['a replacement joins a leader', { ...waiting, other: 'voting', hasLeader: true }, 'admit'],
  ['a replacement that missed the leader waits again', { hasLog: false, other: 'voting' }, 'withdraw'],
  ['the first of two replacements founds a new group', waiting, 'admit'],
  ['the founder needs a stand-in too', { hasLog: false }, 'startStandIn'],
  ['the second of two replacements waits', { ...waiting, isFirst: false }, undefined],
])('%s', (_, situation, step) => {
  expect(stepOf(situation)).toBe(step);
});

it('a leader counts only while a majority of its peers runs JetStream', () => {
  const ids = new Set(['own', 'old'].map(peerIdOf));
  const idsWith = (...answering: readonly string[]) =>
    withoutStaleLeader({ answering: new Set(answering), disabled: new Set(), ids, streams: new Map() }).ids;
  expect([idsWith('own', 'new'), idsWith('own', 'old')]).toEqual([undefined, ids]);
});
