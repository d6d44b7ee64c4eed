/** The rules of `system.changes`, in virtual time. */
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { assign, createMachine, raise } from 'xstate';
import {
  type AnyDefinition,
  type ChangeBatch,
  type ChangesOptions,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineJob,
  jobs,
  keyed,
  type Store,
} from '../../../../../index.ts';
import { shardNames } from '../../../../../storage/commitLog/names.ts';
import { findDataLosses } from '../../../../../storage/distributed/losses.ts';
import { StoreError } from '../../../../../storage/errors.ts';
import { createMemoryStore } from '../../../../../storage/memory/store.ts';
import { openApplicationStore } from '../../../../../storage/sqlite/store.ts';
import { checkpointedMs, numberedTokens } from '../../../../support/durable/brokerScenario.ts';
import { createDeployment, type ProcessOptions } from '../../../../support/durable/deployment.ts';
import { temporaryDirectory } from '../../../../support/temporary.ts';

const storeKinds = ['memory', 'SQLite', 'a broker'] as const;
const trialMs = 60_000;
const keepMs = 30_000;
const states = { open: {}, trial: { after: { [trialMs]: 'expired' } }, expired: {}, closed: { type: 'final' } };

const definePlan = (config: object = {}, durable: object = {}): AnyDefinition =>
  defineActor({
    name: 'plan',
    durable: { version: 1, ...durable },
    machine: createMachine({
      context: { note: '' },
      initial: 'open',
      on: { note: { actions: assign({ note: ({ event }) => event.note }) }, try: '.trial', close: '.closed' },
      states,
      ...config,
    } as never),
  } as never) as AnyDefinition;

const plan = definePlan();

/** A consumer's table, which maps each key to its state and note. */
const createTable = () => {
  const rows = new Map<string, { readonly key: string; readonly text: string; readonly pass: string }>();
  const table = {
    after: undefined as string | undefined,
    apply: ({ changes, pass, endsPass, next }: ChangeBatch): void => {
      for (const { id, status, key, view } of changes)
        if (status === 'deleted') rows.delete(id);
        else rows.set(id, { key, text: view ? `${view.value} ${view.context.note}`.trim() : status, pass });
      for (const [id, row] of rows) if (endsPass && row.pass !== pass) rows.delete(id);
      table.after = next;
    },
    rows: () => Object.fromEntries([...rows.values()].map(({ key, text }) => [key, text])),
  };
  return table;
};

const setUp = async (kind: (typeof storeKinds)[number], firstDefinition = plan) => {
  const deployment = createDeployment(kind === 'a broker' ? kind : 'a local store');
  Object.assign(deployment.server, { shardCount: 2, fileBytes: 16_000 });
  const { settle } = deployment;
  const file = kind === 'SQLite' ? join(temporaryDirectory(), 'app.db') : '';
  // A store in memory keeps its list only for as long as it is open.
  const memory = createMemoryStore();
  const start = async (definition: AnyDefinition, options?: ProcessOptions) => {
    const store = kind === 'SQLite' ? openApplicationStore(file) : memory;
    const process = await deployment.start([keyed(definition, { keepMs })], { store, ...options });
    const stop = async (): Promise<void> => {
      if (!process.isDead()) await process.stop();
      if (store !== memory) store.close();
    };
    onTestFinished(stop);
    return { ...process, store, definition, stop };
  };
  const table = createTable();
  const app = {
    ...deployment,
    file,
    table,
    process: await start(firstDefinition),
    restart: async (definition = plan, whileStopped = (): unknown => undefined, options?: ProcessOptions) => {
      await app.process.stop();
      await settle(whileStopped());
      app.process = await start(definition, options);
    },
    actor: (key: string) => app.process.system.actor(app.process.definition, key),
    send: (key: string, type: string, note = '') => settle(app.actor(key).send({ type, note })),
    create: (keys: readonly string[], note = '') =>
      settle(Promise.all(keys.map((key) => app.actor(key).send({ type: 'note', note: note || key })))),
    forget: (key: string) => settle(app.process.system.forget(app.process.definition, key)),
    open: (options?: ChangesOptions) =>
      app.process.system.changes(app.process.definition, { after: table.after, ...options }),
    /** Applies one batch. */
    take: async (feed: AsyncGenerator<ChangeBatch>): Promise<ChangeBatch> => {
      const { value } = await settle(feed.next());
      table.apply(value);
      return value;
    },
    /** Applies batches until the table is current. */
    catchUp: async (runningFeed?: AsyncGenerator<ChangeBatch>) => {
      const feed = runningFeed ?? app.open();
      const batches = [await app.take(feed)];
      while (!batches.at(-1)?.isCurrent) batches.push(await app.take(feed));
      if (runningFeed === undefined) await feed.return(undefined);
      const ids = batches.flatMap(({ changes }) => changes.map(({ id }) => id));
      return { batches, ids, hadPass: batches.some(({ endsPass }) => endsPass) };
    },
  };
  return app;
};

