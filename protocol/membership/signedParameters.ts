/**
 * Decides which parameters a node takes from the signed membership, and which from its own file.
 *
 * Up to 0.10, nodes read only their files, so the parameters in a membership of that time may be stale. They count only
 * once `isochron upgrade` has compared them with the nodes' values, and has marked them as binding.
 */
import { type Parameters, type Preset, parametersSchema, parseParameters } from '../parameters.ts';
import type { Settings } from './types.ts';

export type ParameterName = keyof Parameters;

/** The part of an `isochron.json` that determines the parameters. */
interface ParameterSource {
  readonly preset: Preset;
  readonly parameters: Readonly<Record<string, unknown>>;
}

/** These limit one machine's resources, so nodes need not agree on them. */
const machineParameterNames: readonly string[] = ['storeMemoryMb', 'storeFileMb', 'ledger'] satisfies ParameterName[];

/** The parameters on which nodes must agree. */
const sharedParameterNames = (Object.keys(parametersSchema.shape) as ParameterName[]).filter(
  (name) => !machineParameterNames.includes(name),
);

/** The shared parameters that a node reads only when it starts. */
export const startupParameterNames = sharedParameterNames.filter((name) => name !== 'onlySealedSecrets');

export const pickParameters = (values: Readonly<Record<string, unknown>>, names: readonly string[]) =>
  Object.fromEntries(Object.entries(values).filter(([name]) => names.includes(name)));

/** Returns the signed values of the shared parameters, with the file's values for the others. */
export const signedParameters = (file: ParameterSource, settings: Settings | undefined): Parameters =>
  parseParameters((['lab', 'field'] as const).find((preset) => preset === settings?.preset) ?? file.preset, {
    ...pickParameters(settings?.parameters ?? file.parameters, sharedParameterNames),
    ...pickParameters(file.parameters, machineParameterNames),
  });

/** Returns the parameters with which a node starts. */
export const startupParameters = (file: ParameterSource, settings: Settings | undefined): Parameters =>
  signedParameters(file, settings?.hasBindingParameters ? settings : undefined);

/** Compares two results of `parseParameters`, whose nested fields always have the same order. */
export const differingParameters = (
  a: Readonly<Record<string, unknown>>,
  b: Readonly<Record<string, unknown>>,
  names = sharedParameterNames,
): readonly ParameterName[] => names.filter((name) => JSON.stringify(a[name]) !== JSON.stringify(b[name]));

/** Returns the settings that sign a file's parameters. Release 0.10 reads a missing `onlySealedSecrets` as off. */
export const parameterSettingsOf = ({ preset, parameters }: ParameterSource) => ({
  preset,
  parameters: { onlySealedSecrets: true, ...parameters },
});

/** Checks whether a membership forbids unsigned holder keys. */
export const requiresSealedSecrets = (settings: Pick<Settings, 'parameters'> | undefined): boolean =>
  settings?.parameters.onlySealedSecrets !== false;
