/** Tests mailbox ordering, overflow policies and dead letters. */
import { describe, expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import {
  type ActorDefinition,
  type ActorSystem,
  action,
  actor,
  type ChildOptions,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineSupervisor,
} from '../../../../index.ts';
import { externalEnvelope } from '../../../../runtime/core/messaging/envelope.ts';
import { Mailbox, Scheduler } from '../../../../runtime/core/messaging/mailbox.ts';
import { atOnce } from '../../../support/web/programs.ts';

type Does = (what: string) => void;

const machine = setup({
  types: {
    context: {} as { readonly seen: readonly string[] },
    events: {} as { type: 'do'; what: string } | { type: 'finish' } | { type: 'only.later' },
  },
  actions: { do: action<string>(), see: assign(({ context }, what: string) => ({ seen: [...context.seen, what] })) },
}).createMachine({
  context: { seen: [] },
  initial: 'now',
  states: {
    now: {
      on: {
        do: {
          actions: [
            { type: 'see', params: ({ event }) => event.what },
            { type: 'do', params: ({ event }) => event.what },
          ],
        },
        finish: 'over',
      },
    },
    later: { on: { 'only.later': {} } },
    over: { type: 'final' },
  },
});

/** Defines an actor that calls `does` for each event. */
const worker = (name: string, does: Does): ActorDefinition<typeof machine> =>
  defineActor({ name, machine, input: () => undefined, effects: () => ({ do: does }) });

const start = async (
  does: Does,
  options: ChildOptions = {},
  others: readonly ActorDefinition<typeof machine>[] = [],
) => {
  const virtual = createVirtualWorld();
  const one = worker('one', does);
  const children = [actor(one, { backoff: atOnce, ...options }), ...others.map((other) => actor(other))];
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', intensity: 1_000, children });
  const system = await createSystem({ tree, world: virtual.world, attributeErrors: false });
  const counted = (metric: string): number =>
    virtual.world.metrics
      .read()
      .filter(({ name }) => name === metric)
      .reduce((sum, { value }) => sum + value, 0);
  const letters = () =>
    system.deadLetters().letters.map(({ event, reason }) => [(event as { what: string }).what, reason]);
  const send = (what: string) => system.actor(one).send({ type: 'do', what });
  return { ...virtual, system, one, send, counted, letters };
};

const busy = (system: ActorSystem, id: string): number =>
  system.tree().children.find((one) => one.id.endsWith(id))?.mailbox ?? -1;

/** A backoff during which messages are queued. */
const slow = { minMs: 100, maxMs: 100, jitter: 0, resetAfterMs: 1_000 };
const crashOn = (word: string, log: string[] = []): Does => {
  return (what) => {
    log.push(what);
    if (what === word) throw new Error(`no ${word}`);
  };
};

describe('a message', () => {
  test('is handled synchronously when the system is idle', async () => {
    const log: string[] = [];
    const { send } = await start((what) => void log.push(what));
    expect(send('a')).toBe(true);
    expect(log).toEqual(['a']);
  });

  test('that is sent during a dispatch is queued, so long chains do not recurse', { tags: 'slow' }, async () => {
    const log: string[] = [];
    let depth = 0;
    let deepest = 0;
    const chain = await start((what) => {
      deepest = Math.max(deepest, ++depth);
      log.push(what);
      const next = Number(what) + 1;
      if (next < 3_000) expect(chain.send(String(next))).toBe(true);
      depth--;
    });
    chain.send('0');
    await chain.clock.settle();
    await chain.clock.advance(0);
    expect(log).toHaveLength(3_000);
    expect(deepest).toBe(1);
  });

  test('to another actor is handled after the current dispatch, and cannot crash the sender', async () => {
    const log: string[] = [];
    const other = worker('other', crashOn('a', log));
    const { send, system, letters } = await start(
      (what) => {
        log.push(`${what} begins`);
        system.actor(other).send({ type: 'do', what });
        log.push(`${what} ends`);
      },
      {},
      [other],
    );
    send('a');
    expect(log).toEqual(['a begins', 'a ends', 'a']);
    expect(letters()).toEqual([['a', 'crashed']]);
    expect(system.whichChildren()).toMatchObject([
      { name: 'other', status: expect.stringMatching(/restarting|running/) },
      { name: 'one', status: 'running', incarnation: 1 },
    ]);
  });

  test('loop between actors does not starve timers', { tags: 'slow' }, async () => {
    let rounds = 0;
    const { send, clock } = await start(() => {
      rounds++;
      if (rounds < 3_000) send('again');
    });
    let fired = 0;
    clock.after(0, () => {
      fired = rounds;
    });
    send('go');
    await clock.advance(1);
    expect(fired).toBeGreaterThan(0);
    expect(fired).toBeLessThan(3_000);
    expect(rounds).toBe(3_000);
  });

  test('that no state handles is counted but is not an error', async () => {
    const { system, counted, one } = await start(() => {});
    expect(system.actor(one).send({ type: 'only.later' })).toBe(false);
    expect(counted('events_unhandled_total')).toBe(1);
    expect(system.deadLetters().total).toBe(0);
    expect(system.whichChildren()).toMatchObject([{ status: 'running', incarnation: 1 }]);
  });
});

describe('a crash', () => {
  test('dead-letters the current message and delivers the queued ones once to the next incarnation', async () => {
    const log: string[] = [];
    const { send, clock, letters, system, one } = await start(crashOn('bad', log), { backoff: slow });
    for (const what of ['good', 'bad', 'x', 'y']) expect(send(what)).toBe(what !== 'bad');
    expect(busy(system, 'one')).toBe(2);
    await clock.advance(100);
    expect(log).toEqual(['good', 'bad', 'x', 'y']);
    expect(letters()).toEqual([['bad', 'crashed']]);
    expect(system.deadLetters({ id: 'one' }).letters[0]).toMatchObject({ to: 'node-1/one', incarnation: 1 });
    expect((await system.actor(one).snapshot()).context).toEqual({ seen: ['x', 'y'] });
    expect(busy(system, 'one')).toBe(0);
  });

  test('with an immediate restart continues with the next message in the same turn', async () => {
    const log: string[] = [];
    const { send, letters, system } = await start((what) => {
      log.push(what);
      if (what === 'first') for (const next of ['bad', 'last']) send(next);
      if (what === 'bad') throw new Error('boom');
    });
    send('first');
    expect(log).toEqual(['first', 'bad', 'last']);
    expect(letters()).toEqual([['bad', 'crashed']]);
    expect(system.whichChildren()).toMatchObject([{ incarnation: 2, status: 'running' }]);
  });
});

describe('a full mailbox', () => {
  const full = async (overflow: 'reject' | 'dropOldest' | 'backpressure') => {
    const log: string[] = [];
    const run = await start(crashOn('bad', log), { backoff: slow, mailbox: { capacity: 2, overflow } });
    run.send('bad');
    log.length = 0;
    return { ...run, log };
  };

  test('rejects the newest message with `reject`', async () => {
    const { send, clock, log, letters } = await full('reject');
    expect(['a', 'b', 'c'].map(send)).toEqual([true, true, false]);
    await clock.advance(100);
    expect(log).toEqual(['a', 'b']);
    expect(letters()).toEqual([
      ['bad', 'crashed'],
      ['c', 'overflow'],
    ]);
  });

  test('drops the oldest message with `dropOldest`', async () => {
    const { send, clock, log, letters } = await full('dropOldest');
    expect(['a', 'b', 'c'].map(send)).toEqual([true, true, true]);
    await clock.advance(100);
    expect(log).toEqual(['b', 'c']);
    expect(letters()).toContainEqual(['a', 'overflow']);
  });

  test('blocks up to `capacity` senders with `backpressure`', async () => {
    const { send, clock, log, letters } = await full('backpressure');
    const sent = ['a', 'b', 'c', 'd', 'e'].map(send);
    expect(sent.map((one) => typeof one)).toEqual(['boolean', 'boolean', 'object', 'object', 'boolean']);
    await clock.advance(100);
    expect(await Promise.all(sent)).toEqual([true, true, true, true, false]);
    expect(log).toEqual(['a', 'b', 'c', 'd']);
    expect(letters()).toContainEqual(['e', 'overflow']);
  });

  test('releases its blocked senders when the child is terminated', async () => {
    const { send, system, letters } = await full('backpressure');
    const sent = ['a', 'b', 'c'].map(send);
    await system.terminateChild('one');
    expect(await Promise.all(sent)).toEqual([true, true, false]);
    expect(letters().slice(1)).toEqual([
      ['a', 'stopped'],
      ['b', 'stopped'],
      ['c', 'stopped'],
    ]);
  });
});

describe('a missing recipient', () => {
  test('a message to a stopped or unknown actor becomes a dead letter', async () => {
    const { send, system, letters } = await start(() => {});
    await system.terminateChild('one');
    expect(send('late')).toBe(false);
    expect(system.actor('nobody').send({ type: 'do', what: 'lost' })).toBe(false);
    expect(letters()).toEqual([
      ['late', 'stopped'],
      ['lost', 'stopped'],
    ]);
    await system.restartChild('one');
    expect(send('again')).toBe(true);
  });

  test('a message to a finished actor becomes a dead letter', async () => {
    const { send, system, one, letters } = await start(() => {}, { restart: 'transient' });
    system.actor(one).send({ type: 'finish' });
    expect(send('late')).toBe(false);
    expect(letters()).toEqual([['late', 'stopped']]);
  });
});

describe('dead letters', () => {
  test('the newest 1,000 are retained and all are counted', async () => {
    const { send, system, counted } = await start(() => {});
    await system.terminateChild('one');
    for (let i = 0; i < 1_500; i++) send(String(i));
    const { total, dropped, letters } = system.deadLetters({ limit: 2_000 });
    expect([total, dropped, letters.length]).toEqual([1_500, 500, 1_000]);
    expect(letters[0]?.event).toEqual({ type: 'do', what: '500' });
    expect(letters.at(-1)?.event).toEqual({ type: 'do', what: '1499' });
    expect(system.deadLetters({ limit: 1 }).letters).toMatchObject([{ event: { what: '1499' } }]);
    expect(counted('dead_letters_total')).toBe(1_500);
  });

  test('each event is stored as truncated plain data', async () => {
    const { system } = await start(() => {});
    await system.terminateChild('one');
    const nasty = {
      type: 'do',
      bytes: new Uint8Array(1e6),
      text: 'x'.repeat(1e6),
      list: Array.from({ length: 1e5 }, () => ''),
      deep: { a: { b: { c: { d: { e: 1 } } } } },
      ['k'.repeat(1e5)]: 1,
      run: () => {},
      error: new Error('boom'),
    };
    system.actor('one').send(nasty);
    const throwing = {
      type: 'do',
      get secret(): never {
        throw new Error('not to be read');
      },
    };
    system.actor('one').send(throwing);
    const [first, second] = system.deadLetters().letters;
    expect(JSON.stringify(first?.event).length).toBeLessThan(2_000);
    expect(first?.event).toMatchObject({ type: 'do', bytes: '1000000 bytes' });
    expect(second?.event).toEqual({ type: 'do', secret: '(unreadable)' });
  });
});

test('the age of the oldest queued message is exposed as a metric', async () => {
  const { send, clock, world } = await start(crashOn('bad'), { backoff: slow });
  send('bad');
  send('waits');
  await clock.advance(60);
  const gauge = (name: string) =>
    world.metrics.read().find((one) => one.name === name && one.labels.unit === 'node-1/one')?.value;
  expect(gauge('unit_mailbox_depth')).toBe(1);
  expect(gauge('unit_mailbox_age_seconds')).toBeCloseTo(0.06);
});

test('the number of messages in flight to a thread or process is bounded', () => {
  const { world } = createVirtualWorld();
  const given: string[] = [];
  const dead: string[] = [];
  const far = {
    inFlight: 0,
    deliver: ({ type }: { readonly type: string }) => {
      given.push(type);
      far.inFlight++;
    },
  };
  const about = { scheduler: new Scheduler(world.clock), clock: world.clock, tracing: undefined, meters: undefined };
  const undelivered = ({ type }: { readonly type: string }) => void dead.push(type);
  const mailbox = new Mailbox({ ...about, actor: 'far', undelivered }, { capacity: 2, overflow: 'reject' });
  mailbox.attach(far);
  expect(['a', 'b', 'c', 'd', 'e'].map((type) => mailbox.post(externalEnvelope({ type })))).toEqual([
    true,
    true,
    true,
    true,
    false,
  ]);
  expect([given, mailbox.depth, dead]).toEqual([['a', 'b'], 2, ['e']]);
  far.inFlight--;
  mailbox.resume();
  expect([given, mailbox.depth]).toEqual([['a', 'b', 'c'], 1]);
});