describe.each(storeKinds)('on %s', (kind) => {
  test('events, timers, expiry and forget reach the table across restarts', async () => {
    const app = await setUp(kind);
    const longKey = 'ü'.repeat(100);
    await app.create(['idle', 'edited', longKey]);
    expect(await app.catchUp()).toMatchObject({ hadPass: true, batches: { length: 1 } });
    await app.send('edited', 'note', 'new');
    await app.send('timed', 'try');
    await app.send('finished', 'close');
    await app.restart();
    const { batches, ids } = await app.catchUp();
    expect(ids.toSorted()).toEqual(['edited', 'finished', 'timed']);
    const finished = batches[0]?.changes.find(({ id }) => id === 'finished');
    expect(finished).toMatchObject({ status: 'done', key: 'finished' });
    expect(finished?.view?.matches('closed')).toBe(true);
    expect(finished?.view).toEqual(await app.settle(app.process.system.peek(plan, 'finished')));
    await app.clock.advance(2 * trialMs);
    expect(await app.catchUp()).toMatchObject({ ids: expect.not.arrayContaining(['idle']), hadPass: false });
    expect(app.table.rows()).toHaveProperty([longKey]);
    await app.forget(longKey);
    await app.catchUp();
    expect(app.table.rows()).toEqual({ idle: 'open idle', edited: 'open new', timed: 'expired' });
  });

  test('a running feed yields one current batch, and further ones only after changes', async () => {
    const app = await setUp(kind);
    const feed = app.open();
    expect(await app.take(feed)).toMatchObject({ changes: [], endsPass: true, isCurrent: true });
    for (const note of ['first', 'second']) {
      const onBatch = vi.fn();
      const next = feed.next().then(({ value }) => onBatch(value));
      await app.clock.advance(checkpointedMs);
      expect(onBatch).not.toHaveBeenCalled();
      await app.send('a', 'note', note);
      await app.settle(next);
      expect(onBatch.mock.lastCall).toMatchObject([{ changes: [{ view: { context: { note } } }], isCurrent: true }]);
    }
  });

  test('a batch ends at its limit, and has a cursor of its own', async () => {
    const app = await setUp(kind);
    for (const note of ['in a pass', 'after a pass']) {
      await app.create(numberedTokens(7), note);
      const { batches, ids } = await app.catchUp(app.open({ limit: 1 }));
      expect(ids.toSorted()).toEqual(numberedTokens(7));
      expect(Math.max(...batches.map(({ changes }) => changes.length))).toBe(1);
      expect(new Set(batches.map(({ next }) => next)).size).toBe(batches.length);
    }
  });

  test('an interrupted pass starts again, and removes an actor that was deleted in between', async () => {
    const app = await setUp(kind);
    await app.create(numberedTokens(5));
    for (let round = 0; round < 2; round++) {
      const { changes, endsPass } = await app.take(app.open({ limit: 1 }));
      expect(endsPass).toBe(false);
      await app.forget(changes[0]?.id ?? '');
      await app.clock.advance(checkpointedMs);
    }
    expect(await app.catchUp()).toMatchObject({ hadPass: true });
    const { actors } = await app.settle(app.process.system.keys(plan));
    expect(Object.keys(app.table.rows()).sort()).toEqual(actors.map(({ key }) => key));
  });

  test('the pages of a record are not delivered as actors', async () => {
    const app = await setUp(kind);
    const request = (id: string) => app.actor('a').request({ type: 'note', note: 'x' }, { id });
    for (const round of ['first', 'second']) {
      await app.settle(Promise.all(numberedTokens(40, round).map(request)));
      expect((await app.catchUp()).ids).toEqual(['a']);
    }
  });

  test('a feed ends with its signal or the system, and throws if only the child exits', async () => {
    const app = await setUp(kind);
    await app.create(numberedTokens(5));
    /** Returns the next results of a feed that is waiting for changes, and of one whose scan is paused. */
    const endWith = async (end: () => unknown, signal?: AbortSignal) => {
      const [waiting, paused] = [
        app.open({ after: undefined, signal }),
        app.open({ after: undefined, signal, limit: 1 }),
      ];
      await app.take(paused);
      await app.catchUp(waiting);
      const waitingResult = Promise.allSettled([waiting.next()]);
      await app.settle(end());
      return [...(await waitingResult), ...(await Promise.allSettled([paused.next()]))];
    };
    const done = { value: { done: true } };
    const controller = new AbortController();
    expect(await endWith(() => controller.abort(), controller.signal)).toMatchObject([done, done]);
    const { system } = app.process;
    const exited = { reason: { code: 'UNIT_STATE' } };
    for (let round = 0; round < 2; round++) {
      expect(await endWith(() => system.terminateChild('plan'))).toMatchObject([exited, exited]);
      await app.settle(system.restartChild('plan'));
    }
    expect(await endWith(() => system.stop())).toMatchObject([done, done]);
    expect(app.process.logged('storage_failed')).toEqual([]);
  });
});

