/** BullMQ, with its queue and worker in one process. Redis syncs its append-only file before every reply. */
import { spawnSync } from 'node:child_process';
import { type EventEmitter, once } from 'node:events';
import { connect } from 'node:net';
import { loadComparisonPackage, pickPorts, retry, startProcess, whyPackageUnavailable } from '../testbed.ts';
import { jobConcurrency, jobRetentionMs, type OpenQueue } from '../workloads.ts';

interface Client extends EventEmitter {
  waitUntilReady(): Promise<unknown>;
}

interface Job {
  readonly data: { readonly input: number };
  waitUntilFinished(events: Client, timeoutMs: number): Promise<unknown>;
}

interface BullMq {
  Queue: new (
    name: string,
    options: object,
  ) => Client & { add(name: string, data: Job['data'], options: object): Promise<Job> };
  QueueEvents: new (name: string, options: object) => Client;
  Worker: new (name: string, run: (job: Job) => Promise<number>, options: object) => Client;
}

const jobTimeoutMs = 60_000;

export const whyBullMqUnavailable = (): string | undefined =>
  whyPackageUnavailable('bullmq') ??
  (spawnSync('redis-server', ['--version']).status === 0 ? undefined : 'redis-server is not on the PATH');

export const bullMqQueue =
  (directory: string, retentionMs = jobRetentionMs, start = startProcess): OpenQueue =>
  async (work) => {
    const { Queue, QueueEvents, Worker } = loadComparisonPackage<BullMq>('bullmq');
    const [port = 0] = await pickPorts(1);
    const durability = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];
    start(directory, 'redis-server', ['--bind', '127.0.0.1', '--port', String(port), ...durability]);
    await retry('Redis to start', () => {
      const probe = connect(port, '127.0.0.1');
      return once(probe, 'connect').finally(() => probe.destroy());
    });
    const connection = { host: '127.0.0.1', port };
    const queue = new Queue('echo', { connection });
    const events = new QueueEvents('echo', { connection });
    const worker = new Worker('echo', async ({ data }) => work(data.input), {
      connection,
      concurrency: jobConcurrency,
    });
    // The listener limit is lifted, because every caller that waits for a job adds listeners.
    for (const client of [queue, events, worker]) await client.setMaxListeners(0).waitUntilReady();
    return async (jobId, input) => {
      const job = await queue.add('echo', { input }, { jobId, removeOnComplete: { age: retentionMs / 1_000 } });
      return job.waitUntilFinished(events, jobTimeoutMs);
    };
  };
