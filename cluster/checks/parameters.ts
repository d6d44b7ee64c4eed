/** Compares the parameters with which a node started with those in its current membership. */
import type { HealthCheck } from '../../protocol/health.ts';
import {
  differingParameters,
  pickParameters,
  signedValues,
  startupParameterNames,
} from '../../protocol/membership/signedParameters.ts';
import type { Settings } from '../../protocol/membership/types.ts';
import type { NodeFiles } from '../files/nodeFiles.ts';

/** Until the parameters are binding, the check passes and carries the node's values for `status` and `upgrade`. */
export const checkParameters = (
  { config, parameters }: Pick<NodeFiles, 'config' | 'parameters'>,
  settings: Settings | undefined,
): readonly HealthCheck[] => {
  const check = { name: 'parameters', ready: true };
  if (!settings?.hasBindingParameters)
    return [{ ...check, parameters: pickParameters(parameters, startupParameterNames) }];
  const names = differingParameters(parameters, signedValues(config, settings), startupParameterNames);
  if (names.length === 0) return [];
  const fix = { advice: 'restart each of these nodes, one at a time, with systemctl or isochron restart' };
  return [{ ...check, reason: `still running with older values of the parameters ${names.join(', ')}`, fix }];
};
