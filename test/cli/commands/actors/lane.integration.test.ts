/** Support staff act on one tenant of a running application with `lane`, `ps --lane` and `dead-letters --lane`. */
// @module-tag slow
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { createSystem, defineActor, defineJob, jobs, keyed } from '../../../../index.ts';
import { createSharedCli } from '../../../support/cli.ts';
import { startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { sharedDirectory } from '../../../support/temporary.ts';

const cli = createSharedCli();
const server = await startJetStream(join(sharedDirectory(), 'server'));

let isDown = false;
const hook = defineJob({ name: 'hook', run: () => (isDown ? Promise.reject(new Error('endpoint is down')) : 'sent') });
const order = defineActor({ name: 'order', machine: createMachine({}), durable: { version: 1 } });
const lanes = { concurrency: 4, rateLimit: { max: 100, perMs: 1_000 } };
const children = [jobs(hook, { workers: 2, isolation: 'inline', keepMs: 3_600_000, lanes }), keyed(order)];
const start = (name: string) => createSystem({ name, namespace: '', children, nats: { servers: server.url } });
// With two processes, some lanes belong to another process than the one that receives the command.
const systems = [await start('north'), await start('south')] as const;
const pool = systems[0].pool(hook);
afterAll(async () => {
  await Promise.all(systems.map((system) => system.stop()));
  await server.down('SIGKILL');
});

const textOf = async (line: string, expectedCode = 0): Promise<string> => {
  const { code, stdout, stderr } = await cli.call(...line.split(' '), '--nats', server.url);
  expect(code, stderr).toBe(expectedCode);
  return stdout + stderr;
};

test.each(['acme', 'globex', 'initech'])('the lane %s is paused, shown, cancelled and resumed', async (name) => {
  const [lane, neighbour] = [pool.lane(name), pool.lane(`${name}2`)];
  expect(await textOf(`lane cancel-all north/hook ${name} --yes`, 1)).toContain(`lane pause north/hook ${name}`);
  expect(await textOf(`lane pause north/hook ${name}`)).toMatch(/^paused the lane.*check its spelling/s);
  expect(await textOf(`lane pause north/hook ${name}`)).toContain('already paused');
  await neighbour.pause();
  await neighbour.submit({}, { id: 'other' });
  await lane.submit({}, { id: 'first' });
  await lane.submit({}, { id: 'later', delayMs: 86_400_000 });
  expect(await textOf(`lane status north/hook ${name}`)).toMatch(
    /is paused\n.*1 waiting, 0 running\n.*4 jobs at once, 100 starts per 1000 ms/,
  );
  const { actors } = JSON.parse(await textOf(`ps --keyed north/hook --lane ${name} --json`));
  expect(actors).toMatchObject(['first', 'later'].map((id) => ({ lane: name, id })));

  expect(await textOf(`lane cancel-all north/hook ${name}`, 2)).toMatch(/2 unfinished jobs.*needs --yes/);
  expect(await textOf(`lane cancel-all north/hook ${name} --yes`)).toContain('cancelled 2 jobs');
  expect(await textOf(`lane cancel-all north/hook ${name} --yes`)).toContain('cancelled 0 jobs');
  expect(await lane.statusOf('later')).toMatchObject({ state: 'cancelled' });
  expect(await neighbour.status()).toMatchObject({ waiting: 1 });
  await lane.submit({}, { id: 'next' });
  expect(await textOf(`lane resume north/hook ${name}`)).toContain('resumed');
  expect(await lane.resultOf('next')).toBe('sent');
});

test('cancel-all continues beyond the first thousand jobs', async () => {
  const lane = pool.lane('noisy');
  await lane.pause();
  await Promise.all(Array.from({ length: 1_005 }, (_, index) => lane.submit({}, { id: `job ${index}` })));
  expect(await textOf('lane cancel-all north/hook noisy --yes')).toContain('cancelled 1005 jobs');
  expect(await lane.status()).toMatchObject({ waiting: 0, isPaused: true });
});

test("dead-letters lists, resends and discards only one lane's jobs", async () => {
  const letters = systems[0].deadLettersOf(hook);
  isDown = true;
  for (const name of ['kept', 'resent', 'discarded']) await pool.lane(name).run({}, { id: 'call' }).catch(String);
  isDown = false;
  await expect.poll(async () => (await letters.list()).total, { timeout: 60_000 }).toBe(3);
  const listing = await textOf('dead-letters north/hook --lane resent');
  expect(listing).toContain(pool.lane('resent').keyOf('call'));
  expect(listing).not.toContain('kept');
  const [kept] = (await letters.list({ lane: 'kept' })).letters;
  await textOf(`dead-letters north/hook --lane discarded --discard ${kept?.number}`, 4);
  await textOf('dead-letters north/hook --lane discarded --discard all');

  await pool.lane('resent').pause();
  expect(await textOf('dead-letters north/hook --lane resent --resend all')).toContain('1 queued');
  expect(await pool.lane('resent').status()).toMatchObject({ waiting: 1, running: 0 });
  expect((await letters.list()).letters).toMatchObject([{ lane: 'kept' }]);
});

test('a lane is refused for keyed actors, and so is an invalid name', async () => {
  for (const [line, message] of [
    ['lane pause north/order acme', 'is not a job pool'],
    ['lane pause north/hook a~b', 'without the character ~'],
    ['dead-letters north/order --lane acme --discard all', 'only to the durable jobs'],
  ] as const)
    expect(await cli.call(...line.split(' '), '--nats', server.url)).toMatchObject({
      stdout: '',
      stderr: expect.stringContaining(message),
    });
});
