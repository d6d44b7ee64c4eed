/** Derives command lines from the CLI's manifest, for tests that try every option of every command. */
import { collectOptions, type OptionSpec, takesOnlySubcommands } from '../../cli/manifest/spec.ts';
import { manifest } from '../../cli/manifest.ts';

/** A command, or one of its subcommands. */
export interface CommandForm {
  /** For example `restore` or `replicate join`. */
  readonly name: string;
  /** The options that its help lists. */
  readonly options: readonly OptionSpec[];
  /** The options that the parser accepts, which may include those of other subcommands. */
  readonly acceptedOptions: readonly OptionSpec[];
}

export const commandForms: readonly CommandForm[] = manifest.flatMap((spec) => {
  const topics = [
    ...(takesOnlySubcommands(spec) ? [] : [spec]),
    ...(spec.subcommands ?? []).map((subcommand) => ({ ...subcommand, name: `${spec.name} ${subcommand.name}` })),
  ];
  return topics.map(({ name, options = [] }) => ({
    name,
    options,
    acceptedOptions: takesOnlySubcommands(spec) ? options : collectOptions(spec),
  }));
});

/**
 * Returns an option with a valid value that differs from its default.
 * @param texts the values that cannot be derived from the manifest, by the option's name, which may follow
 * that of its command or form
 */
export const optionWords = (
  form: CommandForm,
  { name, value, default: defaultText }: OptionSpec,
  texts: Readonly<Record<string, string>>,
): readonly string[] => {
  if (value === undefined) return [`--${name}`];
  const derive = (): string | undefined => {
    if (value.kind === 'choice') return value.choices.find((choice) => choice !== defaultText);
    if (value.kind === 'count')
      return String(Math.max(1, value.min, Math.min(Number(defaultText ?? 0) + 1, value.max)));
    if (value.kind === 'text') return undefined;
    return value.kind === 'size' ? '50MB' : '77s';
  };
  const text = texts[`${form.name} ${name}`] ?? texts[`${form.name.split(' ')[0]} ${name}`] ?? derive() ?? texts[name];
  if (text === undefined) throw new Error(`this test needs a value for ${form.name} --${name}`);
  return [`--${name}`, ...text.split(' ')];
};
