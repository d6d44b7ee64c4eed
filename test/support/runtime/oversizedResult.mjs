/** Runs a durable job with an oversized result and then another job, and prints both outcomes. */
import { createSystem, jobs, keyed } from '../../../dist/index.js';
import { counter } from './callingJobs.mjs';
import { quote } from './moneyCarriers.mjs';

const children = [keyed(counter), jobs(quote, { isolation: process.argv[2], workers: 1, keepMs: 600_000 })];
const system = await createSystem({ children, store: ':memory:' });
const pool = system.pool(quote);
const refusal = await pool.run({ use: 'result', kind: 'repeated' }, { id: 'a' }).catch((error) => error.message);
const next = await pool.run({ use: 'request', kind: 'instance' }, { id: 'b' });
process.stdout.write(`${refusal} ${next}\n`);
await system.stop();
