/**
 * What the pages of the manual show, so that tests can do what a reader does: write the listings into one folder, in
 * which `isochron` is this package, and run them and the commands in the order of the page.
 *
 * - A block of `js` or `ts` begins with a comment that names its file; one of `json` has the name behind the language.
 * - `sh` is typed into a shell. With `elsewhere` behind it, it needs other machines or devices, and is only read.
 * - `part` behind the language marks a piece of a file, which cannot run alone.
 * - A block of `text` right below another one is what that prints; `…` stands for anything.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { temporaryDirectory } from './temporary.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** These are made from the code, and tests of their own compare them. */
export const generatedPages: readonly string[] = ['api', 'cli', 'configuration', 'log', 'machines', 'metrics'].map(
  (name) => `docs/${name}.md`,
);

export const pageText = (page: string): string => readFileSync(join(root, page), 'utf8');

/** Whether a file only says where a page is now. Messages of earlier releases name these addresses. */
export const isMoved = (page: string): boolean => /^Moved to .*\n$/.test(pageText(page));

/** The pages that people write, also those beside `docs/`. */
export const writtenPages = (): readonly string[] => [
  'README.md',
  'ARCHITECTURE.md',
  'CONTRIBUTING.md',
  ...readdirSync(join(root, 'docs'))
    .filter((name) => name.endsWith('.md'))
    .map((name) => `docs/${name}`)
    .filter((page) => !generatedPages.includes(page) && !isMoved(page)),
];

/** A block of code on a page. */
export interface Block {
  readonly language: string;
  /** What stands behind the language. */
  readonly about: string;
  readonly code: string;
  /** The block of `text` right below it. */
  readonly prints: string | undefined;
}

export const blocksOf = (page: string): readonly Block[] =>
  [...pageText(page).matchAll(/^ *```(\w*) ?([^\n]*)\n([\s\S]*?)^ *```$(?:\s*^```text\n([\s\S]*?)^```$)?/gm)].map(
    ([, language = '', about = '', code = '', prints]) => ({ language, about, code, prints }),
  );

/** Something that a reader runs. */
export interface Listing {
  /** Of a file; `sh` for commands. */
  readonly name: string;
  readonly code: string;
  /** What the page says it prints. */
  readonly prints: string | undefined;
}

const named = /^\/\/ ([\w.]+)\n/;

const nameOf = ({ language, about, code }: Block, page: string): string | undefined => {
  if (about === 'part' || about === 'elsewhere') return undefined;
  if (language === 'sh') return 'sh';
  if (language === 'json') return about === '' ? undefined : about;
  if (language !== 'js' && language !== 'ts') return undefined;
  const name = named.exec(code)?.[1];
  if (name === undefined) throw new Error(`a listing in ${page} has no name: ${code.slice(0, 40)}`);
  return name;
};

/** What a reader runs on a page, in its order. */
export const listingsOf = (page: string): readonly Listing[] =>
  blocksOf(page).flatMap((block) => {
    const name = nameOf(block, page);
    return name === undefined ? [] : [{ name, code: block.code, prints: block.prints }];
  });

/** Writes the files where `isochron` and the packages that they use are found as after `npm i`. */
export const folderOf = (listings: readonly Listing[], folder = temporaryDirectory()): string => {
  mkdirSync(join(folder, 'node_modules', '.bin'), { recursive: true });
  symlinkSync(root, join(folder, 'node_modules', 'isochron'));
  symlinkSync(join(root, 'dist/cli/main.js'), join(folder, 'node_modules', '.bin', 'isochron'));
  for (const name of ['xstate', '@types', 'nats', 'zod'])
    symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name));
  for (const { name, code } of listings) if (name !== 'sh') writeFileSync(join(folder, name), code);
  return folder;
};

/** Runs Node in a folder; what it prints. @throws when it fails, with what it wrote */
export const runNode = async (folder: string, ...args: readonly string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, args, { cwd: folder })).stdout;

/** The clusters of a page are found by its own commands alone. */
const environmentOf = (folder: string, env: Readonly<Record<string, string>>): NodeJS.ProcessEnv => ({
  ...process.env,
  PATH: [join(folder, 'node_modules', '.bin'), process.env.PATH ?? ''].join(delimiter),
  XDG_STATE_HOME: join(folder, '.state'),
  ISOCHRON_VIZ: 'off',
  ...env,
});

const tsc = join(root, 'node_modules', 'typescript-7', 'bin', 'tsc');

/** Checks the types of a listing as strictly as can be, and makes its program: `x.mjs` of `x.mts`. */
export const emitTypes = (folder: string, ...names: readonly string[]): Promise<string> =>
  runNode(folder, tsc, '--strict', '--module', 'nodenext', '--target', 'es2023', '--types', 'node', ...names);

/** Runs one listing as a reader would; what it prints. */
export const runListing = async (
  folder: string,
  { name, code }: Listing,
  env: Readonly<Record<string, string>> = {},
): Promise<string> => {
  const options = { cwd: folder, env: environmentOf(folder, env) };
  const run = async (file: string, ...args: readonly string[]): Promise<string> =>
    (await promisify(execFile)(file, args, options)).stdout;
  if (name === 'sh') return run('bash', '-euc', code);
  if (name.endsWith('.json')) return '';
  if (name.endsWith('.mts')) await emitTypes(folder, name);
  if (name.endsWith('.test.mjs')) return (await run(process.execPath, '--test', '--test-reporter=tap', name)) && '';
  return run(process.execPath, name.replace(/\.mts$/, '.mjs'));
};

/** Ends the clusters that the commands of a page have left running. */
export const endClusters = (folder: string): Promise<string> => {
  const code = `isochron ls --json | node -e '
    const { clusters } = JSON.parse(require("fs").readFileSync(0, "utf8"));
    for (const { dir } of clusters) require("child_process").execFileSync("isochron", ["down", dir]);'`;
  return runListing(folder, { name: 'sh', code, prints: undefined });
};

/** `…` in what a page says stands for anything. */
export const expectedOf = (prints: string): RegExp =>
  new RegExp(
    `^${prints
      .split('…')
      .map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, '\\$&'))
      .join('[\\s\\S]*')}$`,
  );
