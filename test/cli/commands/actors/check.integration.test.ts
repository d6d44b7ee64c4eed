/** `isochron check` accounts for every stored actor. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { actor, createSystem, defineActor } from '../../../../index.ts';
import { createCli } from '../../../support/cli.ts';

test('check finds an actor under another child name, and reports the actors that it has not checked', async () => {
  const cli = createCli();
  const store = join(cli.root, 'app.db');
  const machine = createMachine({ initial: 'running', states: { running: {} } });
  const define = (name: string) => defineActor({ name, machine, durable: { version: 1 } });
  const children = [actor(define('meter'), { name: 'north' }), actor(define('other'))];
  await (await createSystem({ children, store })).stop();
  const check = async (name: string, state: string, ...flags: readonly string[]) => {
    const file = join(cli.root, `${name}-${state}.mjs`);
    const source = `import { createMachine } from ${JSON.stringify(new URL('../../../../node_modules/xstate/dist/xstate.cjs.mjs', import.meta.url).href)};
      const machine = createMachine({ initial: '${state}', states: { ${state}: {} } });
      export const definition = { name: '${name}', durable: { version: 1 }, machine };`;
    writeFileSync(file, source);
    const { code, stdout } = await cli.run('check', file, '--against', store, '--json', ...flags);
    return [code, JSON.parse(stdout).notChecked];
  };
  expect(await check('meter', 'running')).toEqual([0, ['other']]);
  expect(await check('meter', 'metering')).toEqual([1, ['other']]);
  expect(await check('meter', 'running', '--strict')).toEqual([1, ['other']]);
  expect(await check('meter', 'running', '--strict', '--ignore', 'other')).toEqual([0, []]);
  expect(await check('gauge', 'running')).toEqual([1, ['north', 'other']]);
});
