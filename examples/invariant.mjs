/**
 * A custom invariant for a simulated cluster. Isochron does not actually guarantee this property, so the scenario
 * violates it.
 *
 *   node examples/invariant.mjs
 */
import { invariants, parseScenario, runScenario } from 'isochron/simulation';

const leadsOnce = {
  promise: 'no validator becomes the leader twice',
  watch: (_run, reportViolation) => {
    const formerLeaders = new Set();
    return {
      entry: ({ type, node, value }) => {
        if (type !== 'head' || !value?.self) return;
        if (formerLeaders.has(node)) reportViolation('leads again', node);
        formerLeaders.add(node);
      },
    };
  },
};

// The highest-numbered validator is the initial leader, and takes over again after its restart.
const crash = { type: 'crash', atMs: 60_000, node: 'validator-2', forMs: 20_000 };
const scenario = parseScenario({ durationMs: 180_000, faults: [crash] });
const { violations } = await runScenario(scenario, { watched: [...invariants, leadsOnce] });
const lines = violations.map(({ promise, node, what }) => `${promise}: ${node} ${what}`);
process.stdout.write(`${[...new Set(lines)].sort().join('\n')}\n`);
