/**
 * Extracts the listings from the manual, so that tests can run them as a reader would. The files are written to one
 * directory in which `isochron` resolves to this package, and are run in page order.
 *
 * - A `js` or `ts` block starts with a comment that gives its file name. A `json` block has the name after the
 * language. A `go` block is named like a `js` block, and is run only by the page's shell commands.
 * - An `sh` block is run in a shell.
 * - A block marked `elsewhere` needs other machines or devices, and one marked `part` is a fragment. Neither is run.
 * - A `text` block directly after a listing is its expected output, in which `…` matches anything.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { searchPath } from '../../cluster/install/executables.ts';
import { cachedNatsServer } from '../../cluster/install/findNatsServer.ts';
import { temporaryDirectory } from './temporary.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** Pages that are generated from the code and have their own tests. */
export const generatedPages: readonly string[] = [
  ...['api', 'cli', 'configuration', 'log', 'machines', 'metrics', 'subjects'].map((name) => `docs/${name}.md`),
  ...readdirSync(join(root, 'docs/api')).map((name) => `docs/api/${name}`),
];

export const pageText = (page: string): string => readFileSync(join(root, page), 'utf8');

/** Returns the hand-written pages, including those in the repository root. */
export const writtenPages = (): readonly string[] => [
  'README.md',
  'ARCHITECTURE.md',
  'CONTRIBUTING.md',
  ...readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => `docs/${name}`)
    .filter((page) => !generatedPages.includes(page)),
];

/** A block of code on a page. */
export interface Block {
  readonly language: string;
  /** The text after the language in the opening fence. */
  readonly about: string;
  readonly code: string;
  /** The expected output, from a `text` block that directly follows. */
  readonly prints: string | undefined;
}

export const blocksOf = (page: string): readonly Block[] =>
  [...pageText(page).matchAll(/^ *```(\w*) ?([^\n]*)\n([\s\S]*?)^ *```$(?:\s*^```text\n([\s\S]*?)^```$)?/gm)].map(
    ([, language = '', about = '', code = '', prints]) => ({ language, about, code, prints }),
  );

/** A runnable listing. */
export interface Listing {
  /** The file name, or `sh` for shell commands. */
  readonly name: string;
  readonly code: string;
  /** The expected output. */
  readonly prints: string | undefined;
}

const named = /^\/\/ ([\w.]+)\n/;

const listingName = ({ language, about, code }: Block, page: string): string | undefined => {
  if (about === 'part' || about === 'elsewhere') return undefined;
  if (language === 'sh') return 'sh';
  if (language === 'json') return about === '' ? undefined : about;
  if (!['js', 'ts', 'go'].includes(language)) return undefined;
  const name = named.exec(code)?.[1];
  if (name === undefined) throw new Error(`a listing in ${page} has no name: ${code.slice(0, 40)}`);
  return name;
};

/** Returns a page's runnable listings, in order. */
export const listingsOf = (page: string): readonly Listing[] =>
  blocksOf(page).flatMap((block) => {
    const name = listingName(block, page);
    return name === undefined ? [] : [{ name, code: block.code, prints: block.prints }];
  });

/** Writes the listings to a directory in which `isochron` and the other packages resolve as if installed. */
export const writeListings = (listings: readonly Listing[], folder = temporaryDirectory()): string => {
  mkdirSync(join(folder, 'node_modules', '.bin'), { recursive: true });
  symlinkSync(root, join(folder, 'node_modules', 'isochron'));
  symlinkSync(join(root, 'dist/cli/main.js'), join(folder, 'node_modules', '.bin', 'isochron'));
  symlinkSync(tsc, join(folder, 'node_modules', '.bin', 'tsc'));
  for (const name of ['xstate', '@types', 'nats', 'zod', 'libsql'])
    symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name));
  for (const { name, code } of listings) if (name !== 'sh') writeFileSync(join(folder, name), code);
  return folder;
};

/**
 * Runs Node in a directory and returns its output.
 * @throws if the process fails
 */
const runNode = async (folder: string, ...args: readonly string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, args, { cwd: folder })).stdout;

/** Uses a separate state directory, so that a page's commands find only its own clusters. */
const buildEnvironment = (folder: string, env: Readonly<Record<string, string>>): NodeJS.ProcessEnv => ({
  ...process.env,
  PATH: [join(folder, 'node_modules', '.bin'), ...searchPath(process.env), dirname(cachedNatsServer(process.env))].join(
    delimiter,
  ),
  XDG_STATE_HOME: join(folder, '.state'),
  ISOCHRON_VIZ: 'off',
  ...env,
});

const tsc = join(root, 'node_modules', 'typescript-7', 'bin', 'tsc');

/** Type-checks listings in strict mode, and compiles each `.mts` file to `.mjs` with its declarations. */
const emitTypes = (folder: string, ...names: readonly string[]): Promise<string> =>
  runNode(
    folder,
    tsc,
    '--strict',
    '--declaration',
    '--module',
    'nodenext',
    '--target',
    'es2023',
    '--types',
    'node',
    ...names,
  );

/** Runs one listing and returns its output. */
export const runListing = async (
  folder: string,
  { name, code }: Listing,
  env: Readonly<Record<string, string>> = {},
): Promise<string> => {
  const options = { cwd: folder, env: buildEnvironment(folder, env) };
  const run = async (file: string, ...args: readonly string[]): Promise<string> =>
    (await promisify(execFile)(file, args, options)).stdout;
  if (name === 'sh') return run('bash', '-euc', code);
  if (name.endsWith('.json') || name.endsWith('.go')) return '';
  if (name.endsWith('.mts')) await emitTypes(folder, name);
  if (name.endsWith('.test.mjs')) return (await run(process.execPath, '--test', '--test-reporter=tap', name)) && '';
  return run(process.execPath, name.replace(/\.mts$/, '.mjs'));
};

/** Stops any clusters that a page's commands left running. */
export const stopClusters = (folder: string): Promise<string> => {
  const code = `isochron ls --json | node -e '
    const { clusters } = JSON.parse(require("fs").readFileSync(0, "utf8"));
    for (const { dir } of clusters) require("child_process").execFileSync("isochron", ["down", dir]);'`;
  return runListing(folder, { name: 'sh', code, prints: undefined });
};

/** Converts expected output to a pattern in which `…` matches anything. */
export const outputPattern = (prints: string): RegExp =>
  new RegExp(
    `^${prints
      .split('…')
      .map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, '\\$&'))
      .join('[\\s\\S]*')}$`,
  );
