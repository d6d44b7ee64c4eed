/** `isochron update` updates the git checkout that the CLI runs from. */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { cliMainFile, commandText } from '../../../cluster/commandText.ts';
import { messageOf } from '../../../cluster/errors.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { Arguments } from '../../arguments.ts';
import { confirm } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { formatCount } from '../../render/text.ts';

/** The root of the checkout. `cliMainFile` is `<dir>/dist/cli/main.js`. */
const checkoutDir = resolve(cliMainFile, '../../..');

export const run = async (context: Context, args: Arguments<'update'>): Promise<ExitCode> => {
  const { output } = context;
  const state = await checkUpdate(checkoutDir);
  if (args.check || state.behind === 0) {
    output.result({ ...state, updated: false }, () => updateText(state));
    return state.behind === 0 ? exitCodes.ok : exitCodes.failure;
  }
  output.message(updateText(state));
  if (!(await confirm(context, 'Update now?'))) {
    output.message('cancelled; nothing was changed');
    return exitCodes.failure;
  }
  await applyUpdate(checkoutDir);
  output.result({ ...state, updated: true }, () =>
    [
      `Updated to ${state.latest}. Running nodes keep the old version until you restart them:`,
      `  ${commandText(['restart', '--all'])}`,
    ].join('\n'),
  );
  return exitCodes.ok;
};

const updateText = ({ behind: commitsBehind, latest: latestVersion, version }: UpdateState): string =>
  commitsBehind === 0
    ? `${version} is the latest version`
    : `${latestVersion} is available; ${version} is ${formatCount(commitsBehind, 'commit')} behind`;

// ── The checkout ────────────────────────────────────────────────────────────

const runProgram = async (
  dir: string,
  program: string,
  args: readonly string[],
  timeoutMs: number,
): Promise<string> => {
  // There is no terminal for a password prompt, so git must fail rather than wait.
  const env = { ...process.env, GIT_TERMINAL_PROMPT: '0' };
  try {
    return (await promisify(execFile)(program, args, { cwd: dir, env, timeout: timeoutMs })).stdout.trim();
  } catch (error) {
    const stderr = String((error as { readonly stderr?: unknown }).stderr ?? '').trim();
    throw updateError(`${program} ${args[0]}: ${stderr.split('\n').at(-1) || messageOf(error)}`, error);
  }
};

const gitTimeoutMs = 60_000;
const installTimeoutMs = 15 * 60_000;

const updateError = (reason: string, cause?: unknown) => new IsochronError('UPDATE_FAILED', 503, reason, { cause });

interface UpdateState {
  readonly version: string;
  /** The version at the origin. */
  readonly latest: string;
  /** The number of commits that this checkout is missing. */
  readonly behind: number;
}

const git = (dir: string, ...args: readonly string[]): Promise<string> => runProgram(dir, 'git', args, gitTimeoutMs);

const parsePackageVersion = (text: string): string => {
  const { version } = JSON.parse(text) as { readonly version?: unknown };
  return typeof version === 'string' ? version : 'unknown';
};

/** Fetches from the origin without changing the working tree. */
export const checkUpdate = async (dir: string): Promise<UpdateState> => {
  if (!existsSync(join(dir, '.git')))
    throw updateError(`${dir} is not a git checkout; update it with the tool that installed it, such as npm`);
  await git(dir, 'fetch', '--quiet');
  return {
    version: parsePackageVersion(readFileSync(join(dir, 'package.json'), 'utf8')),
    latest: parsePackageVersion(await git(dir, 'show', '@{upstream}:package.json')),
    behind: Number(await git(dir, 'rev-list', '--count', 'HEAD..@{upstream}')),
  };
};

/** Fast-forwards to the origin, installs dependencies and builds. Local commits and changes are never lost. */
export const applyUpdate = async (dir: string): Promise<void> => {
  await git(dir, 'merge', '--ff-only', '--quiet', '@{upstream}');
  await runProgram(dir, 'npm', ['ci', '--no-audit', '--no-fund'], installTimeoutMs);
};
