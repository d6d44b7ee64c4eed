/** Tests that trace files can be read back, and that corruption is reported with its line number. */
// @module-tag slow
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { openTrace } from '../../cli/sim/loadedTrace.ts';
import { type RunResult, runScenario } from '../../simulation/index.ts';
import { scenarioNamed } from '../../simulation/scenarios.ts';
import {
  TraceDamagedError,
  type TraceLine,
  TraceReader,
  type TraceRecord,
  TraceTruncatedError,
  TraceWriter,
} from '../../simulation/traceFile.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const scenario = scenarioNamed('flapping', { durationMs: 180_000 });

const entries: TraceRecord[] = [];
let run: Promise<RunResult> | undefined;

/** Writes the trace of a run to a file, adding the given artificial violations. */
const traced = async (violations: RunResult['violations'] = []) => {
  const file = join(temporaryDirectory(), 'run.trace');
  run ??= runScenario(scenario, { onEntry: (entry) => entries.push(entry) });
  const result = await run;
  const writer = new TraceWriter(file, { ...result, violations }, '1.2.3');
  for (const entry of entries) if (entry.type !== 'violation') writer.add(entry);
  writer.close();
  return { file, entries, result };
};

const readAll = async (file: string): Promise<readonly TraceLine[]> => {
  const lines: TraceLine[] = [];
  for await (const line of (await TraceReader.open(file)).records()) lines.push(line);
  return lines;
};

it('the header and every entry are read back unchanged', async () => {
  const { file, entries, result } = await traced();
  const { header } = await TraceReader.open(file);
  expect(header).toEqual({
    format: 'isochron-trace',
    version: 1,
    isochron: '1.2.3',
    traceHash: result.traceHash,
    entries: result.entries,
    violations: 0,
    virtualMs: result.virtualMs,
    scenario,
  });
  expect((await readAll(file)).map(({ record }) => record)).toEqual(entries);
});

it('a violation is written after all entries with the same time', async () => {
  const broken = { promise: 'p', what: 'w', node: '*' };
  const { file, entries } = await traced([
    { ...broken, atMs: 60_000 },
    { ...broken, atMs: 0 },
    { ...broken, atMs: 180_000 },
  ]);
  const records = (await readAll(file)).map(({ record }) => record);
  expect(records.filter(({ type }) => type !== 'violation')).toEqual(entries);
  const times = records.map(({ atMs }) => atMs);
  expect(times).toEqual(times.toSorted((a, b) => a - b));
  for (const [i, { type, atMs }] of records.entries())
    if (type === 'violation') expect(records[i + 1]?.atMs ?? Number.POSITIVE_INFINITY).toBeGreaterThan(atMs);
  expect(records.filter(({ type }) => type === 'violation').map(({ atMs }) => atMs)).toEqual([0, 60_000, 180_000]);
});

it('reading can resume at any line', async () => {
  const { file } = await traced();
  const all = await readAll(file);
  const reader = await TraceReader.open(file);
  const from = all[40]!;
  const rest: TraceLine[] = [];
  for await (const line of reader.records(from)) rest.push(line);
  expect(rest).toEqual(all.slice(40));
});

it('a truncated file yields its complete records, and then reports where it ends', async () => {
  const { file } = await traced();
  const whole = readFileSync(file, 'utf8');
  const lines = whole.trimEnd().split('\n');
  const cases: [string, number, number][] = [
    ['', 1, 0],
    [lines[0]!.slice(0, 100), 1, 0],
    [`${lines[0]}\n`, 2, 0],
    [`${lines.slice(0, 10).join('\n')}\n`, 11, 9],
    [`${lines.slice(0, 10).join('\n')}\n{"atMs":1`, 11, 9],
  ];
  for (const [text, line, read] of cases) {
    writeFileSync(file, text);
    const seen: TraceLine[] = [];
    const reading = (async () => {
      for await (const one of (await TraceReader.open(file)).records()) seen.push(one);
    })();
    const error = await reading.catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(TraceTruncatedError);
    expect(error).toMatchObject({ code: 'TRACE_TRUNCATED', details: { file, line } });
    expect(seen).toHaveLength(read);
  }
});

it('a corrupt line is reported with its line number', async () => {
  const { file } = await traced();
  const lines = readFileSync(file, 'utf8').trimEnd().split('\n');
  const damaged = (at: number, text: string) => writeFileSync(file, `${lines.with(at - 1, text).join('\n')}\n`);
  const cases: [number, string, RegExp][] = [
    [5, 'x', /:5: expected JSON/],
    [5, '', /:5: expected JSON/],
    [7, '{"atMs":-1,"node":"validator-1","type":"started"}', /:7: atMs: /],
    [7, '{"atMs":1,"node":"validator-1","type":"born"}', /:7: type: /],
    [9, JSON.stringify({ atMs: 1, node: 'x'.repeat(2_000_000), type: 'started' }), /:9: expected a shorter line/],
    [1, '{"format":"other"}', /:1: invalid trace header: format: expected 'isochron-trace'/],
    [1, lines[0]!.replace('"version":1', '"version":2'), /version: expected 1; upgrade isochron to read this trace/],
    [1, lines[0]!.replace('"durationMs":180000', '"durationMs":-1'), /:1: scenario: durationMs: /],
  ];
  for (const [at, text, message] of cases) {
    damaged(at, text);
    const error = await readAll(file).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(TraceDamagedError);
    expect(error).toMatchObject({
      code: 'TRACE_DAMAGED',
      message: expect.stringMatching(message),
      details: { line: at },
    });
  }
  writeFileSync(file, `${lines.join('\n')}\n`);
  appendFileSync(file, `${lines.at(-1)}\n`);
  await expect(readAll(file)).rejects.toThrow(/expected no more than \d+ records/);
});

it('the intact part of a truncated trace can be browsed', async () => {
  const { file, entries } = await traced();
  const lines = readFileSync(file, 'utf8').split('\n').slice(0, 12);
  writeFileSync(file, `${lines.join('\n')}\n`);
  const book = await openTrace(file);
  expect(book.truncationError).toBeInstanceOf(TraceTruncatedError);
  expect(book.records).toEqual(entries.slice(0, 11));
});
