/**
 * Runs every command and subcommand against a cluster, an application on NATS and a local application. All three run at
 * the same time, and the commands run inside the cluster directory, so a command that ignores the selection is noticed.
 */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'nats';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { assign, createMachine } from 'xstate';
import { scopes } from '../../cli/manifest/scopes.ts';
import { takesOnlySubcommands } from '../../cli/manifest/spec.ts';
import { type CommandName, manifest } from '../../cli/manifest.ts';
import { type ActorSystem, actor, createSystem, defineActor, keyed } from '../../index.ts';
import { type Cli, type CommandResult, createSharedCli } from '../support/cli.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';
import { until } from '../support/until.ts';

const till = defineActor({
  name: 'till',
  machine: createMachine({
    on: {
      open: {},
      jam: {
        actions: () => {
          throw new Error('password hunter2');
        },
      },
    },
  }),
  operable: ['open', 'jam'],
});
/** An order has a timer from the start, so merely starting one would store it. */
const order = defineActor({
  name: 'Order',
  machine: createMachine({
    context: { ref: null },
    initial: 'placed',
    states: {
      placed: {
        after: { 3600000: 'expired' },
        on: {
          pay: {
            target: 'paid',
            guard: ({ event }) => event.ref !== 0,
            actions: assign(({ event }) => ({ ref: event.ref })),
          },
        },
      },
      paid: { on: { ship: 'expired' } },
      expired: {},
    },
  }),
  durable: { version: 1 },
  operable: ['pay', 'ship'],
});

const base = createSharedCli();
const clusterDir = join(base.root, 'lab');
const sockets = join(base.root, 'sockets');
const inCluster = base.with({ cwd: clusterDir });
const systems: Partial<Record<Kind, ActorSystem>> = {};
let server: Awaited<ReturnType<typeof startJetStream>>;

type Kind = 'cluster' | 'nats' | 'local';
const cliOf = (kind: Kind): Cli =>
  kind === 'local' ? inCluster.with({ env: { ISOCHRON_INSPECT: sockets } }) : inCluster;
const argvOf = (kind: Kind, line: string): readonly string[] => [
  ...line.replace('ACTOR', kind === 'cluster' ? 'device-1/presence' : 'till').split(' '),
  ...(kind === 'nats' ? ['--nats', server.url] : []),
];
const call = (kind: Kind, line: string): Promise<CommandResult> => cliOf(kind).call(...argvOf(kind, line));

beforeAll(async () => {
  await requireNatsServer();
  server = await startJetStream(join(base.root, 'nats'));
  await base.call('init', 'lab', '--validators', '1', '--devices', '1');
  await base.start(['up', 'lab', '--json']).line('ready');
  vi.stubEnv('ISOCHRON_INSPECT', sockets);
  const children = [actor(till), keyed(order, { subject: 'shop.order', hungAfterMs: Number.POSITIVE_INFINITY })];
  const options = { children, name: 'shop', attributeErrors: false };
  systems.local = await createSystem({ ...options, store: ':memory:' });
  vi.unstubAllEnvs();
  systems.nats = await createSystem({ ...options, namespace: 'shop', nats: { servers: server.url } });
});

afterAll(async () => {
  for (const system of Object.values(systems)) await system.stop();
  await server?.down();
});

const clusterVocabulary = /\b(?:cluster|validators?|devices?|epochs?|leader|election|nodes?|host)\b/i;

/** The command lines that work on an application. A bare command stands for itself. */
const applicationLines: Partial<Record<CommandName, readonly string[]>> = {
  'dead-letters': ['dead-letters', 'dead-letters ACTOR'],
  explain: ['explain ACTOR'],
  inspect: ['inspect ACTOR'],
  kill: ['kill ACTOR'],
  ps: ['ps', 'ps --all', 'ps ACTOR'],
  restart: ['restart ACTOR --wait'],
  start: ['start ACTOR --wait'],
  status: ['status', 'status ACTOR'],
  stop: ['stop ACTOR', 'start ACTOR --wait'],
  top: ['top'],
  tree: ['tree', 'tree ACTOR'],
};

