/** `isochron check` tests whether stored actors can be resumed by a new version of their application. */
import { resolve } from 'node:path';
import { FileError, UsageError } from '../../../cluster/errors.ts';
import { importFile } from '../../../cluster/machineFile.ts';
import { withLoadingFlag } from '../../../runtime/base/builtModule.ts';
import type { AnyDefinition } from '../../../runtime/core/definition/define.ts';
import { checkStore } from '../../../runtime/durable/admin/checkStore.ts';
import type { CheckResult, IncompatibleActors } from '../../../runtime/durable/admin/checkStored.ts';
import { isActorName } from '../../../runtime/options/table.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { formatCount, plain } from '../../render/text.ts';
import {
  noStoredActorsError,
  resolveStoreLocation,
  type StoreLocation,
  throwWithLoginAdvice,
} from '../../storedActors.ts';

export const run = async (context: Context, args: Arguments<'check'>): Promise<ExitCode> => {
  const { cwd, globals, output } = context;
  const files = args.files.map((file) => resolve(cwd, file));
  const location = args.against ?? globals.nats ?? globals.dir;
  if (location === undefined)
    throw new UsageError(
      'specify the stored actors with --against: a database file such as shop.db, a NATS server URL, or a cluster or node directory',
    );
  const allDefinitions = (await Promise.all(files.map(importDefinitions))).flat();
  const definitions = allDefinitions.filter(isDurable);
  // Jobs have no stored state that could be incompatible, so they are not reported as unchecked.
  const jobNames = new Set(allDefinitions.filter(isJob).map(({ name }) => name));
  const { checkResults, unknownNames } = await checkLocation(
    definitions,
    await resolveStoreLocation(context, location),
  );
  const uncheckedNames = unknownNames.filter((name) => !jobNames.has(name) && !args.ignore?.includes(name));
  const hasIncompatibleActors = checkResults.some(({ stuck: incompatibleGroups }) => incompatibleGroups.length > 0);
  const hasCheckedNone = checkResults.every(({ total }) => total === 0);
  const failsOnUnchecked = uncheckedNames.length > 0 && (hasCheckedNone || args.strict === true);
  const isOk = !hasIncompatibleActors && !failsOnUnchecked;
  output.result({ ok: isOk, actors: checkResults, notChecked: uncheckedNames }, () =>
    [...checkResults.flatMap(formatCheckResult), ...formatUnchecked(uncheckedNames, failsOnUnchecked)].join('\n'),
  );
  return isOk ? exitCodes.ok : exitCodes.failure;
};

const formatUnchecked = (names: readonly string[], isFailure: boolean): readonly string[] =>
  names.length === 0
    ? []
    : [
        ...names.map(
          (name) =>
            `${isFailure ? '' : 'warning for '}${plain(name)}: not checked, because no exported definition matches`,
        ),
        "Export their definitions, or skip them with --ignore NAME. For a renamed definition or a child name, export { ...definition, name: 'NAME' }.",
      ];

/** Checks every store of a location, and adds up the results for each definition. */
const checkLocation = async (definitions: readonly AnyDefinition[], location: StoreLocation) => {
  const { place, login, dir, nodeStores = [] } = location;
  const reports = [await checkStore(definitions, place, login).catch(throwWithLoginAdvice)];
  for (const store of nodeStores) reports.push(await checkStore(definitions, store));
  const resultsByActor = new Map<string, CheckResult>();
  for (const result of reports.flatMap(({ checked }) => checked)) {
    const earlier = resultsByActor.get(result.actor);
    resultsByActor.set(result.actor, earlier === undefined ? result : addResults(earlier, result));
  }
  const checkResults = [...resultsByActor.values()];
  const unknownNames = [...new Set(reports.flatMap(({ unknown }) => unknown))];
  if (dir !== undefined && unknownNames.length === 0 && checkResults.every(({ total }) => total === 0))
    throw noStoredActorsError(location);
  return { checkResults, unknownNames };
};

const addResults = (a: CheckResult, b: CheckResult): CheckResult => ({
  ...a,
  total: a.total + b.total,
  stuck: [...a.stuck, ...b.stuck],
  warnings: [...(a.warnings ?? []), ...(b.warnings ?? [])],
});

const formatGroup = ({ count: total, why: reason, keys }: IncompatibleActors): string =>
  `${total}: ${plain(reason)} (${keys.map(plain).join(', ')}${total > keys.length ? ', …' : ''})`;

const formatCheckResult = ({
  actor,
  total,
  stuck: incompatibleGroups,
  warnings = [],
}: CheckResult): readonly string[] => {
  if (total === 0) return [`${actor}: nothing is stored`];
  const incompatibleCount = incompatibleGroups.reduce((sum, group) => sum + group.count, 0);
  const totalText = formatCount(total, 'actor');
  return [
    incompatibleCount === 0
      ? `${actor}: ${totalText} can be resumed`
      : `${actor}: ${incompatibleCount} of ${totalText} cannot be resumed`,
    ...incompatibleGroups.map((group) => `  ${formatGroup(group)}`),
    ...warnings.map((group) => `  warning for ${formatGroup(group)}`),
  ];
};

/**
 * Returns the definitions that a module exports, including those in objects and arrays, without starting its actors.
 */
const importDefinitions = async (file: string): Promise<readonly AnyDefinition[]> => {
  const exportedValues = Object.values(await withLoadingFlag(() => importFile(file)));
  const definitions = exportedValues.flatMap((value) =>
    isDefinition(value) ? [value] : Object.values(value ?? {}).filter(isDefinition),
  );
  if (!definitions.some(isDurable))
    throw new FileError(
      file,
      '',
      'exports no durable actor: write `export const order = defineActor({ … durable … })`',
    );
  return [...new Set(definitions)];
};

const isDefinition = (value: unknown): value is AnyDefinition => {
  const { name, machine } = (value ?? {}) as Partial<AnyDefinition>;
  return isActorName(name) && typeof machine === 'object';
};

const isDurable = ({ durable }: AnyDefinition): boolean => durable !== undefined;
const isJob = (definition: AnyDefinition): boolean => 'retries' in definition;
