/** Short chaos runs on real processes: they satisfy all invariants, report violations, and leave nothing running. */
// @module-tag slow
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { dirname } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createClock } from '../../index.ts';
import { sendSignal } from '../../runtime/isolation/childProcess.ts';
import { relayTo } from '../support/faults/relay.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';
import { until } from '../support/until.ts';
import { listClusterProcesses } from './runner/cluster.ts';
import type { ChaosFault } from './runner/plan.ts';

const clock = createClock();
const mainFile = fileURLToPath(new URL('../../dist/test/chaos/runner/main.js', import.meta.url));
/** Any seed works. It is fixed so that a failure can be reproduced. */
const seed = 20;

type Line = Readonly<Record<string, unknown>>;

interface Run {
  readonly child: ChildProcess;
  readonly lines: readonly Line[];
  readonly code: Promise<number | null>;
  of(type: string): Promise<Line>;
}

const children: ChildProcess[] = [];
const startChaosRun = (...args: readonly string[]): Run => {
  const child = spawn(process.execPath, [mainFile, '--json', '--seed', String(seed), ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  children.push(child);
  const lines: Line[] = [];
  createInterface(child.stdout).on('line', (line) => lines.push(JSON.parse(line)));
  const code = new Promise<number | null>((resolve) => child.once('close', resolve));
  return { child, lines, code, of: (type) => until(type, () => lines.find((line) => line.type === type)) };
};

beforeAll(requireNatsServer);
afterEach(async () => {
  // A failing test must not leave a cluster behind. On SIGTERM, the chaos runner cleans up after itself.
  for (const child of children.splice(0)) {
    if (child.exitCode !== null) continue;
    const childClosed = new Promise((resolve) => child.once('close', resolve));
    child.kill('SIGTERM');
    await childClosed;
  }
});

describe(`10 seconds of chaos with seed ${seed}`, () => {
  it('violate no invariant, recover to a single leader, and leave nothing behind', async () => {
    const run = startChaosRun('--seconds', '10', '--validators', '2', '--devices', '1');
    expect(await run.code, run.lines.map((line) => JSON.stringify(line)).join('\n')).toBe(0);
    const plan = await run.of('plan');
    const kinds = new Set((plan.faults as readonly ChaosFault[]).map(({ type }) => type));
    expect([...kinds].sort()).toEqual([
      'blackhole',
      'cut',
      'freezeNode',
      'killActor',
      'killNode',
      'killServer',
      'slow',
    ]);
    const summary = await run.of('summary');
    expect(summary).toMatchObject({ seed, planHash: plan.planHash, violations: [], backAfterMs: expect.any(Number) });
    expect(summary.answers).toBeGreaterThan(20);
    expect(summary.messages).toBeGreaterThan(5);
    expect(existsSync(dirname(String(summary.dir)))).toBe(false);
    expect(listClusterProcesses(String(summary.dir))).toEqual([]);
  });
});

describe('a chaos run that ends early', () => {
  it('exits 130 and leaves nothing behind when it is interrupted', async () => {
    const run = startChaosRun('--seconds', '20', '--validators', '1', '--devices', '0');
    const { dir } = await run.of('started');
    expect(listClusterProcesses(String(dir)).length).toBeGreaterThan(3);
    run.child.kill('SIGINT');
    expect(await run.code).toBe(130);
    expect(listClusterProcesses(String(dir))).toEqual([]);
    expect(existsSync(dirname(String(dir)))).toBe(false);
  });

  it('exits 1 on a violation, reports the node, time and seed, and keeps the logs', async () => {
    const run = startChaosRun('--seconds', '20', '--validators', '1', '--devices', '0');
    const dir = String((await run.of('started')).dir);
    const up = listClusterProcesses(dir).find(({ args }) => args.includes('up'));
    sendSignal(up?.pid ?? 0, 'SIGKILL');
    expect(await run.code).toBe(1);
    expect(await run.of('violation')).toEqual({
      type: 'violation',
      promise: 'up keeps running whatever happens to its processes',
      what: 'it exited with code null',
      node: '*',
      atMs: expect.any(Number),
      seed,
    });
    expect(listClusterProcesses(dir)).toEqual([]);
    expect(existsSync(`${dir}/logs`)).toBe(true);
    rmSync(dirname(dir), { recursive: true });
  });

  it('exits 2 without starting anything when its options are invalid', async () => {
    const run = startChaosRun('--seconds', '1');
    expect(await run.code).toBe(2);
    expect(run.lines).toEqual([]);
  });
});

it('a relay delays, buffers or cuts traffic until each fault is lifted', async () => {
  const echo = createServer((socket) => socket.on('error', () => undefined).pipe(socket)).listen(0, '127.0.0.1');
  await once(echo, 'listening');
  const relay = await relayTo((echo.address() as { port: number }).port);
  onTestFinished(async () => {
    await relay.close();
    echo.close();
  });
  const client = () => {
    const seen = { text: '', closed: false };
    const socket = connect(relay.port, '127.0.0.1').on('error', () => undefined);
    socket.on('data', (data) => {
      seen.text += data.toString();
    });
    socket.on('close', () => {
      seen.closed = true;
    });
    return { socket, seen, came: (text: string) => until(text, () => seen.text === text || undefined) };
  };
  const { socket, seen, came: received } = client();
  socket.write('a');
  await received('a');
  const endDelay = relay.slow(50);
  const sentMs = clock.elapsed();
  socket.write('b');
  await received('ab');
  // The delay applies in both directions.
  expect(clock.elapsed() - sentMs).toBeGreaterThanOrEqual(100);
  socket.write('c');
  endDelay();
  socket.write('d');
  await received('abcd');
  const endHold = relay.hold();
  socket.write('e');
  const lateClient = client();
  lateClient.socket.write('x');
  await once(lateClient.socket, 'connect');
  expect([seen.text, lateClient.seen]).toEqual(['abcd', { text: '', closed: false }]);
  endHold();
  await Promise.all([received('abcde'), lateClient.came('x')]);
  const reconnect = relay.cut();
  const refusedClient = client();
  await until('both connections to close', () => (seen.closed && refusedClient.seen.closed) || undefined);
  reconnect();
  const next = client();
  next.socket.write('y');
  await next.came('y');
  next.socket.destroy();
});
