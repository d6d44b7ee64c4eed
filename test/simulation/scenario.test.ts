/** Tests that each built-in scenario runs, satisfies all invariants, and behaves as its description says. */
// @module-tag slow
import { describe, expect, it } from 'vitest';
import { drawScenario } from '../../simulation/fuzz.ts';
import { parseScenario, type RunResult, runScenario, ScenarioError, type TraceEntry } from '../../simulation/index.ts';
import { namedScenarios, scenarioNamed } from '../../simulation/scenarios.ts';

const minuteMs = 60_000;

const runs = new Map<string, Promise<RunResult>>();
/** Runs each scenario once for all tests. A run lasts three minutes, or long enough for every Byzantine behaviour. */
const runOf = (name: string): Promise<RunResult> => {
  const run =
    runs.get(name) ?? runScenario(scenarioNamed(name, { durationMs: (name.startsWith('traitor') ? 9 : 3) * minuteMs }));
  runs.set(name, run);
  return run;
};

describe.each(namedScenarios.map(({ name }) => name))('the scenario %s', (name) => {
  const scenario = scenarioNamed(name, { durationMs: 5 * minuteMs });

  it('satisfies all invariants', async () => {
    expect((await runOf(name)).violations).toEqual([]);
  });

  it('has a one-sentence description that fits on a line', () => {
    const { shows } = namedScenarios.find((one) => one.name === name)!;
    expect(shows).toMatch(/^[A-Z][^.]*\.$/);
    expect(shows.length).toBeLessThan(125);
  });

  it('adapts to any cluster size and duration', () => {
    for (const validators of [1, 2, 16]) {
      for (const devices of [0, 3]) {
        const other = scenarioNamed(name, { validators, devices, durationMs: 1_000, seed: 7, preset: 'lab' });
        expect(other).toMatchObject({ name, validators, devices, seed: 7, preset: 'lab' });
        expect(parseScenario(other)).toEqual(other);
      }
    }
  });

  it('has more faults in a longer run', () => {
    const [short, long] = [scenario, scenarioNamed(name, { durationMs: 60 * minuteMs })];
    if (short.faults.length > 0) expect(long.faults.length).toBeGreaterThan(2 * short.faults.length);
    const lastMs = Math.max(0, ...long.faults.map(({ atMs }) => atMs));
    expect(lastMs).toBeLessThan(45 * minuteMs);
  });
});

describe('the documented behaviour of the scenarios', () => {
  it.each(['calm', 'wrong-clocks', 'stalls'])('%s needs only one election', async (name) => {
    expect((await runOf(name)).elections).toBe(1);
  });

  it.each(['split', 'flapping', 'sleepy', 'full-disk', 'traitor-head', 'storm'])(
    '%s causes a change of leader',
    async (name) => {
      expect((await runOf(name)).elections).toBeGreaterThan(1);
    },
  );

  it('the validator with the highest rank leads first', async () => {
    const heads: string[] = [];
    const onEntry = (entry: TraceEntry): void => {
      if (entry.type === 'head' && entry.value?.self) heads.push(entry.node);
    };
    await runScenario(scenarioNamed('calm', { durationMs: minuteMs, validators: 3 }), { onEntry });
    expect(heads).toEqual(['validator-3']);
  });
});

it('an unknown scenario name is rejected with a list of the valid names', () => {
  expect(() => scenarioNamed('clam')).toThrow(ScenarioError);
  expect(() => scenarioNamed('clam')).toThrow(/no scenario 'clam'; expected one of calm, lossy/);
  expect(() => scenarioNamed('calm', { validators: 99 })).toThrow(/^validators: /);
});

it('a random scenario has the requested cluster size', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const scenario = drawScenario(seed, { validators: 6, devices: 4 });
    expect(scenario).toMatchObject({ validators: 6, devices: 4 });
    expect(parseScenario(scenario)).toEqual(scenario);
  }
});

it.each([
  ['durationMS: expected no such field', { durationMS: 5 }],
  ['faults.0.why: expected no such field', { faults: [{ type: 'serverDown', atMs: 1, forMs: 2, why: '' }] }],
])('an unknown field is reported: %s', (message, scenario) => {
  expect(() => parseScenario(scenario)).toThrow(message);
});

it('an empty scenario gets the defaults', () => {
  expect(parseScenario({})).toMatchObject({ validators: 2, devices: 1, durationMs: 6 * minuteMs, faults: [] });
});

it('a scenario produces the same run after a round trip through JSON', async () => {
  const drawn = drawScenario(7, { faults: ['partition', 'slowLink'], durationMs: minuteMs, validators: 2 });
  const read = parseScenario(JSON.parse(JSON.stringify(drawn)));
  expect((await runScenario(read)).traceHash).toBe((await runScenario(drawn)).traceHash);
});

const firstSeed = Number(process.env.ISOCHRON_SEED ?? 1);

// `npm run test:long` runs more seeds, and `isochron sim` runs any number.
it.each([0, 1, 2].map((i) => firstSeed + i))(
  'six virtual minutes of random faults violate no invariant: seed %i',
  async (seed) => {
    expect((await runScenario(drawScenario(seed))).violations).toEqual([]);
  },
);
