/** Tells the user about parameters in an `isochron.json` that have no effect, because the membership has other values. */
import { commandText } from '../../../cluster/commandText.ts';
import { type ClusterFiles, clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { type NodeFiles, nodePaths } from '../../../cluster/files/nodeFiles.ts';
import {
  differingParameters,
  type ParameterName,
  startupParameters,
} from '../../../protocol/membership/signedParameters.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { parseParameters } from '../../../protocol/parameters.ts';
import type { Context } from '../../context.ts';

const findUnsigned = (config: ClusterFiles['config'] | NodeFiles['config'], { settings }: Snapshot) => {
  const signed = startupParameters(config, settings);
  const names = differingParameters(parseParameters(config.preset, config.parameters), signed);
  const describe = (name: ParameterName): string => `${name}=${JSON.stringify(signed[name])}`;
  return { names, describe };
};

/** Returns the names of the unsigned parameters in a cluster directory. */
export const warnAboutUnsignedParameters = (
  { output }: Context,
  { config, dir }: ClusterFiles,
  snapshot: Snapshot,
): readonly ParameterName[] => {
  const { names, describe } = findUnsigned(config, snapshot);
  if (names.length > 0)
    output.warn(
      `the nodes use the signed ${names.map(describe).join(', ')}. To apply the values in ${clusterPaths(dir).config} instead, run ${commandText(['membership', 'renew', '--dir', dir])}, and then restart the nodes`,
    );
  return names;
};

/** A node's file does not follow signed changes, so only the values that it sets explicitly are worth a warning. */
export const warnAboutIgnoredParameters = ({ output }: Context, { config, dir, snapshot }: NodeFiles): void => {
  const { names, describe } = findUnsigned(config, snapshot);
  const ignored = names.filter((name) => name in config.parameters).map(describe);
  if (ignored.length > 0)
    output.warn(`the signed membership overrides ${nodePaths(dir).config} with ${ignored.join(', ')}`);
};
