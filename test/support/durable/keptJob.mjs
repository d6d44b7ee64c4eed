/** A process with a pool of durable jobs, which reports each step: `node keptJob.mjs <name> <nats url>`. */
import { setTimeout as pause } from 'node:timers/promises';
import { createSystem, defineJob, defineSupervisor, jobs } from '../../../dist/index.js';

const [name, servers] = process.argv.slice(2);
const build = defineJob({
  name: 'build',
  run: async ({ steps }, signal) => {
    for (let step = 1; step <= steps; step++) {
      await pause(200, undefined, { signal });
      process.send({ name, step });
    }
    return `built by ${name}`;
  },
});
const children = [jobs(build, { workers: 1, isolation: 'inline', keepMs: 60_000 })];
const tree = defineSupervisor({ name: 'yard', strategy: 'one_for_one', children });
const system = await createSystem({ tree, name, namespace: '', nats: { servers, whenAway: 'wait' }, staysUp: true });
process.on('message', (input) => {
  system
    .pool(build)
    .run(input, { id: 'house 1' })
    .then((result) => process.send({ result }));
});
process.send('up');
