/** Calls `sim` and `replay` as functions to test scenario selection, result formatting and interactive replay. */
// @module-tag slow

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { Arguments } from '../../../cli/arguments.ts';
import { parseCommandLine } from '../../../cli/commandLine.ts';
import { run as replay } from '../../../cli/commands/replay.ts';
import { type ScenarioRunner, run as sim } from '../../../cli/commands/sim.ts';
import { createKeyDecoder } from '../../../cli/render/fullScreen.ts';
import { chooseRuns } from '../../../cli/sim/chooseRuns.ts';
import { SimulationProgress } from '../../../cli/sim/progress.ts';
import {
  failureLines,
  RunTally,
  runToJson,
  scenarioJson,
  summaryLines,
  summaryToJson,
} from '../../../cli/sim/results.ts';
import { formatSimulationTime, parseSimulationTime } from '../../../cli/times.ts';
import { drawScenario } from '../../../simulation/fuzz.ts';
import { parseScenario, type RunResult, runScenario, type TraceEntry } from '../../../simulation/index.ts';
import { namedScenarios, scenarioNamed } from '../../../simulation/scenarios.ts';
import { TraceWriter } from '../../../simulation/traceFile.ts';
import { deferred } from '../../../timing/promises.ts';
import { argumentsOf, commandContext } from '../../support/commandContext.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { unpainted } from '../../support/terminal.ts';
import { until } from '../../support/until.ts';

const argsOf = (...argv: string[]) => {
  const { request } = parseCommandLine(['sim', ...argv]);
  if ('text' in request) throw new Error('not a call');
  return request.args as Arguments<'sim'>;
};
const cwd = '/nowhere';
const random = { bytes: (length: number) => new Uint8Array(length), fraction: () => 0.5 };
const chosen = (...argv: string[]) => chooseRuns(argsOf(...argv), { random, cwd });

describe('scenario selection', () => {
  it('defaults to twenty random scenarios from a random seed', () => {
    const choice = chosen();
    expect([choice.firstSeed, choice.runs]).toEqual([500_000, 20]);
    expect(choice.scenarioForSeed(7)).toEqual(drawScenario(7));
  });

  it('applies the size and duration options to a named scenario', () => {
    const choice = chosen(...'--scenario split --seed 3 --hours 1 --minutes 30 --validators 4 --devices 0'.split(' '));
    expect([choice.firstSeed, choice.runs]).toEqual([3, 1]);
    const expected = scenarioNamed('split', { seed: 3, durationMs: 90 * 60_000, validators: 4, devices: 0 });
    expect(choice.scenarioForSeed(3)).toEqual(expected);
    const expectedCommand = 'sim --scenario split --hours 1 --minutes 30 --validators 4 --devices 0 --seed 9';
    expect(choice.reproductionArgs(9).join(' ')).toBe(expectedCommand);
  });

  it('uses the seed of a scenario file unless --seed is given', () => {
    const file = join(temporaryDirectory(), 'mine.json');
    const scenario = parseScenario({ durationMs: 1_000, seed: 12, devices: 3 });
    writeFileSync(file, scenarioJson(scenario));
    expect(chosen('--scenario', file).firstSeed).toBe(12);
    expect(chosen('--scenario', file).scenarioForSeed(12)).toEqual(scenario);
    expect(chosen('--scenario', file, '--seed', '4', '--preset', 'lab').scenarioForSeed(4)).toEqual({
      ...scenario,
      seed: 4,
      preset: 'lab',
    });
  });

  it.each([
    ['["x"]', 'expected object, got array'],
    ['{"durationMs": 0}', 'durationMs'],
    ['{"durationMs": 1000, "faults": [{"type": "crash", "atMs": 0, "node": "validator-9", "forMs": 1}]}', 'faults.0'],
    ['{"durationMs": 1000, "network": {"loss": 2}}', 'network.loss'],
    ['nothing', 'expected JSON'],
  ])('rejects a file that contains %s, and names the field', (text, named) => {
    const file = join(temporaryDirectory(), 'bad.json');
    writeFileSync(file, text);
    expect(() => chosen('--scenario', file)).toThrow(named);
  });

  it('rejects an unknown name, a missing file and a zero duration', () => {
    expect(() => chosen('--scenario', 'clam')).toThrow(/no scenario 'clam'; expected one of calm, /);
    expect(() => chosen('--scenario', './none.json')).toThrow(/expected a file, found none/);
    expect(() => chosen('--minutes', '0')).toThrow(/must add up to more than 0/);
  });
});

