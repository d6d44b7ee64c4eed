/** Validates a call's options against the rules in table.ts. Invalid values and unknown names are errors. */

import { findUnknownOptions } from '../../protocol/optionNames.ts';
import { DefinitionError, type DefinitionFault } from './definitionError.ts';

export interface OptionRule {
  readonly isValid: (value: unknown) => boolean;
  /** The requirement, worded to follow the option's name in a message, such as `must be a function`. */
  readonly expected: string;
  /** Whether `undefined` is checked like any other value. */
  readonly isRequired?: boolean;
  /** The rules for the fields of an option that is an object. */
  readonly fields?: OptionRules;
  /** The names that other libraries use for this option, for "did you mean" suggestions. */
  readonly synonyms?: readonly string[];
}

export type OptionRules = Readonly<Record<string, OptionRule>>;

/** Requires a rule for every field of `Options`, so that adding an option without a rule is a compile error. */
type RulesFor<Options> = OptionRules & Readonly<Record<keyof NoInfer<Options> & string, OptionRule>>;

/** Lists the unknown and invalid options. */
export const findOptionFaults = <Options extends object>(
  options: Options | undefined,
  rules: RulesFor<Options>,
): DefinitionFault[] =>
  typeof (options ?? {}) === 'object'
    ? collectFaults(options ?? {}, rules, '')
    : [{ path: 'options', message: 'must be an object' }];

/**
 * @param owner the name of the definition or the function, for messages
 * @throws DefinitionError listing every unknown or invalid option
 */
export const checkOptions = <Options extends object>(
  owner: string,
  options: Options | undefined,
  rules: RulesFor<Options>,
): void => {
  const faults = findOptionFaults(options, rules);
  if (faults.length > 0) throw DefinitionError.of(owner, faults);
};

const collectFaults = (options: object, rules: OptionRules, prefix: string): DefinitionFault[] => {
  const values = options as Readonly<Record<string, unknown>>;
  const faults: DefinitionFault[] = findUnknownOptions(options, rules, prefix);
  for (const name in rules) {
    const rule = rules[name] as OptionRule;
    const value = values[name];
    if (value === undefined && rule.isRequired !== true) continue;
    const path = prefix + name;
    if (rule.fields !== undefined && typeof value === 'object' && value !== null)
      faults.push(...collectFaults(value, rule.fields, `${path}.`));
    if (!rule.isValid(value)) faults.push({ path, message: rule.expected });
  }
  return faults;
};
