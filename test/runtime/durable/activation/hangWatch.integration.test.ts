/** Slow and hanging handlers of keyed actors and singletons, in real processes, because a hang kills its process. */
// @module-tag slow
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { build } from 'rolldown';
import { expect, onTestFinished, test } from 'vitest';
import { startConfigured, startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const script = fileURLToPath(new URL('../../../support/durable/blockingActor.mjs', import.meta.url));

const start = async (options: object, file = script) => {
  const child: ChildProcess = spawn(process.execPath, [file, JSON.stringify(options)]);
  onTestFinished(() => void child.kill('SIGKILL'));
  let stderr = '';
  child.stderr?.on('data', (text) => {
    stderr += text;
  });
  const ended = once(child, 'close').then(([, signal]) => ({ signal, stderr }));
  const lines = createInterface({ input: child.stdout! })[Symbol.asyncIterator]();
  await lines.next();
  /** Resolves with undefined if the process dies first. */
  const call = async (command: object) => {
    child.stdin?.write(`${JSON.stringify(command)}\n`);
    const { value } = await lines.next();
    return value && JSON.parse(value);
  };
  return { call, ended, stderr: () => stderr };
};

const linesOf = (file: string) => readFileSync(file, 'utf8').trim().split('\n');

test.each(['SQLite', 'NATS'])('on %s, an event that hangs costs one process and is then quarantined', async (kind) => {
  const folder = temporaryDirectory();
  const server = kind === 'NATS' ? await startJetStream(folder) : undefined;
  onTestFinished(() => server?.down());
  const storage = server ? { nats: { servers: server.url } } : { store: join(folder, 'app.db') };
  const options = { ...storage, trail: join(folder, 'trail'), hungAfterMs: 2_000 };
  const first = await start(options);
  expect(await first.call({ id: 'before', blockMs: 0 })).toEqual({ outcome: 'handled' });
  expect(await first.call({ id: 'poison', blockMs: 600_000 })).toBeUndefined();
  expect(await first.ended).toEqual({ signal: 'SIGKILL', stderr: expect.stringContaining('hung on the event "work"') });

  const second = await start(options);
  expect(await second.call({ id: 'poison', blockMs: 600_000 })).toEqual({ outcome: 'failed', reason: 'hung' });
  expect(await second.call({ id: 'after', blockMs: 0 })).toEqual({ outcome: 'handled' });
  expect(await second.call({ inspect: true })).toEqual({ count: 2, deadLetters: ['hung'] });
  expect(linesOf(options.trail).filter((line) => line.includes('poison'))).toEqual(['began poison']);
});

test('the watchdog reaches NATS from an application that is bundled into one file', async () => {
  const folder = temporaryDirectory();
  const server = await startJetStream(folder);
  onTestFinished(() => server.down());
  const file = join(folder, 'bundle.mjs');
  const output = { file, codeSplitting: false };
  await build({ input: script, platform: 'node', logLevel: 'silent', external: [/\.node$/], output });
  const options = { nats: { servers: server.url }, trail: join(folder, 'trail'), hungAfterMs: 2_000 };
  const poison = { id: 'poison', blockMs: 600_000 };
  expect(await (await start(options, file)).call(poison)).toBeUndefined();
  expect(await (await start(options, file)).call(poison)).toEqual({ outcome: 'failed', reason: 'hung' });
});

test('an actor that hangs while it starts costs one process', async () => {
  const folder = temporaryDirectory();
  const options = { store: join(folder, 'app.db'), trail: join(folder, 'trail'), hungAfterMs: 1_000, startMs: 600_000 };
  const first = await start(options);
  expect(await first.call({ id: 'first', blockMs: 0 })).toBeUndefined();
  await first.ended;
  expect(await (await start(options)).call({ id: 'first', blockMs: 0 })).toEqual({ outcome: 'failed', reason: 'hung' });
});

test.each([{ hungAfterMs: 60_000 }, { hungAfterMs: 1_000, opensInspector: true }])(
  'a handler that outlasts the takeover time completes once beside a second process, with %j',
  async (settings) => {
    const folder = temporaryDirectory();
    const server = await startJetStream(folder);
    onTestFinished(() => server.down());
    const options = { nats: { servers: server.url }, trail: join(folder, 'trail'), ...settings };
    const [one, two] = await Promise.all([start({ ...options, name: 'one' }), start({ ...options, name: 'two' })]);
    for (const process of [one, two]) await process.call({ id: 'warm-up', blockMs: 0 });
    expect(await one.call({ id: 'slow', blockMs: 5_000 })).toEqual({ outcome: 'handled' });
    expect(linesOf(options.trail).filter((line) => line.includes('slow'))).toEqual(['began slow', 'finished slow']);
  },
);

test('the watchdog connects before any handler is slow, and the default log reports if it cannot', async () => {
  const folder = temporaryDirectory();
  // The bus and the storage take both connections.
  const server = await startConfigured(folder, 'max_connections: 2');
  onTestFinished(() => server.down());
  const { stderr, call } = await start({ nats: { servers: server.url }, trail: join(folder, 'trail') });
  await expect.poll(stderr).toMatch(/the watchdog of local\/worker is not working.*connection to NATS failed/);
  expect(await call({ id: 'quick', blockMs: 0 })).toEqual({ outcome: 'handled' });
});

const singletonOptions = async (hungAfterMs: number) => {
  const folder = temporaryDirectory();
  const server = await startJetStream(folder);
  onTestFinished(() => server.down());
  return { nats: { servers: server.url }, trail: join(folder, 'trail'), hungAfterMs, isSingleton: true };
};

test("a singleton's handler that outlasts its lease completes beside a second process", async () => {
  const options = await singletonOptions(60_000);
  const [one] = await Promise.all([start({ ...options, name: 'one' }), start({ ...options, name: 'two' })]);
  await one.call({ id: 'slow', blockMs: 4_000 });
  // Without the heartbeats, the two processes take the event from each other forever.
  expect(await one.call({ inspect: true, count: 1 })).toEqual({ count: 1, deadLetters: [] });
});

test('an event that hangs a singleton costs one process and is then quarantined', async () => {
  const options = await singletonOptions(2_000);
  const first = await start(options);
  await first.call({ id: 'poison', blockMs: 600_000 });
  expect(await first.ended).toMatchObject({ signal: 'SIGKILL' });
  const second = await start(options);
  await second.call({ id: 'after', blockMs: 0 });
  expect(await second.call({ inspect: true, count: 1 })).toEqual({ count: 1, deadLetters: ['hung'] });
});
