/** Tests the final reports of inspected applications and their stored runs. Each application is a separate process. */
// @module-tag slow
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { RunStore } from '../../cluster/webUi/runStore.ts';
import type { ProgramEnvelope, ProgramUpdate } from '../../protocol/programs/reports.ts';
import { root } from '../support/repository.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { openHub } from '../support/web/programHub.ts';

const prelude = `
import { assign, createActor, createMachine } from ${JSON.stringify(new URL('../../node_modules/xstate/dist/xstate.esm.js', import.meta.url).href)};
import { createInspect } from ${JSON.stringify(new URL('../../dist/client/inspect.js', import.meta.url).href)};
const [url, name] = process.argv.slice(1);
const count = assign({ done: ({ context, event }) => context.done + event.rows.length });
const machine = createMachine({ id: 'jobs', context: { done: 0, password: 'open-sesame' }, on: { job: { actions: count } } });
const actor = createActor(machine, { inspect: createInspect({ url, name }) }).start();
actor.send({ type: 'job', rows: [1], from: 'nats://shop:open-sesame@127.0.0.1' });
const seen = () => new Promise((resolve) => process.stdin.once('data', () => resolve(process.stdin.destroy())));
`;

/** Returns the first update that a newly opened web UI receives. */
const firstUpdateOf = async (url: string): Promise<ProgramUpdate> => {
  const { body } = await fetch(`${url}/programs/stream?restored`);
  let text = '';
  for await (const part of body ?? []) {
    text += new TextDecoder().decode(part);
    if (text.includes('\n\n')) break;
  }
  return JSON.parse(text.slice('data: '.length));
};

const lastStepOf = async (
  url: string,
  { envelopes }: ProgramUpdate,
  run: string,
): Promise<ProgramEnvelope | undefined> => {
  const { actor } = envelopes.find((one) => one.actor.startsWith(`${run}/`)) ?? {};
  if (actor === undefined) return undefined;
  const answer = await fetch(`${url}/programs/steps?actor=${actor}`);
  return ((await answer.json()) as { readonly steps: readonly ProgramEnvelope[] }).steps.at(-1);
};

test('an exiting application reports its last event and exit reason, and the run survives a server restart', async () => {
  const folder = join(temporaryDirectory(), 'runs');
  const { url, close } = await openHub(0, new RunStore(folder));
  const programs = {
    crashes: `await seen(); actor.send({ type: 'job', rows: null });`,
    'gives up': `await seen(); actor.send({ type: 'job', rows: [2, 3] }); process.exit(3);`,
    'is quick': ``,
    'is killed': `await seen(); process.kill(process.pid, 'SIGKILL');`,
  };
  for (const [name, text] of Object.entries(programs)) {
    const child = spawn(process.execPath, ['--input-type=module', '-e', prelude + text, url, name], { cwd: root });
    const isSeen = async () => {
      const news = await firstUpdateOf(url);
      const run = news.programs.find((one) => one.name === name);
      return run !== undefined && (await lastStepOf(url, news, run.id)) !== undefined;
    };
    if (text !== '') await expect.poll(isSeen).toBe(true);
    child.stdin.write('seen');
    child.stdin.on('error', () => {});
    if (child.exitCode === null) await once(child, 'close');
  }
  const reportedRuns = async (at: string) => {
    const news = await firstUpdateOf(at);
    const runs = news.programs.map(async ({ id, name, end, isConnected }) => {
      const { event, snapshot } = (await lastStepOf(at, news, id)) ?? {};
      return [name, { end, isConnected, event, snapshot }] as const;
    });
    return Object.fromEntries(await Promise.all(runs));
  };
  const error = { name: 'TypeError', message: expect.stringContaining('null'), stack: expect.stringContaining(' at ') };
  const ends = {
    crashes: {
      end: { code: 1, error },
      event: { type: 'job', rows: null },
      snapshot: { status: 'error', error, context: { done: 1 } },
    },
    'gives up': { end: { code: 3 }, event: { type: 'job', rows: [2, 3] }, snapshot: { context: { done: 3 } } },
    'is quick': { end: { code: 0 }, event: { type: 'job', rows: [1] } },
    'is killed': { event: { type: 'job', rows: [1] } },
  };
  await expect.poll(() => reportedRuns(url)).toMatchObject(ends);
  expect((await reportedRuns(url))['is killed']?.end).toBeUndefined();
  await close();
  expect(readdirSync(folder)).toHaveLength(4);
  for (const name of readdirSync(folder)) expect(readFileSync(join(folder, name), 'utf8')).not.toContain('sesame');
  const next = await openHub(0, new RunStore(folder));
  onTestFinished(next.close);
  await expect.poll(() => reportedRuns(next.url)).toMatchObject(ends);
});

test('runs stored in format version 1 still open, and invalid files are skipped', async () => {
  const folder = temporaryDirectory();
  const program = { id: 'p1', name: 'shop.mjs', runtime: 'node', pid: 7, startedAtMs: 1_000, tellsEnd: true };
  const step = {
    v: 1,
    type: '@xstate.snapshot',
    actor: 'p1/1',
    atMs: 1_500,
    number: 2,
    event: { type: 'pay' },
    taken: [],
    snapshot: { value: 'cart', tags: [], status: 'active', context: { total: 5 } },
  };
  const actor = { ...step, type: '@xstate.actor', name: 'shop', definition: 'p1/machine-1' };
  const definitions = { 'p1/machine-1': { id: 'shop', initial: 'cart', states: { cart: {} } } };
  const run = { v: 1, program, endedAtMs: 2_000, end: { code: 1 }, definitions, actors: [actor], steps: [step] };
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, `${'a'.repeat(12)}-2000-${'b'.repeat(16)}.json`), JSON.stringify(run));
  writeFileSync(join(folder, `${'a'.repeat(12)}-3000-${'c'.repeat(16)}.json`), '{"v": 1, "prog');
  const { url, close } = await openHub(0, new RunStore(folder));
  onTestFinished(close);
  await expect
    .poll(async () => (await firstUpdateOf(url)).programs)
    .toMatchObject([{ id: 'p1', endedAtMs: 2_000, end: { code: 1 } }]);
  expect(await lastStepOf(url, await firstUpdateOf(url), 'p1')).toMatchObject(step);
});
