/** Examples for each function of `isochron/simulation`. They are included in docs/api/. */
import assert from 'node:assert/strict';
import {
  drawScenario,
  endOf,
  later,
  named,
  nodesOf,
  parseScenario,
  repeat,
  runScenario,
  scenarioNamed,
  settleMs,
  shrink,
  soak,
  together,
} from 'isochron/simulation';

const minute = 60_000;

// ── parseScenario, runScenario
const crash = { type: 'crash', atMs: minute, node: 'validator-2', forMs: 30_000, disk: 'keep' };
const scenario = parseScenario({ name: 'reboot', durationMs: 3 * minute, faults: [crash] });
const { violations, elections } = await runScenario(scenario);
assert.equal(violations.length, 0);
assert.ok(elections > 1); // the crash caused a failover

// ── nodesOf, named, endOf
assert.deepEqual(nodesOf(scenario), ['validator-1', 'validator-2', 'device-1']);
assert.deepEqual([named(crash), endOf(crash)], [['validator-2'], 90_000]);

// ── later, repeat, together
const twice = parseScenario({ durationMs: 5 * minute, faults: repeat([crash], 2 * minute, 2) });
const both = together(twice, parseScenario({ faults: later([crash], 5_000) }));
assert.equal(both.faults.length, 3);

// ── drawScenario, scenarioNamed, soak
assert.deepEqual(drawScenario(7), drawScenario(7));
assert.equal(scenarioNamed('split').name, 'split');
assert.ok(soak({ hours: 24, partitionEveryMs: 10 * minute, partitionForMs: minute }).faults.length > 100);

// ── settleMs
const field = { beaconTimeoutMs: 15_000, electionTimeoutMs: 5_000, holdDownMs: 15_000, calibrationIntervalMs: 10_000 };
assert.ok(settleMs(field) > 15_000);

// ── shrink
const crashes = async ({ faults }) => faults.some(({ type }) => type === 'crash');
assert.equal((await shrink(both, crashes)).faults.length, 1);