/** Arguments without which a command line cannot be parsed, or would rotate the cluster's keys. */
const requiredArguments: Readonly<Record<string, string>> = {
  backup: '../lab.backup',
  deputies: 'ann ben --needed 3',
  enrol: 'missing.csv',
  'ledger stop': 'missing',
  'mat redeal': '--deputy missing.deputy',
  'membership hand-over': '--deputy missing.deputy',
  'membership new-logins': '--admin-key missing.nk',
  move: 'missing 127.0.0.1:1',
  replace: 'missing',
  upgrade: '--check',
};

const linesOf = (name: CommandName): readonly string[] => {
  const spec = manifest.find((command) => command.name === name);
  if (spec === undefined || !takesOnlySubcommands(spec)) return [`${name} ${requiredArguments[name] ?? ''}`.trim()];
  return (spec.subcommands ?? []).map(({ args = [], name: subcommand }) => {
    const path = `${name} ${subcommand}`;
    const operands = args.filter(({ required }) => required).map(() => 'missing');
    return `${path} ${requiredArguments[path] ?? operands.join(' ')}`.trim();
  });
};

const namesWith = (targets: string): readonly CommandName[] =>
  manifest.map(({ name }) => name).filter((name) => scopes[name].targets === targets);

const worksOffline = (line: string): boolean => /^delivery (?:key|check|print|combine)\b/.test(line);
const clusterLines = namesWith('cluster')
  .flatMap(linesOf)
  .filter((line) => !worksOffline(line));

/** The other cluster commands stop at their own check of an argument, and have their own tests. */
const succeedsWithoutArguments =
  /^(?:backup |config|epoch|keys|logs|servers|membership (?:show|status)|mat list|ledger status|delivery (?:status|holders))/;

/** The commands whose command lines or results differ by target. Each has its own test, here or in its file. */
const specialCommands: readonly CommandName[] = ['accept-loss', 'doctor', 'export', 'lane', 'send', 'tail', 'viz'];

test('every command that applies to applications is covered', () => {
  expect([...Object.keys(applicationLines), ...specialCommands].sort()).toEqual(namesWith('all').toSorted());
});

