/** A value that cannot be stored is refused in every isolation, although its copy has lost its class. */
import { expect, onTestFinished, test } from 'vitest';
import { createSystem, jobs, keyed, singleton } from '../../../index.ts';
import { recordingLog } from '../../support/runtime/runtime.ts';

const load = (file: string) => import(new URL(`../../support/runtime/${file}`, import.meta.url).href);
const [{ counter }, { quote, till }] = await Promise.all([load('callingJobs.mjs'), load('moneyCarriers.mjs')]);

const checkRefusals = async (isolation: 'inline' | 'thread' | 'process'): Promise<void> => {
  const children = [
    keyed(counter),
    jobs(quote, { isolation, workers: 1, keepMs: 600_000 }),
    singleton(till, { isolation, hungAfterMs: Number.POSITIVE_INFINITY }),
  ];
  const system = await createSystem({ children, store: ':memory:', log: recordingLog([]) });
  onTestFinished(async () => void (await system.stop()));
  const run = (use: string) => system.pool(quote).run(use, { id: use });
  const problem = 'totals[0] is an instance of Money';
  await expect.soft(run('result')).rejects.toThrow(`result.${problem}`);
  await expect.soft(run('progress')).rejects.toThrow(`progress.${problem}`);
  await expect.soft(run('send')).rejects.toThrow('unsendable');
  await expect.soft(run('request')).resolves.toBe(`event.${problem}`);
  await expect.soft(run('store')).rejects.toThrow('is not a plain object');
  await expect.soft(system.actor(till).send({ type: 'forward' })).rejects.toThrow('crashed');
  expect.soft(await system.peek(counter, 'a')).toBeUndefined();
  // A job without an id stores nothing.
  expect(await system.pool(quote).run('result')).toEqual({ type: 'add', totals: [{}] });
};

test.each(['inline', 'thread'] as const)('a class instance is never stored: %s', checkRefusals);
test('a class instance is never stored: process', { tags: 'slow' }, () => checkRefusals('process'));
