/** Tests command-line parsing (arguments, options, help and suggestions) and the consistency of the manifest. */

import { readFileSync } from 'node:fs';
import { describe, expect, expectTypeOf, it } from 'vitest';
import { type Arguments, toCamelCase } from '../../cli/arguments.ts';
import { type ParsedCommand, parseCommandLine, runAndCaptureOutput } from '../../cli/commandLine.ts';
import { parameterChanges } from '../../cli/commands/cluster/parameterChanges.ts';
import { renderCliReference } from '../../cli/docs.ts';
import { globalOptions } from '../../cli/manifest/globalOptions.ts';
import { commandGroups } from '../../cli/manifest/groups.ts';
import { collectOptions, type OptionSpec } from '../../cli/manifest/spec.ts';
import { parseValue, type ValueSpec } from '../../cli/manifest/values.ts';
import { type CommandName, manifest } from '../../cli/manifest.ts';
import { synonymsByCommand } from '../../cli/synonyms.ts';
import { parseDuration } from '../../cli/times.ts';
import { UsageError } from '../../cluster/errors.ts';
import { version } from '../../runtime/version.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const parse = (...argv: string[]) => parseCommandLine(argv);
const callOf = (...argv: string[]): ParsedCommand => {
  const { request } = parse(...argv);
  if ('text' in request) throw new Error(`no call: ${request.text}`);
  return request;
};
const textOf = (...argv: string[]): string => {
  const { request } = parse(...argv);
  if (!('text' in request)) throw new Error(`a call: ${request.spec.name}`);
  return request.text;
};
const errorOf = (...argv: string[]): UsageError => {
  try {
    parse(...argv);
  } catch (error) {
    if (error instanceof UsageError) return error;
    throw error;
  }
  throw new Error('not refused');
};

describe('a command line', () => {
  it.each([
    ['a command, its arguments and its options', 'init lab --validators 3', { dir: 'lab', validators: 3 }],
    ['the defaults that help shows', 'init lab', { validators: 2, devices: 1, preset: 'lab' }],
    ['undefined for omitted values', 'up', { dir: undefined, for: undefined }],
    ['samples on standard input', 'capture -?type=ci8 --frames 3', { source: '-?type=ci8', frames: 3 }],
    ['false for an omitted flag', 'sim', { list: false, noShrink: false }],
    ['camelCase names', 'send a/b go --dry-run', { dryRun: true }],
    ['a flag that starts with no-', 'sim --no-shrink', { noShrink: true }],
    ['durations as milliseconds', 'up --for 30s', { for: 30_000 }],
    ['minutes', 'up --for 6m', { for: 360_000 }],
    ['a retention period', 'replicate x --keep 2h', { keep: 7_200_000 }],
  ])('yields %s', (_, line, expected) => {
    const { spec, args } = callOf(...line.split(' '));
    expect(spec.name).toBe(line.split(' ')[0]);
    for (const [name, value] of Object.entries(expected)) expect(args[name]).toBe(value);
  });

  it.each([
    ['before', ['--json', '--dir', 'x', 'up']],
    ['after', ['up', '--json', '--dir', 'x']],
  ])('accepts global options %s the command', (_, argv) => {
    const { globals } = parse(...argv);
    expect([globals.json, globals.dir]).toEqual([true, 'x']);
  });

  it('passes everything after -- through as arguments', () => {
    expect(callOf('complete', '--', 'up', '--f', '').args.words).toEqual(['up', '--f', '']);
  });

  it.each([
    ['an unknown command', ['dwon'], /unknown command 'dwon'.*Did you mean down/],
    ['a synonym', ['ui'], /^unknown command 'ui' \(Did you mean viz\?\)$/],
    ['a synonym after an option', ['--dir', 'x', 'Token', 'list'], /Did you mean mat\?/],
    ['help of a synonym', ['help', 'leader'], /Did you mean status\?/],
    ['a subcommand without its command', ['revoke'], /Did you mean membership revoke, or mat revoke\?/],
    ['an unknown option', ['up', '--waitt'], /unknown option '--waitt'.*Did you mean --wait/],
    ['a missing argument', ['init'], /missing required argument 'dir'/],
    ['an extra argument', ['up', 'a', 'b'], /too many arguments/],
    ['a bad number', ['init', 'x', '--validators', '0'], /^--validators: expected a number from 1 to 255, got '0'$/],
    ['a bad duration', ['up', '--for', '30'], /expected a duration such as/],
    ['a retention period in m', ['replicate', 'x', '--keep', '6m'], /^--keep: .*180d.*minutes or months.*got '6m'$/],
    ['an empty argument', ['init', ''], /^<dir>: expected at least one character, got ''$/],
    ['an empty option', ['ps', '--dir', ''], /^--dir: expected at least one character, got ''$/],
    ['help of an unknown command', ['help', 'dwon'], /unknown command 'dwon'.*Did you mean down/],
    [
      'an option of another subcommand',
      ['mat', 'verify', 'x', '--epoch', '3'],
      /^--epoch applies to mat grant, not to mat verify$/,
    ],
    ['a bad choice', ['init', 'x', '--preset', 'moon'], /expected one of lab, field, got 'moon'/],
  ])('rejects %s in one line', (_, argv, message) => {
    const error = errorOf(...argv);
    expect(error.message).toMatch(message);
    expect(error.message).not.toContain('\n');
  });

  it('lists every command in the help except hidden ones', () => {
    const help = textOf('--help');
    for (const { name, hidden } of manifest) {
      if (hidden === true) expect(help).not.toMatch(new RegExp(`^ +${name} `, 'm'));
      else expect(help).toMatch(new RegExp(`^ +${name} `, 'm'));
    }
  });

  it('lists the command groups in the same order as the docs', () => {
    expect(
      textOf('--help')
        .match(/^[A-Z][a-z, ]+(?=:$)/gm)
        ?.slice(0, -1),
    ).toEqual(Object.keys(commandGroups));
  });

  it('shows the arguments, options and examples of a command', () => {
    const help = textOf('up', '--help');
    expect(help).toContain('--for <time>');
    expect(help).toContain('isochron up lab -d --wait');
    expect(help).toMatch(/Examples:[\s\S]*For global options .* run: isochron --help/);
  });

  it('shows help without arguments and for the word help', () => {
    expect([textOf(), textOf('help')]).toEqual([textOf('--help'), textOf('--help')]);
    expect(textOf('help', 'ps')).toBe(textOf('ps', '--help'));
    expect(textOf('help', '--json')).toBe(textOf('--help'));
  });

  it('prints the version', () => {
    expect(textOf('--version')).toBe(`${version}\n`);
  });
});

