/** Calls commands as functions, without a cluster, to test their output, errors, advice and confirmation prompts. */
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { describe, expect, it, test } from 'vitest';
import { run as config } from '../../cli/commands/cluster/config.ts';
import { run as init } from '../../cli/commands/cluster/init.ts';
import { run as delivery } from '../../cli/commands/delivery.ts';
import { run as enrol } from '../../cli/commands/membership/enrol.ts';
import { confirm, confirmRisk } from '../../cli/confirm.ts';
import { run as replicate } from '../../cli/replication/replicate.ts';
import { parametersSchema } from '../../protocol/parameters.ts';
import { argumentsOf, type CommandOptions, commandContext } from '../support/commandContext.ts';
import { temporaryDirectory } from '../support/temporary.ts';

test.each([
  ['nats://127.0.0.1:4222', 'isochron up ', 'isochron node '],
  ['tls://v1.example.com:4222,tls://v2.example.com:4222', 'isochron node ', 'isochron up '],
])('init with servers at %s suggests %s', { tags: 'slow' }, async (nats, next, other) => {
  const { context, terminal, release } = commandContext({ globals: { nats } });
  await init(context, argumentsOf('init', { dir: join(temporaryDirectory(), 'site') }));
  await release();
  const printed = terminal.text();
  expect(printed).toContain(next);
  expect(printed).not.toContain(other);
});

test('an invalid delivery client name is quoted exactly as it was typed', async () => {
  const { context } = commandContext();
  const create = argumentsOf('delivery', { action: 'create', operands: ['secret'], threshold: 2, to: 'alice, Jörg' });
  await expect(delivery(context, create)).rejects.toThrow("letters, digits or . _ @ -, got ' Jörg'");
});

test.each([
  [['my work', 'status'], "the subcommand must come first: isochron replicate status 'my work'"],
  [['stauts', 'work'], "got 'stauts' and 'work'"],
])('replicate %j suggests the correct usage', async (words, expected) => {
  const { context } = commandContext();
  const [folder = '', ...paths] = words;
  await expect(replicate(context, argumentsOf('replicate', { folder, paths }))).rejects.toThrow(expected);
});

test('config shows the value, source and description of every parameter', async () => {
  const { context } = commandContext({ isTerminal: false });
  let text = '';
  context.output.result = (_, render) => {
    text = render((__, cell) => cell);
  };
  await config(context, argumentsOf('config', { preset: 'lab' }));
  const rows = text.split('\n').slice(3);
  expect(rows.filter((row) => !/^[\w.]+ +\S.* (default|preset) +[A-Z].+\.$/.test(row))).toEqual([]);
  expect(new Set(rows.map((row) => /^\w+/.exec(row)?.[0]))).toEqual(new Set(Object.keys(parametersSchema.shape)));
});

const enrolFromStdinThatFailsWith = (error: Error) => {
  const stdin = new Readable({ read: () => void stdin.destroy(error) });
  return enrol({ ...commandContext().context, stdin }, argumentsOf('enrol', { file: '-' }));
};

test('enrol reports a file that the system cannot read as an invalid file', async () => {
  const error = Object.assign(new Error('read failed'), { code: 'EIO' });
  await expect(enrolFromStdinThatFailsWith(error)).rejects.toMatchObject({ code: 'FILE_INVALID', cause: error });
});

test('enrol does not blame the file for any other error', async () => {
  const error = new Error('a bug');
  await expect(enrolFromStdinThatFailsWith(error)).rejects.toBe(error);
});

const prompt = async (typed: string | undefined, options: CommandOptions = {}) => {
  const { context, stdin } = commandContext(options);
  const prompts = new PassThrough();
  const answer = confirm(context, 'Kill it?', prompts);
  if (typed !== undefined) stdin.end(typed);
  return { answer: await answer, question: String(prompts.read() ?? '') };
};

describe('a confirmation prompt', () => {
  it.each([
    ['y\n', true],
    ['Yes\n', true],
    ['n\n', false],
    ['\n', false],
    ['yellow\n', false],
    ['', false],
  ])('answered with %j returns %s', async (typed, answer) => {
    expect(await prompt(typed)).toEqual({ answer, question: 'Kill it? [y/N] ' });
  });

  it('is shown even when stdout is a pipe or JSON', async () => {
    expect(await prompt('n\n', { json: true })).toEqual({ answer: false, question: 'Kill it? [y/N] ' });
    const { context, stdin } = commandContext({ isTerminal: false });
    stdin.isTTY = true;
    stdin.end('n\n');
    expect(await confirm(context, 'Kill it?', new PassThrough())).toBe(false);
  });

  it('for a risky step requires --yes in a script', async () => {
    const inScript = (yes: boolean) =>
      confirmRisk(commandContext({ isTerminal: false, globals: { yes } }).context, 'this deletes it', 'Delete it?');
    await expect(inScript(false)).rejects.toThrow('this deletes it; without a terminal it needs --yes');
    expect(await inScript(true)).toBe(true);
  });

  it.each<[string, CommandOptions]>([
    ['without a terminal', { isTerminal: false }],
    ['with --yes', { globals: { yes: true } }],
  ])('is skipped %s', async (_, options) => {
    expect(await prompt(undefined, options)).toEqual({ answer: true, question: '' });
  });
});
