/**
 * Upgrades a pool from release 0.10, which has no lanes, and rolls it back. That release must run the jobs of lanes, and
 * must leave their pauses and limits stored.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { forkService } from '../support/durable/journalServices.ts';
import { buildRelease } from '../support/release.ts';
import { root as current } from '../support/repository.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { until } from '../support/until.ts';

const script = new URL('../support/durable/laneService.mjs', import.meta.url);
const withHistory = { tags: 'git-history' };
const limits = { concurrency: 3, rateLimit: { max: 100, perMs: 1_000 } };
const refusal = { error: expect.stringContaining('which has no lanes') };

type Service = Awaited<ReturnType<typeof forkService>>;
interface Job {
  readonly id: string;
  readonly lane?: string;
  readonly priority?: number;
  readonly delayMs?: number;
  readonly workMs?: number;
}

const createApplication = (storage: NodeJS.ProcessEnv) => {
  const journal = join(temporaryDirectory(), 'journal');
  writeFileSync(journal, '');
  const readRuns = (): { id: string; service: string }[] =>
    readFileSync(journal, 'utf8')
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line));
  return {
    released: join(buildRelease('8c5221d4d'), '../../..'),
    readRuns,
    readIds: () => readRuns().map(({ id }) => id),
    start: (root: string, name: string, role = 'worker') =>
      forkService(script, root, name, { ...storage, SERVICE_JOURNAL: journal, SERVICE_ROLE: role }),
  };
};

const submitAll = async (service: Service, jobs: readonly Job[]): Promise<void> => {
  for (const job of jobs) expect(await service.call('submit', job)).toBe('stored');
};
const stop = async ({ child, exited }: Service): Promise<void> => {
  child.kill('SIGTERM');
  expect(await exited).toEqual([0, null]);
};
const expectNoBacklog = (service: Service) => expect.poll(() => service.call('listUnfinished')).toEqual([]);
const numbered = (name: string, count: number, options: Omit<Job, 'id'> = {}): Job[] =>
  Array.from({ length: count }, (_, number) => ({ id: `${name} ${number}`, ...options }));
const idsOf = (jobs: readonly Job[]) => jobs.map(({ id }) => id);

test(
  'a rolling deployment and a rollback run each job once, and keep the settings of a lane',
  withHistory,
  async () => {
    const server = await startJetStream(temporaryDirectory());
    onTestFinished(() => server.down());
    const { released, start, readRuns, readIds } = createApplication({ SERVICE_SERVERS: server.url });
    const workers = [await start(released, 'old-1'), await start(released, 'old-2')];
    // The client owns no shard, so it can use lanes whichever version owns them.
    const client = await start(current, 'client', 'client');
    const submitted: Job[] = [];
    const submit = (service: Service, jobs: readonly Job[]) => {
      submitted.push(...jobs);
      return submitAll(service, jobs);
    };
    /** Each lane gets more work than it finishes before a process stops, so the handovers move a backlog. */
    const runLoad = () => {
      const name = `load ${submitted.length}`;
      const optionsByLane = [{}, {}, {}, { priority: 5 }, { priority: 9 }, { delayMs: 300 }];
      return Promise.all([
        submit(workers.at(-1) as Service, numbered(name, 10, { workMs: 50 })),
        ...optionsByLane.map((options, index) =>
          submit(client, numbered(`${name} of ${index}`, 6, { ...options, lane: `tenant ${index}`, workMs: 100 })),
        ),
      ]);
    };
    const replaceWorkers = async (root: string, name: string): Promise<void> => {
      for (const number of [1, 2]) {
        await runLoad();
        workers.push(await start(root, `${name}-${number}`));
        await runLoad();
        await Promise.all([runLoad(), stop(workers.shift() as Service)]);
      }
    };
    const statusOf = (lane: string) => client.call('lane', lane, 'status');

    await runLoad();
    for (const command of [['pause'], ['setLimits', limits], ['status'], ['cancelAll']])
      expect(await client.call('lane', 'tenant 0', ...command), `${command[0]}`).toEqual(refusal);

    await replaceWorkers(current, 'new');
    await expect
      .poll(() => statusOf('tenant 0'))
      .toEqual({ waiting: 0, running: 0, isPaused: false, limits: { concurrency: 1 } });
    expect(await client.call('lane', 'held', 'setLimits', limits)).toBe('confirmed');
    expect(await client.call('lane', 'held', 'pause')).toBe('confirmed');
    const held = numbered('held', 5, { lane: 'held' });
    await submit(client, held);
    expect(await statusOf('held')).toEqual({ waiting: 5, running: 0, isPaused: true, limits });

    // Release 0.10 ignores the pause.
    await replaceWorkers(released, 'back');
    await expectNoBacklog(client);
    const heldRuns = readRuns().filter(({ id }) => idsOf(held).includes(id));
    expect(heldRuns.map(({ service }) => service.split('-')[0])).toEqual(Array(5).fill('back'));
    expect(await client.call('lane', 'held', 'resume')).toEqual(refusal);

    await replaceWorkers(current, 'again');
    await submit(client, [{ id: 'last', lane: 'held' }]);
    await expect.poll(() => client.call('listUnfinished')).toHaveLength(1);
    expect(await statusOf('held')).toEqual({ waiting: 1, running: 0, isPaused: true, limits });
    expect(await client.call('lane', 'held', 'resume')).toBe('confirmed');
    await expectNoBacklog(client);
    expect(readIds().toSorted()).toEqual(idsOf(submitted).toSorted());
  },
);

