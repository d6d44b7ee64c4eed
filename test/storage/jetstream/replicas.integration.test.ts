/** The replica count comes from the server or from an option, and no process lowers it. */
// @module-tag slow
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from 'nats';
import { expect, onTestFinished, test } from 'vitest';
import { createMachine } from 'xstate';
import type { CheckResult } from '../../../cli/doctor/checkResult.ts';
import {
  type ChildDefinition,
  type CreateSystemOptions,
  createSystem,
  defineActor,
  defineSupervisor,
  keyed,
  singleton,
} from '../../../index.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { ignoreMissing } from '../../../storage/jetstream/jetStream.ts';
import { Provisioner } from '../../../storage/jetstream/provisioning.ts';
import { createCli } from '../../support/cli.ts';
import { testWorld } from '../../support/runtime/runtime.ts';
import {
  type PlainServer,
  startConfigured,
  startJetStream,
  startRouted,
} from '../../support/servers/jetStreamServer.ts';
import { reservePort } from '../../support/servers/ports.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

const billing = defineActor({ name: 'billing', machine: createMachine({ on: { bill: {} } }), durable: { version: 1 } });

/** Starts a process, waits until its actor has stored an event, and stops it. Returns its warnings about replicas. */
const runOnce = async (nats: NonNullable<CreateSystemOptions['nats']>, child: ChildDefinition, key?: string) => {
  const logs = testWorld();
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [child] });
  const system = await createSystem({ tree, nats, namespace: '', log: logs.world.log });
  try {
    expect(await system.actor(billing, key).send({ type: 'bill' })).toBe(true);
    await system.actor(billing, key).snapshot();
  } finally {
    await system.stop();
  }
  return logs.logged('under_replicated').map(({ fields }) => fields.replicas);
};

const managerOf = async (url: string) => {
  const connection = await connect({ servers: url });
  onTestFinished(() => connection.close());
  return jetstreamManager(connection, { checkAPI: false });
};

/** The distinct replica counts of all streams. */
const countsAt = async (url: string): Promise<number[]> => {
  const streams = await (await managerOf(url)).streams.list().next();
  return [...new Set(streams.map(({ config }) => config.num_replicas))];
};

/** Returns one check of `isochron doctor`. */
const checkOf = async (name: string, ...options: readonly string[]) => {
  const { stdout } = await createCli().call('doctor', '--json', ...options);
  return (JSON.parse(stdout) as { checks: CheckResult[] }).checks.find((check) => check.name === name);
};

const startPlain = async (config: string, jetStream?: string): Promise<PlainServer> => {
  const server = await startConfigured(temporaryDirectory(), config, jetStream);
  onTestFinished(() => server.down('SIGKILL'));
  return server;
};

const startCluster = async (): Promise<readonly [string, readonly PlainServer[]]> => {
  const servers = await startRouted(temporaryDirectory());
  onTestFinished(async () => void (await Promise.all(servers.map((server) => server.down('SIGKILL')))));
  const url = servers[0]?.url ?? '';
  const { streams } = await managerOf(url);
  await until('three JetStream peers', () => streams.add({ name: 'probe', num_replicas: 3 }));
  await streams.delete('probe');
  return [url, servers];
};

test('one URL of a cluster raises all streams to three replicas, and a lower option does not lower them', async () => {
  const [servers] = await startCluster();
  await runOnce({ servers, replicas: 1 }, singleton(billing));
  expect(await countsAt(servers)).toEqual([1]);
  expect(await checkOf('storage', '--nats', servers)).toMatchObject({
    status: 'warn',
    detail: expect.stringContaining('only 1 of 3 replicas'),
  });
  expect(await runOnce({ servers }, singleton(billing))).toEqual([]);
  expect(await countsAt(servers)).toEqual([3]);
  await runOnce({ servers, replicas: 1 }, singleton(billing, { capacity: 10 }));
  expect(await countsAt(servers)).toEqual([3]);
});

test('a running process raises a stream that it uses but did not create', async () => {
  const [url] = await startCluster();
  const connection = await connect({ servers: url });
  onTestFinished(() => connection.close());
  await (await managerOf(url)).streams.add({ name: 'letters', num_replicas: 1 });
  const clock = createVirtualClock();
  new Provisioner(connection, { replicas: 3 }, clock.clockOf()).track('letters');
  await until('three replicas', async () => {
    await clock.advance(15_000);
    return (await countsAt(url))[0] === 3 || undefined;
  });
});

test('doctor reads the fsync setting from the monitoring port', async () => {
  const port = await reservePort();
  const connection = await connect({ servers: (await startPlain('')).url });
  const isOld = connection.info?.version.startsWith('2.9.') === true;
  await connection.close();
  const { url } = await startPlain(`http: "127.0.0.1:${port}"`, isOld ? '' : 'sync_interval: always');
  const monitor = ['--monitor', `http://127.0.0.1:${port}`];
  expect((await checkOf('fsync', '--nats', url))?.detail).toMatch(isOld ? /^no;/ : /^unknown;/);
  expect((await checkOf('fsync', '--nats', url, ...monitor))?.detail).toMatch(isOld ? /^no;/ : /^yes,/);
});

test('a deletion that the server refuses is an error, and a missing message is not', async () => {
  const { streams } = await managerOf((await startPlain('')).url);
  await streams.add({ name: 'open' });
  await streams.add({ name: 'locked', deny_delete: true });
  expect(await streams.deleteMessage('open', 1).catch(ignoreMissing)).toBe(false);
  await expect(streams.deleteMessage('locked', 1).catch(ignoreMissing)).rejects.toThrow('not permitted');
});

test('keyed actors that know one URL of a cluster get three replicas', { tags: 'nats-2-10' }, async () => {
  const [servers] = await startCluster();
  expect(await runOnce({ servers }, keyed(billing, { historyMs: 3_600_000 }), 'A')).toEqual([]);
  expect(await countsAt(servers)).toEqual([3]);
});

test('a shared folder that knows one URL of a cluster gets three replicas', async () => {
  const [url] = await startCluster();
  const cli = createCli();
  mkdirSync(join(cli.root, 'files'));
  expect(
    (await cli.run('replicate', join(cli.root, 'files'), '--region', 'eu', '--share', 'docs', '--nats', url, '--once'))
      .code,
  ).toBe(0);
  expect(await countsAt(url)).toEqual([3]);
});

test('a cluster of two servers stores one replica and logs a warning', async () => {
  const servers = await startRouted(temporaryDirectory(), 2);
  onTestFinished(async () => void (await Promise.all(servers.map((server) => server.down('SIGKILL')))));
  const url = servers[0]?.url ?? '';
  const { streams } = await managerOf(url);
  await until('two JetStream peers', () => streams.add({ name: 'probe', num_replicas: 2 }));
  await streams.delete('probe');
  expect(await runOnce({ servers: url }, singleton(billing))).toEqual([1]);
  expect(await countsAt(url)).toEqual([1]);
});

test('three URLs of a single server store one replica, and an impossible count is refused', async () => {
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const servers = [server.url, server.url, server.url];
  await expect(runOnce({ servers, replicas: 3 }, singleton(billing))).rejects.toThrow(/replicas > 1 not supported/);
  await expect(runOnce({ servers, replicas: 0 }, singleton(billing))).rejects.toThrow(/replicas: expected a whole/);
  expect(await runOnce({ servers }, singleton(billing))).toEqual([]);
  expect(await countsAt(server.url)).toEqual([1]);
});
