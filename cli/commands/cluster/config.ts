/** `isochron config` lists the effective cluster parameters, and where each value comes from. */
import { ClusterUnavailableError } from '../../../cluster/errors.ts';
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
import type { Context } from '../../context.ts';
import { wrappedTableLines } from '../../render/table.ts';
import { warnAboutUnsignedParameters } from './unsignedParameters.ts';

export const run = async (context: Context, args: Arguments<'config'>): Promise<undefined> => {
  const effectiveConfig = loadEffectiveConfig(context, args.preset);
  const names = Object.keys(parametersSchema.shape) as (keyof Parameters)[];
  const sources = Object.fromEntries(names.map((name) => [name, parameterSource(name, effectiveConfig)]));
  const { dir, cluster, preset, parameters } = effectiveConfig;
  context.output.result({ dir, cluster, preset, parameters, sources }, () => {
    const rows = names.flatMap((name) =>
      parameterRows(name, parameters[name], parametersSchema.shape[name], sources[name]),
    );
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
    return { dir: null, cluster: null, preset, parameters: presets[preset], overriddenNames: new Set() };
  }
  const files = readClusterFiles(dir);
  const unsignedNames = warnAboutUnsignedParameters(context, files, readClusterMembership(files).snapshot);
  const { config, parameters } = files;
  const { cluster, preset } = config;
  return { dir, cluster, preset, parameters, unsignedNames, overriddenNames: new Set(Object.keys(config.parameters)) };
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
  readonly overriddenNames: ReadonlySet<string>;
  /** The parameters for which the membership has other values. */
  readonly unsignedNames?: readonly string[];
}

const parameterSource = (
  name: keyof Parameters,
  { preset, parameters, overriddenNames, unsignedNames }: EffectiveConfig,
): ParameterSource => {
  if (unsignedNames?.includes(name)) return 'unsigned';
  if (overriddenNames.has(name)) return 'isochron.json';
  if (name === 'matTtlMs' && parameters[name] !== presets[preset][name]) return 'computed';
  return presets[preset][name] === fieldParameters[name] ? 'default' : 'preset';
};

type ParameterSource = 'default' | 'preset' | 'isochron.json' | 'computed' | 'unsigned';

type ParameterRow = Readonly<Record<'name' | 'value' | 'source' | 'description', string>>;

const columns = [
  { title: 'PARAMETER', text: ({ name }: ParameterRow) => name },
  { title: 'VALUE', text: ({ value }: ParameterRow) => value },
  { title: 'SOURCE', text: ({ source }: ParameterRow) => source },
  { title: 'DESCRIPTION', text: ({ description }: ParameterRow) => description },
];

type DescribedSchema = {
  readonly description?: string | undefined;
  readonly shape?: Readonly<Record<string, DescribedSchema>>;
};

/** Returns one row, or one row per field for a nested parameter. */
const parameterRows = (name: string, value: unknown, schema: DescribedSchema, source = ''): readonly ParameterRow[] => {
  const { description = '', shape } = schema;
  if (shape !== undefined)
    return Object.entries(shape).flatMap(([field, fieldSchema]) =>
      parameterRows(`${name}.${field}`, (value as Readonly<Record<string, unknown>>)[field], fieldSchema, source),
    );
  const bounds = describeRange(schema);
  const fullDescription = bounds === undefined ? description : `${description} Range: ${bounds}.`;
  return [
    { name, value: Array.isArray(value) ? value.join(', ') : String(value), source, description: fullDescription },
  ];
};
