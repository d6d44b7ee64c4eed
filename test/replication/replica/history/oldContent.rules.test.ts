/** A restore verifies the content that it finds on its own disk. */
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { FolderContext } from '../../../../replication/replica/context.ts';
import { restoreVersions } from '../../../../replication/replica/history/restoring.ts';
import { clock, resolvingPair } from '../../../support/replication/members.ts';

it('a damaged copy in the archive is not restored, and the content comes from the server instead', async () => {
  const { us, here, there, exchangeAll } = resolvingPair();
  const original = 'friday '.repeat(2_000);
  writeFileSync(join(here, 'plan'), original);
  await exchangeAll();
  await clock.advance(2_000);
  const atMs = clock.now() - 1_000;
  writeFileSync(join(here, 'plan'), 'saturday');
  await exchangeAll();
  const archive = join(there, '.isochron', 'versions');
  const copies = readdirSync(archive, { recursive: true, encoding: 'utf8' })
    .map((name) => join(archive, name))
    .filter((path) => statSync(path).size === original.length);
  expect(copies).toHaveLength(1);
  for (const path of copies) writeFileSync(path, original.replace('f', 'F'));

  const operation = { clock, signal: new AbortController().signal };
  const result = await restoreVersions(us.site as FolderContext, { path: 'plan', atMs }, operation);
  expect(result).toMatchObject({ restored: ['plan'] });
  expect(readFileSync(join(there, 'plan'), 'utf8')).toBe(original);
});
