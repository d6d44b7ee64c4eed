/** The exit code of `isochron replicate --once`. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { SyncReporter } from '../../../cli/replication/reporter.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { commandContext } from '../../support/commandContext.ts';
import { createPair, exchange } from '../../support/replication/members.ts';

const accessError = (syscall: string): Error =>
  Object.assign(new Error('permission denied'), { code: 'EACCES', errno: -13, syscall });

const syncOnce = async (member: ReturnType<typeof createPair>['eu']): Promise<number> => {
  await exchange(member);
  const { context } = commandContext();
  const replica = { context: member.site, system: { actor: () => ({ waitFor: async () => {} }) } };
  return new SyncReporter(context, true).waitUntilDone(replica as never, context.signal);
};

test.each([undefined, 'read', 'list', 'stat'] as const)(
  'a sync succeeds unless this disk operation fails: %s',
  async (operation) => {
    const { eu, here } = createPair();
    mkdirSync(join(here, 'plans'));
    writeFileSync(join(here, 'plans/next'), 'text');
    // File permissions do not stop root.
    if (operation !== undefined) {
      const { disk } = eu.site as FolderContext;
      const original = disk[operation];
      vi.spyOn(disk, operation).mockImplementation((path: string, ...rest: unknown[]) => {
        if (path !== (operation === 'list' ? 'plans' : 'plans/next'))
          return Reflect.apply(original, disk, [path, ...rest]);
        throw accessError(operation);
      });
    }
    expect(await syncOnce(eu)).toBe(operation === undefined ? 0 : 1);
  },
);

test.each([
  ['lost+found', 0],
  ['plans/lost+found', 1],
])('a sync that cannot list %s exits %i', async (unreadablePath, exitCode) => {
  const { eu, here } = createPair();
  mkdirSync(join(here, unreadablePath), { recursive: true });
  const { disk } = eu.site as FolderContext;
  const list = disk.list.bind(disk);
  const spy = vi.spyOn(disk, 'list').mockImplementation((path, ...rest) => {
    if (path === unreadablePath) throw accessError('scandir');
    return list(path, ...rest);
  });
  expect(await syncOnce(eu)).toBe(exitCode);
  expect(spy.mock.results.map(({ type }) => type)).toContain('throw');
});

test('a sync succeeds although the archive cannot be listed', async () => {
  const { eu } = createPair();
  const spy = vi.spyOn((eu.site as FolderContext).disk.archive, 'names').mockImplementation(() => {
    throw accessError('scandir');
  });
  expect(await syncOnce(eu)).toBe(0);
  expect(spy).toHaveBeenCalled();
});
