/** Reads the repository's files as text, for tests that check sources and docs against each other. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** `path` is relative to the repository root and uses `/` as its separator. */
export interface Source {
  readonly path: string;
  readonly text: string;
}

export const root = fileURLToPath(new URL('../..', import.meta.url));

const skipped: ReadonlySet<string> = new Set(['.git', 'coverage', 'dist', 'node_modules']);
const isText = /\.(?:[cm]?[jt]s|json|jsonc|md|sh|svelte|yaml)$/;

export const readRepository = (): readonly Source[] =>
  readdirSync(root)
    .filter((name) => !skipped.has(name))
    .flatMap((name) =>
      statSync(join(root, name)).isDirectory()
        ? readdirSync(join(root, name), { recursive: true, encoding: 'utf8' }).map((path) => `${name}/${path}`)
        : [name],
    )
    // `bench/` has its own node_modules.
    .filter((path) => isText.test(path) && !path.includes('node_modules/'))
    .map((path) => ({ path, text: readFileSync(join(root, path), 'utf8') }));

/** Checks whether a file is product code, as opposed to scripts, tests, benchmarks or examples. */
export const isProduct = ({ path }: Source): boolean =>
  /\.ts$/.test(path) && !/^(?:bench|examples|scripts|test)\/|\.config\.ts$/.test(path);
