/** Runs the read-only commands against a real cluster. */
// @module-tag slow
import { execFile } from 'node:child_process';
import { readdirSync, realpathSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import { top } from '../../cli/commands/actors/top.ts';
import { createSharedCli, linesOf } from '../support/cli.ts';
import { messageInterface } from '../support/cluster/interface.ts';
import { commandContext, initCluster } from '../support/commandContext.ts';
import { until } from '../support/until.ts';

const cli = createSharedCli();
const dir = join(cli.root, 'lab');

beforeAll(async () => {
  await initCluster(dir);
  const { code, stdout } = await cli.run('up', dir, '-d', '--wait');
  expect(code).toBe(0);
  expect(stdout).toMatch(/^Ready: \d validators? and \d devices?\.\nWeb UI: http:/);
});

const nodes = ['validator-1', 'validator-2', 'device-1'];
const json = async <T>(...args: string[]): Promise<T> => JSON.parse((await cli.call(...args, '--json')).stdout) as T;

interface Row {
  readonly id: string;
  readonly status: string;
  readonly pid: number | null;
}

it('every command module loads from the built CLI', async () => {
  const folder = new URL('../../dist/cli/commands/', import.meta.url);
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.js'));
  expect(names).toContain('actors/ps.js');
  const load = 'for (const file of process.argv.slice(1)) await import(file)';
  const files = names.map((name) => new URL(name, folder).href);
  await promisify(execFile)(process.execPath, ['--input-type=module', '-e', load, ...files]);
});

describe('ps', () => {
  it('finds the cluster without options and lists its nodes', async () => {
    const { code, stdout, stderr } = await cli.call('ps');
    expect([code, stderr]).toEqual([0, '']);
    const [titles, ...rows] = stdout.trimEnd().split('\n');
    expect(titles).toMatch(/^ID +STATUS +STATE +RESTARTS +UPTIME +PID +MAILBOX +MEMORY +CPU$/);
    for (const row of rows) expect(row).toMatch(/ \d+ MB +[\d.]+m?s$/);
    expect(rows.map((row) => row.split(/ +/).slice(0, 2))).toEqual(nodes.map((name) => [name, 'running']));
  });

  it('lists all processes and actors with -a, as JSON with --json', async () => {
    const { units } = await json<{ units: Row[] }>('ps', '-a');
    expect(units.map(({ id }) => id)).toEqual(
      expect.arrayContaining(['nats-server', ...nodes, 'validator-1/election', 'device-1/epoch']),
    );
    expect(units.find(({ id }) => id === 'nats-server')?.pid).toBeGreaterThan(0);
  });

  it('--watch runs until it is interrupted, and then exits 130', async () => {
    const watching = cli.start(['ps', '--watch', '--json']);
    await until('another list', () => (watching.lines().length >= 2 ? true : undefined));
    watching.signal('SIGINT');
    expect((await watching.ended).code).toBe(130);
  });
});

describe('ls', () => {
  it('lists the local clusters, whose names --dir accepts', async () => {
    const { clusters } = await json<{ clusters: { cluster: string; dir: string }[] }>('ls');
    expect(clusters).toMatchObject([{ cluster: 'lab', dir }]);
    const elsewhere = cli.with({ cwd: realpathSync(tmpdir()) });
    expect(await elsewhere.call('status', '--dir', 'lab')).toMatchObject({ code: 0, stderr: '' });
  });
});

interface Tree {
  readonly id: string;
  readonly children: readonly Tree[];
}

it('tree shows the actors of each node under its process', async () => {
  const { code, stdout } = await cli.call('tree');
  expect(code).toBe(0);
  expect(stdout).toMatch(/^host {2}running.*\n├─ nats-server {2}running/);
  expect(stdout).toMatch(/└─ device-1 {2}running.*\n {3}├─ membership {2}running/);
  const { trees } = await json<{ trees: Tree[] }>('tree');
  expect(trees[0]?.children.map(({ id }) => id)).toEqual(['nats-server', 'nats-server-2', ...nodes]);
});

describe('status', () => {
  it('exits 0 for an active cluster, node, actor or host', async () => {
    const ids = [[], ['validator-1'], ['device-1/epoch'], ['nats-server'], ['host']];
    for (const id of ids) expect((await cli.call('status', ...id)).code, id.join()).toBe(0);
    expect(await json('status')).toMatchObject({
      health: 'healthy',
      active: true,
      nodes: 3,
      synchronized: 3,
      problems: [],
      healthUrl: expect.stringMatching(/^http:\/\/127\.0\.0\.1:\d+$/),
    });
    expect(await json('status', 'validator-1')).toMatchObject({ id: 'validator-1', active: true, status: 'running' });
  });
});

describe('epoch', () => {
  it('shows every node and reports that they agree', async () => {
    const { code, stdout } = await cli.call('epoch', '--check');
    expect(code).toBe(0);
    expect(stdout).toMatch(/^NODE +EPOCH +PHASE +SYNCHRONIZED +LEADER +TERM +CONFIG +OFFSET MS +SKEW MS\n/);
    expect(stdout).toMatch(/\nall agree on epoch \d+\n$/);
    const {
      agree,
      nodes: rows,
      epoch,
    } = await json<{ agree: boolean; epoch: number; nodes: { node: string; epoch: number }[] }>('epoch');
    expect(agree).toBe(true);
    expect(rows.map(({ node }) => node)).toEqual(nodes);
    expect(new Set([epoch, ...rows.map((row) => row.epoch)]).size).toBe(1);
  });

  it('--config prints the current feature configuration', async () => {
    const config = await json<Record<string, unknown>>('epoch', '--config');
    expect(config).toMatchObject({ version: expect.any(Number), sampleCount: 6, pilotPlan: { slotsPerFrame: 10 } });
    expect((await cli.call('epoch', '--config')).stdout).toMatch(/^digest +[0-9a-f]{64}$/m);
  });
});

describe('inspect', () => {
  it('shows the state, context, accepted events and statechart with the active state marked', async () => {
    const { code, stdout } = await cli.call('inspect', 'validator-2/election');
    expect(code).toBe(0);
    expect(stdout).toMatch(/^validator-2\/election\n/);
    for (const part of ['status    running', 'accepts   operator.stepDown', 'context\n{', 'statechart\n', '\n▶ ']) {
      expect(stdout).toContain(part);
    }
    expect(await json('inspect', 'validator-2/election')).toMatchObject({
      unit: { actor: 'election', status: 'running' },
      snapshot: { operable: ['operator.stepDown'] },
      definition: { states: { leading: {} } },
    });
  });

  it('shows a node with its actors', async () => {
    const { stdout } = await cli.call('inspect', 'device-1');
    expect(stdout).toMatch(/isolation process, pid \d+/);
    expect(stdout).toMatch(/├─ epoch {2}running/);
  });
});

describe('explain', () => {
  it('explain shows what would restart and why', async () => {
    const { code, stdout } = await cli.call('explain', 'validator-1/epoch');
    expect(code).toBe(0);
    expect(stdout).toMatch(/^validator-1\/epoch {2}if it crashed now\nrestarts {3}validator-1\/epoch, /);
    expect(await json('explain', 'validator-1')).toMatchObject({ restarts: ['validator-1'], escalates: false });
  });
});

describe('tail', () => {
  it('decodes broadcasts and shows nodes by name', async () => {
    const { code, stdout } = await cli.call('tail', 'beacon', '-n', '2');
    expect(code).toBe(0);
    expect(stdout.trimEnd().split('\n')).toHaveLength(2);
    expect(stdout).toMatch(
      /^[\d:.]{12} validator-\d beacon\.beacon epoch=\d+ .*clusterHead=validator-\d .*featureConfig=v\d/,
    );
  });

  it('prints complete messages as JSON', async () => {
    const message = await json<{ from: string; topic: string; message: object }>(
      'tail',
      'election.heartbeat',
      '-n',
      '1',
    );
    expect(message).toMatchObject({ topic: 'election.heartbeat', format: 'tlv', message: { type: 'heartbeat' } });
    expect(nodes).toContain(message.from);
  });

  it('streams the events of an actor with the resulting states', async () => {
    const { code, stdout } = await cli.call('tail', 'live.device-1.epoch', '-n', '3');
    expect(code).toBe(0);
    expect(stdout).toMatch(/^[\d:.]{12} device-1\/epoch snapshot → \S+/);
  });

  it('streams all actors of a node', async () => {
    const lines = linesOf(await cli.call('tail', 'live.validator-1', '-n', '4', '--json'));
    expect(new Set(lines.map(({ actor }) => actor)).size).toBeGreaterThan(1);
  });
});

describe('logs', () => {
  it('merges the logs of all nodes by time, as text and as JSON', async () => {
    const { code, stdout } = await cli.call('logs', '-n', '20');
    expect(code).toBe(0);
    for (const line of stdout.trimEnd().split('\n'))
      expect(line).toMatch(/^[\d:.]{12} (debug|info|warn|error) +\S+ action=\S+/);
    const times = linesOf<{ time: number }>(await cli.call('logs', '-n', '20', '--json')).map(({ time }) => time);
    expect(times).toEqual([...times].sort((a, b) => a - b));
  });

  it('filters by actor', async () => {
    const lines = await until('a log line of the actor', async () => {
      const result = await cli.call('logs', 'device-1/epoch', '--json');
      expect(result.code).toBe(0);
      return result.stdout === '' ? undefined : linesOf(result);
    });
    for (const line of lines) expect(line).toMatchObject({ node: 'device-1', actor: 'epoch' });
  });

  it('-f follows new lines until it is interrupted', async () => {
    const following = cli.start(['logs', '-f', '-n', '0', '--json']);
    await following.line('action');
    following.signal('SIGINT');
    expect((await following.ended).code).toBe(130);
  });
});

describe('top', () => {
  it('prints once without a terminal', async () => {
    const { code, stdout } = await cli.call('top');
    expect(code).toBe(0);
    expect(stdout).toMatch(/^lab {2}healthy {2}3 nodes agree\n\nNODE /);
    expect(stdout).toContain('validator-1/beacon');
  });

  it('fills a terminal until q is pressed, and then restores it', async () => {
    const { context, terminal, stdin, release } = commandContext({ globals: { dir } });
    terminal.write('shell');
    const ended = top(context);
    await until('the units', () => (terminal.text().includes('validator-1/beacon') ? true : undefined));
    expect([terminal.isAlternate, terminal.isCursorShown, stdin.isRaw]).toEqual([true, false, true]);
    stdin.write('a');
    await until('nodes alone', () => (terminal.text().includes('validator-1/beacon') ? undefined : true));
    terminal.rows = 14;
    stdin.write('a');
    await until('what does not fit', () => /scroll {3}1–\d of \d\d/.test(terminal.text()) || undefined);
    stdin.write('\u001b[F');
    await until('the last rows', () => /device-1\/\w+.*\n\n.*–(\d+) of \1$/.test(terminal.text()) || undefined);
    stdin.write('\u001b[A');
    await until('one row up', () => !/–(\d+) of \1$/.test(terminal.text()) || undefined);
    stdin.write('q');
    expect(await ended).toBe(0);
    await release();
    expect([terminal.text(), terminal.isCursorShown, stdin.isRaw]).toEqual(['shell', true, false]);
  });
});

describe('the message interface', () => messageInterface(() => dir, nodes));

it.each([
  ['status', 'No Name'],
  ['status', 'validator-1/nope'],
  ['inspect', 'nope'],
  ['inspect', 'nope/election'],
  ['logs', 'nope'],
  ['logs', 'validator-1/electoin'],
  ['logs', 'device-1/election'],
  ['tree', 'nope'],
  ['ps', 'validator-1/nope'],
  ['ledger', 'stop', 'nope'],
  ['tail', 'live.nope'],
  ['tail', 'validator-1/nope'],
])('%s %s exits 4 because the id is unknown', async (...args) => {
  const { code, stdout, stderr } = await cli.call(...args);
  expect([code, stdout]).toEqual([4, '']);
  expect(stderr).toMatch(/^isochron: [^\n]+\n$/);
});

it.each(['inspect', 'status', 'restart', 'tree', 'ps'])(
  '%s suggests the node for a bare actor name',
  async (command) => {
    expect((await cli.call(command, 'election')).stderr).toContain('did you mean validator-1/election?');
  },
);

it.each(['ps', 'tree'])('%s shows only the named node and its actors', async (command) => {
  const { stdout } = await cli.call(command, 'device-1', '--json');
  expect(stdout).toContain('"id":"device-1/epoch"');
  expect(stdout).not.toContain('"id":"validator-1');
});

describe('without a reachable cluster', () => {
  it('a command exits 6 with one line when no cluster is running', async () => {
    const elsewhere = cli.with({ env: { XDG_STATE_HOME: join(cli.root, 'nowhere') }, cwd: cli.root });
    const { code, stdout, stderr } = await elsewhere.call('ps');
    expect([code, stdout]).toEqual([6, '']);
    expect(stderr).toMatch(/^isochron: no cluster is running here.*\n$/);
  });

  it('a command exits 6 with one line when the server is unreachable', async () => {
    const other = join(cli.root, 'other');
    await cli.call('init', other);
    const { code, stderr } = await cli.call('ps', '--dir', other);
    expect(code).toBe(6);
    expect(stderr).toMatch(/^isochron: no NATS server at nats:\/\/.*; start it with: .*isochron up .*other\n$/);
    expect((await cli.call('logs', '--dir', other)).code).toBe(0);
    const status = await cli.call('status', '--dir', other);
    expect(status).toMatchObject({ code: 3, stderr: '' });
    expect(status.stdout).toMatch(/^other {2}stopped\nstart it with: .*isochron up .*other\n$/);
  });
});
