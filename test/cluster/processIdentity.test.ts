/** Tests that a recorded PID is trusted only while it still belongs to the recorded process. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it, onTestFinished } from 'vitest';
import { findRecordedProcess, readIdentityFromPs, readProcessStart } from '../../cluster/processIdentity.ts';

const start = async (...args: readonly string[]) => {
  const child = spawn(process.execPath, ['-e', 'console.log(); process.stdin.resume()', ...args]);
  onTestFinished(() => void child.kill());
  // The command line may be empty until the process is running.
  await once(child.stdout, 'data');
  return { child, pid: child.pid ?? 0 };
};

it('a record matches its own process until that exits, and no other process with its id', async () => {
  const { child, pid } = await start('isochron', 'up');
  const processStart = readProcessStart(pid);
  expect(findRecordedProcess({ pid, processStart })).toBe('found');
  expect(findRecordedProcess({ pid, processStart: `${processStart}0` })).toBe('absent');
  child.kill();
  await once(child, 'exit');
  expect(findRecordedProcess({ pid, processStart })).toBe('absent');
});

it.each([
  [['/usr/bin/isochron', 'up', 'lab'], 'found'],
  [['dist/cli/main.js', 'up'], 'found'],
  [['compose', 'up'], 'absent'],
  [['/usr/bin/isochron', 'node'], 'absent'],
])('a record of an earlier release is checked against the command line %j', async (args, expected) => {
  expect(findRecordedProcess({ pid: (await start(...args)).pid })).toBe(expected);
});

it('ps identifies a process where there is no /proc', { tags: 'ps' }, async () => {
  const { pid } = await start('up');
  expect(readIdentityFromPs(pid)).toEqual({
    start: expect.stringMatching(/^\w{3} \w{3} \d+ \d\d:\d\d:\d\d \d{4}$/),
    args: expect.arrayContaining([process.execPath, 'up']),
  });
});
