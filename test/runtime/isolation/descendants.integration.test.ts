/** Whatever an isolated job starts ends with it. */
// @module-tag slow
// @module-tag procfs
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { createSystem, type JobDefinition, jobs } from '../../../index.ts';
import { sendSignal } from '../../../runtime/isolation/childProcess.ts';
import { isAlive, isolations } from '../../support/runtime/isolated.ts';
import { createProject, runNode } from '../../support/runtime/project.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const module = new URL('../../support/runtime/commands.mjs', import.meta.url).href;
const { command, wayNames } = (await import(module)) as { command: JobDefinition<object>; wayNames: string[] };

const createPidFile = () => {
  const file = join(temporaryDirectory(), 'pids');
  const pids = () => (existsSync(file) ? (readFileSync(file, 'utf8').match(/\d+(?=\n)/g) ?? []).map(Number) : []);
  onTestFinished(() => {
    for (const pid of pids().filter(isAlive)) sendSignal(pid, 'SIGKILL');
  });
  return { file, pids };
};

describe.each(isolations)('in a %s', (isolation) => {
  test('each way of starting a command ends with its cancelled job, twice, and spares other jobs', async () => {
    const options = { isolation, workers: 1, hungAfterMs: 120_000, shutdown: 100 };
    const names = [...wayNames.keys(), 'other'].map(String);
    const system = await createSystem({ children: names.map((name) => jobs(command, { name, ...options })) });
    onTestFinished(async () => void (await system.stop()));
    const other = createPidFile();
    const otherJob = system.pool(command, 'other').run({ way: 'shell', file: other.file });
    await expect.poll(other.pids).toHaveLength(1);
    const cancelTwice = async (way: string, index: number): Promise<void> => {
      const { file, pids } = createPidFile();
      for (const count of [1, 2]) {
        const controller = new AbortController();
        const result = system.pool(command, String(index)).run({ way, file }, { signal: controller.signal });
        await expect.poll(pids, { message: way }).toHaveLength(count);
        controller.abort();
        await expect(result).rejects.toThrow('aborted');
        await expect.poll(() => pids().filter(isAlive), { message: way }).toEqual([]);
      }
    };
    await Promise.all(wayNames.map(cancelTwice));
    expect(other.pids().filter(isAlive)).toHaveLength(1);
    await Promise.all([system.stop(), expect(otherJob).rejects.toThrow()]);
    await expect.poll(() => other.pids().filter(isAlive)).toEqual([]);
  });
});

test("a thread's command ends when the application calls process.exit", async () => {
  const { file, pids } = createPidFile();
  const main = `import { existsSync, readFileSync } from 'node:fs';
    import { createSystem, jobs } from 'isochron';
    import { command } from ${JSON.stringify(module)};
    const file = ${JSON.stringify(file)};
    const system = await createSystem({ children: [jobs(command, { workers: 1, hungAfterMs: 120_000 })] });
    void system.pool(command).run({ way: 'shell', file });
    setInterval(() => existsSync(file) && readFileSync(file, 'utf8').endsWith('\\n') && process.exit(), 10);`;
  await runNode(createProject({ 'main.mjs': main }), 'main.mjs');
  expect(pids()).toHaveLength(1);
  await expect.poll(() => pids().filter(isAlive)).toEqual([]);
});