describe('a subcommand', () => {
  const subcommands = manifest.flatMap((spec) =>
    (spec.subcommands ?? []).map((subcommand) => [`${spec.name} ${subcommand.name}`, subcommand] as const),
  );

  it.each(subcommands)('%s has its own help, with an example and only its own options', (path, { options = [] }) => {
    const words = path.split(' ');
    const help = textOf(...words, '--help');
    expect(textOf('help', ...words)).toBe(help);
    expect(help).toMatch(new RegExp(`^Usage: isochron ${path} `));
    expect(help).toContain(`Examples:\n  isochron ${path}`);
    const [ownPart = ''] = help.split('For global options');
    expect(ownPart.match(/(?<=^ {2}(?:-\w, )?--)[\w-]+/gm) ?? []).toEqual(options.map(({ name }) => name));
  });

  it.each(subcommands)('%s has examples that can be parsed', (path, { examples }) => {
    for (const example of Object.keys(examples)) {
      const [, ...argv] = example.replace(/ &&.*/, '').match(/'[^']*'|"[^"]*"|\S+/g) ?? [];
      expect(callOf(...argv).spec.name).toBe(path.split(' ')[0]);
    }
  });

  it.each(subcommands)('%s refuses a missing, surplus or empty operand', async (path, { args = [] }) => {
    const expectRefusal = async (operands: readonly string[], message: string): Promise<void> => {
      const environment = { env: {}, cwd: import.meta.dirname, signal: new AbortController().signal };
      const { code, stderr } = await runAndCaptureOutput([...path.split(' '), ...operands], environment);
      expect([code, stderr]).toEqual([2, expect.stringContaining(message)]);
    };
    const words = args.map(() => 'x');
    if (!args.some(({ variadic }) => variadic))
      await expectRefusal([...words, 'surplus'], `${path}: too many arguments, starting with 'surplus'`);
    for (const [index, { mayBeEmpty, required }] of args.entries()) {
      if (required) await expectRefusal(words.slice(0, index), 'missing required argument');
      if (!mayBeEmpty) await expectRefusal(words.with(index, ''), 'expected at least one character');
    }
  });

  it.each(['up', 'down', 'doctor', 'mat redeal'])('%s refuses a directory that differs from --dir', async (path) => {
    const environment = { env: {}, cwd: temporaryDirectory(), signal: new AbortController().signal };
    const { code, stderr } = await runAndCaptureOutput([...path.split(' '), 'one', '--dir', 'two'], environment);
    expect([code, stderr]).toEqual([2, expect.stringContaining("takes one directory, but got 'one' and --dir 'two'")]);
  });

  it('accepts several words for a list, and an empty label', () => {
    expect(callOf('delivery', 'check', 'a', 'b', 'c').args.operands).toEqual(['a', 'b', 'c']);
    expect(callOf('delivery', 'name', 'a', '').args.operands).toEqual(['a', '']);
  });

  it('is listed in the help of its command', () => {
    expect(textOf('membership', '--help')).toMatch(/Subcommands:\n +show +list the members\n/);
  });

  it('is suggested when it is missing or unknown', () => {
    expect(errorOf('mat').message).toContain('missing required subcommand: expected one of grant, list');
    expect(errorOf('mat', 'grnt').message).toMatch(/expected one of grant, .*got 'grnt'/);
  });
});

