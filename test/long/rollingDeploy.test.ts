/** Replaces three instances one by one under 200 requests a second. This test is the load balancer, and never retries. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { deferred } from '../../timing/promises.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { until } from '../support/until.ts';

const requestsPerMs = 0.2;
/** A machine that falls this far behind does not catch up, so the test fails instead of overloading it for minutes. */
const openRequestsMax = 3_000;
const service = new URL('../support/durable/paymentService.mjs', import.meta.url);

interface Instance {
  readonly child: ChildProcess;
  readonly port: number;
  /** For each open request, a promise that resolves when the instance has begun to handle it. */
  readonly arriving: Set<Promise<void>>;
}

/** Resolves with the response text. The server sends `100 Continue` just before it calls its handler. */
const pay = ({ port, arriving }: Instance, key: number): Promise<string> =>
  new Promise<string>((resolve, reject) => {
    const arrived = deferred<void>();
    arriving.add(arrived.promise);
    void arrived.promise.then(() => arriving.delete(arrived.promise));
    const options = { host: '127.0.0.1', port, method: 'POST', path: `/${key}`, agent: false };
    request({ ...options, headers: { expect: '100-continue' } }, (response) => text(response).then(resolve, reject))
      .on('continue', arrived.resolve)
      .on('close', arrived.resolve)
      .on('error', reject)
      .end();
  }).catch(String);

test('a rolling deploy of three instances fails no request and interrupts no task', async () => {
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const start = async (name: string): Promise<Instance> => {
    const child = fork(service, [name, server.url], { execArgv: [] });
    onTestFinished(() => void child.kill('SIGKILL'));
    const [port] = await once(child, 'message');
    return { child, port, arriving: new Set() };
  };
  const instances = [await start('old-1'), await start('old-2'), await start('old-3')];
  expect(await Promise.all(instances.map((instance, index) => pay(instance, -1 - index)))).toEqual(
    Array(3).fill('paid'),
  );

  const responses: Promise<string>[] = [];
  const latencies: number[] = [];
  const beganMs = performance.now();
  let isOverloaded = false;
  const load = setInterval(() => {
    isOverloaded ||= responses.length - latencies.length > openRequestsMax;
    while (!isOverloaded && responses.length < (performance.now() - beganMs) * requestsPerMs) {
      const [key, sentMs] = [responses.length, performance.now()];
      const response = pay(instances[key % instances.length] as Instance, key);
      responses.push(response.finally(() => latencies.push(performance.now() - sentMs)));
    }
  }, 5);
  onTestFinished(() => clearInterval(load));
  const afterRequests = async (count: number): Promise<void> => {
    const total = responses.length + count;
    await until(`${count} more requests`, () => isOverloaded || responses.length >= total || undefined);
    expect(isOverloaded, `more than ${openRequestsMax} requests were open; is the machine busy?`).toBe(false);
  };

  await afterRequests(600);
  for (const name of ['new-1', 'new-2', 'new-3']) {
    instances.push(await start(name));
    await afterRequests(200);
    const { child, arriving } = instances.shift() as Instance;
    await Promise.all(arriving);
    child.kill('SIGTERM');
    expect(await once(child, 'exit')).toEqual([0, null]);
    await afterRequests(400);
  }
  clearInterval(load);

  const counts: Record<string, number> = {};
  for (const result of await Promise.all(responses)) counts[result] = (counts[result] ?? 0) + 1;
  const sorted = latencies.map(Math.round).sort((a, b) => a - b);
  process.stdout.write(
    `${JSON.stringify(counts)}; median ${sorted[sorted.length >> 1]} ms, longest ${sorted.at(-1)} ms\n`,
  );
  expect(counts).toEqual({ paid: responses.length });
});

test('twenty rolling deployments under load repeat no job and fail no workflow', async () => {
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const journal = join(temporaryDirectory(), 'journal');
  const start = async (role: string): Promise<ChildProcess> => {
    const child = fork(new URL('shippingService.mjs', service), [role, server.url, journal], { execArgv: [] });
    onTestFinished(() => void child.kill('SIGKILL'));
    await once(child, 'message');
    return child;
  };
  const workers = [await start('worker'), await start('worker')];
  const web = await start('web');
  for (let replacements = 0; replacements < 20 * 2; replacements++) {
    workers.push(await start('worker'));
    // The old process stops at different stages of the handover to the new one.
    await sleep(300 * (replacements % 4));
    const oldWorker = workers.shift() as ChildProcess;
    oldWorker.kill('SIGTERM');
    expect(await once(oldWorker, 'exit')).toEqual([0, null]);
  }
  const countOrders = async (): Promise<Record<'placed' | 'active' | 'shipped', number>> => {
    web.send('count');
    return (await once(web, 'message'))[0];
  };
  await expect.poll(countOrders, { interval: 1_000, timeout: 120_000 }).toMatchObject({ active: 0 });
  const { placed, shipped } = await countOrders();
  const effects = readFileSync(journal, 'utf8').trim().split('\n');
  process.stdout.write(`${shipped} of ${placed} orders were shipped, with ${effects.length} side effects\n`);
  expect([shipped, effects.length, new Set(effects).size]).toEqual([placed, 2 * placed, 2 * placed]);
});