test('the waiting jobs of a SQLite file from 0.10 keep their order, ahead of new jobs', withHistory, async () => {
  const { released, start, readIds } = createApplication({ SERVICE_STORE: join(temporaryDirectory(), 'app.db') });
  const [oldJobs, newJobs] = [numbered('old', 30).reverse(), numbered('new', 10)];
  const old = await start(released, 'app');
  await submitAll(old, oldJobs);
  await stop(old);

  const upgraded = await start(current, 'app');
  await submitAll(upgraded, [...newJobs, { id: 'urgent', priority: 1 }]);
  await upgraded.call('release');
  await expectNoBacklog(upgraded);
  // One job already has the worker, and one is loaded ahead.
  expect(readIds()).toEqual(idsOf([...oldJobs, ...newJobs]).toSpliced(2, 0, 'urgent'));
});

test('0.10 runs the waiting jobs of a SQLite file with lanes in order, and keeps a pause', withHistory, async () => {
  const { released, start, readIds } = createApplication({ SERVICE_STORE: join(temporaryDirectory(), 'app.db') });
  const waiting = [
    ...numbered('plain', 10),
    ...numbered('a', 10, { lane: 'a' }),
    ...numbered('held', 10, { lane: 'held' }),
  ];
  const urgent = { id: 'urgent', lane: 'a', priority: 9 };
  const laterJobs = numbered('later', 5);
  const first = await start(current, 'app');
  expect(await first.call('lane', 'held', 'setLimits', limits)).toBe('confirmed');
  expect(await first.call('lane', 'held', 'pause')).toBe('confirmed');
  await submitAll(first, [...waiting, urgent]);
  await stop(first);

  const old = await start(released, 'app');
  await submitAll(old, laterJobs);
  await old.call('release');
  await until('the end of all jobs', () => readIds().length >= waiting.length + 1 + laterJobs.length || undefined);
  await stop(old);
  expect(readIds()).toEqual(idsOf([urgent, ...waiting, ...laterJobs]));

  const upgraded = await start(current, 'app');
  expect(await upgraded.call('lane', 'held', 'status')).toEqual({ waiting: 0, running: 0, isPaused: true, limits });
  expect(await upgraded.call('listUnfinished')).toEqual([]);
});
