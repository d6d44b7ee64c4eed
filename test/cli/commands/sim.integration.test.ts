/** Runs `isochron sim` and `replay` with real threads and files. */
// @module-tag slow
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { parseScenario, runScenario, type TraceEntry } from '../../../simulation/index.ts';
import { TraceWriter } from '../../../simulation/traceFile.ts';
import { type Cli, createCli, linesOf } from '../../support/cli.ts';

let cli: Cli;
beforeEach(() => {
  cli = createCli();
});

/** Every message is lost, so the liveness invariant must fail. */
const deaf = { name: 'deaf', seed: 5, devices: 0, durationMs: 60_000, network: { loss: 1 } };
const lonelyCrash = { type: 'crash', node: 'validator-1', atMs: 1_000, forMs: 5_000 };
const writeScenario = (name: string, scenario: object): void =>
  writeFileSync(join(cli.root, name), JSON.stringify(scenario));

describe('sim', () => {
  it('prints the same results in seed order for any number of threads', async () => {
    const args = ['sim', '--seed', '40', '--runs', '3', '--scenario', 'lossy', '--minutes', '1', '--json'];
    const [one, two] = [await cli.call(...args, '--jobs', '1'), await cli.call(...args, '--jobs', '2')];
    expect([one.code, two.code, one.stderr]).toEqual([0, 0, '']);
    const [first, second] = [linesOf(one), linesOf(two)];
    expect(first.slice(0, -1)).toEqual(second.slice(0, -1));
    expect(first.slice(0, -1).map(({ run }) => (run as { seed: number }).seed)).toEqual([40, 41, 42]);
    expect(first.at(-1)).toMatchObject({ summary: { runs: 3, failed: 0, firstSeed: 40, violations: {} } });
  });

  it('does not overwrite the scenario with the trace', async () => {
    writeScenario('deaf.json', deaf);
    expect((await cli.call('sim', '--scenario', 'deaf.json', '--trace', 'deaf.json')).code).toBe(2);
    expect(readFileSync(join(cli.root, 'deaf.json'), 'utf8')).toBe(JSON.stringify(deaf));
  });

  it('prints a summary and leaves no file behind', async () => {
    const { code, stdout, stderr } = await cli.call('sim', '--scenario', 'calm', '--minutes', '1', '--seed', '2');
    expect([code, stderr]).toEqual([0, '']);
    expect(stdout).toMatch(/^1 run, seed 2: all invariants held\n {2}virtual time {2}1m30s in /);
    expect(readdirSync(cli.root)).toEqual(['tmp']);
  });

  it('finds a violation, shrinks the scenario, and writes files that reproduce it', async () => {
    writeScenario('deaf.json', { ...deaf, faults: [lonelyCrash] });
    const failed = await cli.call('sim', '--scenario', 'deaf.json', '--trace', 'd.trace', '--out', 'small.json');
    expect(failed.code).toBe(1);
    expect(failed.stdout).toContain('seed 5 violated an invariant: some time after all faults there is one head');
    expect(failed.stdout).toContain('npx isochron sim --scenario deaf.json --seed 5');
    const small = JSON.parse(readFileSync(join(cli.root, 'small.json'), 'utf8')) as Record<string, unknown>;
    expect(small).toMatchObject({ seed: 5, network: { loss: 1 } });
    expect(small).not.toHaveProperty('faults');
    const again = await cli.call('sim', '--scenario', 'small.json', '--no-shrink');
    expect(again.code).toBe(1);
    const [, unasked = ''] = /npx isochron replay (\S+)\n$/.exec(again.stderr) ?? [];
    expect((await cli.call('replay', unasked)).stdout).toContain('VIOLATION: ');

    const shown = await cli.call('replay', 'd.trace');
    expect([shown.code, shown.stderr]).toEqual([0, '']);
    expect(shown.stdout).toMatch(/^0:00:00\.000 {2}validator-1 {3}starts\n/);
    expect(shown.stdout).toContain('VIOLATION: some time after all faults');
    const verified = await cli.call('replay', 'd.trace', '--verify');
    expect([verified.code, verified.stdout]).toEqual([
      0,
      expect.stringMatching(/^identical: \d+ entries, [0-9a-f]{64}\n$/),
    ]);
  });

  it('reports a trace that cannot be written as an error, but still prints the results', async () => {
    const { code, stdout, stderr } = await cli.call('sim', '--scenario', 'calm', '--minutes', '1', '--trace', 'no/x');
    expect(code).toBe(2);
    expect(stderr).toContain('no/x');
    expect(stdout).toContain('all invariants held');
  });

  it('stops immediately on Ctrl-C and prints the summary so far', async () => {
    const running = cli.start([
      'sim',
      '--runs',
      '100000',
      '--scenario',
      'calm',
      '--minutes',
      '1',
      '--seed',
      '1',
      '--json',
      '--jobs',
      '1',
    ]);
    await running.line('run');
    running.signal('SIGINT');
    expect((await running.ended).code).toBe(130);
    const lines = running.lines();
    const { summary } = lines.at(-1) as { readonly summary: { readonly runs: number } };
    expect(summary.runs).toBe(lines.length - 1);
  });
});

describe('replay', () => {
  const traceLines = async (): Promise<readonly string[]> => {
    const file = join(cli.root, 'run.trace');
    const entries: TraceEntry[] = [];
    const result = await runScenario(parseScenario({ durationMs: 1_000, devices: 0 }), {
      onEntry: (entry) => entries.push(entry),
    });
    const writer = new TraceWriter(file, result, '1');
    for (const entry of entries) writer.add(entry);
    writer.close();
    return readFileSync(file, 'utf8').split('\n');
  };

  it('detects that a different run does not match the trace', async () => {
    const [header = '', ...lines] = await traceLines();
    writeFileSync(
      join(cli.root, 'other.trace'),
      [header.replace('"validators":2', '"validators":3'), ...lines].join('\n'),
    );
    const other = await cli.call('replay', 'other.trace', '--verify', '--json');
    expect([other.code, JSON.parse(other.stdout)]).toEqual([1, expect.objectContaining({ same: false })]);
  });

  it('exits 2 and names the line where a file is truncated', async () => {
    writeFileSync(join(cli.root, 'cut.trace'), `${(await traceLines()).slice(0, 6).join('\n')}\n`);
    const [cut, verified] = await Promise.all([
      cli.call('replay', 'cut.trace'),
      cli.call('replay', 'cut.trace', '--verify'),
    ]);
    expect([cut.code, verified.code]).toEqual([2, 2]);
    expect(cut.stdout.trim().split('\n')).toHaveLength(5);
    expect(cut.stderr).toMatch(/cut\.trace:7: the file ends here; expected \d+ records, found 5\n$/);
  });
});