describe.each(['nats', 'local', 'cluster'] as const)('the target %s', (kind) => {
  const expectWorks = ({ code, stdout, stderr }: CommandResult): string => {
    expect(code, stderr).toBe(0);
    if (kind !== 'cluster') expect(stdout + stderr).not.toMatch(clusterVocabulary);
    return stdout;
  };
  const actorId = kind === 'cluster' ? 'device-1/presence' : 'shop/till';

  test.each(Object.entries(applicationLines))('%s works', async (_name, lines) => {
    for (const line of lines) {
      const text = expectWorks(await call(kind, line));
      if (/ACTOR|--all|^t/.test(line) && !line.startsWith('dead-letters')) expect(text, line).toMatch(/presence|till/);
    }
    // A killed actor is restarted after a delay, during which the next test could not control it.
    await expect.poll(() => call(kind, 'status ACTOR')).toMatchObject({ code: 0 });
  });

  test('top shows the memory and CPU use of a process', async () => {
    expect(expectWorks(await call(kind, 'top'))).toMatch(
      /^(?:shop|device-1) +running .* \d+(?:\.\d)? ?[MG]i?B +\d+\.\d%$/m,
    );
  });

  test('send works', async () => {
    const line = kind === 'cluster' ? 'send validator-1/election operator.stepDown --dry-run' : 'send till open';
    expect(expectWorks(await call(kind, line))).toMatch(/validator-1\/election|sent open to shop\/till/);
  });

  test('export works', async () => {
    expect(expectWorks(await call(kind, `export ${actorId} --mermaid`))).toContain('stateDiagram');
  });

  test('tail works', async () => {
    expect(expectWorks(await call(kind, 'tail -n 1'))).toMatch(
      kind === 'cluster' ? /beacon|heartbeat|here/ : /shop\/till/,
    );
  });

  test('doctor checks this target', async () => {
    const { stdout } = await call(kind, 'doctor');
    expect(/validator-1/.test(stdout)).toBe(kind === 'cluster');
    if (kind !== 'cluster') expect(stdout).not.toMatch(/cluster's|other machines/);
    if (kind === 'local') expect(stdout).toMatch(/shop +ok/);
  });

  test('accept-loss works, unless there are no streams', async () => {
    const result = await call(kind, 'accept-loss');
    if (kind === 'local') expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining('does not apply') });
    else expect(expectWorks(result)).toContain('No lost data');
  });

  test('viz serves this target', async () => {
    const viz = cliOf(kind).start(argvOf(kind, 'viz --json'));
    const { console: url } = await viz.line('console');
    expect(url).toMatch(/\/[0-9a-f]{32}\/#viewer$/);
    expect(await (await fetch(new URL('about', String(url)))).json()).toMatchObject({
      cluster: kind === 'cluster' ? expect.any(String) : null,
    });
    viz.signal('SIGTERM');
  });

  if (kind === 'cluster') {
    test.each(clusterLines.filter((line) => line !== 'down'))('%s is accepted', async (line) => {
      const { code, stderr } = await call(kind, `${line} --json`);
      expect(stderr).not.toMatch(/does not apply|INTERNAL|CLUSTER_UNAVAILABLE|unknown option/);
      if (succeedsWithoutArguments.test(line)) expect(code, stderr).toBe(0);
    });
    return;
  }

  test.each([...clusterLines, 'tail beacon'])('%s says that it does not apply', async (line) => {
    expect(await call(kind, line)).toMatchObject({
      code: 2,
      stdout: '',
      stderr: expect.stringMatching(/ does not apply to the (?:local )?application /),
    });
  });

  test.each(['restart shop', 'stop shop', 'start shop', 'kill shop', 'explain shop', 'restart --all'])(
    '%s says that it does not apply',
    async (line) => {
      const { code, stderr } = await call(kind, line);
      expect([code, stderr]).toEqual([6, expect.stringContaining('does not apply to a whole process')]);
    },
  );

  test.each([
    'inspect shop',
    'status shop',
    'inspect Order',
    'dead-letters shop',
    'dead-letters Order --kept',
    'ps --json',
  ])('%s works', async (line) => {
    expectWorks(
      await call(kind, line).then((result) => ({ ...result, stdout: result.stdout.replace('"cluster"', '') })),
    );
  });

  test.each(['ps', 'top', 'status shop', 'inspect shop'])('%s --json gives a process a role', async (line) => {
    expect((await call(kind, `${line} --json`)).stdout).toContain('"role":"application"');
  });

  test.each([
    ['inspect tll', 4, 'did you mean till?'],
    ['restart host', 4, 'known: shop, till, Order'],
    ['kill other/till', 4, 'known: shop'],
    ['send shop open', 2, 'not the whole process'],
    ['send Order pay', 3, 'specify a key'],
    ['stop Order --key a', 2, 'add --delete'],
    ['stop Order --key a --delete', 2, 'needs --yes'],
    ['stop Order --key unknown --delete --yes', 4, 'has no state'],
  ])('%s fails in the terms of an application', async (line, expectedCode, text) => {
    const { code, stderr } = await call(kind, line);
    expect([code, stderr]).toEqual([expectedCode, expect.stringContaining(text)]);
    expect(stderr.replace("'host'", '')).not.toMatch(clusterVocabulary);
  });

  test('a rejected event creates no keyed actor, and an operator can list and delete one', async () => {
    for (const line of ['ship --key typo', 'pay --key typo --data {"ref":0}'])
      expect((await call(kind, `send Order ${line}`)).code).toBe(3);
    expectWorks(await call(kind, 'send Order pay --key A-1 --data {"ref":1}'));
    expect(expectWorks(await call(kind, 'ps --keyed Order'))).toBe('A-1\n');
    const terminal = cliOf(kind).with({ columns: 80 });
    expect(expectWorks(await terminal.call(...argvOf(kind, 'ps --keyed Order')))).toMatch(
      /STATE.*\nA-1 +paid +active /,
    );
    expectWorks(await call(kind, 'send Order ship --key A-1'));
    expectWorks(await call(kind, 'stop Order --key A-1 --delete --yes'));
    expect(await systems[kind]?.peek(order, 'A-1')).toBeUndefined();
    expect(JSON.parse(expectWorks(await call(kind, 'ps --keyed Order --json')))).toMatchObject({
      keys: [],
      actors: [],
    });
  });
});

