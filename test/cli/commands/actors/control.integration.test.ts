/** Runs the control commands against a real cluster, and checks their effects, prompts and exit codes. */
// @module-tag slow
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { kill } from '../../../../cli/commands/actors/control.ts';
import { run as send } from '../../../../cli/commands/actors/send.ts';
import { isAlive } from '../../../support/alive.ts';
import { connectAsOperator, createSharedCli, linesOf } from '../../../support/cli.ts';
import { argumentsOf, commandContext, initCluster } from '../../../support/commandContext.ts';
import { freeze } from '../../../support/faults/processes.ts';
import { until } from '../../../support/until.ts';

const cli = createSharedCli();
const dir = join(cli.root, 'lab');

beforeAll(async () => {
  await initCluster(dir);
  expect((await cli.call('up', dir, '-d', '--wait')).code).toBe(0);
});

interface Row {
  readonly id: string;
  readonly status: string;
  readonly pid: number | null;
  readonly restarts: number;
  readonly lastExit: string | null;
}

const rowOf = async (id: string): Promise<Row> => {
  const { stdout } = await cli.call('ps', '-a', '--json');
  const { units } = JSON.parse(stdout) as { units: Row[] };
  const row = units.find((unit) => unit.id === id);
  if (row === undefined) throw new Error(`no row ${id}`);
  return row;
};
const statusOf = async (id: string): Promise<number | null> => (await cli.call('status', id)).code;
const waitForStatus = (id: string, code: number) =>
  until(`status ${id} to be ${code}`, async () => ((await statusOf(id)) === code ? true : undefined));
/**
 * Runs `look` while a node is frozen. It retries if a slow machine took so long that the node was replaced meanwhile.
 */
const whileFrozen = <T>(node: string, look: () => Promise<T>): Promise<T> =>
  until(`${node} to stay frozen`, async () => {
    await waitForStatus(node, 0);
    const { pid } = await rowOf(node);
    if (pid === null) return undefined;
    const resume = freeze(pid);
    const seen = await look();
    resume();
    return isAlive(pid) ? seen : undefined;
  });
const audited = async (): Promise<Record<string, unknown>[]> =>
  linesOf(await cli.call('logs', '--json', '--since', '1h')).filter(({ action }) => action === 'audit');

describe('a node', () => {
  it('stays stopped, with its actors inactive, until it is started again', async () => {
    const { code, stdout } = await cli.call('stop', 'device-1');
    expect([code, stdout]).toEqual([
      0,
      'device-1 is being stopped; start it again with: npx isochron start device-1\n',
    ]);
    await until('device-1 to have stopped', async () =>
      (await rowOf('device-1')).status === 'stopped' ? true : undefined,
    );
    expect(await statusOf('device-1')).toBe(3);
    expect(await statusOf('device-1/epoch')).toBe(3);
    expect((await cli.call('status')).stdout).toMatch(/problem {7}device-1 is stopped/);
    expect(await cli.call('epoch')).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/device-1 +- +- +stopped/),
    });
    expect((await cli.call('epoch', '--check')).code).toBe(3);
    expect(await cli.call('kill', 'device-1')).toMatchObject({
      code: 3,
      stderr: "isochron: 'device-1' is not running\n",
    });
    expect((await cli.call('inspect', 'device-1')).stdout).toContain('status    stopped');
    expect(await cli.call('stop', 'device-1')).toMatchObject({ code: 0, stdout: 'device-1 is already stopped\n' });
    expect((await cli.call('start', 'device-1', '--json')).stdout).toBe(
      '{"id":"device-1","action":"start","done":true}\n',
    );
    await waitForStatus('device-1', 0);
    expect(await cli.call('start', 'device-1')).toMatchObject({ code: 0, stdout: 'device-1 is already running\n' });
  });

  it('has actors that can be killed by their tree paths, silently with --quiet', async () => {
    const before = await rowOf('validator-1/epoch');
    expect(await cli.call('kill', 'validator-1/time/epoch', 'device-1/resync', '--quiet')).toEqual({
      code: 0,
      signal: null,
      stdout: '',
      stderr: '',
    });
    for (const id of ['validator-1/epoch', 'device-1/time/resync']) await waitForStatus(id, 0);
    expect((await rowOf('validator-1/epoch')).restarts).toBeGreaterThan(before.restarts);
    expect(await cli.call('kill', 'device-1', 'nobody')).toMatchObject({ code: 4 });
    expect(await cli.call('restart')).toMatchObject({ code: 2, stderr: expect.stringContaining('--all') });
  });

  it('is restarted in turn with all others by restart --all', async () => {
    const { code, stdout } = await cli.call('restart', '--all');
    expect([code, stdout.trim().split('\n').sort()]).toEqual([
      0,
      ['device-1 has been restarted', 'validator-1 has been restarted', 'validator-2 has been restarted'],
    ]);
  });

  it('comes back as a new process after a kill, and the audit log records who killed it', async () => {
    const before = await rowOf('device-1');
    expect((await cli.call('kill', 'device-1')).code).toBe(0);
    const after = await until('its restart', async () => {
      const row = await rowOf('device-1');
      return row.status === 'running' && row.pid !== before.pid ? row : undefined;
    });
    expect(after.restarts).toBe(before.restarts + 1);
    expect(after.lastExit).toContain('SIGKILL');
    const killing = await until('the audit', async () =>
      (await audited()).find(({ verb }) => verb === 'supervisor.kill'),
    );
    expect(killing).toMatchObject({ node: 'host', from: 'operator', id: 'device-1' });
    expect(killing.by).toMatch(/^\S+@\S+\/\d+$/);
  });

  it('that hangs is shown as silent without hiding other nodes, and requests to it time out with exit 5', async () => {
    // The highest-priority validator was restarted above, and takes the leadership back.
    await until('validator-2 to lead', async () => {
      const { code, stdout } = await cli.call('epoch', '--check');
      return (code === 0 && /device-1 .* yes +validator-2 /.test(stdout)) || undefined;
    });
    // The commands run concurrently, because a node that stays frozen for too long is killed and restarted.
    const [ps, epochs, tree, status, inspect] = await whileFrozen('device-1', () =>
      Promise.all([
        cli.call('ps'),
        cli.call('epoch'),
        cli.call('tree'),
        statusOf('device-1'),
        cli.call('inspect', 'device-1/epoch'),
      ]),
    );
    expect(ps.code).toBe(0);
    expect(ps.stdout).toMatch(/validator-1 +running[\s\S]*device-1 +silent/);
    expect(ps.stderr).toContain('device-1 is not responding (ASK_TIMEOUT)');
    expect(epochs.stdout).toMatch(/device-1 +- +- +silent[\s\S]*the nodes do not agree: device-1 is not responding\n/);
    expect(epochs.stderr).toBe('device-1 is not responding (ASK_TIMEOUT)\n');
    expect(tree.stdout).toMatch(/device-1 {2}silent {2}(?!running)/);
    expect(status).toBe(3);
    expect(inspect.code).toBe(5);
    await waitForStatus('device-1', 0);
  });
});

