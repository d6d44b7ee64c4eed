/** The step of `isochron upgrade` that replaces the parameters in the nodes' files with one signed set. */
import { existsSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { askVerb } from '../../../bus/askVerb.ts';
import { clusterPaths, effectiveParameters } from '../../../cluster/files/clusterFiles.ts';
import { nodeConfigSchema } from '../../../cluster/files/configSchema.ts';
import type { SignedMembership } from '../../../cluster/files/nextMembership.ts';
import { nodePaths } from '../../../cluster/files/nodeFiles.ts';
import { readValidatedJson } from '../../../cluster/files/read.ts';
import { jsonText, readableFile } from '../../../cluster/files/write.ts';
import type { Membership } from '../../../cluster/membership/members.ts';
import { runsFromDirectory } from '../../../cluster/membership/undelivered.ts';
import { formatNameList } from '../../../cluster/status/view.ts';
import { ignoreIsochronError } from '../../../protocol/errors.ts';
import { mergeParameters } from '../../../protocol/membership/nextParameters.ts';
import {
  differingParameters,
  signedValues,
  startupParameterNames,
} from '../../../protocol/membership/signedParameters.ts';
import { validatorNamesOf } from '../../../protocol/membership/types.ts';
import { applyOverrides } from '../../../protocol/parameters.ts';
import type { Context } from '../../context.ts';
import { prepareChange } from '../membership/signing.ts';

type Values = Readonly<Record<string, unknown>>;

export interface ParameterPlan {
  /** What will be signed, and the values that it replaces. */
  readonly lines: readonly string[];
  /** What the operator must do before the parameters can be signed. */
  readonly next: readonly string[];
  /** Prepares the membership, without writing anything. */
  readonly sign?: () => Promise<SignedMembership>;
}

/** Returns the values of the nodes that respond. For a stopped cluster that runs here, it reads their files instead. */
const collectValues = async ({ connection, currentMembership: { snapshot }, files }: Membership) => {
  const isLocal = runsFromDirectory(files, snapshot);
  const valuesOf = async (name: string): Promise<Values | undefined> => {
    const file = nodePaths(clusterPaths(files.dir).node(name)).config;
    // The file is read in any case, to report what would prevent a start, such as a duplicate key.
    const stored = existsSync(file) ? effectiveParameters(file, readValidatedJson(file, nodeConfigSchema)) : undefined;
    if (connection === undefined) return isLocal ? stored : undefined;
    const tree = await askVerb(connection.bus, name, 'supervisor.tree', {}).catch(ignoreIsochronError);
    return tree?.checks?.find(({ parameters }) => parameters !== undefined)?.parameters;
  };
  const names = snapshot.members.flatMap(({ name, role }) => (role === 'client' ? [] : name));
  const entries = await Promise.all(names.map(async (name) => [name, await valuesOf(name)] as const));
  return new Map(entries.flatMap(([name, values]) => (values === undefined ? [] : [[name, values] as const])));
};

/**
 * Merges the edits since the last signature. A value that was given to all validators wins, because the cluster is
 * running with it. Otherwise, the cluster directory decides.
 */
const reconcile = (
  { currentMembership, files, stored }: Membership,
  [first = {}, ...others]: readonly Values[],
  isUnsealed: boolean,
) => {
  const file = clusterPaths(files.dir).config;
  const disputedNames = others.flatMap((values) => differingParameters(first, values));
  const { settings } = currentMembership.snapshot;
  let config = mergeParameters(files.config, stored.settings, settings);
  let parameters = applyOverrides(config.preset, config.parameters);
  if (isUnsealed) config = { ...config, parameters: { ...config.parameters, onlySealedSecrets: false } };
  for (const name of differingParameters(first, signedValues(config, settings), startupParameterNames)) {
    // A computed value, such as `matTtlMs`, may already have followed an earlier one.
    if (disputedNames.includes(name) || differingParameters(first, parameters, [name]).length === 0) continue;
    config = { ...config, parameters: { ...config.parameters, [name]: first[name] } };
    parameters = applyOverrides(config.preset, config.parameters);
  }
  return { ...files, config, parameters: effectiveParameters(file, config) };
};

const describeReplaced = (parameters: Values, valuesByHolder: ReadonlyMap<string, Values>): readonly string[] => {
  const holdersByChange = new Map<string, readonly string[]>();
  for (const [holder, values] of valuesByHolder)
    for (const name of differingParameters(parameters, values, startupParameterNames)) {
      const change = `${name}: ${JSON.stringify(parameters[name])} instead of ${JSON.stringify(values[name])}`;
      holdersByChange.set(change, [...(holdersByChange.get(change) ?? []), holder]);
    }
  return [...holdersByChange].map(([change, holders]) => `  ${change} in ${formatNameList(holders)}`);
};

/** A missing `onlySealedSecrets` means on, but that would block the holders and resharings of release 0.3 or earlier. */
const mustStayUnsealed = async (context: Context, { connection, currentMembership, files }: Membership) => {
  const sources = [files.config.parameters, currentMembership.snapshot.settings?.parameters];
  if (connection === undefined || sources.some((values) => values?.onlySealedSecrets !== undefined)) return false;
  const { hasUnverifiableHolders } = await import('../../delivery/status.ts');
  return hasUnverifiableHolders(context);
};

export const planParameters = async (context: Context, membership: Membership): Promise<ParameterPlan> => {
  const { snapshot } = membership.currentMembership;
  if (snapshot.settings?.hasBindingParameters) return { lines: [], next: [] };
  const paths = clusterPaths(membership.files.dir);
  const title = 'Sign the parameters, which each node still reads from its own file.';
  const valuesByNode = await collectValues(membership);
  const validators = validatorNamesOf(snapshot);
  const silentNames = validators.filter((name) => !valuesByNode.has(name));
  if (silentNames.length > 0)
    return {
      lines: [title],
      next: [
        `once ${formatNameList(silentNames)} can report their parameters with this version, run this command again`,
      ],
    };
  const isUnsealed = await mustStayUnsealed(context, membership);
  const validatorValues = validators.map((name) => valuesByNode.get(name) ?? {});
  const files = reconcile(membership, validatorValues, isUnsealed);
  const lines = [
    title,
    ...(isUnsealed ? ['  onlySealedSecrets stays off, because some holder keys have no stored signature'] : []),
    ...describeReplaced(
      files.parameters,
      new Map([
        ['the membership', signedValues(files.config, snapshot.settings)],
        [paths.config, membership.files.parameters],
        ...valuesByNode,
      ]),
    ),
  ];
  if (!existsSync(paths.key('admin')))
    return { lines, next: ['run this command on the machine that has keys/admin.nk'] };
  const sign = async (): Promise<SignedMembership> => {
    const signed = await prepareChange(context, { ...membership, files }, { type: 'bindParameters' });
    if (isDeepStrictEqual(files.config, membership.files.config)) return signed;
    // Otherwise the next `membership renew` would revert the validators' values.
    return { ...signed, drafts: [...signed.drafts, readableFile(paths.config, jsonText(files.config))] };
  };
  return { lines, next: [], sign };
};
