/** Tests that printed commands can be pasted into a shell unchanged. */
import { execFileSync } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ClusterRecords } from '../../cluster/clusterRecords.ts';
import { cliMainFile, cliProgramName, commandText, shellQuote } from '../../cluster/commandText.ts';
import { commandFor } from '../../cluster/findCluster.ts';
import { writeCluster } from '../support/cluster/clusterFiles.ts';
import { temporaryDirectory } from '../support/temporary.ts';

describe('a printed command', () => {
  it.each([
    ['/usr/local/bin/isochron', 'isochron'],
    ['/repo/node_modules/.bin/isochron', 'npx isochron'],
    ['/repo/dist/cli/main.js', 'npx isochron'],
  ])('uses the name by which the CLI was invoked: %s becomes %s', (script, program) => {
    expect(cliProgramName(script, {})).toBe(program);
  });

  it('needs no npx if the bin folder of a checkout is on PATH', () => {
    const PATH = '/bin:/repo/node_modules/.bin';
    expect(cliProgramName('/repo/node_modules/.bin/isochron', { PATH })).toBe('isochron');
    expect(cliProgramName('/repo/node_modules/.bin/isochron', { PATH, npm_command: 'exec' })).toBe('npx isochron');
  });

  it('uses the name of a link on PATH', () => {
    const PATH = temporaryDirectory();
    symlinkSync(cliMainFile, join(PATH, 'iso'));
    expect(cliProgramName(join(PATH, 'iso'), { PATH })).toBe('iso');
  });

  it('needs no npx when a wrapper script named isochron is on PATH', () => {
    const PATH = temporaryDirectory();
    writeFileSync(join(PATH, 'isochron'), '');
    expect(cliProgramName(cliMainFile, { PATH })).toBe('isochron');
    expect(cliProgramName(cliMainFile, { PATH, npm_command: 'start' })).toBe('npx isochron');
  });

  it.each(['/my lab', "it's", '$HOME', 'a;b', '*', '', '/plain/path-1'])(
    'passes %j through a shell unchanged',
    (word) => {
      expect(execFileSync('/bin/sh', ['-c', `printf %s ${shellQuote(word)}`], { encoding: 'utf8' })).toBe(word);
    },
  );

  it('quotes only the words that need it', () => {
    expect(commandText(['down', '--dir', '/my lab'], '/bin/isochron')).toBe("isochron down --dir '/my lab'");
    expect(commandText(['up', '/lab'], '/bin/isochron')).toBe('isochron up /lab');
  });
});

describe('a command about a cluster', () => {
  const setting = () => {
    const root = temporaryDirectory();
    const env = { XDG_STATE_HOME: join(root, 'state') };
    const records = new ClusterRecords(env, () => 'found');
    const claim = (dir: string) =>
      records.claim({
        dir,
        nats: 'nats://127.0.0.1:4222',
        console: null,
        health: null,
        pid: process.pid,
        temporary: false,
      });
    return { root, env, records, claim };
  };

  it('includes --dir unless it is the only running cluster', () => {
    const { env, records, claim } = setting();
    const next = () => commandFor({ cwd: '/', env }, '/a', ['ps'], records);
    expect(next()).toBe('npx isochron ps --dir /a');
    claim('/a');
    expect(next()).toBe('npx isochron ps');
    claim('/b');
    expect(next()).toBe('npx isochron ps --dir /a');
  });

  it('includes --dir if the current folder belongs to another cluster', async () => {
    const { root, env, records, claim } = setting();
    const here = join(root, 'here');
    await writeCluster(here, { validators: 1, devices: 0 });
    claim('/a');
    expect(commandFor({ cwd: here, env }, '/a', ['ps'], records)).toBe('npx isochron ps --dir /a');
  });
});
