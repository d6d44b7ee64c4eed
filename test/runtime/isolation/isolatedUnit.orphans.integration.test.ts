/** Tests isolated actors whose parent process is killed or frozen, and the parent's own watchdog. */
// @module-tag slow
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { freeze } from '../../support/faults/processes.ts';
import { asPid1 } from '../../support/runner/prerequisites.ts';
import { isAlive, start } from '../../support/runtime/isolated.ts';
import { until } from '../../support/until.ts';

const parentFile = fileURLToPath(new URL('../../support/runtime/isolatedParent.mjs', import.meta.url));

interface Parent {
  readonly child: ChildProcess;
  readonly lines: Readonly<Record<string, unknown>>[];
  stderr(): string;
  exit(): Promise<{ readonly code: number | null; readonly signal: string | null }>;
}

/** Starts a process that runs isolated actors and prints their pids. */
const startParent = (...args: readonly string[]): Parent => startWith([], ...args);

/** Like `startParent`, but through a wrapper command such as `unshare`. */
const startWith = (through: readonly string[], ...args: readonly string[]): Parent => {
  const [program = '', ...rest] = [...through, process.execPath, parentFile, ...args];
  const child = spawn(program, rest, { stdio: ['ignore', 'pipe', 'pipe'] });
  const lines: Record<string, unknown>[] = [];
  let stderr = '';
  createInterface({ input: child.stdout }).on('line', (line) => lines.push(JSON.parse(line)));
  child.stderr.on('data', (part: Buffer) => {
    stderr += part.toString();
  });
  const exited = new Promise<{ code: number | null; signal: string | null }>((resolve) => {
    // The last output may arrive after the `exit` event.
    child.once('close', (code, signal) => resolve({ code, signal }));
  });
  return { child, lines, stderr: () => stderr, exit: () => exited };
};

const pidsOf = ({ lines }: Parent): Promise<readonly number[]> =>
  until(
    'the numbers of its processes',
    () => lines.find(({ pids }) => pids !== undefined)?.pids as number[] | undefined,
  );

describe('a parent that is killed with SIGKILL', () => {
  test.each([
    ['idle actors, one of which has started a process', 'idle'],
    ['actors that hang at that moment', 'hang'],
  ])('leaves no orphans with %s', async (_, how) => {
    const parent = startParent(how);
    const pids = await pidsOf(parent);
    expect(pids.length).toBeGreaterThan(1);
    expect(pids.filter(isAlive)).toEqual(pids);
    parent.child.kill('SIGKILL');
    await parent.exit();
    await until('the end of them all', () => pids.every((pid) => !isAlive(pid)) || undefined);
  });
});

describe('a frozen process', () => {
  /** This exceeds the hang timeout of the parent's actors. */
  const hungAfterMs = 2_500;

  /** Starts a monitored actor. The returned function freezes it, and resolves when it has been killed as hung. */
  const startAnother = async () => {
    const run = start('process', { hungAfterMs });
    await run.up();
    // The log line names the blocking actor, which shows that the watchdog is running.
    expect(await run.busy()).toMatchObject({ fields: { actor: 'node-1/doer' } });
    return async (): Promise<void> => {
      freeze(run.unit.view().pid);
      expect(await run.exited()).toEqual({ type: 'hung' });
      const { fields } = await run.logged('unit_hung');
      expect(Number(fields.heldMs)).toBeGreaterThanOrEqual(hungAfterMs);
    };
  };

  test('is killed as hung, unless its parent was frozen too, as when a laptop is suspended', async () => {
    const parent = startParent('freeze');
    const [pids, freezeOne, freezeAnother] = await Promise.all([pidsOf(parent), startAnother(), startAnother()]);
    const all = [parent.child.pid ?? 0, ...pids];
    onTestFinished(() => all.filter(isAlive).forEach((pid) => void process.kill(pid, 'SIGKILL')));
    const unfreeze = freeze(...all);
    await freezeOne();
    unfreeze();
    await freezeAnother();
    expect(parent.lines.filter(({ exited }) => exited !== undefined)).toEqual([]);
    expect(pids.filter(isAlive)).toEqual(pids);
    parent.child.kill('SIGKILL');
    await parent.exit();
    await until('the end of them all', () => pids.every((pid) => !isAlive(pid)) || undefined);
  });
});

describe('a process with a watchdog', () => {
  test('reports the blocking actor, state and event and is killed when it hangs', async () => {
    const parent = startParent('watchdog');
    expect(await parent.exit()).toEqual({ code: null, signal: 'SIGKILL' });
    const line = JSON.parse(parent.stderr().trim().split('\n').at(-1) ?? '');
    expect(line).toMatchObject({
      level: 'error',
      node: 'node-1',
      action: 'loop_hung',
      actor: 'node-1/doer',
      state: 'idle',
      event: 'do',
    });
    expect(line.heldMs).toBeGreaterThanOrEqual(1_000);
  });

  test('is also terminated as PID 1 of a container, which ignores SIGKILL', { tags: 'pid-namespaces' }, async () => {
    const parent = startWith(['unshare', ...asPid1], 'watchdog');
    expect(await parent.exit()).toEqual({ code: null, signal: 'SIGTRAP' });
    expect(parent.stderr().match(/loop_hung/g)).toHaveLength(1);
  });

  test('exits normally after it has stopped the watchdog', async () => {
    const parent = startParent('stopped');
    expect(await parent.exit()).toEqual({ code: 0, signal: null });
    expect(parent.lines.at(-1)).toMatchObject({
      lag: { p50: expect.any(Number), p99: expect.any(Number), max: expect.any(Number) },
    });
  });
});