it('status reports a hung up process while the nodes keep running', async () => {
  const { trees } = JSON.parse((await cli.call('tree', '--json')).stdout) as { trees: { pid: number }[] };
  const pid = trees[0]?.pid;
  const resume = freeze(pid);
  try {
    expect((await cli.call('status')).stdout).toContain(`up (process ${pid}) is not responding`);
  } finally {
    resume();
  }
  expect((await cli.call('status')).stdout).not.toContain('is not responding');
});

describe('an actor', () => {
  it('is restarted, stopped and started by its node', async () => {
    expect(await cli.call('restart', 'validator-1/beacon')).toMatchObject({
      code: 0,
      stdout: 'validator-1/beacon is being restarted\n',
    });
    expect((await cli.call('stop', 'validator-1/beacon')).code).toBe(0);
    await waitForStatus('validator-1/beacon', 3);
    expect((await cli.call('inspect', 'validator-1/beacon')).stdout).toContain('status    stopped');
    expect((await cli.call('start', 'validator-1/beacon')).code).toBe(0);
    await waitForStatus('validator-1/beacon', 0);
  });
});

describe('send', () => {
  it('delivers an operable event and records it in the audit log', async () => {
    const { code, stdout } = await cli.call('send', 'validator-1/epoch', 'operator.calibrate');
    expect([code, stdout]).toEqual([0, expect.stringMatching(/^sent operator\.calibrate to validator-1\/epoch: /)]);
    const sending = await until('the audit', async () => (await audited()).find(({ verb }) => verb === 'actor.send'));
    expect(sending).toMatchObject({ node: 'validator-1', id: 'validator-1/epoch', event: 'operator.calibrate' });
  });

  it('says when the current state does not handle the event', async () => {
    const { code, stdout, stderr } = await cli.call('send', 'validator-1/membership', 'operator.verify');
    expect([code, stderr]).toEqual([3, '']);
    expect(stdout).toMatch(/did not accept operator\.verify: the actor does not handle it in the state '\w+'/);
  });

  it('takes data from a file, from stdin and from the command line', async () => {
    writeFileSync(join(cli.root, 'data.json'), '{"reason":"file"}');
    const { stdout } = await cli
      .with({ cwd: cli.root })
      .call('send', 'validator-1/epoch', 'operator.calibrate', '--data', '@data.json', '--json');
    expect(JSON.parse(stdout)).toMatchObject({ event: { type: 'operator.calibrate', reason: 'file' } });
    const { context, stdin, terminal, release } = commandContext({ globals: { dir }, isTerminal: false, json: true });
    stdin.end('{"reason":"stdin"}');
    const values = { id: 'validator-1/epoch', event: 'operator.calibrate', data: '-' };
    expect(await send(context, argumentsOf('send', values))).toBe(0);
    expect(terminal.frames.join('')).toContain('"reason":"stdin"');
    await release();
  });

  it.each([
    ['no JSON', 'x'],
    ['no object', '[1]'],
    ['a second type', '{"type":"y"}'],
    ['no file', '@none'],
  ])('rejects %s as data with exit 2, and sends nothing', async (_, data) => {
    const { code, stdout, stderr } = await cli.call('send', 'validator-1/epoch', 'operator.calibrate', '--data', data);
    expect([code, stdout]).toEqual([2, '']);
    expect(stderr.split('\n')).toHaveLength(2);
  });

  it('rejects a non-operable event with exit 7, and lists the operable ones', async () => {
    const { code, stderr } = await cli.call('send', 'validator-1/election', 'candidacy.answered');
    expect(code).toBe(7);
    expect(stderr).toContain('operator.stepDown');
  });

  it('previews any event with --dry-run', async () => {
    const tried = await cli.call('send', 'validator-1/election', 'nonsense', '--dry-run');
    expect(tried).toMatchObject({ code: 0, stdout: 'validator-1/election would ignore nonsense\n' });
  });
});

