/**
 * Realistic user workloads. Each has its own directory and one user at a time. Only the notes are written by everyone.
 */
import { execFile } from 'node:child_process';
import {
  appendFileSync,
  closeSync,
  copyFileSync,
  cpSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import Database from 'libsql';
import { integerBelow, type SeededRandom } from '../../../runtime/world/random.ts';

/** A user at one computer. */
export interface Person {
  readonly name: string;
  /** The main directory on that computer. */
  readonly main: string;
  readonly random: SeededRandom;
  /** Pauses briefly, or for longer while the computer is asleep. */
  rest(): Promise<void>;
  /** Records a text that must never be lost. */
  wrote(mark: string): void;
}

export type Work = (person: Person) => Promise<void>;

const upTo = (random: SeededRandom, max: number): number => 1 + integerBelow(random, max);
const draw = <T>(random: SeededRandom, list: readonly T[]): T => list[integerBelow(random, list.length)] as T;
const repeat = async (count: number, work: (i: number) => unknown): Promise<void> => {
  for (let i = 0; i < count; i++) await work(i);
};

const write = (path: string, data: string | Uint8Array): void => {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, data);
};

/** Runs a command and returns its output, or rejects with its error output. */
export const run = (cwd: string, program: string, args: readonly string[], input?: string): Promise<string> =>
  new Promise((resolve, reject) => {
    const env = { PATH: process.env.PATH, HOME: cwd, GIT_CONFIG_NOSYSTEM: '1', GIT_OPTIONAL_LOCKS: '0' };
    const child = execFile(program, args, { cwd, env, maxBuffer: 100_000_000 }, (error, stdout, stderr) =>
      error === null ? resolve(stdout) : reject(new Error(`${program} ${args.join(' ')}: ${stderr || error.message}`)),
    );
    // A command that has failed stops reading stdin, and reports its own error.
    child.stdin?.on('error', () => undefined).end(input);
  });

const identity = [
  '-c',
  'user.name=A',
  '-c',
  'user.email=a@example.org',
  '-c',
  'init.defaultBranch=main',
  '-c',
  'gc.autoDetach=false',
];

/** Git work: branches, merges, rebases and an occasional `git gc`. */
const code: Work = async ({ main, random, rest }) => {
  const site = join(main, 'code', 'site');
  const git = (...args: readonly string[]): Promise<string> => run(site, 'git', [...identity, ...args]);
  mkdirSync(site, { recursive: true });
  const commit = async (): Promise<void> => {
    await repeat(upTo(random, 4), () => {
      const path = join(site, draw(random, ['src', 'docs', '.']), `${draw(random, ['a', 'b', 'c', 'd'])}.ts`);
      write(path, `${random.fraction()}\n${'x\n'.repeat(upTo(random, 200))}`);
    });
    if (random.fraction() < 0.5) write(join(site, 'picture.png'), random.bytes(upTo(random, 3_000_000)));
    await git('add', '-A');
    await git('commit', '-qm', `change ${random.fraction()}`, '--allow-empty');
    await rest();
  };
  if (!existsSync(join(site, '.git'))) await git('init', '-q');
  await commit();
  await repeat(upTo(random, 3), async () => {
    const branch = `topic-${Math.floor(random.fraction() * 1e9)}`;
    await git('switch', '-qc', branch);
    await repeat(upTo(random, 3), commit);
    await git('switch', '-q', 'main');
    if (random.fraction() < 0.5) await commit();
    const roll = random.fraction();
    if (roll < 0.5) await git('merge', '-q', '--no-ff', '-X', 'theirs', '-m', 'merge', branch);
    else {
      await git('switch', '-q', branch);
      await git('rebase', '-q', '-X', 'theirs', 'main');
      await git('switch', '-q', 'main');
      await git('merge', '-q', '--ff-only', branch);
    }
    if (random.fraction() < 0.7) await git('branch', '-qD', branch);
    await rest();
    if (random.fraction() < 0.8) await git('gc', '-q', ...draw(random, [[], ['--prune=now']]));
    await rest();
  });
};

/** Like `npm ci`, deletes and rewrites all packages. Most files are unchanged. */
const packages: Work = async ({ main, random, rest }) => {
  const modules = join(main, 'packages', 'node_modules');
  await repeat(upTo(random, 2), async () => {
    rmSync(modules, { recursive: true, force: true });
    const count = 20 + integerBelow(random, 60);
    await repeat(count, async (i) => {
      const version = random.fraction() < 0.1 ? random.fraction() : 1;
      for (const file of ['package.json', 'index.js', 'lib/a.js', 'lib/b.js', 'lib/util/c.js', 'README.md', 'LICENSE'])
        write(join(modules, `p${i}`, file), file === 'LICENSE' ? 'MIT' : `${file} of p${i} ${version}\n`.repeat(20));
      mkdirSync(join(modules, '.bin'), { recursive: true });
      symlinkSync(`../p${i}/index.js`, join(modules, '.bin', `p${i}`));
      if (i % 20 === 0) await rest();
    });
    await rest();
  });
};

