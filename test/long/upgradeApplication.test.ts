/**
 * The stored actors of a cluster's application survive a rolling upgrade from the previous release and a rollback, and
 * an upgrade from version 0.6 for which all nodes are stopped.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { createCli, mainFile } from '../support/cli.ts';
import { buildRelease, previousRelease } from '../support/release.ts';
import { until } from '../support/until.ts';

const names = ['device-1', 'validator-1', 'validator-2', 'validator-3'];
/** One actor of each kind, in JetStream and in a node's own store. */
const targets = [
  ['validator-1/meter', '--key', 'shared'],
  ['validator-2/billing'],
  ['validator-3/uptime'],
  ['device-1/meter', '--key', 'own'],
  ['device-1/billing'],
  ['device-1/uptime'],
];

/** A node and its application must use the same copy of Isochron, so each version gets its own module. */
const applicationFor = (main: string): string => `
import { createRequire } from 'node:module';
import { actor, defineActor, keyed, singleton } from '${new URL('../index.js', pathToFileURL(main))}';
const { assign, createMachine } = createRequire('${main}')('xstate');
const machine = createMachine({
  context: { count: 0 },
  initial: 'open',
  states: {
    open: { after: { 86400000: 'closed' }, on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } } },
    closed: {},
  },
});
const counter = (name) =>
  defineActor({ name, machine, durable: { version: 1, unreadable: 'refuse' }, restore: { idempotent: true }, operable: ['add'] });
export const children = () => [keyed(counter('meter')), singleton(counter('billing')), actor(counter('uptime'))];
`;

test.each([previousRelease, { version: '0.6.0', commit: '5da0d597e' }])(
  'every kind of actor of $version keeps its state through an upgrade and a crash of all nodes',
  async ({ commit }) => {
    const isRolling = commit === previousRelease.commit;
    const cli = createCli();
    const dir = join(cli.root, 'site');
    const old = buildRelease(commit);
    execFileSync(process.execPath, [old, 'init', dir, '--validators', '3', '--devices', '1'], { stdio: 'pipe' });

    const running = new Map<string, ChildProcess>();
    const stop = async (name: string, signal: NodeJS.Signals): Promise<void> => {
      const child = running.get(name);
      if (child?.kill(signal)) await once(child, 'close');
    };
    const start = (main: string, name: string): void => {
      const nodeDir = join(dir, 'nodes', name);
      const configFile = join(nodeDir, 'isochron.json');
      writeFileSync(join(nodeDir, 'actors.mjs'), applicationFor(main));
      writeFileSync(
        configFile,
        JSON.stringify({ ...JSON.parse(readFileSync(configFile, 'utf8')), actors: 'actors.mjs' }),
      );
      running.set(name, spawn(process.execPath, [main, 'node', nodeDir], { cwd: cli.root, stdio: 'ignore' }));
    };

    // This version's commands work only with the previous release.
    let operator = isRolling ? cli : cli.with({ main: old });
    let count = 0;
    const expectCounts = async (): Promise<void> => {
      for (const target of targets)
        await until(`${target.join(' ')} to have the count ${count}`, async () => {
          const { stdout, stderr } = await operator.run('inspect', ...target, '--dir', dir, '--json');
          expect(stdout === '' ? stderr : JSON.parse(stdout).snapshot).toMatchObject({
            value: 'open',
            context: { count },
          });
          return true;
        });
    };
    const addToEach = async (): Promise<void> => {
      for (const [id = '', ...key] of targets)
        expect(await operator.run('send', id, 'add', ...key, '--dir', dir), id).toMatchObject({ code: 0 });
      count += 1;
      await expectCounts();
    };
    const restartEach = async (main: string): Promise<void> => {
      for (const name of names) {
        await stop(name, 'SIGTERM');
        start(main, name);
        await expectCounts();
        await addToEach();
      }
    };

    try {
      for (const name of names) start(old, name);
      await until('the application to run', async () => {
        const { stdout } = await operator.run('status', '--dir', dir, '--json');
        return JSON.parse(stdout).synchronized === names.length || undefined;
      });
      await addToEach();
      if (isRolling) await restartEach(mainFile);
      else {
        await Promise.all(names.map((name) => stop(name, 'SIGTERM')));
        operator = cli;
        for (const name of names) start(mainFile, name);
        await expectCounts();
        await addToEach();
      }

      await Promise.all(names.map((name) => stop(name, 'SIGKILL')));
      for (const name of names) start(mainFile, name);
      await expectCounts();

      if (isRolling) await restartEach(old);
    } finally {
      await Promise.all(names.map((name) => stop(name, 'SIGTERM')));
    }
  },
);
