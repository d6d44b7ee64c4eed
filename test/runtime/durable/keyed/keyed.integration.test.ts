/** Keyed actors in several processes, on a real server. */
// @module-tag slow
import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, test } from 'vitest';
import { createClock } from '../../../../index.ts';
import { createCli } from '../../../support/cli.ts';
import { page } from '../../../support/durable/officeActors.mjs';
import { wrongClockArgs } from '../../../support/faults/clocks.ts';
import { openOffices } from '../../../support/faults/offices.ts';
import { until } from '../../../support/until.ts';

const clock = createClock();

const { restart, system, server } = await openOffices(3, afterAll);
const keys = Array.from({ length: 32 }, (_, i) => `page ${i}`);
const enter = (key: string) => system.actor(page, key).send({ type: 'enter', number: 1 });

test('an event that kills every process is quarantined, and other events continue', async () => {
  // On a busy machine, three crashes and restarts can take longer than the default timeout.
  const options = { withinMs: 120_000 };
  const outcomeOfEnter = async (key: string) =>
    (await system.actor(page, key).request({ type: 'enter', number: 1 }, options)).outcome;
  expect(await outcomeOfEnter('bad')).toBe('handled');
  expect(await system.actor(page, 'bad').request({ type: 'ruin' }, options)).toMatchObject({ reason: 'deadly' });
  expect(new Set(await Promise.all(keys.map(outcomeOfEnter)))).toEqual(new Set(['handled']));
  expect(await outcomeOfEnter('bad')).toBe('handled');
  expect((await system.actor(page, 'bad').snapshot()).context.numbers).toEqual([1, 1]);
});

test('a timer fires although all processes were killed while its actor was passivated', async () => {
  await Promise.all(keys.map((key) => system.actor(page, key).send({ type: 'arm' })));
  await Promise.all([restart(0), restart(1), restart(2)]);
  const ringsOf = async (key: string) => (await system.actor(page, key).snapshot()).context.rings;
  for (const key of keys) await until(`${key} rings`, async () => (await ringsOf(key)) || undefined);
  expect(await Promise.all(keys.map(ringsOf))).toEqual(keys.map(() => 1));
});

test('timers and schedules are correct even if the clocks of the processes are hours off', async () => {
  const restartAll = (nodeArgs?: readonly string[]) => Promise.all([0, 1, 2].map((place) => restart(place, nodeArgs)));
  for (const aheadMs of [7_200_000, -7_200_000]) {
    await restartAll(wrongClockArgs(aheadMs));
    const atMs = Math.ceil(clock.now()) + 1_500;
    const bell = system.actor(page, `bell ${aheadMs}`);
    expect(await bell.send({ type: 'set', at: new Date(atMs).toISOString() })).toBe(true);
    await until('the bell rings', async () => (await bell.snapshot()).context.rings || undefined);
    // The estimate of the server's time is accurate only to within the network latency.
    expect(clock.now() - atMs).toBeGreaterThan(-100);
    const ref = system.actor(page, `armed ${aheadMs}`);
    expect(await ref.send({ type: 'arm' })).toBe(true);
    const armedMs = clock.elapsed();
    await restartAll();
    await until('it rings', async () => (await ref.snapshot()).context.rings || undefined);
    expect(clock.elapsed() - armedMs).toBeGreaterThan(2_900);
  }
});

test('a durable job is taken over from a killed process, and the caller gets its result', async () => {
  const file = fileURLToPath(new URL('../../../support/durable/keptJob.mjs', import.meta.url));
  const news: { name?: string; result?: string }[] = [];
  const processes = ['one', 'two'].map((name) => fork(file, [name, server.url]));
  try {
    for (const child of processes) child.on('message', (one: object) => void news.push(one));
    await until('both are up', () => (news.length === 2 ? true : undefined));
    for (const child of processes) child.send({ steps: 10 });
    const worker = await until('one begins', () => news.find(({ name }) => name !== undefined)?.name);
    processes[worker === 'one' ? 0 : 1]?.kill('SIGKILL');
    const other = worker === 'one' ? 'two' : 'one';
    expect(await until('the other is done', () => news.find(({ result }) => result)?.result)).toBe(`built by ${other}`);
  } finally {
    for (const child of processes) child.kill('SIGKILL');
  }
});

test('the CLI lists, inspects and sends to keyed actors without a cluster', async () => {
  const cli = createCli();
  const ask = async (...args: readonly string[]) => (await cli.call(...args, '--nats', server.url)).stdout;
  for (const key of ['a', 'Zoë 7']) await enter(key);
  expect(await ask('status')).toContain(': office-0, office-1, office-2, visitor');
  expect((await ask('ps', '--keyed', 'page')).split('\n')).toEqual(expect.arrayContaining(['Zoë 7', 'a']));
  const found = JSON.parse(await ask('inspect', 'office-0/page', '--key', 'Zoë 7', '--json'));
  expect(found.snapshot).toMatchObject({ value: 'quiet', context: { numbers: [1] } });
  expect(await ask('send', 'office-0/page', 'arm', '--key', 'a')).toContain('sent arm to office-0/page (key a): ');
  // All processes give the same reply, so the command does not have to name one.
  expect(await ask('inspect', 'page', '--key', 'Zoë 7')).toMatch(/^state +quiet$/m);
  expect(await ask('send', 'page', 'arm', '--key', 'Zoë 7')).toMatch(/^sent arm to office-\d\/page \(key Zoë 7\): /);
  expect((await cli.call('send', 'page', 'turn', '--key', 'a', '--nats', server.url)).stderr).toContain('`operable`');
  await cli.close();
});
