/** Tests that `.isochronignore` follows the semantics of `.gitignore`. */
import { spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { EffectiveRules, parseIgnore } from '../../../replication/disk/ignore.ts';
import { importSelectionBlock } from '../../../replication/disk/legacySelection.ts';
import { changesSelection, restrictToSubfolders, selectedSubfolders } from '../../../replication/disk/selectiveSync.ts';
import { scanChanged } from '../../../replication/replica/scanning.ts';
import { createSeededRandom, integerBelow } from '../../../runtime/world/random.ts';
import { clock, createMember, createMemoryServer, createPair } from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

/** Returns the paths that are ignored. A trailing `/` marks a directory. */
const ignored = (text: string, paths: readonly string[]): readonly string[] => {
  const { isIgnored } = parseIgnore({ '.isochronignore': text });
  return paths.filter((path) => isIgnored(path.replace(/\/$/, ''), path.endsWith('/')));
};

it.each<[string, string, readonly string[], readonly string[]]>([
  ['a trailing / matches only directories', 'build/', ['build/', 'build/a', 'x/build/b'], ['build', 'x/build']],
  ['any other / anchors the pattern at the root', '/top\ndocs/*.txt', ['top', 'docs/a.txt'], ['x/top', 'docs/x/a.txt']],
  ['\\ escapes the next character', '\\#keep\n\\!bang\n\\*star', ['#keep', '!bang', '*star'], ['a*star']],
  ['trailing spaces count only if escaped with \\', 'trail\\ \nspaces  ', ['trail ', 'spaces'], ['trail', 'spaces  ']],
  ['node/**/ hides the folders in node', 'node/**/', ['node/d/', 'node/d/f'], ['node/', 'node/f', 'node/d']],
  ['** after a name crosses directories', 'logs**/key', ['logs/key', 'logs2/old/key', 'logskey'], ['x/logs/key']],
  ['** crosses directories before an escaped slash', '**\\/key', ['a/key', 'a/b/key'], ['key']],
  ['a space inside quotes is part of the name', '"a "', ['a '], ['a']],
  ['? is one byte', 'q?e\nz??e', ['q1e', 'zée'], ['qée', 'qe']],
  ['brackets support ranges, classes and !', '[!a]b\n[[:digit:]]\n[x-z]', ['bb', '1', 'y'], ['ab', 'w', 'd']],
  ['matching is case-sensitive', 'README', ['README'], ['readme']],
  [
    '! re-includes a file, except in an ignored directory',
    '*.log\n!a.log\nd/\n!d/b',
    ['b.log', 'd/b'],
    ['a.log', 'x/a.log'],
  ],
  [
    'a byte order mark and CRLF line endings are accepted',
    '\ufeff*.tmp\r\n# no\r\n\r\ntop\r\n',
    ['a.tmp', 'top'],
    ['# no'],
  ],
  [
    'leading spaces, quotes and Windows backslashes match the intended name',
    '\u00a0a.key\n"b.key"\nc\\d.key\re\\',
    ['a.key', 'b.key', 'c/d.key', 'e/'],
    ['e'],
  ],
  ['names are compared in Unicode form C', 'Cafe\u0301', ['Café'], ['Cafe']],
  ['application scratch files are always ignored', '!*.part', ['a.part', 'x/.DS_Store', 'y.part/z'], ['a.parts']],
  [
    'the keys of a nested share are ignored, even in a renamed directory',
    '!.isochron',
    ['private/.isochron/region.json', '.isochron-old/region.json'],
    ['private/.isochronignore', 'isochron/a'],
  ],
  [
    'git locks and temporary files are always ignored',
    '',
    [
      '.git/index.lock',
      'x/.git/refs/heads/a.lock',
      'y.git/objects/ab/tmp_obj_1',
      'y.git/index.lock',
      'y.git/reftable/tables.list.lock',
    ],
    ['yarn.lock', 'site.git/yarn.lock', '.git/index'],
  ],
])('%s', (_what, text, excluded, included) => {
  expect(ignored(text, [...excluded, ...included])).toEqual(excluded);
});

it('reports lines that can never match, and applies the others', () => {
  const text = '*.log\n[draft\n[[:letter:]]\n[[:constructor:]]\nend\\\n/\n*.tmp';
  expect(ignored(text, ['a.log', 'a.tmp', 'a'])).toEqual(['a.log', 'a.tmp']);
  const { problems: faults } = parseIgnore({ '.isochronignore': text, '.isochron/ignore': '[' });
  expect(faults.map(({ path, reason }) => `${path} ${reason}`)).toEqual([
    '.isochronignore:2 can never match: it has an unclosed [',
    '.isochronignore:3 can never match: [:letter:] is not a character class',
    '.isochronignore:4 can never match: [:constructor:] is not a character class',
    '.isochronignore:6 can never match: the pattern is empty',
    '.isochron/ignore:1 can never match: it has an unclosed [',
  ]);
});

/** A backtracking matcher would need minutes for each of these, and the test would time out. */
it.each([
  ['many stars', `${'*a'.repeat(6)}*b`, 'a'.repeat(255)],
  ['many **', `${'**/a/'.repeat(6)}b`, `${'a/'.repeat(127)}c`],
  ['long brackets', `${`*[${'a-z'.repeat(100)}]`.repeat(6)}[0]`, 'a'.repeat(255)],
])('a line with %s is matched without backtracking', (_what, line, path) => {
  expect(ignored(line, [path])).toEqual([]);
});

it('an invalid line is reported until it is corrected', async () => {
  const root = temporaryDirectory();
  mkdirSync(join(root, '.isochron'));
  const { site, world } = createMember('eu', createMemoryServer(), root);
  const { disk, replica, dirtyPaths: touched } = site;
  const look = async (text: string) => {
    writeFileSync(join(root, '.isochronignore'), text);
    touched.add('.isochronignore');
    await clock.advance(1_000);
    await scanChanged(world, { ...site, disk: disk! }, new AbortController().signal);
    return replica.records.rejections.list(10).map(({ path }) => path);
  };
  expect(await look('*.log\n[draft\n')).toEqual(['.isochronignore:2']);
  expect(await look('*.log\n')).toEqual([]);
});

describe('ignored files are not synced while an editor saves the ignore file', () => {
  it.each([
    ['empties it', (file: string) => writeFileSync(file, '')],
    ['has written half of it', (file: string) => writeFileSync(file, '*.log\n')],
    ['renames it', (file: string) => renameSync(file, `${file}~`)],
  ])('if the editor first %s', async (_what, disturb) => {
    const root = temporaryDirectory();
    mkdirSync(join(root, '.isochron'));
    const rules = join(root, '.isochronignore');
    writeFileSync(rules, '*.log\n*.key\n');
    writeFileSync(join(root, 'bank.key'), 'secret');
    const { site, world } = createMember('eu', createMemoryServer(), root);
    const isSent = async (afterMs: number): Promise<boolean> => {
      await clock.advance(afterMs);
      await scanChanged(world, { ...site, disk: site.disk! }, new AbortController().signal);
      return site.replica.records.file('bank.key') !== undefined;
    };
    disturb(rules);
    expect(await isSent(0)).toBe(false);
    writeFileSync(rules, '*.log\n*.key\n');
    expect([await isSent(4_000), await isSent(4_000)]).toEqual([false, false]);
    disturb(rules);
    expect([await isSent(4_000), await isSent(4_000), await isSent(2_000)]).toEqual([false, false, true]);
  });
});

it('a new file that becomes ignored before it is sent stays local, even if the rule comes from another replica', async () => {
  const { eu, exchangeAll, here, there, us } = createPair();
  writeFileSync(join(here, '.isochronignore'), '*.key\n');
  for (const name of ['bank.key', 'plan.txt']) writeFileSync(join(there, name), name);
  await exchangeAll();
  const known = (path: string) => [eu, us].map(({ site }) => site.replica.records.file(path) !== undefined);
  expect(['bank.key', 'plan.txt'].map(known)).toEqual([
    [false, false],
    [true, true],
  ]);
  writeFileSync(join(there, '.isochronignore'), '');
  for (let round = 0; round < 2; round++) await exchangeAll();
  expect(readFileSync(join(here, 'bank.key'), 'utf8')).toBe('bank.key');
});

describe('an unreadable ignore file blocks syncing, because it may list secrets', () => {
  it.each([
    ['another encoding', (file: string) => writeFileSync(file, Buffer.from('geh\u00e4use.key', 'latin1'))],
    ['UTF-16 without a byte order mark', (file: string) => writeFileSync(file, '*.key\r\n', 'utf16le')],
    ['a folder', (file: string) => mkdirSync(file)],
    ['an endless file', (file: string) => symlinkSync('/dev/zero', file)],
  ])('%s', (_what, make) => {
    const root = temporaryDirectory();
    make(join(root, '.isochronignore'));
    const rules = new EffectiveRules(root, undefined);
    expect([rules.isIgnored('plan.txt', false), rules.isIgnored('.isochronignore', false)]).toEqual([true, false]);
    expect(rules.problems).toMatchObject([{ path: '.isochronignore', reason: /this folder is not synced until/ }]);
  });

  it('UTF-16, as PowerShell writes it, can be read', () => {
    const root = temporaryDirectory();
    writeFileSync(join(root, '.isochronignore'), '\ufeff*.key\r\n', 'utf16le');
    expect(new EffectiveRules(root, undefined).isIgnored('secret.key', false)).toBe(true);
    expect(new EffectiveRules(root, undefined).isIgnored('plan.txt', false)).toBe(false);
  });

  const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le');
  const rulesOf = (file: string, ...parts: readonly Buffer[]): EffectiveRules => {
    const root = temporaryDirectory();
    mkdirSync(join(root, '.isochron'));
    writeFileSync(join(root, file), Buffer.concat(parts));
    return new EffectiveRules(root, undefined);
  };

  it.each(['.isochronignore', '.isochron/ignore'])('UTF-16 with appended UTF-8, in %s', (file) => {
    for (const convert of [utf16, (text: string) => utf16(text).swap16()])
      for (const appended of ['secrets\n', 'secret\n', 'a\n', 'geh\u00e4use\r\n'])
        for (const laterRule of ['', '*.log\r\n']) {
          const rules = rulesOf(file, convert('\ufeff*.tmp\r\n'), Buffer.from(appended), convert(laterRule));
          expect(rules.isIgnored('plan.txt', false)).toBe(true);
          expect(rules.problems).toEqual([{ path: file, reason: expect.stringContaining('save it again as UTF-8') }]);
        }
  });

  it('only UTF-16 is limited to the characters below U+0100', () => {
    const contents = [utf16('\ufeff\u00ff\n'), utf16('\ufeff\u0100\n'), Buffer.from('\ufeff\u0100\n')];
    expect(contents.map((content) => rulesOf('.isochronignore', content).problems.length)).toEqual([0, 1, 0]);
  });
});

describe('selective sync with --only', () => {
  const paths = [
    'photos/',
    'photos/a',
    'letters/',
    'letters/2026/b',
    'letters/2025/c',
    'letters/d',
    'e',
    '.isochronignore',
  ];
  const folder = (): string => {
    const root = temporaryDirectory();
    mkdirSync(join(root, '.isochron'));
    return root;
  };
  const taken = (root: string, among: readonly string[]): readonly string[] => {
    const rules = new EffectiveRules(root, undefined);
    return among.filter((path) => !rules.isIgnored(path.replace(/\/$/, ''), path.endsWith('/')));
  };

  it('syncs a selected path that the shared ignore file matches, unless the local one does', () => {
    const root = folder();
    writeFileSync(join(root, '.isochronignore'), 'letters\nphotos\na\n');
    restrictToSubfolders(root, ['photos', 'letters/2026']);
    expect(taken(root, paths)).toEqual(['photos/', 'letters/', 'letters/2026/b', '.isochronignore']);
    appendFileSync(join(root, '.isochron/ignore'), 'letters\n');
    expect(taken(root, paths)).toEqual(['photos/', '.isochronignore']);
  });

  it('keeps the selection alongside local patterns until it is reset', () => {
    const root = folder();
    restrictToSubfolders(root, ['photos', join(root, 'letters/2026/')]);
    expect(taken(root, paths)).toEqual(['photos/', 'photos/a', 'letters/', 'letters/2026/b', '.isochronignore']);
    expect(selectedSubfolders(root)).toEqual(['photos', 'letters/2026']);
    appendFileSync(join(root, '.isochron/ignore'), 'a\n');
    restrictToSubfolders(root, ['letters', 'letters/2026', 'photos']);
    expect(taken(root, paths)).toEqual(paths.filter((path) => path !== 'photos/a' && path !== 'e'));
    restrictToSubfolders(root, ['.']);
    expect(taken(root, paths)).toEqual(paths.filter((path) => path !== 'photos/a'));
    expect(selectedSubfolders(root)).toBeUndefined();
  });

  const blockOf = (...rules: readonly string[]): string =>
    ['# --only x', '/*', '!/.isochronignore', ...rules, '# end of --only', ''].join('\n');

  it.each(['\n', '\r\n', '\r'])(
    'imports the block of 0.9 and keeps all other rules, with the line end %j',
    (lineEnd) => {
      const root = folder();
      const file = join(root, '.isochron/ignore');
      const block = blockOf('!/letters/', '/letters/*', '!/letters/2026', '!/a\\*b', '/a\\*b/drafts/*');
      writeFileSync(file, `secret\n${block}!/e\n`.replaceAll('\n', lineEnd));
      expect(selectedSubfolders(root)).toEqual(['letters/2026', 'a*b']);
      importSelectionBlock(root);
      expect(readFileSync(file, 'utf8')).toBe('secret\n/a\\*b/drafts/*\n!/e\n');
      expect(taken(root, [...paths, 'a*b/c', 'axb/c'])).toEqual([
        'letters/',
        'letters/2026/b',
        '.isochronignore',
        'a*b/c',
      ]);
    },
  );

  it.each([
    [['two\nlines'], ['!/two?lines'], ['two\nlines']],
    [['photos', 'letters'], ['!/letters/2026', '!/e'], ['letters/2026']],
    [['letters/2026'], ['!/letters'], ['letters/2026']],
    [['photos'], ['!/e'], []],
  ])('imports only the paths that are both in %j and in the block %j', (saved, rules, expected) => {
    const root = folder();
    restrictToSubfolders(root, saved);
    writeFileSync(join(root, '.isochron/ignore'), blockOf(...rules));
    importSelectionBlock(root);
    expect(new EffectiveRules(root, undefined).selection).toEqual(expected);
  });

  it('replaces a block that has not been imported yet', () => {
    const root = folder();
    writeFileSync(join(root, '.isochron/ignore'), blockOf('!/photos'));
    expect([changesSelection(root, ['photos']), changesSelection(root, ['.'])]).toEqual([false, true]);
    restrictToSubfolders(root, ['.']);
    expect(taken(root, paths)).toEqual(paths);
  });

  it('syncs nothing while the saved selection is damaged', () => {
    const root = folder();
    writeFileSync(join(root, '.isochron/selection.json'), '');
    expect(taken(root, paths)).toEqual(['.isochronignore']);
    restrictToSubfolders(root, ['e']);
    expect(taken(root, paths)).toEqual(['e', '.isochronignore']);
  });

  it('treats folder names literally, including special characters', () => {
    const names = ['a*b', '[x]', '!c', '#d', 'e\\f', 'g ', 'h?', 'Café', 'two\nlines', ' i'];
    for (const name of names) {
      const root = folder();
      restrictToSubfolders(root, [name]);
      expect(taken(root, [...names, 'ab', 'x', 'c', 'g', 'hh', 'i'])).toEqual([name]);
    }
  });

  it.each(['../other', '/', '.isochron'])('rejects %s', (path) => {
    expect(() => restrictToSubfolders(folder(), [path])).toThrow(`--only`);
  });
});

describe('compared with git', () => {
  const git = (cwd: string, args: readonly string[], input = '') =>
    spawnSync('git', args, { cwd, input, encoding: 'utf8', env: { PATH: process.env.PATH, HOME: cwd } });

  const inLines = String.raw`a b ab c é . - ] ! # / / * * ** *** **/ /** ? \ \* \/ [ [ab] [!a] [^b] [a-c] []a] []-a] [a-] [\]a] [é] [b/]`;
  const classes = '[[:alpha:]] [[:punct:]x] [[:no:]] [[:a]';
  const lineParts = [...`${inLines} ${classes}`.split(' '), ' ', '\\ '];
  const nameParts = [...'abc1é*!#-][.\\A ', 'ab'];

  /** Matches leading spaces and Windows backslashes, which git treats literally and Isochron does not. */
  const lenientSyntax = /^ +|(\\\\)|\\(?=[\w.]|$)/g;

  interface Round {
    readonly lines: readonly string[];
    readonly paths: readonly string[];
  }

  const roundsOf = (seed: number, count: number): readonly Round[] => {
    const random = createSeededRandom(seed);
    const some = <T>(max: number, one: () => T): T[] => Array.from({ length: 1 + integerBelow(random, max) }, one);
    const textOf = (parts: readonly string[], max: number): string =>
      some(max, () => parts[integerBelow(random, parts.length)]).join('');
    const nameOf = (): string => textOf(nameParts, 3).replace(/^\.\.?$/, 'a');
    const pathOf = (): string => some(4, nameOf).join('/');
    return Array.from({ length: count }, () => ({
      lines: some(3, () => textOf(lineParts, 6).replace(lenientSyntax, '$1')),
      paths: Array.from({ length: 30 }, pathOf),
    }));
  };

  /** Returns the paths that git ignores. Each round uses its own directory. */
  const hiddenByGit = (rounds: readonly Round[]): ReadonlySet<string> => {
    const root = temporaryDirectory();
    git(root, ['init', '-q']);
    for (const [i, { lines }] of rounds.entries()) {
      mkdirSync(join(root, String(i)));
      writeFileSync(join(root, String(i), '.gitignore'), lines.join('\n'));
    }
    const paths = rounds.flatMap((one, i) => one.paths.map((path) => `${i}/${path}`));
    return new Set(git(root, ['check-ignore', '--no-index', '-z', '--stdin'], paths.join('\0')).stdout.split('\0'));
  };

  it('1,000 random ignore files match the same paths', { tags: ['slow', 'git'] }, () => {
    // Since 2.52, git treats the stars in `a**/b` as a single star.
    const isLater = !hiddenByGit([{ lines: ['a**/b'], paths: ['ab'] }]).has('0/ab');
    const rounds = roundsOf(6, 1_000).filter(({ lines }) => !isLater || !/[^/*]\*\*/.test(lines.join('\n')));
    const hidden = hiddenByGit(rounds);
    const differing = rounds.flatMap(({ lines, paths }, i) => {
      const ours = new Set(ignored(lines.join('\n'), paths));
      return paths.filter((path) => ours.has(path) !== hidden.has(`${i}/${path}`)).map((path) => ({ lines, path }));
    });
    expect(differing).toEqual([]);
    expect(hidden.size).toBeGreaterThan(1_000);
  });
});
