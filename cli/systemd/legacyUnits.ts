/**
 * Reads the user units that `replicate FOLDER --systemd` wrote in releases 0.5 to 0.9. They hold the arguments exactly
 * as they were typed, so they can have `--replica` for `--region`, and options that only a subcommand uses.
 */

export const upgradeUnitArguments = (words: readonly string[]): readonly string[] =>
  words.map((word) => word.replace(/^--replica(?==|$)/, '--region'));

/** Whether such a unit may run with a subcommand's option. `--read-only` promises a limit that would not be applied. */
export const isIgnoredInUnit = (optionName: string): boolean => optionName !== 'read-only';
