/** `isochron completion <shell>` prints a completion script, which calls `isochron complete -- <words>`. */

import { readdirSync, readFileSync } from 'node:fs';
import { type Complete, RootCommand, script, type Command as TabCommand } from '@bomb.sh/tab';
import { ClusterRecords } from '../../cluster/clusterRecords.ts';
import { cliMainFile, cliProgramName, shellQuote } from '../../cluster/commandText.ts';
import { clusterPaths } from '../../cluster/files/clusterFiles.ts';
import { locateCluster } from '../../cluster/findCluster.ts';
import { fromBase64, fromUtf8 } from '../../protocol/bytes.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { globalOptions } from '../manifest/globalOptions.ts';
import { collectOptions, type OptionSpec } from '../manifest/spec.ts';
import type { CompletionKind, ValueSpec } from '../manifest/values.ts';
import { manifest } from '../manifest.ts';

const programName = 'isochron';

export const run = async ({ output }: Context, args: Arguments<'completion'>): Promise<undefined> => {
  const { shell } = args;
  // Guard against sourcing the script twice, which would fail in bash because it declares read-only constants.
  if (shell === 'bash') output.write('if ! declare -F __isochron_complete >/dev/null; then\n');
  // zsh defines `compdef` only once its completion system is loaded, which macOS does not do by default. The first line
  // is repeated, because it must stay first for a script that is saved in the function path.
  if (shell === 'zsh')
    output.write(`#compdef ${programName}\n(( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i }\n`);
  script(shell, programName, cliInvocation());
  if (shell === 'bash') output.write('fi\n');
};

/** If `isochron` is not on the PATH, the script calls Node.js directly, because npx is too slow for completion. */
const cliInvocation = (): string =>
  cliProgramName() === programName ? programName : [process.execPath, cliMainFile].map(shellQuote).join(' ');

// ── Completion requests from the shell ──────────────────────────────────────

export const complete = async (context: Context, args: Arguments<'complete'>): Promise<undefined> => {
  const root = new RootCommand();
  for (const option of globalOptions) addOption(root, option, context);
  for (const spec of manifest.filter(({ hidden }) => hidden !== true)) {
    const command = root.command(spec.name, spec.summary);
    for (const option of [...collectOptions(spec), ...globalOptions]) addOption(command, option, context);
    for (const { name, value, variadic } of spec.args ?? [])
      command.argument(name, (complete) => offerCompletions(value, context, complete), variadic === true);
  }
  root.parse([...args.words]);
};

const addOption = (command: TabCommand, { name, summary, short, value }: OptionSpec, context: Context): void => {
  const shortFlag = short === undefined ? [] : [short];
  if (value === undefined) command.option(name, summary, ...shortFlag);
  else command.option(name, summary, (complete) => offerCompletions(value, context, complete), ...shortFlag);
};

const offerCompletions = (value: ValueSpec | undefined, context: Context, complete: Complete): void => {
  if (value?.kind === 'choice') for (const choice of value.choices) complete(choice, '');
  if (value?.kind === 'text') for (const word of value.words ?? []) complete(word, '');
  if (value?.kind === 'text' && value.completes !== undefined) {
    for (const candidate of listCandidates(value.completes, context)) complete(candidate, '');
  }
};

/**
 * Returns the completion candidates. Errors are ignored, because printing them would disturb the user's command line.
 */
const listCandidates = (kind: CompletionKind, context: Context): readonly string[] => {
  try {
    switch (kind) {
      case 'cluster':
        return new ClusterRecords(context.env).live().map(({ dir }) => dir);
      case 'node':
        return memberNames(locateCluster(context).dir);
      case 'directory':
        return listDirectory(context.cwd).flatMap((entry) => (entry.isDirectory() ? [entry.name] : []));
      case 'file':
        return listDirectory(context.cwd).map(({ name }) => name);
    }
  } catch {
    return [];
  }
};

const listDirectory = (dir: string) => readdirSync(dir, { withFileTypes: true });

/** Reads the names without verifying the membership, which would be too slow for completion. */
const memberNames = (dir: string): readonly string[] => {
  const envelope = JSON.parse(readFileSync(clusterPaths(dir).membership, 'utf8')) as { readonly payload: string };
  const payload = JSON.parse(fromUtf8(fromBase64(envelope.payload))) as {
    readonly members: readonly { readonly name: string }[];
  };
  return payload.members.map(({ name }) => name);
};
