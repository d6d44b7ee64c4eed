/** The memory limit of a process is the lowest one among its cgroup and the ancestors that it can see. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { readCgroupLimit } from '../../../../runtime/durable/keyed/cgroupLimit.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const version2 = '0::/shop.slice/web.service\n';
const version1 = '5:cpu,cpuacct:/other\n4:memory:/ecs/task/web\n0::/\n';

test.each([
  ['a parent', version2, { 'shop.slice/memory.max': '400', 'shop.slice/web.service/memory.max': 'max' }, 400],
  ['its own cgroup', version2, { 'shop.slice/memory.max': '400', 'shop.slice/web.service/memory.max': '300' }, 300],
  ['a throttling limit', version2, { 'shop.slice/memory.max': '400', 'shop.slice/memory.high': '350' }, 350],
  ["a container's root", version2, { 'memory.max': '500' }, 500],
  ['a parent in cgroup v1', version1, { 'memory/ecs/task/memory.limit_in_bytes': '600' }, 600],
  ['no sibling', version2, { 'shop.slice/other.service/memory.max': '100' }, Number.POSITIVE_INFINITY],
])('the limit comes from %s', (_, membership, limits, expected) => {
  const root = temporaryDirectory();
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  };
  write('proc/self/cgroup', membership);
  for (const [path, value] of Object.entries(limits)) write(join('sys/fs/cgroup', path), `${value}\n`);
  expect(readCgroupLimit(root)).toBe(expected);
});

test('a system without cgroups has no limit', () => {
  expect(readCgroupLimit(temporaryDirectory())).toBe(Number.POSITIVE_INFINITY);
});
