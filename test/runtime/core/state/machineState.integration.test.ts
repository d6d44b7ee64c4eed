// @module-tag slow

import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../../../support/temporary.ts';

const program = fileURLToPath(new URL('../../../support/durable/growth/actorCosts.mjs', import.meta.url));

test('the cost of an event or a restore is at most linear in the number of children, timers, tasks and deferred events', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [program, temporaryDirectory()]);
  const ratios = Object.entries(JSON.parse(stdout) as Record<string, number>);
  expect(ratios).toHaveLength(15);
  expect(ratios.filter(([, ratio]) => !(ratio < 11))).toEqual([]);
});