/** Like an office application, saves by writing a temporary file and renaming it, while holding a lock file. */
const letters: Work = async ({ main, random, rest }) => {
  const pathTo = (name: string): string => join(main, 'letters', name);
  const name = draw(random, ['offer.docx', 'Müller & Söhne.odt', 'figures.xlsx']);
  write(pathTo(`.~lock.${name}#`), 'somebody');
  await repeat(upTo(random, 8), async (i) => {
    const data = random.bytes(10_000 + integerBelow(random, 200_000));
    write(pathTo(`lu${i}.tmp`), data);
    if (random.fraction() < 0.5 || !existsSync(pathTo(name))) renameSync(pathTo(`lu${i}.tmp`), pathTo(name));
    else {
      renameSync(pathTo(name), pathTo(`~WRL${i}.tmp`));
      renameSync(pathTo(`lu${i}.tmp`), pathTo(name));
      rmSync(pathTo(`~WRL${i}.tmp`));
    }
    await rest();
  });
  rmSync(pathTo(`.~lock.${name}#`));
};

const accounts: Work = async ({ main, random, rest }) => {
  const file = join(main, 'accounts', 'books.db');
  mkdirSync(dirname(file), { recursive: true });
  const database = new Database(file);
  database.exec(`PRAGMA journal_mode = ${draw(random, ['WAL', 'DELETE'])}`);
  database.exec('CREATE TABLE IF NOT EXISTS entry (id INTEGER PRIMARY KEY, amount REAL, about TEXT)');
  await repeat(upTo(random, 30), async () => {
    // Prepared statements would keep the file open until they are collected.
    database.exec(
      `INSERT INTO entry (amount, about) VALUES (${random.fraction()}, '${'x'.repeat(upTo(random, 2_000))}')`,
    );
    if (random.fraction() < 0.05) database.exec('VACUUM');
    if (random.fraction() < 0.4) await rest();
  });
  database.close();
};

/** Imports photos, sorts them into directories and renames them. */
const photos: Work = async ({ main, random, rest }) => {
  const pathTo = (...names: readonly string[]): string => join(main, 'photos', ...names);
  await repeat(upTo(random, 12), (i) => write(pathTo('new', `IMG_${i}.jpg`), random.bytes(upTo(random, 300_000))));
  await rest();
  const year = pathTo(String(2020 + integerBelow(random, 6)));
  mkdirSync(year, { recursive: true });
  for (const name of readdirSync(pathTo('new'))) {
    renameSync(pathTo('new', name), join(year, `${draw(random, ['sea', 'été', 'home'])} ${random.fraction()}.jpg`));
    if (random.fraction() < 0.2) await rest();
  }
  if (random.fraction() < 0.5) rmSync(pathTo('new'), { recursive: true });
  const [first = ''] = readdirSync(year);
  mkdirSync(pathTo('best'), { recursive: true });
  copyFileSync(join(year, first), pathTo('best', first));
  if (random.fraction() < 0.5) renameSync(year, pathTo(`${random.fraction()}`));
  else if (random.fraction() < 0.3) rmSync(join(year, first));
  await rest();
};

/** Renames a large file during its transfer, then edits its middle and its end. */
const films: Work = async ({ main, random, rest }) => {
  const pathTo = (name: string): string => join(main, 'films', name);
  write(pathTo('raw.mov'), random.bytes(upTo(random, 20_000_000)));
  await rest();
  renameSync(pathTo('raw.mov'), pathTo('holidays.mov'));
  await repeat(upTo(random, 4), async () => {
    const file = openSync(pathTo('holidays.mov'), 'r+');
    writeSync(file, random.bytes(upTo(random, 100)), 0, undefined, integerBelow(random, fstatSync(file).size));
    closeSync(file);
    if (random.fraction() < 0.5) appendFileSync(pathTo('holidays.mov'), random.bytes(upTo(random, 100_000)));
    await rest();
  });
};

/** Archives a directory, deletes it and extracts it again. */
const archive: Work = async ({ main, random, rest }) => {
  const top = join(main, 'archive');
  await repeat(upTo(random, 40), (i) => write(join(top, 'old', `part ${i % 4}`, `${i}.txt`), `${random.fraction()}`));
  await rest();
  await run(top, 'tar', ['-czf', 'old.tar.gz', 'old']);
  rmSync(join(top, 'old'), { recursive: true });
  await rest();
  await run(top, 'tar', ['-xzf', 'old.tar.gz']);
  if (random.fraction() < 0.5) rmSync(join(top, 'old.tar.gz'));
  write(join(top, 'log'), `${random.fraction()}\n`.repeat(upTo(random, 5_000)));
  await rest();
  await run(top, 'gzip', ['-f', 'log']);
  if (random.fraction() < 0.3) cpSync(join(top, 'old'), join(top, `copy ${random.fraction()}`), { recursive: true });
};

export const works: Readonly<Record<string, Work>> = { code, packages, letters, accounts, photos, films, archive };

/** Two users may edit this note concurrently. That causes a conflict, in which no line may be lost. */
export const sharedNote = 'shared.md';

export const notes: Work = async ({ main, name, random, rest, wrote }) => {
  await repeat(upTo(random, 10), async () => {
    const path = join(main, 'notes', draw(random, [sharedNote, `${name}.md`, `${name}.md`]));
    const line = `<${name} ${random.fraction()}>\n`;
    mkdirSync(dirname(path), { recursive: true });
    if (random.fraction() < 0.5) appendFileSync(path, line);
    else {
      const text = existsSync(path) ? readFileSync(path, 'utf8') : '';
      writeFileSync(`${path}~`, text + line);
      renameSync(`${path}~`, path);
    }
    wrote(line);
    await rest();
  });
};