it('a scenario as JSON omits default values and parses back to the same scenario', () => {
  for (const scenario of [...namedScenarios.map(({ name }) => scenarioNamed(name)), drawScenario(1), drawScenario(2)])
    expect(parseScenario(JSON.parse(scenarioJson(scenario)))).toEqual(scenario);
  expect(scenarioJson(parseScenario({ durationMs: 5_000, faults: [{ type: 'serverDown', atMs: 1, forMs: 2 }] }))).toBe(
    `{
  "seed": 1,
  "validators": 2,
  "devices": 1,
  "durationMs": 5000,
  "faults": [
    {"type":"serverDown","atMs":1,"forMs":2}
  ]
}`,
  );
});

describe('the output of sim', () => {
  const result = (seed: number, violations: RunResult['violations'] = []): RunResult => ({
    scenario: parseScenario({ durationMs: 360_000, seed }),
    violations,
    traceHash: 'ab',
    entries: 10,
    elections: 2,
    epoch: 12,
    virtualMs: 360_000,
  });
  const broken = { promise: 'no two heads', what: 'a and b in term 3', node: 'device-1', atMs: 151_250 };
  const late = { promise: 'everyone is back', what: 'two heads', node: '*', atMs: 360_000 };

  it('summarises all runs', () => {
    const tally = new RunTally();
    for (const seed of [1, 2]) tally.add(result(seed));
    const summed = { tally, firstSeed: 1, requestedRuns: 2, realMs: 600 };
    expect(summaryLines(summed, unpainted)).toEqual([
      '2 runs, from seed 1: all invariants held',
      '  virtual time  12m00s in 600ms',
      '  speed         1 200× real time',
      '  elections     4',
      '  failed        none',
    ]);
    tally.add(result(3, [late, broken, broken]));
    expect(summaryLines({ ...summed, requestedRuns: 5 }, unpainted)).toEqual([
      '3 of 5 runs, from seed 1: invariants were violated',
      '  virtual time  18m00s in 600ms',
      '  speed         1 800× real time',
      '  elections     6',
      '  failed        1 run',
      '  violated      1× everyone is back',
      '  violated      2× no two heads',
    ]);
    expect(summaryToJson({ ...summed, requestedRuns: 5 })).toEqual({
      summary: {
        runs: 3,
        failed: 1,
        firstSeed: 1,
        virtualMs: 1_080_000,
        realMs: 600,
        speed: 1_800,
        elections: 6,
        violations: { 'everyone is back': 1, 'no two heads': 2 },
      },
    });
  });

  it('shows the seed, violations, reproduction command and shortest scenario of a failed run', () => {
    const shortest = parseScenario({ durationMs: 5_000, seed: 3 });
    const done = {
      result: result(3, [broken, late]),
      shortest,
      reproductionArgs: ['sim', '--seed', '3', '--runs', '1'],
    };
    const lines = failureLines(done, unpainted).join('\n');
    expect(lines).toContain('seed 3 violated an invariant: no two heads');
    expect(lines).toContain('  0:02:31.250  device-1: a and b in term 3\n');
    expect(lines).toContain('  0:06:00.000  two heads (everyone is back)\n');
    expect(lines).toMatch(/reproduce npx isochron sim --seed 3 --runs 1\n/);
    expect(lines).toContain(scenarioJson(shortest));
    expect(runToJson(done)).toMatchObject({ run: { seed: 3, violations: [broken, late], shortest: { seed: 3 } } });
    expect(failureLines({ ...done, result: result(3, Array(9).fill(broken)) }, unpainted)).toContain('  … 4 more');
  });

  it('shows progress while runs are active', () => {
    const tally = new RunTally();
    const progress = new SimulationProgress(4, tally);
    progress.begin(1, 100_000);
    progress.begin(2, 100_000);
    progress.update(1, { virtualMs: 50_000 });
    expect(progress.lines(100, unpainted)).toEqual([`███${'░'.repeat(21)}  0 of 4 runs  500× real time  0 violations`]);
    const shortest = drawScenario(2);
    progress.update(2, { virtualMs: 100_000, failed: { result: result(2, [broken]), shortest } });
    expect(progress.lines(100, unpainted)).toEqual([
      `█████████${'░'.repeat(15)}  0 of 4 runs  1 500× real time  1 violation`,
      `seed 2 violated an invariant; shrinking the scenario: ${shortest.faults.length} faults left`,
    ]);
    expect(progress.shrinkingRuns.map(([seed]) => seed)).toEqual([2]);
    progress.end(2);
    expect(progress.shrinkingRuns).toEqual([]);
  });
});

