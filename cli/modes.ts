/** Refuses an option that the chosen mode of its command does not use, so that no option is dropped silently. */
import { resolve } from 'node:path';
import { UsageError } from '../cluster/errors.ts';
import { type Arguments, isGiven, toCamelCase, type UntypedArguments } from './arguments.ts';
import type { Context } from './context.ts';
import { collectOptions } from './manifest/spec.ts';
import { type CommandName, specOf } from './manifest.ts';

type OptionKey<Name extends CommandName> = keyof Arguments<Name> & string;

interface Mode<Key extends string> {
  /** Completes "--option cannot be used", as in `with --list`. */
  readonly text: string;
  readonly refuses: readonly Key[];
}

interface DeclaredMode<Name extends CommandName> extends Mode<OptionKey<Name>> {
  readonly isActive: (args: Arguments<Name>, context: Context) => boolean;
}

/** The modes that the command line and the target determine. A handler passes any other mode to `checkMode`. */
const declaredModes: { readonly [Name in CommandName]?: readonly DeclaredMode<Name>[] } = {
  backup: [{ text: 'with --from', isActive: ({ from }) => from !== undefined, refuses: ['forDeputies'] }],
  capture: [
    {
      text: 'with --keys',
      isActive: ({ keys }) => keys,
      refuses: ['plot', 'csv', 'csi', 'npz', 'mat', 'out', 'phase', 'scaled', 'sender', 'only', 'frames'],
    },
  ],
  'dead-letters': [
    {
      text: 'with --resend or --discard',
      isActive: (args) => (args.resend ?? args.discard) !== undefined,
      refuses: ['limit'],
    },
    { text: 'with --key', isActive: ({ key }) => key !== undefined, refuses: ['lane'] },
  ],
  delivery: [
    { text: 'with --cancel', isActive: ({ cancel }) => cancel, refuses: ['threshold', 'to', 'adminKey'] },
    { text: 'without --server', isActive: ({ server }) => server.length === 0, refuses: ['ca'] },
    {
      text: 'without --key or --output',
      isActive: ({ key, output }) => (key ?? output) === undefined,
      refuses: ['replace'],
    },
  ],
  doctor: [
    { text: 'without --bootstrap', isActive: ({ bootstrap }) => bootstrap === undefined, refuses: ['dnsServer'] },
    {
      text: "unless doctor checks an application's NATS server",
      isActive: (_args, { target }) => target?.kind !== 'nats',
      refuses: ['monitor'],
    },
  ],
  epoch: [{ text: 'with --config', isActive: ({ config }) => config, refuses: ['check'] }],
  export: [
    {
      text: 'unless the output is SVG',
      isActive: ({ mermaid }, { output }) => mermaid || output.json,
      refuses: ['theme'],
    },
  ],
  init: [{ text: 'with --nats', isActive: (_args, { globals }) => globals.nats !== undefined, refuses: ['network'] }],
  ps: [
    { text: 'with --keyed', isActive: ({ keyed }) => keyed !== undefined, refuses: ['all', 'watch'] },
    { text: 'with an id', isActive: ({ id }) => id !== undefined, refuses: ['keyed'] },
    {
      text: 'without --keyed',
      isActive: ({ keyed }) => keyed === undefined,
      refuses: ['state', 'status', 'abandoned', 'where', 'search', 'lane'],
    },
  ],
  replay: [{ text: 'without --verify', isActive: ({ verify }) => !verify, refuses: ['actors'] }],
  sim: [
    {
      text: 'with --list',
      isActive: ({ list }) => list,
      refuses: [
        'scenario',
        'actors',
        'seed',
        'runs',
        'hours',
        'minutes',
        'validators',
        'devices',
        'preset',
        'jobs',
        'noShrink',
        'trace',
        'out',
      ],
    },
  ],
  status: [
    {
      text: 'unless status shows a whole application on a NATS server',
      isActive: ({ id }, { target }) => id !== undefined || target?.kind !== 'nats',
      refuses: ['monitor'],
    },
  ],
  upgrade: [{ text: 'with --own-servers', isActive: ({ ownServers }) => ownServers, refuses: ['certificates'] }],
};

/** @throws UsageError for the first given option that the mode does not use */
export const checkMode = <Name extends CommandName>(
  name: Name,
  args: Arguments<Name>,
  { text, refuses }: Mode<OptionKey<Name>>,
): void => {
  const refusedKeys = new Set<string>(refuses);
  const unusedOption = collectOptions(specOf(name)).find(
    (option) => refusedKeys.has(toCamelCase(option.name)) && isGiven(option, args as UntypedArguments),
  );
  if (unusedOption !== undefined) throw new UsageError(`--${unusedOption.name} cannot be used ${text}`);
};

/** Applies `checkMode` to the declared modes of a command line. @throws UsageError */
export const checkDeclaredModes = <Name extends CommandName>(
  context: Context,
  name: Name,
  args: UntypedArguments,
): void => {
  const typedArgs = args as Arguments<Name>;
  const modes: readonly DeclaredMode<Name>[] = declaredModes[name] ?? [];
  for (const mode of modes) if (mode.isActive(typedArgs, context)) checkMode(name, typedArgs, mode);
};

/** The operand of these commands means the same as `--dir`. @throws UsageError if the two name different directories */
export const checkSingleDirectory = ({ cwd, globals }: Context, name: CommandName, args: UntypedArguments): void => {
  const isRedeal = name === 'mat' && args.action === 'redeal';
  const operand = isRedeal ? args.operand : ['up', 'down', 'doctor'].includes(name) && args.dir;
  if (typeof operand === 'string' && globals.dir !== undefined && resolve(cwd, operand) !== resolve(cwd, globals.dir))
    throw new UsageError(`${name} takes one directory, but got '${operand}' and --dir '${globals.dir}'`);
};
