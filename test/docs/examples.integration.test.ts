/** Runs the examples as their header comments describe, and checks their output. */
// @module-tag slow
import { spawn } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { http } from '../../client/inspectHttp.ts';
import { shellQuote } from '../../cluster/commandText.ts';
import type { ProgramUpdate } from '../../protocol/programs/reports.ts';
import { runListing, stopClusters, writeListings } from '../support/pages.ts';
import { root } from '../support/repository.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { openHub } from '../support/web/programHub.ts';

/** Runs an example to completion, and returns its exit code and output. */
const run = (name: string, ...args: readonly string[]) => runWith({}, name, args);

const runWith = (
  env: NodeJS.ProcessEnv,
  name: string,
  args: readonly string[] = [],
): Promise<{ code: number | null; out: string; err: string }> =>
  new Promise((resolve, reject) => {
    const file = fileURLToPath(new URL(`../../examples/${name}.mjs`, import.meta.url));
    const child = spawn(process.execPath, [file, ...args], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, ...env },
    });
    let out = '';
    let err = '';
    child.stdout.on('data', (chunk) => {
      out += String(chunk);
    });
    child.stderr.on('data', (chunk) => {
      err += String(chunk);
    });
    child.on('error', reject);
    child.on('close', (code) => resolve({ code, out, err }));
  });

test('the counter continues after a crash and reports the dead letter', async () => {
  const { code, out, err } = await run('counter');
  expect({ code, err }).toEqual({
    code: 0,
    err: expect.stringMatching(/^isochron: local\/counter failed: .*four.*\n.*Error: .*\n.*counter\.mjs:\d+.*\n$/),
  });
  expect(out).toBe(
    [
      'counted 2 after the crash, in incarnation 2',
      'dead letter 4: crashed',
      'if it crashed again: local/counter would restart; local has 4 restarts left.',
      'exit reason: shutdown',
      '',
    ].join('\n'),
  );
});

test('an order is charged once and sent to the warehouse once', async () => {
  const { code, out, err } = await run('payment', join(temporaryDirectory(), 'shop.db'));
  expect({ code, out, err }).toEqual({ code: 0, out: 'parcels: 17; payments: 30\n', err: '' });
});

test('a custom invariant reports its violation', async () => {
  const { code, out, err } = await run('invariant');
  expect({ code, out, err }).toEqual({
    code: 0,
    out: 'no validator becomes the leader twice: validator-2 leads again\n',
    err: '',
  });
});

test('a chain is synced even though one peer sends invalid blocks', async () => {
  const { code, out, err } = await run('ledger');
  expect(code).toBe(0);
  expect(err).toMatch(/^(?:isochron: the ledger no longer fetches blocks from mallory .*\n)*$/);
  // Peers are chosen by their measured speed, so on a busy machine, the liar may never be asked for blocks.
  const health = err === '' ? 'healthy' : 'banned';
  const lines = ['inStep with 5000 blocks', 'received announced block 5001', `mallory: ${health}`, ''];
  expect(out).toBe(lines.join('\n'));
});

test('a new node syncs an existing chain from a trusted block', async () => {
  const { code, out, err } = await run('existing-chain');
  expect({ code, err }).toEqual({ code: 0, err: '' });
  const balances = '{"account-1":500833,"account-2":499167,"account-0":499500}';
  expect(out).toBe(`2000 blocks, ${balances}\nreceived announced block 2001\n`);
});

test('a pool of four threads completes every job even though some workers die', async () => {
  const { code, out, err } = await run('pool', '60');
  expect(code).toBe(0);
  expect(err).toMatch(/^(?:isochron: (?:the pool worker|further failures are suppressed).*\n)*$/);
  expect(out).toMatch(/0 queued, 0 running, 60 done, 0 failed, \d+ retried \|( (idle|starting) #\d+,?){4}\n$/);
});

test('a plain XState actor appears in the web UI and receives events from it', async () => {
  const { url, close } = await openHub();
  try {
    const ended = runWith({ ISOCHRON_VIZ: url }, 'inspect');
    const states: unknown[] = [];
    const switchOff = (data: string): void => {
      const { envelopes = [] } = JSON.parse(data) as Partial<ProgramUpdate>;
      for (const { snapshot } of envelopes) if (snapshot !== undefined) states.push(snapshot.value);
      const light = envelopes.find(({ type, name }) => type === '@xstate.actor' && name === 'light');
      if (light === undefined) return;
      const event = { actor: light.actor, event: { type: 'switchOff' } };
      void http.post(`${url}/programs/events`, JSON.stringify(event));
    };
    http.listen(`${url}/programs/stream`, () => {}, switchOff).catch(() => {});
    expect(await ended).toEqual({ code: 0, out: expect.stringMatching(/^red\n[\s\S]*dark\n$/), err: '' });
    await expect.poll(() => states.at(-1)).toBe('dark');
  } finally {
    await close();
  }
});

test('killing an isolated actor over NATS restarts it and leaves its sibling running', async () => {
  const server = await startJetStream(temporaryDirectory());
  try {
    const { code, out, err } = await run('process-tree', server.url);
    expect({ code, err }).toEqual({
      code: 0,
      err: expect.stringMatching(/^isochron: tree\/one failed: killed\(SIGKILL\).*\n$/),
    });
    const lines = [...out.matchAll(/^tree\/(\w+) running in process (\d+), incarnation (\d+)$/gm)];
    const [one, two, oneAgain, twoAgain] = lines.map(([, name, pid, incarnation]) => ({ name, pid, incarnation }));
    expect(twoAgain).toEqual(two);
    expect(oneAgain).toMatchObject({ name: 'one', incarnation: '2' });
    expect(oneAgain?.pid).not.toBe(one?.pid);
    expect(out).toContain('exit reason: shutdown');
  } finally {
    await server.down();
  }
});

test('the examples of docs/api/ and the device keys example run against a real cluster', async () => {
  const folder = writeListings([], join(temporaryDirectory(), 'api'));
  const sh = (code: string): Promise<string> => runListing(folder, { name: 'sh', code, prints: undefined });
  try {
    await sh('isochron init lab && isochron up lab -d --wait');
    for (const name of readdirSync(join(root, 'examples/api')))
      expect(await sh(`node ${shellQuote(join(root, 'examples/api', name))} lab`), name).toBe('');
    expect(await sh(`node ${shellQuote(join(root, 'examples/device-keys.mjs'))} lab`)).toMatch(
      /device-1.*[0-9a-f]{24}/s,
    );
  } finally {
    await stopClusters(folder);
  }
});
