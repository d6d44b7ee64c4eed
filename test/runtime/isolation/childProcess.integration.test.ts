/** Tests with real processes that an exit is reported once, together with the last output. */
import { type ChildProcess, spawn } from 'node:child_process';
import { expect, onTestFinished, test } from 'vitest';
import { type Clock, createClock, type ExitReason } from '../../../index.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { onProcessExit, processExitReason, sendSignal } from '../../../runtime/isolation/childProcess.ts';

const run = (program: string, ...args: readonly string[]): ChildProcess => {
  const child = spawn(program, args, { stdio: ['ignore', 'ignore', 'pipe'], detached: true });
  onTestFinished(() => void (child.pid !== undefined && sendSignal(-child.pid, 'SIGKILL')));
  return child;
};

const endOf = (child: ChildProcess, clock: Clock = createClock()): Promise<ExitReason> =>
  new Promise((resolve) => {
    let stderr = '';
    child.stderr?.on('data', (part: Buffer) => {
      stderr += part.toString();
    });
    onProcessExit(child, clock, (code, signal) => processExitReason(code, signal, stderr), resolve);
  });

test('all output is read before the exit is reported', async () => {
  const words = 'x'.repeat(1_000_000);
  const child = run(process.execPath, '-e', `process.stderr.write('x'.repeat(${words.length})); process.exitCode = 3`);
  expect(await endOf(child)).toEqual({ type: 'error', code: 'EXIT_3', message: words });
});

test('a grandchild that holds the pipe open delays the report by at most half a second', async () => {
  const clock = createVirtualClock();
  const child = run('/bin/sh', '-c', 'sleep 600 & exit 3');
  let reason: ExitReason | undefined;
  void endOf(child, clock).then((end) => {
    reason = end;
  });
  await new Promise((resolve) => child.once('exit', resolve));
  await clock.advance(499);
  expect(reason).toBeUndefined();
  await clock.advance(1);
  expect(reason).toEqual({ type: 'error', code: 'EXIT_3', message: 'ended with code 3' });
});

test('a spawn failure is reported as an exit with its cause', async () => {
  const end = await endOf(run('/nowhere/program'));
  expect(end).toEqual({ type: 'error', code: 'SPAWN', message: expect.stringContaining('ENOENT') });
});