describe('the user', () => {
  it('is asked before a whole node is killed, and can decline', async () => {
    const { context, stdin, messages, release } = commandContext({ globals: { dir } });
    const { pid } = await rowOf('validator-1');
    stdin.end('n\n');
    expect(await kill(context, argumentsOf('kill', { ids: ['validator-1'] }))).toBe(1);
    await release();
    expect(messages).toEqual(['cancelled; nothing was changed\n']);
    expect((await rowOf('validator-1')).pid).toBe(pid);
  });

  it('is not asked before a single actor is killed', async () => {
    const { context, terminal, release } = commandContext({ globals: { dir } });
    expect(await kill(context, argumentsOf('kill', { ids: ['validator-1/beacon'] }))).toBe(0);
    await release();
    expect(terminal.text()).toBe('validator-1/beacon was killed; its supervisor will restart it');
  });
});

it('status exits 3 for an actor whose supervisor is stopped, and 4 for an unknown actor', async () => {
  expect((await cli.call('stop', 'validator-1/time')).code).toBe(0);
  await waitForStatus('validator-1/time', 3);
  expect(await statusOf('validator-1/beacon')).toBe(3);
  expect(await statusOf('validator-1/nope')).toBe(4);
  expect((await cli.call('start', 'validator-1/time')).code).toBe(0);
  await waitForStatus('validator-1/beacon', 0);
});

describe('after the reader has closed the pipe', () => {
  const runUnread = async (...args: readonly string[]): Promise<number | null> => {
    const { child, ended } = cli.start(args);
    child.stdout?.destroy();
    child.stderr?.destroy();
    return (await ended).code;
  };

  it('a command finishes its work and keeps its exit code', async () => {
    const ids = ['validator-1/gossip', 'validator-1/mat', 'validator-1/keyRotation'];
    expect(await runUnread('stop', ...ids)).toBe(0);
    for (const id of ids) await waitForStatus(id, 3);
    expect(await runUnread('status', 'validator-1/gossip')).toBe(3);
    expect((await cli.call('start', ...ids.toReversed(), '--wait')).code).toBe(0);
  });

  it.each(['logs --follow', 'tail', 'ps --watch'])('%s ends with success', async (line) => {
    expect(await runUnread(...line.split(' '))).toBe(0);
  });
});

