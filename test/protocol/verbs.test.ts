/** Tests that every declared RPC method appears exactly once in the combined table. */
import { existsSync, readdirSync } from 'node:fs';
import { expect, it } from 'vitest';
import { verbs } from '../../protocol/verbs.ts';

const protocol = new URL('../../protocol/', import.meta.url);

it('the combined table contains every declared method exactly once', async () => {
  const files = readdirSync(protocol).map((folder) => new URL(`${folder}/verbs.ts`, protocol));
  const modules = await Promise.all(files.filter((path) => existsSync(path)).map((path) => import(path.href)));
  const tables = modules.flatMap((module) =>
    Object.entries<object>(module).flatMap(([name, table]) => (name.endsWith('Methods') ? [table] : [])),
  );
  expect(tables.flatMap(Object.keys).sort()).toEqual(Object.keys(verbs).sort());
});