describe('the manifest', () => {
  it('has synonyms that are unambiguous and lead to real commands', () => {
    const words = [...manifest.map(({ name }) => name), ...Object.values(synonymsByCommand).join(' ').split(' ')];
    expect(words).toEqual([...new Set(words)]);
    for (const line of Object.keys(synonymsByCommand)) expect(textOf(...line.split(' '), '--help')).toContain('Usage');
  });

  it('names each command once', () => {
    const names = manifest.map(({ name }) => name);
    expect(new Set(names).size).toBe(names.length);
  });

  it.each(manifest.map((spec) => [spec.name, spec] as const))(
    '%s has a summary and description, and does not shadow a global option',
    (_, spec) => {
      expect(spec.summary).not.toMatch(/[.!]$|^[A-Z]/);
      expect(spec.description).toMatch(/\.$/);
      const globals = new Set<string>(globalOptions.map(({ name }) => name));
      for (const { name } of spec.options ?? []) expect(globals.has(name)).toBe(false);
    },
  );

  it('matches docs/cli.md', () => {
    expect(readFileSync(new URL('../../docs/cli.md', import.meta.url), 'utf8')).toBe(renderCliReference());
  });
});

it('the types of the arguments follow from the manifest', () => {
  expectTypeOf<Arguments<'init'>['dir']>().toEqualTypeOf<string>();
  expectTypeOf<Arguments<'init'>['preset']>().toEqualTypeOf<'lab' | 'field'>();
  expectTypeOf<Arguments<'init'>['matThreshold']>().toEqualTypeOf<number | undefined>();
  expectTypeOf<Arguments<'init'>['set']>().toEqualTypeOf<readonly string[]>();
  expectTypeOf<Arguments<'ledger'>['watch']>().toEqualTypeOf<boolean>();
  // A declaration without `as const` would make its command accept any name.
  type LooselyTypedCommand = {
    [Name in CommandName]: string extends keyof Arguments<Name> ? Name : never;
  }[CommandName];
  expectTypeOf<LooselyTypedCommand>().toBeNever();
  expect(callOf('init', 'lab').args).toMatchObject({ dir: 'lab', preset: 'lab', matThreshold: undefined, set: [] });
});

describe('a value', () => {
  it.each([
    ['250ms', 250],
    ['1.5s', 1_500],
    ['5m', 300_000],
    ['2h', 7_200_000],
    ['1d', 86_400_000],
  ])('%s is %d ms', (text, ms) => {
    expect(parseDuration(text)).toBe(ms);
  });

  it.each(['', '30', 's', '-1s', '1 s', '1e3s', 'Infinitys'])('%j is not a duration', (text) => {
    expect(parseDuration(text)).toBeUndefined();
  });

  it.each(['', '-1', '1.5', '0x10', '1e2', '9999999999'])('%j is not a count', (text) => {
    expect(parseValue({ kind: 'count', min: 0, max: 1_000 }, text)).toHaveProperty('expected');
  });
});

