/** Runs the Python and Go examples against a real cluster, if those languages are installed. */
// @module-tag slow
import { execFile, spawnSync } from 'node:child_process';
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { connect } from 'nats';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { connectClient } from '../../client/index.ts';
import { createSystem, defineSupervisor, keyed } from '../../index.ts';
import { toBase64 } from '../../protocol/bytes.ts';
import { createCli } from '../support/cli.ts';
import { counter } from '../support/durable/counter.ts';
import { go, goPath } from '../support/runner/prerequisites.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { until } from '../support/until.ts';

const example = (name: string): string => fileURLToPath(new URL(`../../examples/${name}`, import.meta.url));

beforeAll(requireNatsServer);

/** Starts a cluster and issues a token. */
const prepare = async () => {
  const cli = createCli();
  const up = cli.start(['up', '--json', '--validators', '1', '--devices', '1']);
  const { dir, nats } = await up.line('ready');
  const client = await connectClient({ login: join(String(dir), 'nodes/device-1') });
  const issued = await until('a token', async () => {
    const { epoch } = await client.epoch();
    return client.issueToken(await client.deriveKeys({ epoch })).catch(() => undefined);
  });
  await client.close();
  return { dir: String(dir), nats: String(nats), token: toBase64(issued.bytes) };
};

const outputOf = (command: string, args: readonly string[], cwd: string): string => {
  const env = { ...process.env, GO111MODULE: 'off', GOPATH: goPath, CGO_ENABLED: '0' };
  const { stdout, stderr } = spawnSync(command, args, { cwd, encoding: 'utf8', env });
  return stdout + stderr;
};
const answers = /^leads: validator-1\nepoch: \d+\ntoken: ok\n$/;

/** Compiles a Go example. This must happen before the token is issued, because it expires within seconds. */
const compile = (name: string): string => {
  const buildDir = temporaryDirectory();
  copyFileSync(example(name), join(buildDir, 'ask.go'));
  expect(outputOf(go, ['build', 'ask.go'], buildDir)).toBe('');
  return buildDir;
};

test('the Python example queries a local node', { tags: 'python' }, async () => {
  const { dir, token } = await prepare();
  const args = [example('ask.py'), join(dir, 'nodes/validator-1'), token];
  expect(outputOf('python3', args, dir)).toMatch(answers);
});

test('the Go example queries a local node', { tags: 'go' }, async () => {
  const buildDir = compile('ask.go');
  const { dir, token } = await prepare();
  expect(outputOf('./ask', [join(dir, 'nodes/validator-1'), token], buildDir)).toMatch(answers);
});

test('the Go example queries the cluster over NATS', { tags: ['go', 'go-nats'] }, async () => {
  const buildDir = compile('ask-nats.go');
  const { dir, nats, token } = await prepare();
  copyFileSync(join(dir, 'keys/viewer.nk'), join(buildDir, 'viewer.nk'));
  const { cluster } = JSON.parse(readFileSync(join(dir, 'isochron.json'), 'utf8'));
  expect(outputOf('./ask', [nats, cluster, 'viewer.nk', token], buildDir)).toMatch(answers);
});

test('the Go example calls a discoverable keyed actor', { tags: ['go', 'go-nats'] }, async () => {
  const buildDir = compile('keyed-nats.go');
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const nats = { servers: server.url };
  const children = [
    keyed(counter, { project: (view) => view, subject: 'demo.counter', hungAfterMs: Number.POSITIVE_INFINITY }),
  ];
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
  const system = await createSystem({ tree, namespace: '', nats, attributeErrors: false });
  onTestFinished(async () => void (await system.stop()));
  const { stdout } = await promisify(execFile)('./ask', [server.url], { cwd: buildDir });
  expect(stdout).toBe('send: handled\nsend: handled\nchanged: 2\nget: 2\nreset: NOT_OPERABLE\n');
  const client = await connect(nats);
  const info = await client.request('$SRV.INFO.isochron', '', { timeout: 30_000 }).finally(() => client.close());
  const subjects = info.json<{ endpoints: { subject: string }[] }>().endpoints.map(({ subject }) => subject);
  expect(subjects).toEqual(expect.arrayContaining(['demo.counter.send', 'demo.counter.get']));
});
