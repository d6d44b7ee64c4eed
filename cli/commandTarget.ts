/** Resolves a command's target before the command runs, and rejects a target that the command does not apply to. */
import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { commandText } from '../cluster/commandText.ts';
import { FileError } from '../cluster/errors.ts';
import { isClusterDir } from '../cluster/files/clusterFiles.ts';
import { isApplication, type NodeTarget, rejectApplication, resolveTarget, type Target } from '../cluster/target.ts';
import type { Arguments, UntypedArguments } from './arguments.ts';
import type { Context } from './context.ts';
import { scopes } from './manifest/scopes.ts';
import type { CommandName } from './manifest.ts';

const offlineDeliveryActions: readonly string[] = ['key', 'check', 'print', 'combine'];

/** Recognises the command lines whose own arguments say what to address, so that they need no target. */
const standaloneForms: { readonly [Name in CommandName]?: (args: Arguments<Name>, cwd: string) => boolean } = {
  'accept-loss': ({ server }) => server !== undefined,
  backup: ({ from }) => from !== undefined,
  config: ({ preset }) => preset !== undefined,
  delivery: ({ action, operands: [operand], server }, cwd) =>
    offlineDeliveryActions.includes(action) ||
    server.length > 0 ||
    (action === 'log' && operand !== undefined && existsSync(resolve(cwd, operand))),
  doctor: ({ bootstrap, dir }) => (bootstrap ?? dir) !== undefined,
  down: ({ dir }) => dir !== undefined,
  // Only a running actor needs a target, and `export` resolves it if the argument is neither a file nor a statechart.
  export: () => true,
  mat: ({ action, operand }) => action === 'redeal' && operand !== undefined,
  // With this option, `--nats` lists the new servers.
  upgrade: ({ ownServers }) => ownServers,
  viz: ({ file }) => file.length > 0,
};

const isStandaloneForm = <Name extends CommandName>(name: Name, args: UntypedArguments, cwd: string): boolean =>
  standaloneForms[name]?.(args as Arguments<Name>, cwd) === true;

/** Returns the IDs on a command line, for the commands that show or control actors. */
const idArguments: { readonly [Name in CommandName]?: (args: Arguments<Name>) => readonly (string | undefined)[] } = {
  'dead-letters': ({ id }) => [id],
  explain: ({ ids }) => ids,
  inspect: ({ id }) => [id],
  kill: ({ ids }) => ids,
  lane: ({ pool }) => [pool],
  logs: ({ ids }) => ids.filter((id) => id.includes('/')),
  ps: ({ id, keyed }) => [keyed ?? id],
  restart: ({ ids }) => ids,
  send: ({ id }) => [id],
  start: ({ ids }) => ids,
  status: ({ id }) => [id],
  stop: ({ ids }) => ids,
  tail: ({ subject = '' }) => [subject.includes('/') ? subject : /^live\.([^.]+)/.exec(subject)?.[1]],
  top: () => [],
  tree: ({ id }) => [id],
  viz: () => [],
};

const idsOf = <Name extends CommandName>(name: Name, args: UntypedArguments): readonly string[] =>
  (idArguments[name]?.(args as Arguments<Name>) ?? []).filter((id) => id !== undefined);

/** Redirects a command to the target that has its IDs, and mentions the applications that it leaves out. */
export const chooseTarget = async (
  context: Context,
  preferred: Target,
  name: CommandName,
  ids: readonly string[],
): Promise<Target> => {
  if (preferred.kind === 'local' && preferred.isSelected && changingCommands.includes(name)) return preferred;
  const { chooseTargetById } = await import('../cluster/targetById.ts');
  const { target, otherApplications } = await chooseTargetById(context, preferred, ids);
  if (otherApplications.length > 0 && !context.output.json) {
    const command = commandText([ids.length === 0 && overviewCommands.includes(name) ? name : 'tree']);
    context.output.message(
      `using the cluster; for the local application ${otherApplications.join(', ')}, run: ISOCHRON_INSPECT=1 ${command}`,
    );
  }
  return target;
};

/** These commands can change their target, so they never reach a cluster if the user has selected an application. */
const changingCommands: readonly CommandName[] = ['dead-letters', 'kill', 'lane', 'restart', 'send', 'start', 'stop'];

/** These commands show an application without further arguments. */
const overviewCommands: readonly CommandName[] = ['dead-letters', 'ps', 'status', 'tail', 'top', 'tree', 'viz'];

export interface CommandCall {
  readonly name: CommandName;
  readonly args: UntypedArguments;
  /** The command line as it was typed. */
  readonly argv: readonly string[];
}

/**
 * Returns undefined if the command line needs no target.
 * @throws UsageError, ClusterUnavailableError or FileError if the command does not apply to the target
 */
export const resolveCommandTarget = async (
  context: Context,
  { name, args, argv }: CommandCall,
): Promise<Target | undefined> => {
  const { targets, acceptsNode, isClusterOptional, advice } = scopes[name];
  if (isStandaloneForm(name, args, context.cwd)) return undefined;
  // ISOCHRON_DIR and ISOCHRON_INSPECT can both be set, and only the first means anything to a cluster command.
  const env =
    targets === 'cluster' && context.env.ISOCHRON_DIR ? { ...context.env, ISOCHRON_INSPECT: undefined } : context.env;
  const preferred = await resolveTarget({ ...context, env }, (text) => context.output.warn(text));
  if (preferred.kind === 'node' && !acceptsNode) throw operatorKeyError(preferred, argv);
  const target = Object.hasOwn(idArguments, name)
    ? await chooseTarget(context, preferred, name, idsOf(name, args))
    : preferred;
  if (targets === 'all' || !isApplication(target) || (isClusterOptional && !target.isSelected)) return target;
  return rejectApplication(context, target, name, advice);
};

const operatorKeyError = ({ dir }: NodeTarget, argv: readonly string[]): FileError => {
  const words = argv.filter((word, i) => !/^--dir(=|$)/.test(word) && argv[i - 1] !== '--dir');
  // `init` creates each node in `<cluster>/nodes/<name>`.
  const clusterDir = dirname(dirname(dir));
  const remedy = isClusterDir(clusterDir)
    ? `run: ${commandText([...words, '--dir', clusterDir])}`
    : `run this on the admin workstation, with the directory that has keys/operator.nk: ${commandText([...words, '--dir', 'CLUSTER_DIRECTORY'])}`;
  return new FileError(
    dir,
    '',
    `expected a cluster directory, found a single node directory; this command needs the operator's key, so ${remedy}`,
  );
};
