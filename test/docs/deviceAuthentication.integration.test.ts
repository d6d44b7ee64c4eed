/** Builds examples/device-auth as its tutorial does, and runs it on a real cluster and on a simulated one. */
// @module-tag slow
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { createCli, linesOf } from '../support/cli.ts';
import { listingsOf, runListing, writeListings } from '../support/pages.ts';
import { root } from '../support/repository.ts';
import { reservePort } from '../support/servers/ports.ts';
import { sharedDirectory } from '../support/temporary.ts';
import { until } from '../support/until.ts';

const project = sharedDirectory();
const actorsFile = join(project, 'device-auth/dist/actors.mjs');

beforeAll(async () => {
  writeListings([], project);
  for (const build of listingsOf('docs/device-authentication.md').slice(0, 1)) await runListing(project, build);
}, 120_000);

/** Epochs are short to save time. The other limits are generous, so that a slow machine cannot end a session. */
const parameters = { epochDurationMs: 1_500, epochTolerance: 10, maxLocalEpochs: 100, matTtlMs: 60_000 };

const startCluster = async (actors: string, env: Readonly<Record<string, string>> = {}) => {
  const cli = createCli().with({ env });
  const settings = Object.entries(parameters).flatMap(([name, value]) => ['--set', `${name}=${value}`]);
  expect(await cli.call('init', 'lab', ...settings)).toMatchObject({ code: 0 });
  const dir = join(cli.root, 'lab');
  const configFile = join(dir, 'isochron.json');
  writeFileSync(configFile, JSON.stringify({ ...JSON.parse(readFileSync(configFile, 'utf8')), actors }));
  await cli.start(['up', dir, '--json']).line('ready');
  const run = (...args: readonly string[]) => cli.call(...args, '--dir', dir);
  const waitForState = (id: string, state: string) =>
    until(`${id} to be in the state ${state}`, async () => {
      const { snapshot } = JSON.parse((await run('inspect', id, '--json')).stdout);
      return snapshot.value === state ? snapshot.context : undefined;
    });
  return { dir, run, waitForState };
};

test('a session lasts through ten epochs and a killed leader, and ends on revocation', async () => {
  const port = await reservePort();
  const { dir, run, waitForState } = await startCluster(actorsFile, { GATE_URL: `http://127.0.0.1:${port}` });
  const gate = spawn(process.execPath, ['device-auth/dist/gate.mjs', dir, String(port)], {
    cwd: project,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => void gate.kill('SIGKILL'));
  const lines: string[] = [];
  const admittedEpochs: number[] = [];
  let epoch = 0;
  createInterface(gate.stdout).on('line', (line) => {
    lines.push(line);
    epoch = Number(/^epoch (\d+)/.exec(line)?.[1] ?? epoch);
    if (line === 'admitted') admittedEpochs.push(epoch);
  });
  const admissionFrom = (first: number) =>
    until(`an admission from epoch ${first} on`, () => admittedEpochs.find((admittedEpoch) => admittedEpoch >= first));

  await admissionFrom(0);
  const leader = await until('a leader', () =>
    lines
      .join()
      .match(/validator-\d/g)
      ?.at(-1),
  );
  expect(await run('kill', leader, '--yes')).toMatchObject({ code: 0 });
  // By then, only a token that was issued after the kill is within the tolerance.
  await admissionFrom(epoch + parameters.epochTolerance + 2);
  expect(lines.filter((line) => line.startsWith('refused'))).toEqual([]);
  expect((await run('logs', 'validator-1/authenticator')).stdout).toContain('device_admitted');

  await waitForState(`${leader}/authenticator`, 'serving');
  expect(await run('mat', 'revoke', 'device-1')).toMatchObject({ code: 0 });
  await waitForState('device-1/session', 'revoked');
  await until('the gate to refuse the token', () => lines.find((line) => line === 'refused: revoked'));
});

test('actors use keys, tokens, RPC and shared keyed actors from every isolation mode', {
  tags: 'nats-2-10',
}, async () => {
  const { waitForState } = await startCluster(join(root, 'test/support/cluster/applicationActors.mjs'));
  for (const isolation of ['inline', 'thread', 'process'])
    expect(await waitForState(`device-1/${isolation}`, 'finished')).toEqual({
      reason: 'ok',
      denial: 'KEYS_DENIED',
      from: 'device-1',
      count: 2,
    });
});

test('the example runs reproducibly in the simulator', async () => {
  const cli = createCli();
  const result = await cli.call(
    'sim',
    '--actors',
    actorsFile,
    '--seed',
    '1',
    '--runs',
    '1',
    '--minutes',
    '1',
    '--validators',
    '2',
    '--devices',
    '1',
    '--trace',
    'run.trace',
    '--json',
  );
  expect(linesOf(result)[0]).toMatchObject({ run: { violations: [] } });
  // The trace depends on the example's messages, so it differs without them.
  expect(await cli.call('replay', 'run.trace', '--verify')).toMatchObject({ code: 1 });
  expect(await cli.call('replay', 'run.trace', '--verify', '--actors', actorsFile)).toMatchObject({ code: 0 });
});
