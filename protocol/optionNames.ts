/** Warns about options that a public function does not have. This file also runs in the browser. */
import { editDistance } from './text.ts';

/** The options of a function. `synonyms` are the names that other libraries use, for suggestions. */
type KnownOptions = Readonly<Record<string, { readonly synonyms?: readonly string[] }>>;

/**
 * Maximum number of remembered warnings. Callers may generate option names, so the set could otherwise grow without
 * limit.
 */
const emittedWarningsMax = 1_000;
const emittedWarnings = new Set<string>();

/** Warns once for each code and subject. The message is the subject followed by the problem. */
export const emitWarningOnce = (code: string, subject: string, problem: string): void => {
  const key = `${code} ${subject}`;
  if (emittedWarnings.has(key)) return;
  if (emittedWarnings.size >= emittedWarningsMax) emittedWarnings.clear();
  emittedWarnings.add(key);
  const message = `${subject} ${problem}`;
  if (typeof process === 'object' && process.emitWarning)
    process.emitWarning(message, { type: 'IsochronWarning', code });
  // biome-ignore lint/suspicious/noConsole: A browser has no process warnings.
  else console.warn(`IsochronWarning: ${message}`);
};

/** Names are truncated to this length for suggestions, because the edit distance of long names is slow to compute. */
const comparedLengthMax = 40;

const nearestName = (unknownName: string, knownOptions: KnownOptions): string | undefined => {
  const normalisedName = unknownName.slice(0, comparedLengthMax).toLowerCase();
  const distanceTo = (name: string): number =>
    editDistance(normalisedName, name.toLowerCase()) / Math.max(normalisedName.length, name.length);
  const candidates = Object.entries(knownOptions).map(([name, { synonyms = [] }]) => ({
    name,
    distance: Math.min(...[name, ...synonyms].map(distanceTo)),
  }));
  return candidates.sort((a, b) => a.distance - b.distance)[0]?.name;
};

/** Options that are often passed to the wrong function, for which the nearest name would be misleading. */
const optionHomes: ReadonlyMap<string, string> = new Map([
  ['historyMs', 'keyed'],
  ['idleMs', 'keyed'],
  ['attemptTimeoutMs', 'jobs'],
]);

/**
 * Warns once about each unknown option, and suggests the nearest known name. The parameter types make the compiler
 * check that `knownOptions` lists every declared option.
 * @param prefix the path of nested options, with its final dot
 */
export const warnAboutUnknownOptions = <Options extends object>(
  functionName: string,
  options: Options | undefined,
  knownOptions: KnownOptions & Readonly<Record<keyof NoInfer<Options> & string, unknown>>,
  prefix = '',
): void => {
  for (const name of Object.keys(options ?? {})) {
    if (Object.hasOwn(knownOptions, name)) continue;
    const home = optionHomes.get(name);
    const hint =
      home === undefined
        ? `the nearest option is ${prefix}${nearestName(name, knownOptions)}`
        : `it belongs in ${home}(definition, { ${name} })`;
    const problem = `is not an option and is ignored; ${hint}`;
    emitWarningOnce('ISOCHRON_UNKNOWN_OPTION', `${functionName}: ${prefix}${name}`, problem);
  }
};
