// @module-tag slow
/** The faults of a field site in the simulator, on a cluster that carries an application. */
import { expect, test } from 'vitest';
import { nodesOf, parseScenario } from '../../simulation/index.ts';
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
