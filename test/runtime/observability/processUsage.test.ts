/** Tests the measurement of memory and CPU use. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, test, vi } from 'vitest';
import type { TreeNode } from '../../../index.ts';
import { parsePsOutput, UsageMeter } from '../../../runtime/observability/processUsage.ts';
import { treeNode } from '../../support/web/trees.ts';

const processNode = (pid: number, children: readonly TreeNode[] = []): TreeNode =>
  treeNode(`process-${pid}`, { isolation: 'process', pid, children });

test('CPU use is the average since a recent request, and only processes are measured', async () => {
  let nowMs = 0;
  let cpuMs = 5_000;
  const read = vi.fn(async (pids: readonly number[]) => new Map(pids.map((pid) => [pid, { memoryBytes: pid, cpuMs }])));
  const meter = new UsageMeter({ elapsed: () => nowMs }, read);
  const tree = processNode(7, [treeNode('thread', { isolation: 'thread', pid: 7 }), processNode(8)]);
  const percentAfter = async (elapsedMs: number, usedMs: number) => {
    nowMs += elapsedMs;
    cpuMs += usedMs;
    return (await meter.addUsage(tree)).usage?.cpuPercent;
  };
  expect(read).not.toHaveBeenCalled();
  const { usage, children } = await meter.addUsage(tree);
  expect([usage, ...children.map((child) => child.usage)]).toEqual([
    { memoryBytes: 7, cpuMs },
    undefined,
    { memoryBytes: 8, cpuMs },
  ]);
  expect(await percentAfter(1_000, 250)).toBe(25);
  // A second viewer's request follows too closely for a measurement of its own.
  expect(await percentAfter(10, 10)).toBe(25);
  expect(await percentAfter(990, 1_490)).toBe(150);
  expect(await percentAfter(3_600_000, 100)).toBeUndefined();
});

test('the output of ps is read in the formats of macOS and Linux', () => {
  expect([...parsePsOutput('  11  2000   1:02.50\n12 1 2-03:00:01\n')]).toEqual([
    [11, { memoryBytes: 2_048_000, cpuMs: 62_500 }],
    [12, { memoryBytes: 1_024, cpuMs: (51 * 3_600 + 1) * 1_000 }],
  ]);
});

test('another process is measured as it measures itself, until it exits', { tags: 'slow' }, async () => {
  const script = `const held = Buffer.alloc(100e6, 1);
    while (process.cpuUsage().user < 200_000);
    console.log(process.memoryUsage.rss());
    process.stdin.resume().on('end', () => held);`;
  const child = spawn(process.execPath, ['-e', script]);
  const [output] = await once(child.stdout, 'data');
  const meter = new UsageMeter({ elapsed: () => 0 });
  const tree = processNode(process.pid, [processNode(child.pid ?? 0)]);
  const { usage, children } = await meter.addUsage(tree);
  expect(usage?.memoryBytes).toBeGreaterThan(10e6);
  expect((children[0]?.usage?.memoryBytes ?? 0) / Number(String(output))).toBeCloseTo(1, 0);
  expect(children[0]?.usage?.cpuMs).toBeGreaterThanOrEqual(190);
  child.stdin.end();
  await once(child, 'exit');
  expect((await meter.addUsage(tree)).children[0]?.usage).toBeUndefined();
});
