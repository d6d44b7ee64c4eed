/** Refuses options that a public function does not have. This file also runs in the browser. */
import { editDistance } from './text.ts';

/** The options of a function. `synonyms` are the names that other libraries use, for suggestions. */
type KnownOptions = Readonly<Record<string, { readonly synonyms?: readonly string[] }>>;

/** Names are truncated to this length for suggestions, because the edit distance of long names is slow to compute. */
const comparedLengthMax = 40;
/** The largest share of a name's characters that may differ from a suggestion. */
const suggestionDistanceMax = 0.4;

const nearestName = (unknownName: string, knownOptions: KnownOptions): string | undefined => {
  const normalisedName = unknownName.slice(0, comparedLengthMax).toLowerCase();
  const distanceTo = (name: string): number =>
    editDistance(normalisedName, name.toLowerCase()) / Math.max(normalisedName.length, name.length);
  const candidates = Object.entries(knownOptions).map(([name, { synonyms = [] }]) => ({
    name,
    distance: Math.min(...[name, ...synonyms].map(distanceTo)),
  }));
  return candidates
    .filter(({ distance }) => distance <= suggestionDistanceMax)
    .sort((a, b) => a.distance - b.distance)[0]?.name;
};

/** Options that are often passed to the wrong function, for which the nearest name would be misleading. */
const optionHomes: ReadonlyMap<string, string> = new Map([
  ['historyMs', 'keyed'],
  ['idleMs', 'keyed'],
  ['attemptTimeoutMs', 'jobs'],
]);

const adviceFor = (name: string, knownOptions: KnownOptions, prefix: string): string => {
  const home = optionHomes.get(name);
  if (home !== undefined) return `it belongs in ${home}(definition, { ${name} })`;
  const nearest = nearestName(name, knownOptions);
  return nearest === undefined
    ? `remove \`${name}\` (the options are ${Object.keys(knownOptions).join(', ')})`
    : `the nearest option is ${prefix}${nearest}`;
};

/**
 * Describes each unknown option, and says what to write instead. An option whose value is `undefined` is absent.
 * @param prefix the path of nested options, with its final dot
 */
export const findUnknownOptions = (
  options: object,
  knownOptions: KnownOptions,
  prefix = '',
): { path: string; message: string }[] =>
  Object.keys(options)
    .filter((name) => !Object.hasOwn(knownOptions, name) && Reflect.get(options, name) !== undefined)
    .map((name) => ({ path: prefix + name, message: `is not an option; ${adviceFor(name, knownOptions, prefix)}` }));

/**
 * Checks the option names of a function outside the runtime. The parameter types make the compiler check that
 * `knownOptions` lists every declared option.
 * @throws TypeError for an unknown option
 */
export const refuseUnknownOptions = <Options extends object>(
  functionName: string,
  options: Options | undefined,
  knownOptions: KnownOptions & Readonly<Record<keyof NoInfer<Options> & string, unknown>>,
): void => {
  const [fault] = findUnknownOptions(options ?? {}, knownOptions);
  if (fault !== undefined) throw new TypeError(`${functionName}: ${fault.path} ${fault.message}`);
};
