/** An application that relied on the defaults of 0.10 is upgraded by doing only what this version's errors say. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { buildRelease } from '../support/release.ts';
import { root as current } from '../support/repository.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const program = join(current, 'test/support/durable/defaultsProgram.mjs');
/** Long enough for 0.10 to store everything and stop before a timer is due. */
const timerMs = 30_000;

interface Settings {
  readonly root: string;
  readonly service: string;
  readonly hasSingleton: boolean;
  readonly dueMs: number;
  readonly systemOptions: object;
  readonly restore?: object;
}

const run = async (step: string, settings: Settings): Promise<unknown> => {
  const { stdout } = await promisify(execFile)(process.execPath, [program, step, JSON.stringify(settings)]);
  return JSON.parse(stdout.trim().split('\n').at(-1) ?? '');
};

/** Adds the option that an error asks for. */
const follow = (settings: Settings, error: string): Settings => {
  if (settings.restore === undefined && error.includes('idempotent: []'))
    return { ...settings, restore: { idempotent: [] } };
  const [, namespace] = /namespace: '([\w-]*)'/.exec(error) ?? [];
  if (namespace === undefined || 'namespace' in settings.systemOptions) throw new Error(error);
  return { ...settings, systemOptions: { ...settings.systemOptions, namespace } };
};

const upgrade = (settings: Settings): Promise<unknown> =>
  run('read', settings).catch(({ stderr }) => upgrade(follow(settings, stderr)));

test.each(['SQLite', 'NATS'])(
  'two services on %s keep every actor, timer, job and request id',
  { tags: 'git-history' },
  async (storage) => {
    const released = join(buildRelease('8c5221d4d'), '../../..');
    const server = storage === 'NATS' ? await startJetStream(temporaryDirectory()) : undefined;
    onTestFinished(() => server?.down());
    const dueMs = Date.now() + timerMs;
    const services = ['bank', 'loyalty'].map((service) => ({
      root: released,
      service,
      hasSingleton: service === 'loyalty',
      dueMs,
      systemOptions: {
        name: `${service}-old`,
        store: join(temporaryDirectory(), 'app.db'),
        ...(server && { nats: { servers: server.url } }),
      },
    }));
    for (const settings of services) await run('fill', settings);

    for (const { service, hasSingleton, systemOptions } of services) {
      const renamed = { ...systemOptions, name: `${service}-new` };
      expect(await upgrade({ root: current, service, hasSingleton, dueMs, systemOptions: renamed })).toEqual({
        outcomes: ['handled', 'handled'],
        results: [`receipt of ${service}`, `reminder of ${service}`],
        notes: [['requested', service], [service], ...(hasSingleton ? [[service]] : [])],
        chargeCount: 0,
        ranJobs: ['reminder'],
      });
    }
  },
);