test('a batch ends at 4 MB', { tags: 'slow' }, async () => {
  const app = await setUp('memory');
  await app.create(numberedTokens(6), 'x'.repeat(900_000));
  expect((await app.catchUp()).batches.map(({ changes }) => changes.length)).toEqual([5, 1]);
});

test('a paused consumer stops the reading, and delays no commit', async () => {
  const app = await setUp('SQLite');
  await app.catchUp();
  await app.create(numberedTokens(40));
  const reads = vi.spyOn(app.process.store, 'getOr');
  const feed = app.open({ limit: 3 });
  await app.take(feed);
  await app.clock.advance(10_000);
  expect(reads.mock.calls.filter(([key]) => key.startsWith('keyed.plan.'))).toHaveLength(2 * 3);
  await app.send('k0', 'note', 'later');
  await app.catchUp(feed);
  await app.catchUp(feed);
  expect(app.table.rows()).toMatchObject({ k0: 'open later', k39: 'open k39' });
});

test('a test can await the first batches, and gets later ones by advancing the virtual clock', async () => {
  const { world, clock, pending } = createVirtualWorld();
  const system = await createSystem({ children: [keyed(plan)], world });
  await system.actor(plan, 'a').send({ type: 'try' });
  const table = createTable();
  const feed = system.changes(plan);
  table.apply((await feed.next()).value);
  const consumer = (async () => {
    for await (const batch of feed) table.apply(batch);
  })();
  await clock.advance(trialMs + 500);
  expect(table.rows()).toEqual({ a: 'expired' });
  await system.stop();
  await consumer;
  expect(pending()).toBe(0);
});

describe('a deployment', () => {
  const addNote = (suffix: string) => (old: { context: { note: string } }) => ({
    ...old,
    context: { note: old.context.note + suffix },
  });
  const withPrice = (price: number) => definePlan({ context: { note: '', price } });

  test.each<[string, AnyDefinition, AnyDefinition]>([
    ['version', definePlan({}, { migrate: addNote('!') }), definePlan({}, { version: 2, migrate: addNote('!') })],
    ['migration', definePlan({}, { migrate: addNote('!') }), definePlan({}, { migrate: (old: unknown) => old })],
    ['renamed states', plan, definePlan({}, { renamed: { fresh: 'open' } })],
    ['context fields', plan, withPrice(1)],
    ['initial value', withPrice(1), withPrice(2)],
    [
      'context function',
      definePlan({ context: () => ({ note: 'a' }) }),
      definePlan({ context: () => ({ note: 'b' }) }),
    ],
    ['set of states', plan, definePlan({ states: { ...states, paused: {} } })],
    ['tags', plan, definePlan({ states: { ...states, open: { tags: 'billed' } } })],
  ])('starts one pass if it changes the %s', async (_, before, after) => {
    const app = await setUp('memory', before);
    await app.create(['a']);
    await app.catchUp();
    for (const hadPass of [true, false]) {
      await app.restart(after);
      expect(await app.catchUp()).toMatchObject({ hadPass, ids: hadPass ? ['a'] : [] });
    }
  });

  test('starts a pass for new transitions only if they may repair an unreadable actor', async () => {
    const remind = raise({ type: 'remind' }, { delay: 86_400_000 });
    const withHandlers = (on: object) => definePlan({ on: { note: { actions: remind }, ...on } });
    const app = await setUp('memory', withHandlers({ remind: '.expired' }));
    await app.create(['a']);
    await app.catchUp();
    await app.restart(withHandlers({ remind: '.expired', renew: '.open' }));
    expect(await app.catchUp()).toMatchObject({ hadPass: false });
    await app.restart(withHandlers({}));
    app.table.after = undefined;
    await app.catchUp();
    expect(app.table.rows()).toEqual({ a: 'unreadable' });
    expect(await app.catchUp()).toMatchObject({ hadPass: false });
    await app.restart(withHandlers({ remind: '.expired' }));
    await app.catchUp();
    expect(app.table.rows()).toEqual({ a: 'open' });
  });
});

