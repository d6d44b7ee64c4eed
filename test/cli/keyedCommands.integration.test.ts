/** Commands for keyed actors, when several applications and processes use the same actor name. */
// @module-tag slow

import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { createMachine } from 'xstate';
import { withoutColours } from '../../cli/render/text.ts';
import {
  type ActorSystem,
  actor,
  createSystem,
  defineActor,
  defineSupervisor,
  keyed,
  supervisor,
} from '../../index.ts';
import { createSharedCli } from '../support/cli.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';

const order = defineActor({
  name: 'order',
  machine: createMachine({
    context: { total: 0, coupon: null, tags: ['new'] },
    initial: 'placed',
    on: {
      note: {},
      reserve: { guard: () => false, target: '.paid' },
      jam: {
        actions: () => {
          throw new Error('jammed');
        },
      },
    },
    states: { placed: { on: { pay: 'paid' } }, paid: {} },
  }),
  durable: { version: 1 },
  errors: { reserve: () => ({ code: 'OUT_OF_STOCK', status: 422 }) },
  operable: ['pay', 'note', 'reserve', 'jam'],
});

const cli = createSharedCli();
let server: Awaited<ReturnType<typeof startJetStream>>;
let directoryCount = 0;

beforeAll(async () => {
  await requireNatsServer();
  server = await startJetStream(join(cli.root, 'nats'));
});
afterAll(() => server?.down());

/** Starts one process for each pair of a name and a namespace. Each application has the paid order `A`. */
const startProcesses = async (kind: 'nats' | 'local', processes: readonly (readonly [string, string])[]) => {
  const sockets = join(cli.root, `s${++directoryCount}`);
  const systems: ActorSystem[] = [];
  if (kind === 'local') vi.stubEnv('ISOCHRON_INSPECT', sockets);
  onTestFinished(async () => {
    vi.unstubAllEnvs();
    await Promise.all(systems.map((system) => system.stop()));
  });
  for (const [name, namespace] of processes) {
    const children = [keyed(order, { hungAfterMs: Number.POSITIVE_INFINITY })];
    const storage = kind === 'nats' ? { namespace, nats: { servers: server.url } } : { store: ':memory:' };
    const system = await createSystem({ name, children, attributeErrors: false, namespace: '', ...storage });
    systems.push(system);
    await system.actor(order, 'A').send({ type: 'pay' });
  }
  const env = kind === 'nats' ? { ISOCHRON_NATS: server.url } : { ISOCHRON_INSPECT: sockets };
  const call = (line: string, terminal: { columns?: number } = {}) =>
    cli.with({ env, ...terminal }).call(...line.split(' '));
  const states = () => Promise.all(systems.map(async (system) => (await system.peek(order, 'A'))?.value));
  return { call, states, systems };
};

const releasedLines = [
  'ps --keyed order',
  'send order note --key A',
  'inspect order --key A',
  'dead-letters order --kept',
];

describe.each(['nats', 'local'] as const)('two %s applications with the same actor name', (kind) => {
  test('are ambiguous, even while one has stopped the actor', async () => {
    const { call, states } = await startProcesses(kind, [
      ['prod-1', 'prod'],
      ['staging-1', 'staging'],
    ]);
    const choices = 'exists in several applications; specify one of prod-1/order, staging-1/order';
    const refusal = { code: 2, stderr: expect.stringContaining(choices) };
    expect(await call('stop order --key A --delete --yes')).toMatchObject(refusal);
    expect(await call('dead-letters order --discard all')).toMatchObject(refusal);
    for (const line of releasedLines)
      expect(await call(line)).toMatchObject({ code: 0, stderr: expect.stringContaining('using prod-1/order, but') });
    expect(JSON.parse((await call('status --json')).stdout).actors).toHaveLength(2);

    await call('stop prod-1/order');
    expect(await call('stop order --key A --delete --yes')).toMatchObject(refusal);
    expect(await call('ps --keyed order')).toMatchObject({ code: 3, stderr: expect.stringContaining('not running') });
    await call('start prod-1/order --wait');
    expect(await call('stop staging-1/order --key A --delete --yes')).toMatchObject({ code: 0, stderr: '' });
    expect(await states()).toEqual(['paid', undefined]);
  });
});

