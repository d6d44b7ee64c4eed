/** A value that cannot be stored is refused in every isolation, before it is copied. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { actor, createSystem, jobs, keyed, singleton } from '../../../index.ts';
import { recordingLog } from '../../support/runtime/runtime.ts';

const load = (file: string) => import(new URL(`../../support/runtime/${file}`, import.meta.url).href);
const [{ counter }, { quote, sink, till }] = await Promise.all([load('callingJobs.mjs'), load('moneyCarriers.mjs')]);

type Isolation = 'inline' | 'thread' | 'process';

const start = async (isolation: Isolation) => {
  const children = [
    keyed(counter),
    actor(sink),
    jobs(quote, { isolation, workers: 1, keepMs: 600_000 }),
    singleton(till, { isolation, hungAfterMs: Number.POSITIVE_INFINITY }),
  ];
  const system = await createSystem({ children, store: ':memory:', log: recordingLog([]) });
  onTestFinished(async () => void (await system.stop()));
  return system;
};

const checkRefusals = async (isolation: Isolation, kind: string): Promise<void> => {
  const system = await start(isolation);
  const pool = system.pool(quote);
  const run = (use: string) => pool.run({ use, kind }, { id: use });
  const isOversized = kind === 'repeated' || kind === 'sparse';
  const problem = isOversized ? ' is too large: it has more than 1 MB' : '.totals[0] is an instance of Money';
  const storeProblem = { repeated: problem, sparse: 'is undefined' }[kind] ?? 'is not a plain object';
  const refusalOf = (name: string) =>
    isOversized ? `'${name}' cannot be stored: it exceeds the limit` : name + problem;
  await expect.soft(run('result')).rejects.toThrow(refusalOf('result'));
  expect.soft(await pool.statusOf('result')).toMatchObject({ state: 'done', resultError: expect.any(Error) });
  await expect.soft(run('progress')).rejects.toThrow(refusalOf('progress'));
  await expect.soft(run('send')).rejects.toThrow('unsendable');
  // A worker refuses an event without knowing its receiver's exact limit.
  await expect.soft(run('request')).resolves.toContain(isolation === 'inline' ? refusalOf('event') : `event${problem}`);
  await expect.soft(run('store')).rejects.toThrow(storeProblem);
  await expect.soft(run('storeAll')).rejects.toThrow(storeProblem);
  await expect.soft(system.actor(till).send({ type: 'forward', kind })).rejects.toThrow('crashed');
  expect.soft(await system.peek(counter, 'a')).toBeUndefined();
};

for (const kind of ['instance', 'getter', 'repeated', 'sparse']) {
  const title = `an unstorable value is refused: ${kind}`;
  test.each(['inline', 'thread'] as const)(`${title}, %s`, (isolation) => checkRefusals(isolation, kind));
  test(`${title}, process`, { tags: 'slow' }, () => checkRefusals('process', kind));
}

test('a job without an id and a plain receiver accept values that cannot be stored', async () => {
  const system = await start('thread');
  const pool = system.pool(quote);
  const totals = { instance: {}, getter: {}, large: 'x'.repeat(20_000_000) };
  for (const [kind, total] of Object.entries(totals)) {
    expect(await pool.run({ use: 'result', kind })).toEqual({ type: 'add', totals: [total] });
    expect(await pool.run({ use: 'sendToPlain', kind }, { id: kind })).toBe(true);
  }
  expect((await system.actor(sink).snapshot()).context).toEqual({ received: Object.values(totals) });
});

for (const isolation of ['thread', 'process'])
  test(`a small heap survives an oversized result: ${isolation}`, { tags: 'slow' }, async () => {
    const program = join(import.meta.dirname, '../../support/runtime/oversizedResult.mjs');
    const { stdout } = await promisify(execFile)(process.execPath, ['--max-old-space-size=256', program, isolation]);
    expect(stdout).toContain('it exceeds the limit of 900000 bytes event.totals[0] is an instance of Money');
  });
