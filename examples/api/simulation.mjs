/** Examples for each function of `isochron/simulation`. They are included in docs/api/. */
import assert from 'node:assert/strict';
import { parseScenario, runScenario } from 'isochron/simulation';

const minute = 60_000;

// ── parseScenario, runScenario
const crash = { type: 'crash', atMs: minute, node: 'validator-2', forMs: 30_000, disk: 'keep' };
const scenario = parseScenario({ name: 'reboot', durationMs: 3 * minute, faults: [crash] });
const { violations, elections } = await runScenario(scenario);
assert.equal(violations.length, 0);
assert.ok(elections > 1); // the crash caused a failover
