/** Tests `isochron export` with realistic user files, imported in a real worker thread. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import type { Arguments } from '../../../../cli/arguments.ts';
import { run } from '../../../../cli/commands/actors/export.ts';
import { argumentsOf, commandContext } from '../../../support/commandContext.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const machines = fileURLToPath(new URL('../../../support/runtime/machines.mjs', import.meta.url));

/** Runs the command and returns the file that it wrote. */
const exported = async (values: Partial<Arguments<'export'>>, json = false): Promise<string> => {
  const cwd = temporaryDirectory();
  await run(commandContext({ cwd, json }).context, argumentsOf('export', { ...values, output: 'out' }));
  return readFileSync(join(cwd, 'out'), 'utf8');
};

test('a machine from a file is drawn without anything that the file prints', { tags: 'slow' }, async () => {
  const svg = await exported({ what: machines, name: 'light', theme: 'dark' });
  expect(svg).toMatch(/^<svg .*class="statechart dark"/);
  expect(svg).toContain('data-state="green"');
  expect(svg).toContain('data-from="green" data-to="red" data-events="xstate.after.1000.light.green"');
  expect(svg).not.toContain('printed');
});

test('a built-in statechart is exported as a Mermaid diagram or as its definition', async () => {
  expect(await exported({ what: 'beacon', mermaid: true })).toContain('standby --> broadcasting : leadership.won');
  expect(JSON.parse(await exported({ what: 'beacon' }, true))).toMatchObject({
    name: 'beacon',
    definition: { initial: 'standby' },
  });
});

test('an input that cannot be drawn gets a one-line explanation', { tags: 'slow' }, async () => {
  const dir = temporaryDirectory();
  const file = (name: string, text: string): string => {
    writeFileSync(join(dir, name), text);
    return join(dir, name);
  };
  const refusals: readonly (readonly [Partial<Arguments<'export'>>, RegExp])[] = [
    [{ what: machines }, /machines\.mjs: exports several machines; choose one with --name: light, door$/],
    [{ what: machines, name: 'gate' }, /exports no machine 'gate'; available: light, door$/],
    [{ what: file('none.mjs', 'export const a = 1;') }, /none\.mjs: exports no XState machine; write `export/],
    [{ what: file('old.mjs', 'export const a = { __xstatenode: true };') }, /XState 4 machines/],
    [{ what: file('syntax.mjs', 'const a = {\n  b: 1\n  c: 2 };') }, /syntax\.mjs: line 3: Unexpected identifier/],
    [{ what: file('throws.mjs', '\nnothing.x();') }, /throws\.mjs: line 2: nothing is not defined$/],
    [{ what: join(dir, 'away.mjs') }, /away\.mjs/],
    [{ what: 'elections' }, /'elections' is neither a file nor a machine; machines: air, beacon,/],
    [{ what: 'beacon', svg: true, mermaid: true }, /choose only one of --svg, --mermaid or --json$/],
  ];
  for (const [values, message] of refusals) await expect(exported(values), message.source).rejects.toThrow(message);
});

test('the module that is being drawn is never overwritten', async () => {
  const cwd = temporaryDirectory();
  const source = "export const machine = 'precious';";
  writeFileSync(join(cwd, 'machine.mjs'), source);
  const args = argumentsOf('export', { what: 'machine.mjs', output: './machine.mjs' });
  await expect(run(commandContext({ cwd }).context, args)).rejects.toThrow('is an input of this command');
  expect(readFileSync(join(cwd, 'machine.mjs'), 'utf8')).toBe(source);
});
