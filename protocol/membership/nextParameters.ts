/**
 * Decides which parameters the next membership has. A parameter changes only if somebody has edited it, so a cluster
 * directory's `isochron.json` is combined with newer memberships by a three-way merge. The base of the merge is the
 * membership that the directory has stored.
 */
import { applyOverrides, ParameterError, parseParameters } from '../parameters.ts';
import {
  differingParameters,
  type ParameterSource,
  parameterSettingsOf,
  signedSource,
  signedValues,
} from './signedParameters.ts';
import type { Settings } from './types.ts';

/** Returns the file with the changes from `base` to `signed`, except in the parameters that were edited since `base`. */
export const mergeParameters = <File extends ParameterSource>(
  file: File,
  base: Settings | undefined,
  signed: Settings | undefined,
): File => {
  if (signed === undefined) return file;
  const [before, after] = [signedSource(file, base), signedSource(file, signed)];
  const overridesOf = (source: ParameterSource) => parameterSettingsOf(source).parameters;
  // Neither a value that only repeats the preset nor one that is computed from an edited value is an edit.
  const editedNames = differingParameters(
    overridesOf(file),
    overridesOf(before),
    differingParameters(applyOverrides(file.preset, file.parameters), signedValues(file, base)),
  );
  const parameters = { ...file.parameters };
  for (const name of differingParameters(overridesOf(before), overridesOf(after))) {
    if (editedNames.includes(name)) continue;
    if (name in after.parameters) parameters[name] = after.parameters[name];
    else delete parameters[name];
  }
  return { ...file, preset: file.preset === before.preset ? after.preset : file.preset, parameters };
};

interface ParameterRequest {
  /** The cluster directory's `isochron.json`. */
  readonly file: ParameterSource;
  /** The settings of the current membership. */
  readonly current: Settings | undefined;
  /** `update` signs the edits in the file. `bind` signs the whole file, and makes the nodes of an upgraded cluster use it. */
  readonly action?: 'update' | 'bind' | undefined;
  /** The membership in the cluster directory, against which `update` finds the edits. Default: the current one. */
  readonly stored?: { readonly settings?: Settings | undefined } | undefined;
  /** The earlier membership to which a hand-over returns. */
  readonly restored?: { readonly settings?: Settings | undefined } | undefined;
}

/** @throws ParameterError if the edits are invalid together with the signed values, or would have no effect */
export const nextParameterSettings = ({ action, current, file, restored, stored }: ParameterRequest): Settings => {
  if (action === 'bind') return { ...parameterSettingsOf(file), hasBindingParameters: true };
  // An earlier membership may lack the flag, and so may one that was signed with a stolen key.
  const hasBindingParameters = current?.hasBindingParameters || restored?.settings?.hasBindingParameters;
  const { preset, parameters } = (restored ? restored.settings : current) ?? parameterSettingsOf(file);
  if (action === undefined) return { preset, parameters, hasBindingParameters };
  const merged = mergeParameters(file, stored ? stored.settings : current, current);
  const editedNames = differingParameters(
    parseParameters(merged.preset, merged.parameters),
    signedValues(file, current),
  );
  if (editedNames.length === 0) return { preset, parameters, hasBindingParameters };
  if (hasBindingParameters) return { ...parameterSettingsOf(merged), hasBindingParameters };
  throw new ParameterError(
    editedNames.join(', '),
    'cannot be changed yet, because each node still reads the parameters from its own file; nothing was signed. Run isochron upgrade first, or undo the edit in isochron.json',
  );
};
