/**
 * Repeatedly cuts the power to all three validators while secrets are shared and holders fetch their shares. Each cut
 * loses the writes that JetStream acknowledged but had not synced, so every server restarts in its state of a few
 * seconds earlier. No acknowledged delivery may be lost, and the cluster must recover by itself.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { deliverySchema } from '../../actors/delivery/storage/schema.ts';
import type { Bus } from '../../bus/bus.ts';
import { readDeliveryServer } from '../../cli/delivery/connection.ts';
import { Dealer, type DealerOptions, DeliveryClient, keyFromText } from '../../client/delivery/index.ts';
import { createBusTransport, DeliveryRouter } from '../../client/delivery/transport.ts';
import { clusterPaths, readClusterFiles, readNkey } from '../../cluster/files/clusterFiles.ts';
import { createClock } from '../../index.ts';
import { utf8 } from '../../protocol/bytes.ts';
import { nkeySigner } from '../../protocol/nkeys.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { copyUntilEof } from '../../storage/copyUntilEof.ts';
import { openTables } from '../../storage/sqlite/tables.ts';
import { delay } from '../../timing/waiting.ts';
import { killProcessesInFolder } from '../support/alive.ts';
import { type Cli, connectAsOperator, createCli } from '../support/cli.ts';
import { snapshotFolder } from '../support/faults/disks.ts';
import { freeze } from '../support/faults/processes.ts';
import { until } from '../support/until.ts';
import { scaled } from './scale.ts';

const cuts = Number(process.env.POWER_CUTS ?? scaled(4));
const validators = ['validator-1', 'validator-2', 'validator-3'];
const names = ['alice', 'bob', 'carol'];
const clock = createClock();
const random = createRandom();

let cli: Cli;
let lastFailure: unknown;
beforeEach(() => {
  cli = createCli();
});

/**
 * Snapshots the servers' stores, and returns a function that restores them. The servers are frozen during the copy, so
 * that their files are consistent.
 */
const syncDisks = async (dir: string): Promise<() => void> => {
  const { stdout } = await cli.run('--dir', dir, 'ps', '-a', '--json');
  const { units } = JSON.parse(stdout) as { units: { id: string; pid: number | null }[] };
  const pids = units.flatMap(({ id, pid }) => (id.startsWith('nats-server') && pid ? [pid] : []));
  expect(pids).toHaveLength(validators.length);
  const resume = freeze(...pids);
  const copies = validators.map((validator) => snapshotFolder(join(dir, 'nodes', validator, 'jetstream')));
  resume();
  return () => {
    for (const restore of copies) restore();
  };
};

/** Shares and fetches secrets until the power is cut, and records what was acknowledged. */
const work = async (dir: string, bus: Bus, power: AbortSignal, answered: Map<string, Set<string>>) => {
  const { names: servers } = readDeliveryServer(dir);
  const keeper = new DeliveryRouter(bus, servers);
  const { cluster, systemKey } = readClusterFiles(dir).config;
  const signer = nkeySigner(readNkey(clusterPaths(dir).key('operator')).seed);
  const ask: DealerOptions['ask'] = (verb, message) => keeper.ask(verb, () => message);
  const dealer = new Dealer({ ask, cluster, systemKey, signer, clock, random });
  const share = async (): Promise<string> => {
    const { backupId } = await dealer.share(utf8('the secret'), 2, names);
    answered.set(backupId, new Set());
    return backupId;
  };
  const clients = names.map((name) => {
    const key = keyFromText(readFileSync(join(cli.root, `${name}.key`), 'utf8'));
    return new DeliveryClient({ key, transport: createBusTransport(bus, servers), timeoutMs: 3_000 });
  });
  const shareAndFetch = async (): Promise<void> => {
    while (!power.aborted)
      try {
        const id = await share();
        for (const [at, client] of clients.entries()) {
          await client.receive(id, () => undefined, power);
          answered.get(id)?.add(names[at] ?? '');
        }
      } catch (error) {
        // The power is off, or the validators have not reconnected yet.
        lastFailure = error;
        await delay(clock, 100);
      }
  };
  await Promise.all([shareAndFetch(), shareAndFetch(), shareAndFetch(), shareAndFetch()]);
};

/** Dumps everything that a validator has stored, except its log position. */
const tablesOf = (dir: string, validator: string): string => {
  const copy = join(cli.root, 'copy.sqlite');
  for (const end of ['', '-wal']) copyUntilEof(join(dir, 'nodes', validator, `delivery.sqlite${end}`), `${copy}${end}`);
  const tables = openTables(copy, { clock, schema: deliverySchema });
  const rows = ['client', 'backup', 'delivery', 'history'].map((name) =>
    tables.rows(`SELECT * FROM ${name} ORDER BY 1, 2`),
  );
  tables.close();
  return JSON.stringify(rows);
};

test('acknowledged deliveries survive power cuts of all machines', async () => {
  const dir = join(cli.root, 'lab');
  await cli.run('init', dir, '--validators', '3', '--devices', '0', '--set', 'onlySealedSecrets=false');
  const answered = new Map<string, Set<string>>();
  let bus: Bus | undefined;
  for (let cut = 0; cut < cuts; cut++) {
    const up = cli.start(['up', dir, '--json']);
    const { nats } = await up.line('ready');
    // The connection is reused because it reconnects after each cut, as an application's would.
    bus ??= await connectAsOperator(dir, String(nats));
    if (cut === 0)
      for (const name of names)
        await until(`the registration of ${name}`, async () => {
          const { code, stderr } = await cli.run('--dir', dir, 'delivery', 'register', name, '-o', `${name}.key`);
          return code === 0 || Promise.reject(new Error(stderr));
        });
    const before = answered.size;
    const power = new AbortController();
    const working = work(dir, bus, power.signal, answered);
    await until(`an answer after ${cut} cuts`, () => answered.size > before || Promise.reject(lastFailure));
    const loseUnsynced = await syncDisks(dir);
    const synced = answered.size;
    await until('answers that JetStream has not synced', () => (answered.size > synced + 5 ? true : undefined));
    await delay(clock, random.fraction() * 3_000);
    power.abort();
    await until('all processes to end', () => (killProcessesInFolder(dir) ? undefined : true));
    loseUnsynced();
    await Promise.all([working, up.ended]);
  }
  const up = cli.start(['up', dir, '--json']);
  await up.line('ready');
  if (bus === undefined) throw new Error('no power cut was asked for');
  const keeper = new DeliveryRouter(bus, validators);
  for (const [id, holders] of answered) {
    const { deliveries } = await until(`backup ${id}`, () => keeper.ask('delivery.list', () => ({ id })));
    const confirmed = deliveries.filter(({ status }) => status === 'CONFIRMED').map(({ client_id }) => client_id);
    expect(deliveries).toHaveLength(names.length);
    expect(confirmed).toEqual(expect.arrayContaining([...holders]));
  }
  await until('equal tables', () => {
    const [first, ...others] = validators.map((validator) => tablesOf(dir, validator));
    return others.every((tables) => tables === first) || undefined;
  });
  process.stdout.write(`${cuts} power cuts, ${answered.size} secrets acknowledged, none lost\n`);
  await bus.drain();
  up.signal('SIGTERM');
  await up.ended;
});
