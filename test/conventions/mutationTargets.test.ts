/** `npm run test:mutation` does not run in CI, so this test notices when a file on its list is moved. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '../support/repository.ts';

test('every source file and test file in test/mutation/targets.json exists', () => {
  const text = readFileSync(join(root, 'test/mutation/targets.json'), 'utf8');
  const groups: Record<string, Record<string, string[]>> = JSON.parse(text);
  const paths = Object.values(groups).flatMap((files) => Object.entries(files).flat(2));
  expect(paths).not.toEqual([]);
  expect(paths.filter((path) => !existsSync(join(root, path)))).toEqual([]);
});
