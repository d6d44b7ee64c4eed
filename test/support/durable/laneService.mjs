/**
 * One process with a pool of durable jobs, on the version of Isochron in a given folder. Each job appends its id to a
 * journal. The parent calls `methods` over IPC. Only those that name a lane need a version with lanes.
 */
import { once } from 'node:events';
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

const { SERVICE_ROOT: root, SERVICE_NAME: name, SERVICE_JOURNAL: journal, SERVICE_ROLE: role } = process.env;
const { SERVICE_SERVERS: servers, SERVICE_STORE: store } = process.env;
const { createSystem, defineJob, jobs } = await import(pathToFileURL(`${root}/dist/index.js`));

const isReleased = process.env.SERVICE_IS_RELEASED === 'true';
/** On SQLite, jobs wait for the method `release`, so that a test can build a backlog. */
let release;
const released = new Promise((resolve) => {
  release = resolve;
});
if (store === undefined) release();

const hook = defineJob({
  name: 'hook',
  run: async ({ id, workMs = 0 }, signal) => {
    await Promise.race([released, once(signal, 'abort')]);
    signal.throwIfAborted();
    appendFileSync(journal, `${JSON.stringify({ id, service: name })}\n`);
    await sleep(workMs);
  },
});
const options = {
  keepMs: 3_600_000,
  isolation: 'inline',
  runsHere: role !== 'client',
  // On NATS, a graceful stop must never run out of time. On SQLite, it interrupts the job that is waiting.
  ...(store === undefined ? { workers: 4, shutdown: 300_000 } : { workers: 1, shutdown: 1_000 }),
  ...(!isReleased && { lanes: { concurrency: 1 } }),
};
const storage = store === undefined ? { nats: { servers }, namespace: 'hooks' } : { store };
const system = await createSystem({ name, children: [jobs(hook, options)], staysUp: true, ...storage });
const pool = system.pool(hook);

const methods = {
  submit: async ({ id, lane, workMs, ...options }) => {
    await (lane === undefined ? pool : pool.lane(lane)).submit({ id, workMs }, { id, ...options });
    return 'stored';
  },
  lane: async (lane, method, ...args) => (await pool.lane(lane)[method](...args)) ?? 'confirmed',
  listUnfinished: async () => (await system.keys(hook, { state: 'working' })).actors.map(({ key }) => key),
  release,
};
process.on('message', async ({ call, method, args }) => {
  const result = await (async () => methods[method](...args))().catch((error) => ({ error: String(error) }));
  process.send({ call, result });
});
process.once('SIGTERM', () => system.stop().then(() => process.exit()));
process.send('ready');
