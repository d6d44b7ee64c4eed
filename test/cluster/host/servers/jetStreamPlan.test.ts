/** Tests each condition under which a JetStream peer is given up, the quorum is lowered or a stream is resized. */
import { expect, it } from 'vitest';
import { nextPlacementStep, trackCaughtUpReplicas } from '../../../../cluster/host/servers/jetStreamPlan.ts';
import { observe, type Scene, serverNamed } from '../../../support/servers/observations.ts';

const three = { members: '1 2 3', peers: '1 2 3', stream: '1 2 3' };
const shrinking = { ...three, members: '1 2' };
const lonePeer = { members: '1', peers: '1 2', running: '1', stream: '1 2' };
const rescued = { ...lonePeer, hasLeader: true, state: { isRescued: true } };
const twoOfFiveAbsent = { ...three, peers: '1 2 3 4 5', running: '1 4 5' };
const older = { state: { canEvacuate: false } };
const tagged = (server: string, ...tags: string[]) => ({ state: { tags: new Map([[serverNamed(server), tags]]) } });

it.each<[string, Scene, string]>([
  ['a complete placement needs nothing', three, 'done'],
  ['a member that is down keeps its replicas', { ...three, running: '1 2' }, 'done'],
  ['a lagging replica is awaited', { ...three, lagging: '3' }, 'waitForReplicas'],
  ['a removed server is evacuated', shrinking, 'evacuate'],
  ['an evacuated server is removed', { ...shrinking, stream: '1 2' }, 'remove'],
  ['a spare is evacuated', { members: '1 2', peers: '1 2 1-spare-6', stream: '1 2 1-spare-6' }, 'evacuate'],
  ['a new server joins before another leaves', { ...three, members: '1 2 4', waiting: '4-4' }, 'waitForJoin'],
  ['a removal must not cost the quorum', { ...shrinking, running: '1 3' }, 'waitForValidators'],
  ['a removed server that is down is dropped', { ...shrinking, running: '1 2' }, 'remove'],
  ['a brief absence is not a failure', { ...shrinking, running: '1 2', isRecent: true }, 'waitForReplicas'],
  ['a replaced server stays until its successor runs', { ...three, members: '1 2 3-4', running: '1 2' }, 'done'],
  ['an unknown rank stops all changes', { ...shrinking, ...tagged('3', 'rank:10') }, 'waitForMembership'],
  ['the survivor of a pair lowers the quorum', lonePeer, 'rescue'],
  ['it first allows for an election', { ...lonePeer, isRecent: true }, 'waitForLeader'],
  ['it never outvotes a member', { ...lonePeer, members: '1 2' }, 'waitForValidators'],
  ['it waits for an empty voter to withdraw', { ...lonePeer, members: '1 3', running: '1 3-3' }, 'waitForLeader'],
  ['it then drops the lost server', rescued, 'remove'],
  ['the source of an unfinished move is needed', { ...rescued, streamState: { isMoving: true } }, 'waitForRemoved'],
  ['a removed majority is needed', { ...three, members: '1', running: '1' }, 'waitForRemoved'],
  ['a replaced majority is given up', { ...three, members: '1 2-4 3-5', running: '1', waiting: '2-4 3-5' }, 'rescue'],
  ["a stream's removed majority is needed", { ...twoOfFiveAbsent, members: '1 4 5' }, 'waitForRemoved'],
  ["a member in a stream's absent majority is needed", { ...twoOfFiveAbsent, members: '1 2 4 5' }, 'waitForValidators'],
  ['older servers move one replica at a time', { ...shrinking, ...older }, 'moveReplicas'],
  ['an older server keeps a second voter', { ...lonePeer, running: '1 2', ...older }, 'done'],
])('%s', (_, scene, type) => {
  expect(nextPlacementStep(observe(scene)).type).toBe(type);
});

it.each<[Scene, number]>([
  [{ members: '1 2', peers: '1 2', stream: '1' }, 2],
  [{ members: '1 2 3 4', peers: '1 2 3-3 4-4', stream: '1' }, 3],
  [{ ...three, stream: '1', ...older }, 2],
  [{ ...three, stream: '1 2', streamState: { configured: 3 } }, 2],
  [{ members: '1 2', peers: '1 2', stream: '1 2', streamState: { configured: 3 } }, 2],
])('the stream in %j gets %i replicas', (scene, replicas) => {
  expect(nextPlacementStep(observe(scene))).toEqual({ type: 'resize', replicasByStream: new Map([['log', replicas]]) });
});

it('a handover that was cut short continues from a replica that had caught up', () => {
  const caughtUpIds = trackCaughtUpReplicas(observe({ ...lonePeer, running: '1 2' }));
  const cutShort = { ...observe({ ...rescued, streamState: { isMoving: true } }), caughtUpIds };
  expect(nextPlacementStep({ ...cutShort, caughtUpIds: trackCaughtUpReplicas(cutShort) }).type).toBe('remove');
});
