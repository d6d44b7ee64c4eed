// @module-tag slow
/** The faults of a field site in the simulator, on a cluster that carries an application. */
import { expect, test } from 'vitest';
import { parseScenario, runScenario } from '../../simulation/index.ts';
import { nodesOf } from '../../simulation/scenario.ts';
import { runWithApplication } from '../support/cluster/simulatedApplication.ts';

const scenarioWith = (validators: number, fault: object) =>
  parseScenario({
    preset: 'lab',
    validators,
    liveness: true,
    durationMs: 30_000,
    faults: [{ atMs: 12_000, forMs: 25_000, ...fault }],
  });

const sitePowerCut = { type: 'powerCut', nodes: nodesOf({ validators: 2, devices: 1 }), clocks: 'lose' };

test.each([
  ['a power cut of the site, with a boot in 1970', 2, sitePowerCut],
  ['a power cut of the validators alone', 2, { ...sitePowerCut, nodes: ['validator-1', 'validator-2'] }],
  ['a full disk on the leader', 2, { type: 'fullDisk', node: 'validator-2' }],
  ["the loss of the leader's disk", 3, { type: 'diskLoss', node: 'validator-3' }],
  [
    'a broken link between the leader and a validator',
    3,
    { type: 'brokenLink', between: ['validator-1', 'validator-3'] },
  ],
  ['a broken link between the leader and a device', 2, { type: 'brokenLink', between: ['device-1', 'validator-2'] }],
])('all invariants hold through %s', async (_name, validators, fault) => {
  expect((await runWithApplication(scenarioWith(validators, fault))).violations).toEqual([]);
});

test('servers that do not sync are found out by a power cut', async () => {
  const { violations } = await runWithApplication(scenarioWith(2, sitePowerCut), false);
  expect(violations.map(({ promise }) => promise)).toContain(
    'an acknowledged event survives a power cut, and the application continues',
  );
});

const hourMs = 3_600_000;
const outage = (clocks: string, forMs = 20_000) => ({
  type: 'powerCut',
  nodes: ['device-1'],
  clocks,
  atMs: 8_000,
  forMs,
});
const clockBefore1970 = { type: 'stepClock', node: 'device-1', atMs: 28_001, byMs: -3_600_000 };
const rebuildAt = (atMs: number) => ({ type: 'rebuild', atMs, forMs: 4_000 });
/** It is dated more than the tolerated minute after the device's stored time. */
const newLeaderKeys = { type: 'keyLoss', node: 'validator-2', disk: 'keep', atMs: 75_000, forMs: 2_000 };

test.each([
  ['it boots in 1970 after the leader got new keys', 2 * hourMs, [outage('lose', 85_000), newLeaderKeys]],
  ['its clock is set back before 1970', 0, [outage('lose'), clockBefore1970]],
  ['it boots in the future after a rebuild with an earlier time', 2 * hourMs, [outage('future'), rebuildAt(12_000)]],
  ['it keeps running through two rebuilds with an earlier time', 2 * hourMs, [rebuildAt(12_000), rebuildAt(30_000)]],
  ['it keeps running through a rebuild with a later time', -2 * hourMs, [rebuildAt(12_000)]],
])('a device gets tokens again if %s', async (_, clusterAheadMs, faults) => {
  const scenario = { preset: 'lab', liveness: true, durationMs: 30_000, clocks: { clusterAheadMs }, faults };
  expect((await runScenario(parseScenario(scenario))).violations).toEqual([]);
});
