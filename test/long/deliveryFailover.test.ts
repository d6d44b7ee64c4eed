/**
 * Repeatedly kills the validator that serves deliveries while holders fetch their shares. It restarts or another one
 * takes over, and every share must arrive and be confirmed exactly once. Each validator runs as a standalone process. A
 * single validator serves holders without a nats-server, so `up` runs the cluster only for the setup and the final
 * checks.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { DeliveryClient, keyFromText, overRest } from '../../client/delivery/index.ts';
import { shareToText } from '../../protocol/delivery/share.ts';
import { type Cli, createCli, type RunningCommand } from '../support/cli.ts';
import { reservePorts } from '../support/servers/ports.ts';
import { startRelayedServers } from '../support/servers/relayedServers.ts';
import { until } from '../support/until.ts';
import { scaled } from './scale.ts';

const names = ['alice', 'bob', 'carol'];
const three = ['validator-1', 'validator-2', 'validator-3'];

let cli: Cli;
beforeEach(() => {
  cli = createCli();
});

/** Starts validators, each with its own delivery port, and creates backups for the clients. */
const startSite = async (validators: readonly string[], backups: number, startServers?: typeof startRelayedServers) => {
  const dir = join(cli.root, 'lab');
  await cli.run('init', dir, '--validators', `${validators.length}`, '--devices', '0');
  const ports = await reservePorts(validators.length);
  const nodeDirOf = (validator: string) => join(dir, 'nodes', validator);
  for (const [at, validator] of validators.entries()) {
    const file = join(nodeDirOf(validator), 'isochron.json');
    const config = { ...JSON.parse(readFileSync(file, 'utf8')), delivery: { port: ports[at] } };
    writeFileSync(file, JSON.stringify(config));
  }
  const delivery = async (...args: readonly string[]) => {
    const { stdout, stderr } = await cli.run('--dir', dir, '--json', 'delivery', ...args);
    if (stdout === '') throw new Error(stderr);
    return JSON.parse(stdout);
  };
  const up = cli.start(['up', dir, '--json']);
  await up.line('ready');
  for (const name of names)
    await until('a serving validator', () => delivery('register', name, '--replace', '-o', `${name}.key`));
  writeFileSync(join(cli.root, 'secret'), 'the secret');
  const ids: string[] = [];
  while (ids.length < backups)
    ids.push((await delivery('create', 'secret', '--threshold', '2', '--to', names.join())).backup_id);
  up.signal('SIGTERM');
  await up.ended;
  const servers = await startServers?.(validators.map(nodeDirOf));
  const start = (validator: string): RunningCommand => {
    const urls = servers?.urlsFrom(validators.indexOf(validator));
    return cli.start(['node', nodeDirOf(validator), ...(urls === undefined ? [] : ['--nats', urls])]);
  };
  const running = new Map(validators.map((validator) => [validator, start(validator)]));

  const stored = new Set<string>();
  /** Makes each client fetch its share of each backup as soon as `isTime` allows it. */
  const fetchAll = (isTime: (at: number) => boolean, reachable = ports) =>
    Promise.all(
      names.map(async (name) => {
        const key = keyFromText(readFileSync(join(cli.root, `${name}.key`), 'utf8'));
        const transport = overRest(reachable.map((port) => `http://127.0.0.1:${port}`));
        const client = new DeliveryClient({ key, transport });
        for (const [at, backup] of ids.entries()) {
          await until('the next step', () => isTime(at) || undefined);
          await client.receive(backup, (share) => stored.add(`${name} ${shareToText(share)}`));
        }
        await client.close();
      }),
    );
  /** Asserts that every share has arrived and was confirmed exactly once. */
  const check = async (): Promise<void> => {
    expect(stored.size).toBe(ids.length * names.length);
    for (const node of running.values()) node.signal('SIGTERM');
    await Promise.all([...running.values()].map((node) => node.ended));
    await servers?.stop();
    await cli.start(['up', dir, '--json']).line('ready');
    const { counts, deliveries } = await until('a serving validator', () => delivery('status'));
    expect(counts).toEqual({ PENDING: 0, DELIVERED: 0, CONFIRMED: stored.size, FAILED: 0 });
    for (const { delivery_id } of deliveries.slice(0, 20)) {
      const { history } = await delivery('status', delivery_id);
      expect(history.filter(({ status }: { status: string }) => status === 'CONFIRMED')).toHaveLength(1);
    }
    expect((await delivery('repair', '--check')).found).toEqual([]);
  };
  return { dir, ports, running, servers, start, fetchAll, check };
};

test.each([
  [1, scaled(6)],
  [3, Math.max(3, scaled(3))],
])(
  'with %i validators, killing the serving one neither loses a share nor confirms one twice',
  async (count, deaths) => {
    const validators = three.slice(0, count);
    const { running, start, fetchAll, check } = await startSite(validators, deaths + 1);
    let died = 0;
    const fetching = fetchAll((at) => died >= at);
    const servers = new Set<string>();
    /** Finds the validator whose current process has confirmed a delivery. */
    const servingValidator = () =>
      validators.find((name) =>
        running
          .get(name)
          ?.lines()
          .some(({ status }) => status === 'CONFIRMED'),
      );
    while (died < deaths) {
      const dying = await until('a confirmation', servingValidator);
      servers.add(dying);
      running.get(dying)?.signal('SIGKILL');
      await running.get(dying)?.ended;
      died += 1;
      running.set(dying, start(dying));
    }
    await fetching;
    expect(servers.size).toBeGreaterThan(count === 1 ? 0 : 1);
    await check();
  },
);

test.for(['cut', 'hold'] as const)('shares are delivered while the routes of the primary are %s', async (how) => {
  const { ports, running, servers, fetchAll, check } = await startSite(three, 2, startRelayedServers);
  const hasLogged = (name: string, wanted: string): boolean =>
    running
      .get(name)
      ?.lines()
      .some(({ action }) => action === wanted) === true;
  const primary = await until('a primary', () => three.find((name) => hasLogged(name, 'delivery_lease_held')));
  const at = three.indexOf(primary);
  const heal = servers?.isolate(at, how);
  // The holders can reach only the validators on the majority side, and the partition lasts until they have their shares.
  await fetchAll(() => true, ports.toSpliced(at, 1));
  await until('the bus to leave the cut-off server', () => hasLogged(primary, 'not_heard') || undefined);
  heal?.();
  await check();
});

test('clients receive their shares during a rolling restart of all validators', async () => {
  const { dir, ports, running, start, fetchAll, check } = await startSite(three, 2 * three.length);
  let replaced = 0;
  const fetching = fetchAll((at) => 2 * replaced + 1 >= at);
  for (const [at, validator] of three.entries()) {
    const health = async (status: number) =>
      until(`${status} from ${validator}`, async () =>
        (await fetch(`http://127.0.0.1:${ports[at]}/health`)).status === status ? true : undefined,
      );
    await health(200);
    expect(await cli.run('--dir', dir, 'send', `${validator}/deliveries`, 'operator.drain')).toMatchObject({ code: 0 });
    await health(503);
    running.get(validator)?.signal('SIGTERM');
    await running.get(validator)?.ended;
    running.set(validator, start(validator));
    await health(200);
    replaced += 1;
  }
  await fetching;
  await check();
}, 600_000);
