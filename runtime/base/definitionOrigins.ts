/**
 * Records where each definition with a `module` was created, so that a thread or process (the guest) can tell whether
 * the module's export is the definition that the application has passed. Two results of one factory have the same source
 * text, and a function's closure cannot be read, so only their origins differ.
 *
 * The host does not import the module to compare the functions itself. That would evaluate it a second time under a
 * test runner, and would never finish for a module that is awaiting `createSystem`.
 */
import { pathToFileURL } from 'node:url';
import { commonJsBundleUrl } from '../../protocol/commonJsBundle.ts';
import { isPlainObject } from '../../protocol/valueTypes.ts';

interface Definition {
  readonly name: string;
  readonly module?: string | undefined;
  readonly effects?: object | undefined;
}

export interface Origin {
  /** The application's calls that led to the definition, innermost first. */
  readonly calls: readonly { readonly file: string; readonly position: string }[];
  /** Whether one of those calls is in the file that `module` names. */
  readonly isInModule: boolean;
  /** Whether Vitest or Jest has loaded the code. They may have replaced its imports with mocks. */
  readonly isUnderTestRunner: boolean;
}

export interface DefinitionRecord {
  readonly definition: Definition;
  readonly origin: Origin;
  /** The process's uptime when the definition was created. */
  readonly uptimeMs: number;
}

const framesMax = 24;
/** The number of records for one name and module. Those made while the module loads come first. */
const recordsMax = 16;

const libraryFilePattern = /^(?:node|ext):|[/\\]node_modules[/\\]/;
const testRunnerFilePattern = /[/\\]node_modules[/\\](?:@vitest|vitest|vite-node|jest-[a-z]+)[/\\]/;

const captureCallSites = (): readonly NodeJS.CallSite[] => {
  const { prepareStackTrace, stackTraceLimit } = Error;
  // `Reflect.set` does not throw if the built-in objects are frozen.
  Reflect.set(Error, 'prepareStackTrace', (_error: Error, sites: unknown) => sites);
  Reflect.set(Error, 'stackTraceLimit', framesMax);
  const sites: unknown = new Error('origin').stack;
  Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return Array.isArray(sites) ? sites : [];
};

const toFileUrl = (file: string): string =>
  (/^\w\w+:/.test(file) ? file : pathToFileURL(file).href).replace(/\?.*/, '');

const captureOrigin = (module: string): Origin => {
  const frames = captureCallSites().flatMap((site) => {
    const file = site.getFileName();
    return file ? { file, position: `${site.getLineNumber()}:${site.getColumnNumber()}` } : [];
  });
  const calls: Origin['calls'][number][] = [];
  // The frames of this library come first, and those of the module loader or the test runner end the calls.
  for (const { file, position } of frames) {
    if (!libraryFilePattern.test(file)) calls.push({ file: toFileUrl(file), position });
    else if (calls.length > 0) break;
  }
  return {
    calls,
    isInModule: calls.some(({ file }) => file === toFileUrl(module)),
    isUnderTestRunner: frames.some(({ file }) => testRunnerFilePattern.test(file)),
  };
};

/** Maps the `effects` that `defineJob` creates to the application's function. */
export const jobFunctions = new WeakMap<object, unknown>();

/** Options such as `durable` hold their functions no deeper than this. */
const optionDepthMax = 3;

/** Returns the machine, the schema and the functions of a definition, by their paths. */
const codeOf = (definition: Definition): ReadonlyMap<string, unknown> => {
  const code = new Map<string, unknown>();
  const visit = (value: unknown, path: readonly string[]): void => {
    if (typeof value === 'function' && jobFunctions.has(value)) code.set('run', jobFunctions.get(value));
    else if (typeof value === 'function' || (value !== undefined && /^(?:machine|accepts)$/.test(path.join('.'))))
      code.set(path.join('.'), value);
    else if (path.length === 0 || (path.length < optionDepthMax && isPlainObject(value)))
      for (const [name, part] of Object.entries(value as object)) visit(part, [...path, name]);
  };
  visit(definition, []);
  return code;
};

/** Returns the paths at which two definitions have different code. */
export const findCodeDifferences = (a: Definition, b: Definition): readonly string[] => {
  const codeOfA = codeOf(a);
  const codeOfB = codeOf(b);
  return [...new Set([...codeOfA.keys(), ...codeOfB.keys()])].filter((path) => codeOfA.get(path) !== codeOfB.get(path));
};

const firstRecords = new Map<string, DefinitionRecord[]>();
/** The latest record for each `effects`, which the copies of a definition share. */
const latestRecords = new WeakMap<object, DefinitionRecord>();

const keyOf = ({ name, module }: Definition): string => `${name} ${module}`;

export const recordOrigin = (definition: Definition, uptimeMs: number): void => {
  const module = definition.module ?? commonJsBundleUrl;
  if (typeof module !== 'string') return;
  const record = { definition, origin: captureOrigin(module), uptimeMs };
  const records = firstRecords.get(keyOf(definition)) ?? [];
  if (records.length < recordsMax) firstRecords.set(keyOf(definition), [...records, record]);
  latestRecords.set(typeof definition.effects === 'function' ? definition.effects : definition, record);
};

/** Returns the first definitions that were created with this one's name and module, in the order of their creation. */
export const listRecords = (definition: Definition): readonly DefinitionRecord[] =>
  firstRecords.get(keyOf(definition)) ?? [];

/** Returns undefined if the definition is a copy in which code was replaced. */
export const findRecord = (definition: Definition): DefinitionRecord | undefined =>
  [...listRecords(definition), latestRecords.get(definition.effects ?? definition)].find(
    (record) => record !== undefined && findCodeDifferences(record.definition, definition).length === 0,
  );
