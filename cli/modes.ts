/**
 * Decides what happens to an option that the chosen mode of its command does not use. No option is dropped silently.
 * The combination is refused if the command would otherwise do something that the user has ruled out. Any other unused
 * option causes a warning, because scripts written for earlier releases may pass it.
 */
import { UsageError } from '../cluster/errors.ts';
import { type Arguments, isGiven, toCamelCase, type UntypedArguments } from './arguments.ts';
import type { Context } from './context.ts';
import { collectOptions } from './manifest/spec.ts';
import { type CommandName, specOf } from './manifest.ts';

type OptionKey<Name extends CommandName> = keyof Arguments<Name> & string;

export interface Mode<Key extends string> {
  /** Completes "--option has no effect", as in `with --list`. */
  readonly text: string;
  readonly ignores?: readonly Key[];
  /** The reason for each refusal, which follows "because". */
  readonly refuses?: { readonly [K in Key]?: string };
}

interface DeclaredMode<Name extends CommandName> extends Mode<OptionKey<Name>> {
  readonly isActive: (args: Arguments<Name>, context: Context) => boolean;
}

const separateSteps = 'they are separate changes; run them one after the other';

/** The modes that the command line and the target determine. A handler passes any other mode to `checkMode`. */
const declaredModes: { readonly [Name in CommandName]?: readonly DeclaredMode<Name>[] } = {
  backup: [
    {
      text: 'with --from',
      isActive: ({ from }) => from !== undefined,
      refuses: { forDeputies: 'a backup of actors is not encrypted' },
    },
  ],
  capture: [
    {
      text: 'with --keys',
      isActive: ({ keys }) => keys,
      ignores: ['plot', 'csv', 'csi', 'npz', 'mat', 'out', 'phase', 'scaled', 'sender', 'only', 'frames'],
    },
  ],
  conflicts: [{ text: 'without conflicts resolve', isActive: ({ action }) => action !== 'resolve', ignores: ['take'] }],
  'dead-letters': [
    {
      text: 'with --resend or --discard',
      isActive: (args) => (args.resend ?? args.discard) !== undefined,
      ignores: ['limit'],
    },
  ],
  delivery: [
    { text: 'with --cancel', isActive: ({ cancel }) => cancel, ignores: ['threshold', 'to', 'adminKey'] },
    { text: 'without --server', isActive: ({ server }) => server.length === 0, ignores: ['ca'] },
    {
      text: 'without --key or --output',
      isActive: ({ key, output }) => (key ?? output) === undefined,
      ignores: ['replace'],
    },
  ],
  doctor: [
    { text: 'without --bootstrap', isActive: ({ bootstrap }) => bootstrap === undefined, ignores: ['dnsServer'] },
    {
      text: "unless doctor checks an application's NATS server",
      isActive: (_args, { target }) => target?.kind !== 'nats',
      ignores: ['monitor'],
    },
  ],
  epoch: [
    {
      text: 'with --config',
      isActive: ({ config }) => config,
      refuses: { check: 'the command would exit 0 without comparing the nodes' },
    },
  ],
  export: [
    {
      text: 'unless the output is SVG',
      isActive: ({ mermaid }, { output }) => mermaid || output.json,
      ignores: ['theme'],
    },
  ],
  init: [{ text: 'with --nats', isActive: (_args, { globals }) => globals.nats !== undefined, ignores: ['network'] }],
  logs: [{ text: 'with --lines', isActive: ({ lines }) => lines !== undefined, ignores: ['tail'] }],
  ps: [
    { text: 'with --keyed', isActive: ({ keyed }) => keyed !== undefined, ignores: ['all', 'watch'] },
    {
      text: 'without --keyed',
      isActive: ({ keyed }) => keyed === undefined,
      ignores: ['state', 'status', 'abandoned', 'where', 'search'],
    },
  ],
  replay: [{ text: 'without --verify', isActive: ({ verify }) => !verify, ignores: ['actors'] }],
  sim: [
    {
      text: 'with --list',
      isActive: ({ list }) => list,
      ignores: [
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
      ignores: ['monitor'],
    },
  ],
  upgrade: [
    {
      text: 'with --own-servers',
      isActive: ({ ownServers }) => ownServers,
      refuses: { oneServer: 'each undoes the other', certificates: separateSteps },
    },
    { text: 'with --one-server', isActive: ({ oneServer }) => oneServer, refuses: { certificates: separateSteps } },
  ],
};

/**
 * Warns about the given options that a mode ignores.
 * @throws UsageError for one that it refuses
 */
export const checkMode = <Name extends CommandName>(
  { output }: Pick<Context, 'output'>,
  name: Name,
  args: Arguments<Name>,
  { text, ignores = [], refuses = {} }: Mode<OptionKey<Name>>,
): void => {
  const reasons = new Map<string, string | undefined>(Object.entries(refuses));
  const unusedKeys = new Set<string>([...ignores, ...reasons.keys()]);
  const unusedOptions = collectOptions(specOf(name)).filter(
    (option) => unusedKeys.has(toCamelCase(option.name)) && isGiven(option, args as UntypedArguments),
  );
  for (const option of unusedOptions) {
    const reason = reasons.get(toCamelCase(option.name));
    if (reason !== undefined) throw new UsageError(`--${option.name} cannot be combined ${text}, because ${reason}`);
  }
  for (const option of unusedOptions) output.warn(`--${option.name} has no effect ${text}`);
};

/** Applies `checkMode` to the declared modes of a command line. @throws UsageError */
export const checkDeclaredModes = <Name extends CommandName>(
  context: Context,
  name: Name,
  args: UntypedArguments,
): void => {
  const typedArgs = args as Arguments<Name>;
  const modes: readonly DeclaredMode<Name>[] = declaredModes[name] ?? [];
  for (const mode of modes) if (mode.isActive(typedArgs, context)) checkMode(context, name, typedArgs, mode);
};