describe('a NATS client of an application', () => {
  const withClient = async (run: (client: Awaited<ReturnType<typeof connect>>) => Promise<void>): Promise<void> => {
    const client = await connect({ servers: server.url });
    await run(client).finally(() => client.close());
  };
  const options = { timeout: 30_000 };

  test('receives a crash without its message, and the restart', () =>
    withClient(async (client) => {
      const received: string[] = [];
      client.subscribe('iso.v1.local.say.*.event.*', {
        callback: (_error, message) => void received.push(message.string()),
      });
      await client.flush();
      await call('nats', 'send till jam');
      await until('two events', () => (received.length >= 2 ? true : undefined));
      expect(received.map((text) => JSON.parse(text))).toMatchObject([
        { type: 'actorExited', node: 'shop', actor: 'shop/till', reason: 'error' },
        { type: 'actorRestarted', actor: 'shop/till' },
      ]);
      expect(received.join()).not.toContain('hunter2');
    }));

  test.each([
    ['shop.order.send', ''],
    ['iso.v1.local.ask.shop.operator.actor.send', '"id":"shop/Order",'],
  ])('cannot store a rounded integer through %s', (subject, idField) =>
    withClient(async (client) => {
      const request = `{${idField}"key":"big","event":{"type":"pay","ref":7205759403792793611}}`;
      expect((await client.request(subject, request, options)).json()).toMatchObject({
        error: { code: 'BAD_REQUEST' },
      });
      expect(await systems.nats?.peek(order, 'big')).toBeUndefined();
    }),
  );

  test('is told that reading a log needs a cluster', () =>
    withClient(async (client) => {
      const reply = await client.request('iso.v1.local.ask.shop.operator.log.read', '{"from":0}', options);
      expect(reply.string()).toContain('send it to a node of a cluster');
    }));
});

describe('a selection that is not followed', () => {
  test.each([
    ['NATS_URL', () => server.url],
    ['ISOCHRON_INSPECT', () => join(base.root, 'empty')],
  ])('%s causes a warning', async (name, value) => {
    const { stdout, stderr } = await base.with({ env: { [name]: value() } }).call('ps');
    expect([stdout, stderr]).toEqual([expect.stringContaining('validator-1'), expect.stringContaining(name)]);
  });

  test.each([
    ['ISOCHRON_NATS', () => server.url, 'the application at'],
    ['NATS_URL', () => server.url, 'the cluster in'],
    ['ISOCHRON_DIR', () => clusterDir, 'the cluster in'],
  ])('ISOCHRON_INSPECT causes a warning although %s is set too', async (name, value, target) => {
    const env = { ISOCHRON_INSPECT: join(base.root, 'empty'), [name]: value() };
    expect((await base.with({ env }).call('ps')).stderr).toContain(`no local application is running; using ${target}`);
  });

  test('--nats is refused by a command that lists only local targets', async () => {
    expect(await call('nats', 'ls')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('--nats does not apply to ls'),
    });
  });

  test("in a node's directory, a command prints the command line that works", async () => {
    const { code, stderr } = await base.call('inspect', 'device-1/presence', '--dir', 'lab/nodes/device-1');
    const [, line = ''] = /run: (?:npx )?isochron (.*)\n/.exec(stderr) ?? [];
    expect(code).toBe(2);
    expect((await base.call(...line.split(' '))).stdout).toContain('device-1/presence');
  });
});

test('down stops the cluster, which no command for an application has stopped', async () => {
  const { cluster } = JSON.parse(readFileSync(join(clusterDir, 'isochron.json'), 'utf8'));
  const { stdout, stderr } = await inCluster.with({ env: { ISOCHRON_INSPECT: join(base.root, 'empty') } }).run('down');
  expect(stdout).toContain(`Stopped the cluster in ${join(base.root, cluster)}`);
  expect(stderr).toContain('ISOCHRON_INSPECT is set');
});
