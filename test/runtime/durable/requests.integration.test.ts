/** Request outcomes and stored dead letters, on SQLite and on NATS. */
// @module-tag slow
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { assign, setup } from 'xstate';
import {
  action,
  createSystem,
  defineActor,
  defineJob,
  defineSupervisor,
  jobs,
  keyed,
  singleton,
} from '../../../index.ts';
import { createCli } from '../../support/cli.ts';
import { type PlainServer, startJetStream } from '../../support/servers/jetStreamServer.ts';
import { sharedDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

type Booking = { readonly type: 'book'; readonly seats: number; readonly note?: string };

const flight = defineActor({
  name: 'flight',
  durable: { version: 1 },
  machine: setup({
    types: { context: {} as { readonly free: number }, events: {} as Booking | { type: 'close' | 'open' } },
    actions: {
      check: action<number>(),
      take: assign({ free: ({ context, event }) => context.free - (event as Booking).seats }),
    },
  }).createMachine({
    context: { free: 100 },
    initial: 'open',
    states: {
      open: {
        on: { close: 'closed', book: { actions: [{ type: 'check', params: ({ event }) => event.seats }, 'take'] } },
      },
      closed: { on: { open: 'open' } },
    },
  }),
  effects: () => ({
    check: (seats) => {
      if (!(seats > 0)) throw new RangeError(`no ${seats} seats`);
    },
  }),
});

const mail = defineJob({
  name: 'mail',
  run: ({ to }: { readonly to: string }) => {
    if (!to.includes('@')) throw new Error(`${to} is no address`);
    return `sent to ${to}`;
  },
});

const gate = defineActor({
  name: 'gate',
  durable: { version: 1 },
  machine: setup({}).createMachine({ initial: 'shut', states: { shut: {} } }),
});

const tree = defineSupervisor({
  name: 'app',
  strategy: 'one_for_one',
  children: [singleton(gate), keyed(flight), jobs(mail, { workers: 1, isolation: 'inline', keepMs: 600_000 })],
});

const folder = sharedDirectory();
let server: PlainServer;
beforeAll(async () => {
  server = await startJetStream(folder);
});
afterAll(() => server.down());

const storages = {
  SQLite: () => ({ store: join(folder, 'app.db') }),
  NATS: () => ({ nats: { servers: server.url } }),
};

describe.each(['SQLite', 'NATS'] as const)('on %s', (kind) => {
  const open = async () => {
    const system = await createSystem({
      name: 'one',
      tree,
      namespace: '',
      ...storages[kind](),
      attributeErrors: false,
    });
    onTestFinished(async () => {
      await system.stop();
    });
    const free = async (key: string) => (await system.actor(flight, key).snapshot()).context.free;
    return { system, free, ask: (key: string) => system.actor(flight, key), deadLetters: system.deadLettersOf(flight) };
  };

  test('a request reports its outcome, and a retry gets the first outcome even after a restart', async () => {
    const one = await open();
    const first = one.ask('LH1');
    expect(await first.request({ type: 'book', seats: 2 }, { id: 'a' })).toEqual({ outcome: 'handled' });
    expect(await first.request({ type: 'book', seats: -1 }, { id: 'b' })).toEqual({
      outcome: 'failed',
      reason: 'crashed',
    });
    await first.send({ type: 'close' });
    expect(await first.request({ type: 'book', seats: 3 }, { id: 'c' })).toEqual({ outcome: 'refused' });
    await first.send({ type: 'open' });
    await one.system.stop();

    const next = await open();
    const seatsOf: Readonly<Record<string, number>> = { b: -1, c: 3 };
    const again = (id: string) => next.ask('LH1').request({ type: 'book', seats: seatsOf[id] ?? 2 }, { id });
    expect([await again('a'), await again('b'), await again('c'), await again('d')]).toEqual([
      { outcome: 'handled' },
      { outcome: 'failed', reason: 'crashed' },
      { outcome: 'refused' },
      { outcome: 'handled' },
    ]);
    expect(await next.free('LH1')).toBe(96);
  });

  test('a failed event is stored in full, and is handled once when it is corrected and resent', async () => {
    const note = 'x'.repeat(5_000);
    const one = await open();
    await expect(one.ask('LH2').send({ type: 'book', seats: -2, note })).rejects.toThrow('crashed');
    await expect(one.ask('LH3').send({ type: 'book', seats: -3 })).rejects.toThrow('crashed');
    await one.system.stop();

    const { deadLetters, free } = await open();
    const { total, letters } = await deadLetters.list({ key: 'LH2' });
    expect([total, letters]).toEqual([
      1,
      [
        {
          number: expect.any(Number),
          atMs: expect.any(Number),
          key: 'LH2',
          reason: 'crashed',
          event: { type: 'book', seats: -2, note },
          error: 'no -2 seats',
          stack: expect.stringContaining('no -2 seats'),
        },
      ],
    ]);
    const { number = 0 } = letters[0] ?? {};
    expect(await deadLetters.resend(number)).toEqual({ outcome: 'failed', reason: 'crashed' });
    expect((await deadLetters.list({ key: 'LH2' })).letters).toEqual(letters);
    const mend = (event: object) => ({ ...event, type: 'book', seats: 2 });
    const sent = await Promise.allSettled([deadLetters.resend(number, mend), deadLetters.resend(number, mend)]);
    expect(sent).toContainEqual({ status: 'fulfilled', value: { outcome: 'handled' } });
    expect([await free('LH2'), await deadLetters.resend(number).catch(({ code }) => code)]).toEqual([98, 'NOT_FOUND']);
  });

  test('all dead letters can be resent at once, and those of a deleted actor are gone', async () => {
    const { deadLetters, system, ask, free } = await open();
    await Promise.allSettled(['A', 'B', 'C'].map((key) => ask(key).send({ type: 'book', seats: 0 })));
    await ask('C').send({ type: 'open' });
    expect(await system.forget(flight, 'C')).toBe(false);
    expect((await deadLetters.list({ key: 'C' })).total).toBe(0);
    expect(await deadLetters.resendAll({ key: 'B' })).toEqual({ handled: 0, left: 1 });
    await deadLetters.resendAll({ mend: (event) => ({ ...event, seats: 1 }) });
    expect([await free('A'), await free('B'), await free('C'), (await deadLetters.list()).total]).toEqual([
      99, 99, 100, 0,
    ]);
  });

  test('a failed job can be resent with a corrected input, and callers then get the new result', async () => {
    const { system } = await open();
    const run = () => system.pool(mail).run({ to: 'ann' }, { id: 'welcome' });
    await expect(run()).rejects.toThrow('ann is no address');
    await expect(run()).rejects.toThrow('ann is no address');
    const deadLetters = system.deadLettersOf(mail);
    const { letters } = await deadLetters.list();
    expect(letters).toMatchObject([{ key: 'welcome', reason: 'failed', event: { input: { to: 'ann' } } }]);
    const mended = { outcome: 'handled' };
    expect(
      await deadLetters.resend(letters[0]?.number ?? 0, (event) => ({ ...event, input: { to: 'ann@x.org' } })),
    ).toEqual(mended);
    expect([await run(), (await deadLetters.list()).total]).toEqual(['sent to ann@x.org', 0]);
  });

  test('the state of a singleton can be read as soon as it has started', async () => {
    const { system } = await open();
    expect((await system.actor(gate).snapshot()).value).toBe('shut');
  });

  test('an event that is too large fails as unsendable', async () => {
    const { ask } = await open();
    const large = { type: 'book', seats: 1, note: 'x'.repeat(1_200_000) } as const;
    expect(await ask('large').request(large)).toEqual({
      outcome: 'failed',
      reason: 'unsendable',
      error: expect.objectContaining({
        code: 'RECORD_TOO_LARGE',
        message: expect.stringContaining('limit of 1000000'),
      }),
    });
  });
});

test('the CLI lists, resends and discards stored dead letters', async () => {
  const system = await createSystem({ name: 'desk', tree, namespace: '', nats: { servers: server.url } });
  const cli = createCli();
  onTestFinished(async () => {
    await cli.close();
    await system.stop();
  });
  const call = (...args: readonly string[]) => cli.call('dead-letters', 'desk/flight', ...args, '--nats', server.url);
  for (const key of ['Zoë', 'Bo'])
    await expect(system.actor(flight, key).send({ type: 'book', seats: 0 })).rejects.toThrow('crashed');
  await until('both letters', async () => (await system.deadLettersOf(flight).list()).total === 2 || undefined);
  expect((await call('--kept')).stdout).toMatch(/NUMBER[\s\S]*Zoë +crashed +\{"type":"book","seats":0\}/);
  const { letters } = JSON.parse((await call('--kept', '--key', 'Zoë', '--json')).stdout);
  expect((await call('--resend', 'all')).code).toBe(1);
  expect((await call('--resend', String(letters[0].number), '--data', '{"seats":4}')).stdout).toContain(
    '1 dead letter handled\n',
  );
  expect((await system.actor(flight, 'Zoë').snapshot()).context.free).toBe(96);
  expect((await call('--discard', 'all')).stdout).toBe('1 dead letter discarded\n');
  expect((await call('--discard', String(letters[0].number))).code).toBe(4);
});
