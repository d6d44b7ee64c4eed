/**
 * Validates a call's options against the rules in table.ts. An invalid value is an error, unless an earlier release
 * accepted it and it is harmless. Such values and unknown option names only cause a warning.
 */

import { warnAboutUnknownOptions } from '../../protocol/optionNames.ts';
import { isModuleLoading } from '../base/builtModule.ts';
import { DefinitionError, type DefinitionFault } from './definitionError.ts';
import { warnOnce } from './warnings.ts';

export interface OptionRule {
  readonly isValid: (value: unknown) => boolean;
  /** The requirement, worded to follow the option's name in a message, such as `must be a function`. */
  readonly expected: string;
  /** Whether an invalid value gets only a warning. */
  readonly isTolerated?: (value: unknown) => boolean;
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

/**
 * Validates options. Emits a warning for each unknown or tolerated option, and returns the remaining problems.
 * @param owner the name of the definition or the function, for messages
 */
export const findOptionFaults = <Options extends object>(
  owner: string,
  options: Options | undefined,
  rules: RulesFor<Options>,
): DefinitionFault[] => collectFaults(owner, options ?? {}, rules, '');

/** @throws DefinitionError listing every invalid option */
export const checkOptions = <Options extends object>(
  owner: string,
  options: Options | undefined,
  rules: RulesFor<Options>,
): void => {
  const faults = findOptionFaults(owner, options, rules);
  if (faults.length > 0) throw DefinitionError.of(owner, faults);
};

const collectFaults = (owner: string, options: object, rules: OptionRules, prefix: string): DefinitionFault[] => {
  const values = options as Readonly<Record<string, unknown>>;
  const faults: DefinitionFault[] = [];
  for (const name in rules) {
    const rule = rules[name] as OptionRule;
    const value = values[name];
    if (value === undefined && rule.isRequired !== true) continue;
    const path = prefix + name;
    if (rule.fields !== undefined && typeof value === 'object' && value !== null)
      faults.push(...collectFaults(owner, value, rule.fields, `${path}.`));
    if (rule.isValid(value)) continue;
    if (rule.isTolerated?.(value)) warnOnce('ISOCHRON_INVALID_OPTION', `${owner}: ${path}`, rule.expected);
    else faults.push({ path, message: rule.expected });
  }
  if (typeof options !== 'object') warnOnce('ISOCHRON_INVALID_OPTION', `${owner}: the options`, 'must be an object');
  else if (!isModuleLoading()) warnAboutUnknownOptions(owner, options, rules, prefix);
  return faults;
};
