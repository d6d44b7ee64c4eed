/** Tests which evidence stops a machine that shares its name with another. */

import { expect, test } from 'vitest';
import { presenceFact } from '../../../actors/facts.ts';
import { adoptSnapshot, loadSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import {
  DuplicateDetector,
  duplicateStopReason,
  resolveDuplicate,
  tryResume,
} from '../../../actors/membership/duplicateNodes.ts';
import type { Bus } from '../../../bus/bus.ts';
import { getMemberByName, withUpdatedMember } from '../../../protocol/membership/successor.ts';
import type { DuplicateMachine } from '../../../protocol/membership/verbs.ts';
import { firstSnapshot, material, nextMembership, TestNode } from '../../support/cluster/testNode.ts';
import { settled } from '../../support/cluster/tokens.ts';

const rival: DuplicateMachine = { start: '1', place: 'there', upMs: 60_000, isMeant: true, isStopped: false };
const validators = ['validator-1', 'validator-2'];

/** Creates a device that has just started and can reach two validators and another device. */
const createDevice = () => {
  const node = new TestNode('device-1');
  const world = { ...node.world, config: { ...node.world.config, start: { number: '2', place: 'here' } } };
  loadSnapshot(world);
  node.facts.state(presenceFact, { connected: [...validators, 'device-2'] });
  const stopsAfter = (reporters: readonly string[], machine = rival): boolean => {
    for (const from of reporters) resolveDuplicate(world, from, [machine]);
    return duplicateStopReason(world) !== undefined;
  };
  return { node, world, stopsAfter };
};

test.each([
  [['validator-1'], false],
  [['validator-1', 'validator-1'], false],
  [['validator-1', 'device-2'], false],
  [['validator-1', 'validator-3'], false],
  [validators, true],
])('reports from %j are a majority of the reachable validators: %s', (reporters, stops) => {
  expect(createDevice().stopsAfter(reporters)).toBe(stops);
});

test.each([
  [40_000, true],
  [40_001, false],
])('a report that is %i ms old still counts: %s', (ageMs, stops) => {
  const { node, stopsAfter } = createDevice();
  stopsAfter(['validator-1']);
  node.clock.advanceSync(ageMs);
  expect(stopsAfter(['validator-2'])).toBe(stops);
});

test.each<[Partial<DuplicateMachine>, boolean]>([
  [{ isMeant: false }, false],
  [{ isStopped: true }, false],
  [{ upMs: 2_000 }, true],
  [{ upMs: 2_000, start: '3' }, false],
  [{ upMs: 2_001, start: '3' }, true],
])('a machine yields to one with %o: %s', (change, stops) => {
  expect(createDevice().stopsAfter(validators, { ...rival, ...change })).toBe(stops);
});

test('a machine whose key was replaced yields to a later one', () => {
  const { world, stopsAfter } = createDevice();
  const rekeyed = { ...getMemberByName(firstSnapshot, 'device-1'), peerId: material.admin.publicKey };
  adoptSnapshot(world, nextMembership(withUpdatedMember(firstSnapshot, rekeyed)), 'admin');
  expect(stopsAfter(validators, { ...rival, upMs: 0, start: '3' })).toBe(true);
});

test('a stopped machine answers only pings, and cannot resume while the other one is reported', async () => {
  const { node, world, stopsAfter } = createDevice();
  for (const verb of ['presence.ping', 'epoch.get']) (world.bus as Bus).answer(verb, () => ({}));
  stopsAfter(validators);
  const peer = node.connect('validator-1');
  expect(await settled(node, peer.ask('device-1', 'presence.ping', {}))).toEqual({});
  await expect(settled(node, peer.ask('device-1', 'epoch.get', {}, { timeoutMs: 50 }))).rejects.toMatchObject({
    code: 'ASK_TIMEOUT',
  });
  expect(tryResume(world)).toContain('inactive');
  node.clock.advanceSync(40_000);
  expect(tryResume(world)).toBeUndefined();
});

test('two machines are duplicates only if both were known before a ping that both answered', () => {
  const detector = new DuplicateDetector();
  const duplicatesAfterPing = (...starts: string[]): number => {
    const ping = detector.recordPing('device-1');
    for (const start of starts) detector.recordReply('device-1', { ...rival, start }, ping);
    return detector.findDuplicates('device-1').length;
  };
  expect(duplicatesAfterPing('1', '2')).toBe(0);
  expect(duplicatesAfterPing('2')).toBe(0);
  expect(duplicatesAfterPing('1', '2')).toBe(2);
});

test('reports about different machines do not add up, and a report can be withdrawn', () => {
  const { world, stopsAfter } = createDevice();
  stopsAfter(['validator-1']);
  expect(stopsAfter(['validator-2'], { ...rival, start: '0' })).toBe(false);
  resolveDuplicate(world, 'validator-1', []);
  expect(stopsAfter(['validator-2'])).toBe(false);
});

test.each([
  [29_999, true],
  [30_000, false],
])('after an overlap of %i ms, a machine resumes once the other has gone: %s', (overlapMs, resumes) => {
  const { node, world, stopsAfter } = createDevice();
  const isActiveAfter = (silentMs: number): boolean => {
    node.clock.advanceSync(silentMs);
    for (const from of validators) resolveDuplicate(world, from, []);
    return duplicateStopReason(world) === undefined;
  };
  stopsAfter(validators);
  node.clock.advanceSync(overlapMs);
  stopsAfter(validators);
  expect(isActiveAfter(40_000)).toBe(false);
  expect(isActiveAfter(1)).toBe(resumes);
});
