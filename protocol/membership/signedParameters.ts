/**
 * Decides which parameters a node takes from the signed membership, and which from its own file.
 *
 * Up to 0.10, nodes read only their files, so the parameters in a membership of that time may be stale. They count only
 * once `isochron upgrade` has compared them with the nodes' values, and has marked them as binding.
 */
import {
  applyOverrides,
  ParameterError,
  type Parameters,
  type Preset,
  parametersSchema,
  parseParameters,
} from '../parameters.ts';
import type { Settings } from './types.ts';

export type ParameterName = keyof Parameters;

/** The part of an `isochron.json` that determines the parameters. */
export interface ParameterSource {
  readonly preset: Preset;
  readonly parameters: Readonly<Record<string, unknown>>;
}

/** These limit one machine's resources, so nodes need not agree on them. */
const machineParameterNames: readonly string[] = ['storeMemoryMb', 'storeFileMb', 'ledger'] satisfies ParameterName[];

/** The parameters on which nodes must agree. */
const sharedParameterNames = (Object.keys(parametersSchema.shape) as ParameterName[]).filter(
  (name) => !machineParameterNames.includes(name),
);

/** The shared parameters that a node reads from its own file, until they are binding. */
export const startupParameterNames = sharedParameterNames.filter((name) => name !== 'onlySealedSecrets');

const tokenRuleNames = ['matRegion', 'matTtlMs', 'onlyMeasuredKeys'] as const;
export type TokenRules = Pick<Parameters, (typeof tokenRuleNames)[number]>;

/** The shared parameters that a node applies only when it starts. */
export const restartParameterNames = startupParameterNames.filter(
  (name) => !tokenRuleNames.some((rule) => rule === name),
);

export const pickParameters = (values: Readonly<Record<string, unknown>>, names: readonly string[]) =>
  Object.fromEntries(Object.entries(values).filter(([name]) => names.includes(name)));

/** Combines the signed preset and shared parameters with the file's other parameters. */
export const signedSource = (file: ParameterSource, settings: Settings | undefined): ParameterSource => ({
  preset: (['lab', 'field'] as const).find((preset) => preset === settings?.preset) ?? file.preset,
  parameters: {
    ...pickParameters(settings?.parameters ?? file.parameters, sharedParameterNames),
    ...pickParameters(file.parameters, machineParameterNames),
  },
});

/** Returns the signed values without validating them, so that invalid ones can be shown and replaced. */
export const signedValues = (file: ParameterSource, settings: Settings | undefined): Parameters => {
  const { preset, parameters } = signedSource(file, settings);
  return applyOverrides(preset, parameters);
};

/** Checks whether the parameters are valid in a cluster with this epoch duration. */
export const canStartWith = ({ preset, parameters }: ParameterSource, epochDurationMs: number): boolean => {
  try {
    return parseParameters(preset, parameters).epochDurationMs === epochDurationMs;
  } catch (error) {
    if (error instanceof ParameterError) return false;
    throw error;
  }
};

/** Returns the signed parameters, or undefined if they are not binding or not valid. */
export const bindingParameters = (file: ParameterSource, settings: Settings | undefined): Parameters | undefined => {
  const signed = signedSource(file, settings);
  const isUsable =
    settings?.hasBindingParameters &&
    canStartWith(signed, applyOverrides(file.preset, file.parameters).epochDurationMs);
  return isUsable ? parseParameters(signed.preset, signed.parameters) : undefined;
};

/** Returns the parameters with which a node starts. It starts despite invalid signed ones, to receive their correction. */
export const startupParameters = (file: ParameterSource, settings: Settings | undefined): Parameters =>
  bindingParameters(file, settings) ?? parseParameters(file.preset, file.parameters);

/** Sorts the fields of a nested parameter, whose order in a file means nothing. */
const canonicalText = (value: unknown): string | undefined =>
  JSON.stringify(value, value instanceof Object ? Object.keys(value).sort() : undefined);

export const differingParameters = (
  a: Readonly<Record<string, unknown>>,
  b: Readonly<Record<string, unknown>>,
  names: readonly ParameterName[] = sharedParameterNames,
): readonly ParameterName[] => names.filter((name) => canonicalText(a[name]) !== canonicalText(b[name]));

/** Returns the settings that sign a file's parameters. Release 0.10 reads a missing `onlySealedSecrets` as off. */
export const parameterSettingsOf = ({ preset, parameters }: ParameterSource) => ({
  preset,
  parameters: { onlySealedSecrets: true, ...parameters },
});

/** Checks whether a membership forbids unsigned holder keys. */
export const requiresSealedSecrets = (settings: Pick<Settings, 'parameters'> | undefined): boolean =>
  settings?.parameters.onlySealedSecrets !== false;
