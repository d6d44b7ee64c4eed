/** Tests when a second UDP beacon proves that the first was not a replay. */

import { expect, test } from 'vitest';
import { airMachine } from '../../machines/air.ts';
import { type BeaconFields, termOf } from '../../protocol/messages.ts';
import { labParameters } from '../../protocol/parameters.ts';
import { beaconOf, startMs } from '../support/cluster/testNode.ts';
import { drive } from '../support/runtime/machine.ts';

const afterTwoBeacons = (change: Partial<BeaconFields>, atMs: number) => {
  const machine = drive(airMachine, labParameters);
  const second = beaconOf({ beaconSeq: 7, timestampMs: startMs + 1_000, ...change });
  machine.send({ type: 'beacon.received', received: { leader: 'validator-3', beacon: beaconOf(), atMs: 0 } });
  machine.send({ type: 'beacon.received', received: { leader: 'validator-3', beacon: second, atMs } });
  return machine;
};

test.each([
  [749, 'unverified'],
  [750, 'verified'],
  [1_250, 'verified'],
  [1_251, 'unverified'],
])('beacons that are dated a second apart and arrive %i ms apart are %s', (atMs, state) => {
  expect(afterTwoBeacons({}, atMs).state()).toBe(state);
});

test.each([
  [749, 'unverified'],
  [750, 'verified'],
])('punctual beacons that are %i ms apart are %s', (gapMs, state) => {
  expect(afterTwoBeacons({ timestampMs: startMs + gapMs }, gapMs).state()).toBe(state);
});

test.each([
  ['the same number', { beaconSeq: 6 }, 0],
  ['an earlier term', { term: termOf(1, 3) }, 0],
  ['a later term', { term: termOf(3, 3) }, 1_000],
])('a second beacon with %s proves nothing', (_, change, lastAtMs) => {
  const machine = afterTwoBeacons(change, 1_000);
  expect(machine.state()).toBe('unverified');
  expect(machine.context().lastReceived).toMatchObject({ atMs: lastAtMs });
});

test('the proof expires when beacons stop', async () => {
  const machine = afterTwoBeacons({}, 1_000);
  await machine.clock.advance(labParameters.beaconTimeoutMs);
  expect([machine.state(), machine.context().lastReceived]).toEqual(['noSignal', null]);
});
