/** An isolated actor loads its modules again at every restart, so they must stay small. */
import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, test } from 'vitest';

const root = join(import.meta.dirname, '../..');

test.each(['runtime/actor.ts', 'runtime/isolation/guestThread.ts', 'runtime/isolation/guestProcess.ts'])(
  '%s loads no package besides XState and the cron parser',
  async (entry) => {
    const { metafile } = await build({
      absWorkingDir: root,
      entryPoints: [entry],
      bundle: true,
      write: false,
      metafile: true,
      platform: 'node',
      format: 'esm',
      packages: 'external',
    });
    const loaded = new Set([entry]);
    for (const file of loaded)
      for (const { path, kind } of metafile.inputs[file]?.imports ?? [])
        if (kind === 'import-statement') loaded.add(path);
    const packages = [...loaded].filter((path) => !path.endsWith('.ts') && !path.startsWith('node:'));
    expect(new Set(packages)).toEqual(new Set(['xstate', 'croner']));
  },
);