it('a failure that is still being shrunk on Ctrl-C is reported with the shortest scenario so far', async () => {
  const failed = {
    result: await runScenario(parseScenario({ durationMs: 1_000, network: { loss: 1 }, seed: 3 })),
    shortest: parseScenario({ durationMs: 777, seed: 3 }),
  };
  const shrinking = deferred<void>();
  const pool: ScenarioRunner = {
    run: (_task, onUpdate) => {
      onUpdate?.({ virtualMs: 1_000, failed });
      shrinking.resolve();
      return new Promise(() => {});
    },
    close: async () => {},
  };
  const { context, terminal, release } = commandContext();
  void sim(context, argsOf('--seed', '3', '--runs', '5', '--jobs', '1'), () => pool);
  await shrinking.promise;
  await release();
  const text = terminal.text();
  expect(text).toMatch(/^seed 3 violated an invariant: some time after all faults there is one head/);
  expect(text).toContain('"durationMs": 777');
  expect(text).toContain('1 of 5 runs, from seed 3: invariants were violated');
  expect(terminal.isCursorShown).toBe(true);
});

it('sim --list shows every scenario with its description', async () => {
  const { context, terminal } = commandContext();
  await sim(context, argumentsOf('sim', { list: true }));
  const text = terminal.text().replaceAll(/\s+/g, ' ');
  for (const { name, shows } of namedScenarios) expect(text).toContain(`${name} ${shows}`);
});

describe('simulation times', () => {
  it.each([
    [0, '0:00:00.000'],
    [151_250.7, '0:02:31.250'],
    [90_061_001, '25:01:01.001'],
  ])('%d is %s', (ms, text) => {
    expect(formatSimulationTime(ms)).toBe(text);
    expect(parseSimulationTime(text)).toBe(Math.floor(ms));
  });

  it('can be typed in several formats', () => {
    expect(['2m31s', '2:31', '151', '0:02:31', '151000ms', '1.5h', 'x', '2m x', ''].map(parseSimulationTime)).toEqual([
      151_000,
      151_000,
      151_000,
      151_000,
      151_000,
      5_400_000,
      undefined,
      undefined,
      undefined,
    ]);
  });
});

it('arrow, Home and End keys are reported by name, and Escape is a single key', () => {
  const keys: string[] = [];
  const onKey = createKeyDecoder((key) => keys.push(key));
  for (const character of 'n\u001b[C\u001b[D\u001bOH\u001b[F\u001bq\u001b[5~p') onKey(character);
  expect(keys).toEqual(['n', 'next', 'back', 'start', 'end', 'escape', 'q', 'pageBack', 'p']);
});

