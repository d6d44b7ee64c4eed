/**
 * Explains an unknown option. Commander suggests any option with a similar spelling, even one of another subcommand, so
 * its suggestion is kept only if the user has plausibly mistyped it.
 */
import { globalOptions } from './manifest/globalOptions.ts';
import { collectOptions, findSubcommand } from './manifest/spec.ts';
import { manifest } from './manifest.ts';

/** @param message commander's message, which quotes the option and has its suggestions on a second line */
export const unknownOptionText = (message: string, command: string, word: string | undefined): string => {
  const [problem = '', hint = ''] = message.replace(/^error: /, '').split('\n');
  const spec = manifest.find(({ name }) => name === command);
  const subcommand = spec && findSubcommand(spec, word);
  const ownOptions = subcommand === undefined ? spec && collectOptions(spec) : subcommand.options;
  const applicableNames = ['help', 'version', ...[...globalOptions, ...(ownOptions ?? [])].map(({ name }) => name)];
  const typed = /'--([^'=]*)/.exec(problem)?.[1] ?? '';
  const isOptionElsewhere = manifest.flatMap(collectOptions).some(({ name }) => name === typed);
  // An option of another command is not a typing mistake, unless it differs only in its ending, as a plural does.
  const isPlausible = (name: string): boolean => !isOptionElsewhere || name.startsWith(typed) || typed.startsWith(name);
  const suggestions = (hint.match(/(?<=--)[\w-]+/g) ?? []).filter(
    (name) => applicableNames.includes(name) && isPlausible(name),
  );
  if (suggestions.length > 0) return `${problem} (Did you mean --${suggestions.join(', or --')}?)`;
  return `${problem}; see: ${['isochron', spec?.name, subcommand?.name, '--help'].filter(Boolean).join(' ')}`;
};
