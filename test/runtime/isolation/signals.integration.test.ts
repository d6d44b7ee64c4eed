/** A process manager may signal every process of a service, but only the host decides when its workers end. */
// @module-tag slow
import { expect, test } from 'vitest';
import { createProject, runNode } from '../../support/runtime/project.ts';

test('a job in a worker process survives SIGTERM and SIGINT', async () => {
  const project = createProject({
    'job.mjs': `import { once } from 'node:events';
      import { defineJob } from 'isochron/actor';
      // The second signal shows that the first has arrived.
      const run = async (signal) => {
        const heard = once(process, 'SIGUSR2');
        process.kill(process.pid, signal);
        process.kill(process.pid, 'SIGUSR2');
        await heard;
        return 'survived';
      };
      export const job = defineJob({ name: 'job', module: import.meta.url, run });`,
    'main.mjs': `import { createSystem, jobs } from 'isochron';
      import { job } from './job.mjs';
      const system = await createSystem({ children: [jobs(job, { isolation: 'process', workers: 1, hungAfterMs: 120_000 })] });
      for (const signal of ['SIGTERM', 'SIGINT']) console.log(await system.pool(job).run(signal).catch((error) => error.code));
      await system.stop();`,
  });
  expect(await runNode(project, 'main.mjs')).toBe('survived\nsurvived\n');
});