test('nothing is deleted through a name that two processes use', async () => {
  const { call, states } = await startProcesses('nats', [
    ['api', 'blue'],
    ['api', 'green'],
  ]);
  for (const id of ['order', 'api/order'])
    expect(await call(`stop ${id} --key A --delete --yes`)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("several processes are named 'api'"),
    });
  expect(await states()).toEqual(['paid', 'paid']);
});

test('the processes of one application are not ambiguous, and a running one serves the command', async () => {
  const { call } = await startProcesses('nats', [
    ['shop-1', 'shop'],
    ['shop-2', 'shop'],
  ]);
  await call('stop shop-1/order');
  for (const line of [...releasedLines, 'stop order --key A --delete --yes'])
    expect(await call(line), line).toMatchObject({ code: 0, stderr: '' });
});

test('send fails for an event that a request would report as refused', async () => {
  const { call } = await startProcesses('local', [['shop', 'shop']]);
  expect(await call('send order reserve --key A --json')).toMatchObject({
    code: 3,
    stdout: '',
    stderr: expect.stringContaining('OUT_OF_STOCK'),
  });
});

test('deleting a key that has only a dead letter reports that dead letter', async () => {
  const { call } = await startProcesses('local', [['shop', 'shop']]);
  await call('send order jam --key B');
  expect(await call('stop order --key B --delete --yes')).toMatchObject({
    code: 0,
    stdout: 'deleted 1 dead letter of shop/order (key B), which had no state\n',
  });
  expect((await call('stop order --key B --delete --yes')).code).toBe(4);
});

test('inspect colours a context on a terminal without printing escape codes as text', async () => {
  const { call } = await startProcesses('local', [['shop', 'shop']]);
  const { stdout } = await call('inspect order --key A', { columns: 80 });
  expect(withoutColours(stdout)).toContain("{ total: 0, coupon: null, tags: [ 'new' ] }");
});

test('a narrow terminal shows the columns that matter, and no line exceeds it', async () => {
  const { call } = await startProcesses('local', [['shop', 'shop']]);
  await call('send order jam --key order-2026-0001 --data {"note":"a-note-that-is-too-long-for-the-column"}');
  const show = async (line: string, columns: number): Promise<string> => {
    const text = withoutColours((await call(line, { columns })).stdout);
    expect(text.split('\n').filter(({ length }) => length > columns)).toEqual([]);
    return text;
  };
  expect(await show('ps', 60)).toMatch(/^ID +STATUS +RESTARTS .* MEMORY +CPU\n/);
  for (const columns of [60, 80]) {
    expect(await show('dead-letters order --kept', columns)).toMatch(/ERROR\n.*jammed/);
    expect(await show('status', columns)).toContain('isochron dead-letters shop/order --kept\n');
  }
});

test('kill does not promise a restart that the supervisor will not make', async () => {
  const idle = defineActor({ name: 'idle', machine: createMachine({}) });
  const strict = defineSupervisor({ name: 'strict', strategy: 'one_for_one', intensity: 0, children: [actor(idle)] });
  const children = [actor(idle, { name: 'once', restart: 'temporary' }), supervisor(strict)];
  const system = await createSystem({
    name: 'mill',
    children,
    attributeErrors: false,
    namespace: '',
    nats: { servers: server.url },
  });
  onTestFinished(async () => void (await system.stop()));
  const kill = async (id: string) => (await cli.call('kill', id, '--nats', server.url)).stdout;
  expect(await kill('mill/once')).toBe('mill/once was killed; its supervisor will not restart it\n');
  expect(await kill('mill/idle')).toContain('its supervisor has no restarts left');
});
