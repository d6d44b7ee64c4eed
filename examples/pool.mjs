/**
 * A job pool with four threads, a bounded queue, retries for jobs whose worker died, and a status line.
 *
 *   node examples/pool.mjs [jobs]
 */
import { createSystem, jobs } from 'isochron';
import { hash } from './pool/hash.mjs';

const children = [jobs(hash, { workers: 4, queue: { capacity: 16, overflow: 'backpressure' } })];
const system = await createSystem({ children });
const pool = system.pool(hash);

const printStatus = () => {
  const { waiting, running, done, failed, retried, workers } = pool.status();
  const workerStates = workers.map(({ state, incarnation }) => `${state} #${incarnation}`).join(', ');
  process.stdout.write(
    `${waiting} queued, ${running} running, ${done} done, ${failed} failed, ${retried} retried | ${workerStates}\n`,
  );
};
const statusTimer = setInterval(printStatus, 500);

const results = [];
for (let id = 1; id <= Number(process.argv[2] ?? 200); id++) {
  await pool.room();
  results.push(pool.run({ text: `image ${id}`, rounds: 2_000, crashProbability: 0.02 }, { withinMs: 30_000 }));
}
const failures = (await Promise.allSettled(results)).filter(({ status }) => status === 'rejected');
clearInterval(statusTimer);
printStatus();
for (const { reason } of failures) process.stdout.write(`${reason.message}\n`);
await system.stop();