describe('a repeated option', () => {
  /** Returns two different valid values, or fewer if the option has no more. */
  const samplesOf = (value: ValueSpec): readonly string[] => {
    if (value.kind === 'count') return [...new Set([value.min, Math.min(value.max, value.min + 1)])].map(String);
    if (value.kind === 'choice') return value.choices.slice(0, 2);
    return { text: ['north', 'south'], duration: ['1h', '2h'], size: ['1MB', '2MB'] }[value.kind];
  };

  const spellingsOf = ({ name, short }: OptionSpec): readonly string[] => [
    `--${name}`,
    ...(short === undefined ? [] : [`-${short}`]),
  ];

  const usages = manifest.flatMap((spec) => {
    const operands = (spec.args ?? []).filter(({ required }) => required).map(() => 'x');
    return [
      { words: [spec.name, ...operands], options: spec.options ?? [] },
      ...(spec.subcommands ?? []).map(({ args = [], name, options = [] }) => ({
        words: [spec.name, name, ...args.filter(({ required }) => required).map(() => 'x')],
        options,
      })),
    ];
  });

  it.each([{ words: ['status'], options: globalOptions as readonly OptionSpec[] }, ...usages])(
    'of $words keeps both values or is refused',
    { tags: 'slow' },
    ({ words, options }) => {
      for (const option of options) {
        const { name, repeatable, value } = option;
        const parsedValue = (...argv: string[]) =>
          ({ ...parse(...words, ...argv).globals, ...callOf(...words, ...argv).args })[toCamelCase(name)];
        const [first = '', second] = value === undefined ? [] : samplesOf(value);
        if (second === undefined) continue;
        for (const spelling of spellingsOf(option)) {
          const repeated = [`--${name}`, first, spelling, second];
          if (repeatable) expect(parsedValue(...repeated)).toEqual([first, second]);
          else if (value?.kind === 'text' && value.isCommaList)
            expect(parsedValue(...repeated)).toBe(`${first},${second}`);
          else {
            expect(errorOf(...words, ...repeated).message).toMatch(new RegExp(`^--${name} .*takes one value`));
            expect(parsedValue(`--${name}`, first, spelling, first)).toBe(parsedValue(spelling, first));
          }
        }
      }
    },
  );

  it('extends the holders of a secret and the filter of a capture', () => {
    expect(callOf('delivery', 'create', 'x', '--to', 'north', '--to=south,west').args.to).toBe('north,south,west');
    expect(callOf('capture', 'x', '--only', 'core=0', '--only', 'to=5s').args.only).toBe('core=0,to=5s');
  });

  it('is refused across the command name, without showing a password', () => {
    expect(errorOf('--nats', 'nats://ann:secret@a', 'ps', '--nats', 'nats://b').message).toBe(
      '--nats takes one value, but was repeated with a different one',
    );
  });

  it('is accepted if it is a flag, or has the same value in another unit', () => {
    expect(callOf('up', '--wait', '--wait', '--for', '60s', '--for', '1m').args).toMatchObject({
      wait: true,
      for: 60_000,
    });
  });

  it.each([
    [['epochTolerance=2', 'epochTolerance=3'], 'epochTolerance'],
    [['pilotPlan.pilotSlots=0', 'pilotPlan.pilotSlots=5'], 'pilotPlan.pilotSlots'],
    [['pilotPlan.pilotSlots=0', 'pilotPlan={}'], 'pilotPlan'],
  ])('cannot set one parameter to two values: %j', (settings, path) => {
    expect(() => parameterChanges('lab', settings)).toThrow(`expected one value for ${path}, got two`);
    expect(parameterChanges('lab', ['matTtlMs=2s', 'matTtlMs=2000'])).toEqual({ matTtlMs: 2_000 });
  });
});

it('no option of a command has the name of a global option', () => {
  for (const spec of manifest) {
    const names = [...globalOptions, ...collectOptions(spec)].map(({ name }) => name);
    expect(names, spec.name).toEqual([...new Set(names)]);
  }
});
