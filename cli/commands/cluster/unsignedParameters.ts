/** Tells the user about parameters in an `isochron.json` that have no effect, because the membership has other values. */
import { type ClusterFiles, clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import type { NodeFiles } from '../../../cluster/files/nodeFiles.ts';
import { differingParameters, startupParameters } from '../../../protocol/membership/signedParameters.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { parseParameters } from '../../../protocol/parameters.ts';
import type { Context } from '../../context.ts';

/** Returns the names of those parameters. */
export const warnAboutUnsignedParameters = (
  { output }: Context,
  { config, dir }: ClusterFiles | NodeFiles,
  { settings }: Snapshot,
): readonly string[] => {
  const signed = startupParameters(config, settings);
  // A node's file does not follow signed changes, so only the values that it sets explicitly are worth a warning.
  const names = differingParameters(parseParameters(config.preset, config.parameters), signed).filter(
    (name) => !('role' in config) || name in config.parameters,
  );
  const values = names.map((name) => `${name}=${JSON.stringify(signed[name])}`).join(', ');
  if (names.length > 0)
    output.warn(
      `the nodes use the signed ${values}, and ignore the values in ${clusterPaths(dir).config}. To sign the parameters of the cluster directory, run isochron membership renew there`,
    );
  return names;
};
