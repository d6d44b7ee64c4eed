/**
 * Installs a command as a systemd user service, so that it keeps running and starts at boot.
 *
 * A service is identified by the directory that it syncs or serves, because only one process can use that directory. A
 * new unit is named after it. An existing unit is recognised by its command and keeps its name, which releases up to
 * 0.9 derived from the sync group and the replica.
 */
import { execFile } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, readdirSync, realpathSync } from 'node:fs';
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

const unitSuffix = '.service';
const labelCharsMax = 40;
const hashChars = 8;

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
  const flagsWithValue = options.flatMap(({ name, aliases = [], value }) =>
    value === undefined ? [] : [name, ...aliases].map((spelling) => `--${spelling}`),
  );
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

  /** Stops the service if it is installed, which releases its directory. @throws UsageError */
  async stop(): Promise<void> {
    if (this.isInstalled)
      await this.#run([['systemctl', '--user', 'stop', this.name]], `${this.name} could not be stopped`);
  }

  /**
   * Writes the unit, and starts or restarts the service.
   * @param words the arguments after `isochron`, with absolute paths
   * @param savedOptionNames the options that are saved in the directory, although an earlier unit may have them
   * @throws UsageError if systemd rejects it
   */
  async install(words: readonly string[], savedOptionNames: readonly string[] = []): Promise<void> {
    const description = `Isochron ${this.#kind === 'server' ? 'sync server in' : 'sync of'} ${this.directory}`;
    const text = renderUnitFile({ description, ...serviceCommandOf(this.#context), words });
    const keptNames = [...settingNamesOf(parseUnitFile(text)), ...savedOptionNames.map((name) => `--${name}`)];
    const lostNames = new Set(settingNamesOf(readUnit(this.#file)).filter((name) => !keptNames.includes(name)));
    mkdirSync(dirname(this.#file), { recursive: true });
    // Only the owner may read the unit file, because a server URL may contain a password.
    writeFileAtomic(secretFile(this.#file, text));
    if (lostNames.size > 0)
      this.#context.output.warn(
        `${this.name} no longer runs with ${[...lostNames].join(', ')}; if it needs any of these, repeat this command with them`,
      );
    const commands = [
      ['systemctl', '--user', 'daemon-reload'],
      ['systemctl', '--user', 'enable', this.name],
      ['systemctl', '--user', 'restart', this.name],
      // Without lingering, the service would stop when the user logs out.
      ['loginctl', 'enable-linger'],
    ];
    await this.#run(commands, `${this.#file} was written, but systemd rejected it`);
  }

  async #run(commands: readonly (readonly string[])[], failure: string): Promise<void> {
    try {
      for (const [program = '', ...args] of commands)
        await promisify(execFile)(program, args, { env: this.#context.env });
    } catch (cause) {
      throw new UsageError(`--systemd: ${failure}: ${messageOf(cause).trim().replaceAll('\n', ': ')}`, { cause });
    }
  }
}
