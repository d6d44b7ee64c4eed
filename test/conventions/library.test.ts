/** The library must not import the cluster, even indirectly or only for its types. */
import { posix } from 'node:path';
import { expect, test } from 'vitest';
import { readRepository } from '../support/repository.ts';

/** The entry points of `isochron-actors`, and the modules that its threads and processes load by path. */
const entryPattern = /^(?:index|runtime\/actor|client\/remote\/index|runtime\/.*\/guest(?:Thread|Process))\.ts$/;

const libraryFolders = ['bus', 'client/remote', 'runtime', 'storage', 'timing'];

/** The parts of `protocol/` that belong to the library. */
const libraryProtocol = [
  ...['bytes', 'crypto', 'cryptoTypes', 'errors', 'exactNumbers', 'nkeys', 'ownValue', 'text', 'warnings'],
  ...['commonJsBundle', 'groupBy', 'hex', 'lazyZod', 'validity', 'valueTypes'],
  ...['declaration', 'health', 'libraryMethods', 'libraryOptions', 'optionNames', 'roles'],
  ...['identity/identity', 'identity/inverseSecret', 'identity/keySecrets', 'keyed', 'programs', 'supervisor'],
];

/** The parts of the cluster that the library's released API exposes. Do not extend this list. */
const releasedProtocol = [
  // The names that `receives` accepts.
  'topics',
  // The exported type `KeyEngine`.
  ...['identity/featureKeys', 'identity/keyEngine'],
];

const allowedPaths = [
  ...libraryFolders,
  ...[...libraryProtocol, ...releasedProtocol].map((name) => `protocol/${name}`),
];
const isAllowed = (path: string): boolean =>
  allowedPaths.some((allowed) => path === `${allowed}.ts` || path.startsWith(`${allowed}/`));

const relativeImportPattern = /(?<=\b(?:from|import)\s*\(?\s*')\.[^']*\.ts(?=')/g;

/** Follows all imports from the entry points, and returns those that leave the library. */
const findClusterImports = (sources: ReadonlyMap<string, string>): readonly string[] => {
  const reached = new Set([...sources.keys()].filter((path) => entryPattern.test(path)));
  const violations: string[] = [];
  for (const importer of reached)
    for (const [specifier] of sources.get(importer)?.matchAll(relativeImportPattern) ?? []) {
      const imported = posix.join(posix.dirname(importer), specifier);
      if (isAllowed(imported)) reached.add(imported);
      else violations.push(`${importer} imports ${imported}`);
    }
  return violations;
};

test('the library imports nothing of the cluster', () => {
  const sources = new Map(readRepository().map(({ path, text }) => [path, text]));
  expect([...sources.keys()].filter((path) => entryPattern.test(path))).toHaveLength(5);
  expect(findClusterImports(sources)).toEqual([]);
});

test.each([
  "import { verbs } from '../protocol/verbs.ts';",
  "import type { Verb } from '../protocol/verbs.ts';",
  "await import(\n  '../protocol/verbs.ts'\n);",
])('an indirect import of the cluster is found: %j', (statement) => {
  const sources = new Map([
    ['index.ts', "export * from './bus/core.ts';"],
    ['bus/core.ts', statement],
  ]);
  expect(findClusterImports(sources)).toEqual(['bus/core.ts imports protocol/verbs.ts']);
});