describe('replay', () => {
  const entries: TraceEntry[] = [];
  let result: RunResult;
  beforeAll(async () => {
    const scenario = scenarioNamed('flapping', { durationMs: 240_000 });
    result = await runScenario(scenario, { onEntry: (entry) => entries.push(entry) });
  });
  const traceOf = (violations: RunResult['violations'] = []): string => {
    const file = join(temporaryDirectory(), 'run.trace');
    const writer = new TraceWriter(file, { ...result, violations }, '1');
    for (const entry of entries) writer.add(entry);
    writer.close();
    return file;
  };
  const lost = { promise: 'nobody is lost', what: 'somebody is', node: 'device-1', atMs: 100_000 };

  it('steps through a trace on a terminal', async () => {
    const file = traceOf([lost]);
    const { context, terminal, stdin, release } = commandContext();
    const ended = replay(context, argumentsOf('replay', { file }));
    const shows = (text: string | RegExp) =>
      until(`the screen to show ${text}`, () => {
        const screen = terminal.text();
        return (typeof text === 'string' ? screen.includes(text) : text.test(screen)) ? screen : undefined;
      });
    expect(await shows('▶ 0:00:00.000  validator-1   starts')).toMatch(/▶ {2}validator-1 {2}up /);
    stdin.write('n');
    await shows('▶ 0:00:00.000  validator-1   has no leader');
    stdin.write('f');
    const fault = await shows('▶ 0:01:00.000  validator-2   fault: crash validator-2, for 30s, disk keep');
    expect(fault).toMatch(/validator-2 {2}down /);
    expect(fault).toContain('faults: crash validator-2');
    stdin.write('v');
    await shows('▶ 0:01:40.000  device-1      VIOLATION: nobody is lost: somebody is');
    stdin.write('v');
    await shows('no violation after this');
    stdin.write('g50s');
    await shows('go to: 50s█');
    stdin.write('\r');
    expect(await shows(/▶ 0:00:30\.000/)).toMatch(/validator-2 {2}up +\(self\)/);
    stdin.write('gxx\r');
    await shows("expected a time such as 2m30s or 1:02:30, got 'xx'");
    stdin.write('\u001b[F');
    const [, last] = /(\d+) of \1 /.exec(await shows(/ (\d+) of \1 /)) ?? [];
    stdin.write('p');
    await shows(`${Number(last) - 1} of ${last}`);
    stdin.write(' ');
    await shows(`${last} of ${last}`);
    stdin.write('\u001b[H');
    await shows(`1 of ${last}`);
    stdin.write('q');
    expect(await ended).toBe(0);
    await release();
    expect([terminal.isAlternate, terminal.isCursorShown, stdin.isRaw]).toEqual([false, true, false]);
  });

  it('exits 130 on Ctrl-C', async () => {
    const file = traceOf();
    const { context, stdin, release } = commandContext();
    const ended = replay(context, argumentsOf('replay', { file }));
    stdin.write('\u0003');
    expect(await ended).toBe(130);
    await release();
  });

  it('fits a small terminal', async () => {
    const file = traceOf();
    const { context, terminal, stdin, release } = commandContext();
    [terminal.columns, terminal.rows] = [60, 15];
    const ended = replay(context, argumentsOf('replay', { file }));
    const screen = await until('the keys', () => (terminal.text().includes('q quit') ? terminal.text() : undefined));
    expect(screen).toContain('▶ 0:00:00.000');
    expect(screen.split('\n').length).toBeLessThan(15);
    stdin.write('q');
    await ended;
    await release();
  });

  it('prints one line per entry without a terminal, and raw entries with --json', async () => {
    const file = traceOf([lost]);
    const off = commandContext({ isTerminal: false });
    off.terminal.columns = 1_000;
    await replay(off.context, argumentsOf('replay', { file }));
    const lines = off.terminal.text().split('\n');
    expect(lines[0]).toBe('0:00:00.000  validator-1   starts');
    expect(lines).toContain('0:01:40.000  device-1      VIOLATION: nobody is lost: somebody is');
    const json = commandContext({ isTerminal: false, json: true });
    json.terminal.columns = 1_000;
    await replay(json.context, argumentsOf('replay', { file }));
    const printed = json.terminal
      .text()
      .split('\n')
      .map((line): unknown => JSON.parse(line));
    expect(printed).toHaveLength(lines.length);
    expect(printed).toContainEqual({ ...lost, type: 'violation' });
  });

  it('reports a missing file', async () => {
    const { context } = commandContext({ cwd: temporaryDirectory() });
    await expect(replay(context, argumentsOf('replay', { file: 'none.trace' }))).rejects.toMatchObject({
      code: 'FILE_INVALID',
      message: 'none.trace: expected a file, found none',
    });
  });
});
