/** The exit code of `isochron replicate --once`. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { SyncReporter } from '../../../cli/replication/reporter.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { commandContext } from '../../support/commandContext.ts';
import { createPair, exchange } from '../../support/replication/members.ts';

test.each([true, false])('a sync succeeds only if every edit could be read: %s', async (isReadable) => {
  const { eu, here } = createPair();
  writeFileSync(join(here, 'plan'), 'text');
  // File permissions do not stop root.
  if (!isReadable)
    vi.spyOn((eu.site as FolderContext).disk, 'read').mockImplementation(() => {
      throw Object.assign(new Error('permission denied'), { code: 'EACCES' });
    });
  await exchange(eu);
  const { context } = commandContext();
  const replica = { context: eu.site, system: { actor: () => ({ waitFor: async () => {} }) } };
  expect(await new SyncReporter(context, true).waitUntilDone(replica as never, context.signal)).toBe(
    isReadable ? 0 : 1,
  );
});