describe('an invalid control command', () => {
  it('exits 7 instead of stopping the last server', async () => {
    expect((await cli.call('stop', 'nats-server-2')).code).toBe(0);
    await waitForStatus('nats-server-2', 3);
    const { code, stdout, stderr } = await cli.call('stop', 'nats-server');
    expect([code, stdout]).toEqual([7, '']);
    expect(stderr).toMatch(/^isochron: 'nats-server' cannot be stopped on its own, .*use isochron down\n$/);
    const { nats } = JSON.parse(readFileSync(join(dir, 'isochron.json'), 'utf8')) as { nats: { url: string } };
    const operator = await connectAsOperator(dir, nats.url);
    const stopping = operator.ask('host', 'supervisor.stop', { id: 'nats-server' });
    await expect(stopping).rejects.toMatchObject({ code: 'SERVER_NEEDED', status: 403 });
    await operator.drain();
    expect(await statusOf('nats-server')).toBe(0);
    expect((await cli.call('start', 'nats-server-2')).code).toBe(0);
    await waitForStatus('nats-server-2', 0);
  });

  it.each<[number, string[], RegExp]>([
    [2, ['stop', 'host'], /'host' is the whole cluster: stop it with npx isochron down/],
    [2, ['explain', 'host'], /'host' has no supervisor to restart it/],
    [4, ['dead-letters', 'nope'], /no 'nope'; known: nats-server, nats-server-2, validator-1/],
    [4, ['dead-letters', 'validator-1/nope'], /no 'validator-1\/nope'; known: .*validator-1\/epoch/],
    [2, ['kill', 'host'], /'host' is the whole cluster/],
    [2, ['send', 'validator-1', 'Y'], /send needs an actor, such as validator-1\/election/],
    [4, ['kill', 'nope'], /no 'nope'; known: nats-server, nats-server-2, validator-1, validator-2, device-1/],
    [4, ['kill', 'device-1/nope'], /no 'device-1\/nope'; known: .*device-1\/epoch/],
    [4, ['kill', 'device-1/epcoh'], /no 'device-1\/epcoh'; did you mean device-1\/epoch\?/],
    [4, ['kill', 'device-1/time/epohc'], /did you mean device-1\/epoch\?/],
  ])('exits %d for %j', async (code, args, line) => {
    const ended = await cli.call(...args);
    expect(ended).toMatchObject({ code, stdout: '' });
    expect(ended.stderr).toMatch(line);
    expect(ended.stderr.split('\n')).toHaveLength(2);
  });
});

it('killing the server succeeds despite the lost reply, and no node loses an epoch', async () => {
  const epochs = async (): Promise<number[]> => {
    const { nodes } = JSON.parse((await cli.call('epoch', '--json')).stdout) as { nodes: { epoch?: number }[] };
    return nodes.map(({ epoch }) => epoch ?? 0);
  };
  const before = await epochs();
  expect((await cli.call('kill', 'nats-server')).code).toBe(0);
  await until('the server', async () => {
    const { restarts, status } = await rowOf('nats-server');
    return (restarts === 1 && status === 'running') || undefined;
  });
  expect(await statusOf('nats-server')).toBe(0);
  await until('all to agree', async () => ((await cli.call('epoch', '--check')).code === 0 ? true : undefined));
  for (const [i, epoch] of (await epochs()).entries()) expect(epoch).toBeGreaterThanOrEqual(before[i] ?? 0);
});

describe('several ids', () => {
  it('are all killed, although one of them restarts with an earlier one', async () => {
    const ids = ['validator-1/epoch', 'validator-1/election', 'validator-1/gossip'];
    for (const id of ids) await waitForStatus(id, 0);
    const killed = await cli.call('kill', ...ids, '--json');
    expect([killed.code, linesOf(killed).map(({ id }) => id)]).toEqual([0, ids]);
  });

  it('are handled even if an earlier one is not running, which sets the exit code', async () => {
    await cli.call('stop', 'validator-1/deliveries');
    await waitForStatus('validator-1/deliveries', 3);
    await waitForStatus('validator-1/presence', 0);
    const killed = await cli.call('kill', 'validator-1/deliveries', 'validator-1/presence');
    await cli.call('start', 'validator-1/deliveries');
    expect(killed).toMatchObject({
      code: 3,
      stdout: expect.stringContaining('validator-1/presence was killed'),
      stderr: expect.stringContaining("'validator-1/deliveries' is not running"),
    });
  });
});

describe('--wait', () => {
  it('returns when an actor is running again', async () => {
    await waitForStatus('device-1/resync', 0);
    expect(await cli.call('restart', 'device-1/resync', '--wait')).toMatchObject({
      code: 0,
      stdout: 'device-1/resync has restarted\n',
    });
  });

  it("fails with the node's own error, which status shows too, and succeeds after the repair", async () => {
    const file = join(dir, 'nodes', 'device-1', 'isochron.json');
    const config = readFileSync(file);
    writeFileSync(file, '{');
    expect(await cli.call('restart', 'device-1', '--wait')).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/device-1 failed to start: .*isochron\.json/),
    });
    expect((await cli.call('status')).stdout).toMatch(/device-1 is down after an error: .*isochron\.json/);
    await cli.call('stop', 'device-1');
    writeFileSync(file, config);
    expect((await cli.call('logs', 'device-1/identity', 'device-1/presence')).code).toBe(0);
    expect(await cli.call('start', 'device-1', '--wait')).toMatchObject({ code: 0, stdout: 'device-1 has started\n' });
    expect(await statusOf('device-1')).toBe(0);
  });
});
