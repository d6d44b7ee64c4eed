/**
 * `isochron config` shows the effective parameters and their sources. This file also parses `--set` for new clusters.
 */
import { commandText } from '../../../cluster/commandText.ts';
import { ClusterUnavailableError, UsageError } from '../../../cluster/errors.ts';
import { readClusterFiles, readClusterMembership } from '../../../cluster/files/clusterFiles.ts';
import { locateCluster } from '../../../cluster/findCluster.ts';
import {
  describeRange,
  fieldParameters,
  type Parameters,
  type Preset,
  parametersSchema,
  presets,
} from '../../../protocol/parameters.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../command.ts';
import { wrappedTableLines } from '../../render/table.ts';
import { parseDuration } from '../../times.ts';

export const run = async (context: Context, args: Arguments<'config'>): Promise<undefined> => {
  const effective = loadEffectiveConfig(context, args.preset);
  const names = Object.keys(parametersSchema.shape) as (keyof Parameters)[];
  const sources = Object.fromEntries(names.map((name) => [name, sourceOf(name, effective)]));
  const { dir, cluster, preset, parameters } = effective;
  context.output.result({ dir, cluster, preset, parameters, sources }, () => {
    const rows = names.flatMap((name) => rowsOf(name, parameters[name], parametersSchema.shape[name], sources[name]));
    const title = dir === null ? `Preset ${preset}` : `Cluster ${cluster} (${dir}), preset ${preset}`;
    const table = wrappedTableLines(columns, rows, context.output);
    return [title, '', ...table].join('\n');
  });
};

/**
 * Returns the parameters of the named preset. Without a name, it returns those of the cluster, or of the `field` preset
 * if there is no cluster.
 */
const loadEffectiveConfig = (context: Context, presetName: Preset | undefined): EffectiveConfig => {
  const dir = presetName === undefined ? tryFindClusterDir(context) : undefined;
  if (dir === undefined) {
    const preset = presetName ?? 'field';
    return { dir: null, cluster: null, preset, parameters: presets[preset], own: new Set() };
  }
  const files = readClusterFiles(dir);
  readClusterMembership(files);
  const { config, parameters } = files;
  const { cluster, preset } = config;
  return { dir, cluster, preset, parameters, own: new Set(Object.keys(config.parameters)) };
};

const tryFindClusterDir = (context: Context): string | undefined => {
  try {
    return locateCluster(context).dir;
  } catch (error) {
    if (error instanceof ClusterUnavailableError) return undefined;
    throw error;
  }
};

interface EffectiveConfig {
  readonly dir: string | null;
  readonly cluster: string | null;
  readonly preset: Preset;
  readonly parameters: Parameters;
  /** The parameters that isochron.json overrides. */
  readonly own: ReadonlySet<string>;
}

const sourceOf = (name: keyof Parameters, { preset, parameters, own }: EffectiveConfig): Source => {
  if (own.has(name)) return 'isochron.json';
  if (name === 'matTtlMs' && parameters[name] !== presets[preset][name]) return 'computed';
  return presets[preset][name] === fieldParameters[name] ? 'default' : 'preset';
};

type Source = 'default' | 'preset' | 'isochron.json' | 'computed';

type Row = Readonly<Record<'name' | 'value' | 'source' | 'does', string>>;

const columns = [
  { title: 'PARAMETER', text: ({ name }: Row) => name },
  { title: 'VALUE', text: ({ value }: Row) => value },
  { title: 'SOURCE', text: ({ source }: Row) => source },
  { title: 'DESCRIPTION', text: ({ does }: Row) => does },
];

type DescribedSchema = {
  readonly description?: string | undefined;
  readonly shape?: Readonly<Record<string, DescribedSchema>>;
};

/** Returns one row, or one row per field for a nested parameter. */
const rowsOf = (name: string, value: unknown, schema: DescribedSchema, source = ''): readonly Row[] => {
  const { description = '', shape } = schema;
  if (shape !== undefined)
    return Object.entries(shape).flatMap(([part, inner]) =>
      rowsOf(`${name}.${part}`, (value as Readonly<Record<string, unknown>>)[part], inner, source),
    );
  const bounds = describeRange(schema);
  const does = bounds === undefined ? description : `${description} Range: ${bounds}.`;
  return [{ name, value: Array.isArray(value) ? value.join(', ') : String(value), source, does }];
};

// ── `--set epochTolerance=2`, `--set pilotPlan.pilotSlots=0,5` ──────────────

/** The subset of a zod schema that this file needs. */
interface Schema {
  readonly shape?: Readonly<Record<string, Schema>>;
  safeParse(value: unknown): { readonly success: boolean };
}

/**
 * Converts `--set` values to parameter overrides. `parseParameters` validates them later.
 * @throws UsageError
 */
export const parameterChanges = (preset: Preset, settings: readonly string[]): Partial<Parameters> => {
  const changes: Record<string, unknown> = {};
  for (const setting of settings) {
    const [, name, part, text] = /^(\w+)(?:\.(\w+))?=(.*)$/s.exec(setting) ?? [];
    if (name === undefined || text === undefined)
      throw new UsageError(`--set: expected name=value, such as epochTolerance=2, got '${setting}'`);
    const parentSchema = fieldSchemaOf(parametersSchema, name);
    const schema = part === undefined ? parentSchema : fieldSchemaOf(parentSchema, part);
    if (schema === undefined) {
      const configCommand = commandText(['config', '--preset', preset]);
      throw new UsageError(`--set: expected a parameter listed by ${configCommand}, got '${setting}'`);
    }
    const value = readValue(part ?? name, text, schema);
    const before = (changes[name] ?? presets[preset][name as keyof Parameters]) as object;
    changes[name] = part === undefined ? value : { ...before, [part]: value };
  }
  return changes;
};

const fieldSchemaOf = (schema: Schema | undefined, name: string): Schema | undefined =>
  schema?.shape !== undefined && Object.hasOwn(schema.shape, name) ? schema.shape[name] : undefined;

/**
 * Parses the text as a duration, JSON, a list and a plain string, and returns the first result that the schema accepts.
 */
const readValue = (name: string, text: string, schema: Schema): unknown => {
  const duration = name.endsWith('Ms') ? parseDuration(text) : undefined;
  const candidates = [duration, tryParseJson(text), tryParseJson(`[${text}]`), text, text.split(',')];
  return candidates.find((one) => schema.safeParse(one).success) ?? candidates.find((one) => one !== undefined);
};

const tryParseJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
};
