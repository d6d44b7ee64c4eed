/** Tests confirmations whose standard input is a real file or pipe. */

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { confirm } from '../../cli/confirm.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';
import { commandContext } from '../support/commandContext.ts';
import { temporaryDirectory } from '../support/temporary.ts';

/** Makes a new file or pipe the stdin of a command. */
const openStdin = (kind: 'file' | 'pipe') => {
  const path = join(temporaryDirectory(), 'input');
  if (kind === 'pipe') execFileSync('mkfifo', [path]);
  else writeFileSync(path, '');
  const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  onTestFinished(() => closeSync(fd));
  const { context, messages, stdin } = commandContext({ isTerminal: false });
  Object.assign(stdin, { fd });
  const clock = createVirtualClock();
  return {
    path,
    clock,
    messages,
    ask: () => confirm({ ...context, clock }, 'Revoke it?'),
    rest: () => readFileSync(fd, 'utf8'),
  };
};

describe.each(['file', 'pipe'] as const)('a %s', (kind) => {
  it.each([
    ['n\n', false, ''],
    [' No\r\n', false, ''],
    ['n', false, ''],
    ['y\nn\n', true, 'n\n'],
    ['', true, ''],
  ])('with %j gives %s and leaves %j', async (input, answer, left) => {
    const { ask, path, rest } = openStdin(kind);
    writeFileSync(path, input);
    expect([await ask(), rest()]).toEqual([answer, left]);
  });

  it("keeps the list of a script's loop, or warns where the system cannot", async () => {
    const { ask, messages, path, rest } = openStdin(kind);
    const list = 'node-2\nnode-3\n';
    writeFileSync(path, list);
    expect(await ask()).toBe(true);
    expect([rest(), messages.length]).toEqual(
      kind === 'file' || process.platform === 'linux' ? [list, 0] : ['node-3\n', 1],
    );
  });
});

it.each([
  ['stays silent confirms', '', true],
  ['says no after a moment declines', 'n\n', false],
])('an open pipe that %s', async (_, input, expected) => {
  const { ask, clock, path } = openStdin('pipe');
  const writer = openSync(path, 'w');
  const answer = ask();
  await clock.advance(200);
  writeSync(writer, input);
  await clock.advance(1_000);
  expect(await answer).toBe(expected);
  closeSync(writer);
});

const numberedLines = (length: number): string => Array.from({ length }, (_, index) => `${index}\n`).join('');

it('a long list in a pipe is left complete', { tags: 'procfs' }, async () => {
  const { ask, messages, path, rest } = openStdin('pipe');
  const list = numberedLines(10_000);
  writeFileSync(path, list);
  await ask();
  expect([rest(), messages]).toEqual([list, []]);
});

it('a full pipe loses exactly one line, with a warning', { tags: 'procfs' }, async () => {
  const { ask, messages, path, rest } = openStdin('pipe');
  const line = `${'x'.repeat(63)}\n`;
  const writer = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK);
  const capacity = writeSync(writer, line.repeat(20_000));
  closeSync(writer);
  await ask();
  expect([rest().length, messages.length]).toEqual([capacity - line.length, 1]);
});

it('a list keeps its order while another process is still writing it', { tags: ['slow', 'procfs'] }, async () => {
  const { ask, path, rest } = openStdin('pipe');
  writeFileSync(path, '0\n');
  const writer = spawn('sh', ['-c', 'for i in $(seq 4999); do echo $i >> "$0"; done', path], { stdio: 'ignore' });
  const exit = once(writer, 'exit');
  while (writer.exitCode === null) {
    await ask();
    await setImmediate();
  }
  await exit;
  expect(rest()).toBe(numberedLines(5_000));
});