describe('a cursor of other data starts a pass', () => {
  test.each(storeKinds.flatMap((from) => storeKinds.map((to) => [from, to] as const)))(
    'from %s to %s, even if both have the same seed and as many commits',
    async (from, to) => {
      const [first, second] = [await setUp(from), await setUp(to)];
      await first.create(['a']);
      await second.create(['b']);
      await first.catchUp();
      const { value } = await second.settle(second.open({ after: first.table.after }).next());
      first.table.apply(value);
      expect(first.table.rows()).toEqual({ b: 'open b' });
    },
  );

  test('if an older copy of the file has the position, but not a state that was delivered', async () => {
    const app = await setUp('SQLite');
    await app.create(['a', 'b']);
    await app.catchUp();
    const copy = `${app.file}.copy`;
    await app.restart(plan, () => copyFileSync(app.file, copy));
    await app.create(['a', 'b'], 'undone');
    expect(await app.take(app.open({ limit: 1 }))).toMatchObject({ isCurrent: false });
    await app.restart(plan, () => copyFileSync(copy, app.file));
    await app.create(['c', 'd', 'e']);
    await app.catchUp();
    expect(app.table.rows()).toMatchObject({ a: 'open a', b: 'open b', e: 'open e' });
  });
});

describe('storage errors', () => {
  test('a pass that is retried still reports an actor that was deleted after its first attempt', async () => {
    const app = await setUp('SQLite');
    await app.create(numberedTokens(10));
    const feed = app.open({ limit: 1 });
    expect(await app.take(feed)).toMatchObject({ changes: [{ key: 'k0' }] });
    await app.forget('k0');
    const fail = (): never => {
      throw new StoreError('STORE_FAILED', app.file, 'the disk failed');
    };
    vi.spyOn(app.process.store, 'next').mockImplementationOnce(fail).mockImplementationOnce(fail);
    await app.catchUp(feed);
    await app.catchUp();
    expect(Object.keys(app.table.rows())).toEqual(numberedTokens(10).slice(1));
    expect(app.process.logged('storage_failed')).toMatchObject([{ fields: { operation: 'changes' } }]);
  });

  test('a feed outlasts outages of the broker', async () => {
    const app = await setUp('a broker');
    const feed = app.open();
    for (const note of ['first', 'second']) {
      await app.create(['a'], note);
      app.process.broker.link = 'down';
      const next = feed.next();
      await app.clock.advance(12_000);
      app.process.broker.link = 'majority';
      expect((await app.settle(next)).value).toMatchObject({ changes: [{ view: { context: { note } } }] });
    }
  });

  test('a running feed throws for lost data, and a pass follows once the loss is accepted', async () => {
    const app = await setUp('a broker');
    await app.create(numberedTokens(6));
    await app.clock.advance(2 * checkpointedMs);
    const [failing, paused] = [app.open(), app.open()];
    await app.catchUp(failing);
    await app.catchUp(paused);
    app.server.streams.delete(shardNames({ cluster: 'local', name: 'plan' }, 0).records.name);
    await expect(app.settle(failing.next())).rejects.toMatchObject({ code: 'STORAGE_LOST' });
    const clock = app.clock.clockOf();
    await app.settle(findDataLosses({ broker: app.connect(), cluster: 'local', clock, accepts: true }));
    expect(await app.catchUp(paused)).toMatchObject({ hadPass: true });
    const { actors } = await app.settle(app.process.system.keys(plan));
    expect(actors.length).toBeLessThan(6);
    expect(Object.keys(app.table.rows()).sort()).toEqual(actors.map(({ key }) => key));
  });
});

describe('the call refuses', () => {
  const refusal = (message: RegExp) =>
    expect.objectContaining({ code: 'DEFINITION_INVALID', message: expect.stringMatching(message) });

  test('a malformed cursor, and a limit or an interval below 1', async () => {
    const app = await setUp('memory');
    await app.catchUp();
    for (const after of ['', 'a', app.table.after?.slice(0, -1), 7 as never])
      expect(() => app.open({ after })).toThrow(refusal(/after/));
    for (const value of [0, -1, 0.5, Number.NaN]) {
      expect(() => app.open({ limit: value })).toThrow(refusal(/limit/));
      expect(() => app.open({ everyMs: value })).toThrow(refusal(/everyMs/));
    }
  });

  test.each([{ keepMs }, {}])('a job whose pool has the options %o', async (options) => {
    const job = defineJob({ name: 'mail', run: () => 1 });
    const { system } = await createDeployment('a local store').start([jobs(job, { isolation: 'inline', ...options })]);
    expect(() => system.changes(job as never)).toThrow(refusal(/only keyed actors/));
  });

  test("an application's own store", async () => {
    const memory = createMemoryStore();
    const store: Store = {
      get: (key) => memory.get(key),
      put: (key, value) => memory.put(key, value),
      putAll: (entries) => memory.putAll(entries),
      delete: (key) => memory.delete(key),
      keys: (prefix) => memory.keys(prefix),
      close: () => memory.close(),
    };
    const { system } = await createDeployment('a local store').start([keyed(plan)], { store });
    expect(() => system.changes(plan)).toThrow(refusal(/own `Store`/));
  });
});
