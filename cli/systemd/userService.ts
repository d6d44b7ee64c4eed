/**
 * Installs a command as a systemd user service, so that it keeps running and starts at boot.
 *
 * A service is identified by the directory that it syncs or serves, because only one process can use that directory. A
 * new unit is named after it. An existing unit is recognised by its command and keeps its name, which releases up to
 * 0.9 derived from the sync group and the replica.
 */
import { execFile } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, readdirSync, realpathSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { FileError, messageOf, UsageError } from '../../cluster/errors.ts';
import { readText } from '../../cluster/files/read.ts';
import { secretFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { toHex, utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import type { Context } from '../context.ts';
import { globalOptions } from '../manifest/globalOptions.ts';
import { collectOptions, type OptionSpec } from '../manifest/spec.ts';
import { specOf } from '../manifest.ts';
import { serviceCommandOf } from './serviceCommand.ts';
import { type ParsedUnit, parseUnitFile, renderUnitFile } from './unitFile.ts';

export interface ServiceSubject {
  readonly kind: 'folder' | 'server';
  readonly directory: string;
}

/** The settings that are saved in the service's directory, instead of its unit. */
interface DirectorySettings {
  /** The options that they replace, although an earlier unit may have them. */
  readonly optionNames: readonly string[];
  /** Runs while the service is stopped. */
  readonly save: () => Promise<void>;
  readonly undo: () => Promise<void>;
}

const unitSuffix = '.service';
const labelCharsMax = 40;
const hashChars = 8;

const failureText = (error: unknown): string => messageOf(error).trim().replaceAll('\n', ': ');

/** Resolves the symbolic links in a path whose last parts may not exist. */
const canonicalPath = (path: string): string =>
  existsSync(path) ? realpathSync.native(path) : join(canonicalPath(dirname(path)), basename(path));

/** Returns a name such as `isochron-folder-work-1a2b3c4d`. The hash tells directories with the same name apart. */
const unitNameOf = ({ kind, directory }: ServiceSubject): string => {
  const label = basename(directory).slice(0, labelCharsMax).match(/\w+/g) ?? [];
  return ['isochron', kind, ...label, toHex(sha256(utf8(directory))).slice(0, hashChars)].join('-');
};

const withoutOptions = (words: readonly string[]): readonly string[] => {
  const options: readonly OptionSpec[] = [...globalOptions, ...collectOptions(specOf('replicate'))];
  const flagsWithValue = options.flatMap(({ name, value }) => (value === undefined ? [] : [`--${name}`]));
  return words.filter((word, index) => !word.startsWith('--') && !flagsWithValue.includes(words[index - 1] ?? ''));
};

/** Returns undefined unless this CLI has written the unit. */
const readUnit = (file: string): ParsedUnit | undefined => {
  try {
    return parseUnitFile(readText(file));
  } catch (error) {
    // A unit that cannot be read counts as somebody else's, and is never overwritten.
    if (!(error instanceof FileError)) throw error;
    return undefined;
  }
};

/** Lists the names of a unit's options and variables. Their values may be secret. */
const settingNamesOf = (unit: ParsedUnit | undefined): readonly string[] => [
  ...(unit?.words ?? []).flatMap((word) => /^--[\w-]+/.exec(word)?.[0] ?? []),
  ...(unit?.variableNames ?? []),
];

/** Returns what a unit runs, or undefined unless this CLI has written it. */
const readSubject = (file: string): ServiceSubject | undefined => {
  const unit = readUnit(file);
  if (unit === undefined) return undefined;
  const [command, first, second] = withoutOptions(unit.words);
  if (command !== 'replicate' || first === undefined) return undefined;
  const directory = canonicalPath(resolve(unit.workingDirectory ?? '/', second ?? first));
  if (second === undefined) return { kind: 'folder', directory };
  return first === 'serve' ? { kind: 'server', directory } : undefined;
};

export class UserService {
  /** The unit's name, without `.service`. */
  readonly name: string;
  readonly isInstalled: boolean;
  /** The directory with its symbolic links resolved. The unit must use this path, because a link may be removed. */
  readonly directory: string;
  readonly #context: Context;
  readonly #kind: ServiceSubject['kind'];
  readonly #file: string;

  /**
   * Finds the unit of a directory, or chooses a name for it. Nothing is changed.
   * @throws UsageError if another unit has that name
   */
  constructor(context: Context, { kind, directory }: ServiceSubject) {
    const { env, output } = context;
    const subject = { kind, directory: canonicalPath(directory) };
    const unitDir = join(env.XDG_CONFIG_HOME || join(env.HOME || homedir(), '.config'), 'systemd', 'user');
    const [installedName, ...duplicates] = (existsSync(unitDir) ? readdirSync(unitDir).sort() : [])
      .filter((name) => name.startsWith('isochron-') && name.endsWith(unitSuffix))
      .filter((name) => {
        const other = readSubject(join(unitDir, name));
        return other?.kind === kind && other.directory === subject.directory;
      })
      .map((name) => basename(name, unitSuffix));
    for (const name of duplicates)
      output.warn(`${name} also runs ${directory}; turn it off with: systemctl --user disable --now ${name}`);
    this.name = installedName ?? unitNameOf(subject);
    this.isInstalled = installedName !== undefined;
    this.#context = context;
    this.directory = subject.directory;
    this.#kind = kind;
    this.#file = join(unitDir, this.name + unitSuffix);
    if (!this.isInstalled && lstatSync(this.#file, { throwIfNoEntry: false }) !== undefined)
      throw new UsageError(
        `--systemd: ${this.#file} is masked, or is not a unit that isochron wrote for ${directory}; remove or rename it first`,
      );
  }

  /** Returns the value that an option has in the installed unit. */
  installedValueOf(option: string): string | undefined {
    return readUnit(this.#file)?.words.find((_, index, words) => words[index - 1] === `--${option}`);
  }

  /**
   * Writes the unit, and starts or restarts the service. After a failure, the previous unit and settings are restored.
   * @param words the arguments after `isochron`, with absolute paths
   * @throws UsageError if systemd rejects it, and the errors of `settings.save`
   */
  async install(words: readonly string[], settings: DirectorySettings): Promise<void> {
    const { output } = this.#context;
    const description = `Isochron ${this.#kind === 'server' ? 'sync server in' : 'sync of'} ${this.directory}`;
    const text = renderUnitFile({ description, ...serviceCommandOf(this.#context), words });
    const keptNames = [...settingNamesOf(parseUnitFile(text)), ...settings.optionNames.map((name) => `--${name}`)];
    const lostNames = new Set(settingNamesOf(readUnit(this.#file)).filter((name) => !keptNames.includes(name)));
    const undoSteps: (() => unknown)[] = [];
    try {
      await this.#replaceService(text, settings, undoSteps);
    } catch (error) {
      await this.#undo(undoSteps);
      throw error;
    }
    if (lostNames.size > 0)
      output.warn(
        `${this.name} no longer runs with ${[...lostNames].join(', ')}; if it needs any of these, repeat this command with them`,
      );
    await this.#run('loginctl', ['enable-linger']).catch((error: unknown) =>
      output.warn(
        `${this.name} is enabled and was started, but it may stop when you log out, and not start until you log in. To prevent that, run: sudo loginctl enable-linger "$USER" (${failureText(error)})`,
      ),
    );
  }

  /** @param undoSteps receives the steps that undo what has been done so far, in the order in which they must run */
  async #replaceService(text: string, settings: DirectorySettings, undoSteps: (() => unknown)[]): Promise<void> {
    const { isInstalled, name } = this;
    const rejection = `systemd rejected ${name}, so it was not ${isInstalled ? 'updated' : 'installed'}`;
    const previousText = isInstalled ? readText(this.#file) : undefined;
    const wasActive = isInstalled && (await this.#hasState('is-active'));
    const wasEnabled = isInstalled && (await this.#hasState('is-enabled'));
    this.#writeUnit(text);
    undoSteps.push(() => this.#writeUnit(previousText));
    await this.#systemctl(['daemon-reload'], rejection);
    undoSteps.push(() => this.#run('systemctl', ['--user', 'daemon-reload']));
    await this.#systemctl(['enable', name], rejection);
    if (!wasEnabled) undoSteps.unshift(() => this.#run('systemctl', ['--user', 'disable', name]));
    if (wasActive) undoSteps.push(() => this.#run('systemctl', ['--user', 'start', name]));
    // A running service would act on new settings immediately, even if they have to be undone.
    if (isInstalled) await this.#systemctl(['stop', name], `${name} could not be stopped`);
    undoSteps.unshift(settings.undo);
    await settings.save();
    await this.#systemctl(['restart', name], rejection);
  }

  /** Ends at the first failure, so that the service is never started with settings that could not be undone. */
  async #undo(steps: readonly (() => unknown)[]): Promise<void> {
    try {
      for (const step of steps) await step();
    } catch (error) {
      this.#context.output.warn(
        `the previous state could not be restored completely (${failureText(error)}); check it with: systemctl --user status ${this.name}`,
      );
    }
  }

  /** @param text undefined removes the unit */
  #writeUnit(text: string | undefined): void {
    mkdirSync(dirname(this.#file), { recursive: true });
    if (text === undefined) rmSync(this.#file, { force: true });
    // Only the owner may read the unit file, because a server URL may contain a password.
    else writeFileAtomic(secretFile(this.#file, text));
  }

  /** These queries answer "no" with their exit code. */
  #hasState(query: 'is-active' | 'is-enabled'): Promise<boolean> {
    return this.#run('systemctl', ['--user', query, this.name]).then(
      () => true,
      () => false,
    );
  }

  async #systemctl(args: readonly string[], failure: string): Promise<void> {
    try {
      await this.#run('systemctl', ['--user', ...args]);
    } catch (cause) {
      throw new UsageError(`--systemd: ${failure}: ${failureText(cause)}`, { cause });
    }
  }

  async #run(program: string, args: readonly string[]): Promise<void> {
    await promisify(execFile)(program, args, { env: this.#context.env });
  }
}
