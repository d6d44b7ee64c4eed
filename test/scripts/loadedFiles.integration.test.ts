/**
 * Counts what each entry point of the build loads, because Node.js pays for every file and keeps its text in memory. If a
 * limit is exceeded, look for a new static import of something large, and then at the roles in scripts/bundle.mjs.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { root } from '../support/repository.ts';

interface Loaded {
  readonly files: readonly string[];
  readonly kilobytes: number;
  readonly schemas: number;
}

/** Imports the files in its arguments. The debugger then lists every script, including those of CommonJS packages. */
const probe = `
  let schemas = 0;
  globalThis.__zod_globalConfig = { postProcessor: (built) => void (schemas += built._zod.traits.has('$ZodType')) };
  for (const file of process.argv.slice(1)) await import((await import('node:url')).pathToFileURL(file));
  const session = new (await import('node:inspector')).Session();
  const scripts = [];
  session.connect();
  session.on('Debugger.scriptParsed', ({ params }) => /^(file:|\\/).*js$/.test(params.url) && scripts.push(params));
  session.post('Debugger.enable');
  const kilobytes = scripts.reduce((sum, { length }) => sum + length / 1000, 0);
  console.log(JSON.stringify({ files: scripts.map(({ url }) => url), kilobytes, schemas }));
`;

const load = async (entries: readonly string[]): Promise<Loaded> => {
  const paths = entries.map((entry) => join(root, 'dist', `${entry}.js`));
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', probe, ...paths]);
  return JSON.parse(stdout);
};

const commandLine = 'cli/runProcess';
const query = [commandLine, 'cli/commandTarget', 'bus/nats/transport'];

/** The limits are about a fifth above the counts, so that ordinary growth does not reach them. */
test.concurrent.for([
  { name: 'isochron', entries: ['index'], files: 46, kilobytes: 2_200, schemas: 200, never: /pino\/|cbor-x|libsql/ },
  { name: 'isochron/actor', entries: ['actor'], files: 21, kilobytes: 850, schemas: 0, never: /pino\/|cbor-x/ },
  { name: 'isochron/client', entries: ['client/index'], files: 34, kilobytes: 1_550, schemas: 900, never: /xstate/ },
  { name: 'isochron --version', entries: [commandLine], files: 21, kilobytes: 380, schemas: 0, never: /xstate/ },
  {
    name: 'isochron ps',
    entries: [...query, 'cli/commands/actors/ps'],
    files: 48,
    kilobytes: 1_750,
    schemas: 850,
    never: /xstate/,
  },
  {
    name: 'isochron status',
    entries: [...query, 'cli/commands/cluster/status'],
    files: 72,
    kilobytes: 2_350,
    schemas: 900,
    never: /xstate/,
  },
  {
    name: 'isochron node',
    entries: [commandLine, 'cli/commands/cluster/node'],
    files: 69,
    kilobytes: 3_350,
    schemas: 950,
    never: /grpc|@noble|libsodium/,
  },
])('$name loads only what it needs', async ({ entries, never, ...limits }) => {
  const { files, kilobytes, schemas } = await load(entries);
  expect(files.filter((url) => url.includes('/dist/chunks/'))).not.toEqual([]);
  expect(files.filter((url) => never.test(url.replace(/.*?\/(node_modules|dist)\//, '')))).toEqual([]);
  expect(files.length, files.join('\n')).toBeLessThanOrEqual(limits.files);
  expect(kilobytes).toBeLessThanOrEqual(limits.kilobytes);
  expect(schemas).toBeLessThanOrEqual(limits.schemas);
});
