/** The exit code of `isochron replicate --once`. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { SyncReporter } from '../../../cli/replication/reporter.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { commandContext } from '../../support/commandContext.ts';
import { createPair, exchange } from '../../support/replication/members.ts';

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
        throw Object.assign(new Error('permission denied'), { code: 'EACCES', errno: -13, syscall: operation });
      });
    }
    await exchange(eu);
    const { context } = commandContext();
    const replica = { context: eu.site, system: { actor: () => ({ waitFor: async () => {} }) } };
    expect(await new SyncReporter(context, true).waitUntilDone(replica as never, context.signal)).toBe(
      operation === undefined ? 0 : 1,
    );
  },
);
