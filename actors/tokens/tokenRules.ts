/** Reads the rules for tokens and their keys from the current membership, so that all validators change them together. */
import { bindingParameters, type TokenRules } from '../../protocol/membership/signedParameters.ts';
import type { Members } from '../../protocol/membership/types.ts';
import { membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';

const rulesCache = new WeakMap<Members, TokenRules>();

export const tokenRules = ({ config, facts }: Pick<NodeActorWorld, 'config' | 'facts'>): TokenRules => {
  const { parameters } = config;
  const members = facts.get(membersFact);
  if (!members?.settings?.hasBindingParameters) return parameters;
  const rules =
    rulesCache.get(members) ?? bindingParameters({ preset: 'field', parameters }, members.settings) ?? parameters;
  rulesCache.set(members, rules);
  return rules;
};
