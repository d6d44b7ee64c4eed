/** Keyed actors under failures, in virtual time. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import {
  action,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineSupervisor,
  delay,
  keyed,
  task,
  type VirtualWorld,
} from '../../../../index.ts';
import type { NodeClock } from '../../../../runtime/clock/virtualClock.ts';
import { createMemoryStore, type StoreImage } from '../../../../storage/memory/store.ts';
import { wasHandled } from '../../../support/durable/sends.ts';
import { failDisk } from '../../../support/faults/disks.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const hourMs = 3_600_000;

const machine = setup({
  types: {
    context: {} as { readonly rings: number; readonly at?: unknown },
    events: {} as { type: 'wait' | 'ring' | 'remind' | 'end' | 'note' | 'close' },
  },
  actions: { ring: assign({ rings: ({ context }) => context.rings + 1 }) },
  delays: { patience: 60_000 },
}).createMachine({
  context: { rings: 0 },
  initial: 'open',
  on: {
    ring: { actions: 'ring' },
    remind: { actions: 'ring' },
    note: {},
    end: '.closed',
    close: { target: '.closed', actions: assign({ at: () => new WeakSet() }) },
  },
  states: {
    open: { on: { wait: 'waiting' } },
    waiting: { after: { patience: { target: 'open', actions: 'ring' } } },
    closed: { type: 'final' },
  },
});
const bell = defineActor({ name: 'bell', machine, durable: { version: 1 } });

const open = async (run: VirtualWorld, definition: typeof bell = bell) => {
  const children = [keyed(definition, { idleMs: 1_000 })];
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
  const system = await createSystem({ tree, world: run.world, attributeErrors: false });
  const soon = async <T>(result: T | Promise<T>): Promise<T> => {
    await run.clock.advance(100);
    return result;
  };
  return {
    soon,
    system,
    ref: system.actor(definition, 'a'),
    rings: async () => (await soon(system.actor(definition, 'a').snapshot())).context.rings,
    stop: async () => {
      const stopped = system.stop();
      await run.clock.advance(10_000);
      await stopped;
    },
  };
};

test('a timer that expires while the disk is failing fires once the disk works again', async () => {
  const run = createVirtualWorld();
  const { ref, soon, rings } = await open(run);
  await soon(ref.send({ type: 'wait' }));
  const repair = failDisk(run.store, 'putAll');
  await run.clock.advance(70_000);
  repair();
  await run.clock.advance(20_000);
  expect(run.store.keys('keyed-due.').map((key) => run.store.get(key))).toEqual([null]);
  expect(await rings()).toBe(1);
});

test('a task is not restarted in a tight loop while the disk is failing', async () => {
  const run = createVirtualWorld();
  let starts = 0;
  const worker = defineActor({
    name: 'bell',
    durable: { version: 1 },
    restore: { idempotent: ['work'] },
    machine: setup({ actors: { work: task() } }).createMachine({
      context: { rings: 0 },
      initial: 'idle',
      states: { idle: { on: { note: 'busy' } }, busy: { invoke: { src: 'work' }, on: { ring: {} } } },
    }),
    effects: ({ clock }) => ({
      work: async () => {
        starts++;
        await delay(clock, 100);
      },
    }),
  });
  const { ref, soon } = await open(run, worker as unknown as typeof bell);
  await soon(ref.send({ type: 'note' }));
  failDisk(run.store, 'putAll');
  await run.clock.advance(20_000);
  expect(starts).toBeLessThan(7);
});

test('a state that is too large for its record crashes the actor, and affects no other actor or event', async () => {
  const run = createVirtualWorld();
  let effects = 0;
  const fill = defineActor({
    name: 'bell',
    durable: { version: 1 },
    effects: ({ store }) => ({
      fill: () => {
        effects++;
        for (const part of ['a', 'b']) store.put(part, new Uint8Array(600_000));
      },
    }),
    machine: setup({ actions: { fill: action() } }).createMachine({ on: { fill: { actions: 'fill' }, note: {} } }),
  });
  const { ref, soon, system } = await open(run, fill as unknown as typeof bell);
  const other = system.actor(bell, 'b').send({ type: 'note' });
  expect(await soon(wasHandled(ref.send({ type: 'fill' } as never)))).toBe(false);
  await run.clock.advance(10_000);
  expect([await other, effects]).toEqual([true, 1]);
  const together = ['note', 'note', 'fill', 'note'].map((type) => wasHandled(ref.send({ type } as never)));
  await run.clock.advance(1_000);
  expect(await Promise.all(together)).toEqual([true, true, false, true]);
  expect(system.deadLetters().letters).toMatchObject([{ event: { type: 'fill' } }, { event: { type: 'fill' } }]);
});

test('a damaged record stays unchanged, unless the definition allows the actor to start from scratch', async () => {
  const run = createVirtualWorld();
  run.store.put('keyed.bell.a', new Uint8Array(9));
  const keeping = await open(run);
  expect(await keeping.soon(wasHandled(keeping.ref.send({ type: 'ring' })))).toBe(false);
  expect(keeping.system.deadLetters().letters).toMatchObject([{ reason: 'unreadable' }]);
  expect(run.store.get('keyed.bell.a')).toEqual(new Uint8Array(9));
  await keeping.stop();
  const { soon, ref, rings, system } = await open(run, { ...bell, durable: { version: 1, unreadable: 'restart' } });
  expect(await soon(ref.send({ type: 'ring' }))).toBe(true);
  expect(await rings()).toBe(1);
  expect(await soon(system.forget(bell, 'a'))).toBe(true);
});

test('a receiver never runs inside the dispatch of its sender', async () => {
  let isSending = false;
  const rang: boolean[] = [];
  const caller = defineActor({
    name: 'bell',
    durable: { version: 1 },
    restore: { idempotent: [] },
    machine: setup({ actors: { call: task() }, actions: { ring: action() } }).createMachine({
      initial: 'open',
      on: { ring: { actions: 'ring' } },
      states: { open: { on: { wait: 'calling' } }, calling: { invoke: { src: 'call', onDone: 'open' } } },
    }),
    effects: (world) => ({
      call: async () => {
        isSending = true;
        void world.actor(bell, 'b').send({ type: 'ring' });
        isSending = false;
      },
      ring: () => void rang.push(isSending),
    }),
  });
  const { ref, soon, system } = await open(createVirtualWorld(), caller as unknown as typeof bell);
  await soon(system.actor(bell, 'b').send({ type: 'ring' }));
  expect(await soon(ref.send({ type: 'wait' }))).toBe(true);
  expect(rang).toEqual([false, false]);
});

test('the first event is handled even if the actor is slow to start', { tags: 'slow' }, async () => {
  let starts = 0;
  const stalled = defineActor({
    name: 'bell',
    durable: { version: 1 },
    machine: setup({
      types: { context: {} as { readonly rings: number }, events: {} as { type: 'ring' } },
      actions: {
        ring: assign({ rings: ({ context }) => context.rings + 1 }),
        // This blocks without using the CPU, as on an overloaded machine.
        stall: () => void (++starts === 1 && Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_500)),
      },
    }).createMachine({ context: { rings: 0 }, entry: 'stall', on: { ring: { actions: 'ring' } } }),
  });
  const { ref, soon, rings } = await open(createVirtualWorld(), stalled as unknown as typeof bell);
  expect(await soon(ref.send({ type: 'ring' }))).toBe(true);
  expect([await rings(), starts]).toEqual([1, 1]);
});

const fuseOf = (burn: () => void) =>
  defineActor({
    name: 'bell',
    durable: { version: 1 },
    machine: setup({
      types: { context: {} as { readonly rings: number }, events: {} as { type: 'wait' | 'ring' | 'remind' } },
      actions: { burn, ring: assign({ rings: ({ context }) => context.rings + 1 }) },
    }).createMachine({
      context: { rings: 0 },
      initial: 'open',
      on: { ring: { actions: 'ring' }, remind: { actions: 'burn' } },
      states: { open: { on: { wait: 'waiting' } }, waiting: { after: { 60000: { target: 'open', actions: 'burn' } } } },
    }),
  }) as unknown as typeof bell;
const triggers = {
  'a delay': { every: {}, type: 'xstate.after.60000.(machine).waiting' },
  'a scheduled event': { every: { remind: { at: '1 * * * *', timeZone: 'UTC' } }, type: 'remind' },
};

test.each(Object.entries(triggers))(
  'an action after %s is quarantined once the watchdog has killed its process, and the actor continues',
  async (_, { every, type }) => {
    const path = join(temporaryDirectory(), 'app.db');
    let [image, burns]: [StoreImage | undefined, number] = [undefined, 0];
    for (let life = 0; life < 2; life++) {
      const store = Object.assign(createMemoryStore(image === undefined ? {} : { image }), { path });
      // A real hang would kill the test worker, so the action only leaves behind what the watchdog would.
      const fuse = fuseOf(() => {
        if (life === 1 || image === undefined) burns++;
        image ??= store.crash('keep');
        writeFileSync(`${path}-hung-bell`, 'a ');
        throw new Error('killed');
      });
      const run = createVirtualWorld({ startMs: life * 600_000, seed: life + 1 });
      const definition = { ...fuse, every } as typeof bell;
      const { ref, soon, system, rings } = await open({ ...run, store, world: { ...run.world, store } }, definition);
      if (life === 0) await soon(ref.send({ type: type === 'remind' ? 'ring' : 'wait' }));
      await run.clock.advance(100_000);
      if (life === 0) continue;
      const { letters } = await soon(system.deadLettersOf(bell).list());
      expect(letters).toMatchObject([{ event: { type }, reason: 'hung' }]);
      expect(await soon(ref.send({ type: 'ring' }))).toBe(true);
      expect([await rings(), burns]).toEqual([type === 'remind' ? 2 : 1, 1]);
    }
  },
);

test.each(Object.entries(triggers))(
  'an action after %s that kills three processes is quarantined',
  async (_, { every, type }) => {
    let [image, deaths]: [StoreImage | undefined, number] = [undefined, 0];
    for (let life = 0; life < 4; life++) {
      const store = createMemoryStore(image === undefined ? {} : { image });
      let isDead = false;
      const fuse = fuseOf(() => {
        if (!isDead) [image, isDead, deaths] = [store.crash('keep'), true, deaths + 1];
        throw new Error('killed');
      });
      const run = createVirtualWorld({ startMs: life * 600_000, seed: life + 1 });
      const { ref, soon, system, rings } = await open({ ...run, store, world: { ...run.world, store } }, {
        ...fuse,
        every,
      } as typeof bell);
      if (life === 0) await soon(ref.send({ type: type === 'remind' ? 'ring' : 'wait' }));
      await run.clock.advance(100_000);
      if (life < 3) continue;
      const { letters } = await soon(system.deadLettersOf(bell).list());
      expect(letters).toMatchObject([{ event: { type }, reason: 'deadly' }]);
      expect(await soon(ref.send({ type: 'ring' }))).toBe(true);
      expect([await rings(), deaths]).toEqual([type === 'remind' ? 2 : 1, 3]);
    }
  },
);

test('a task that kills three processes is quarantined, and its machine receives an error', async () => {
  let [image, deaths]: [StoreImage | undefined, number] = [undefined, 0];
  for (let life = 0; life < 4; life++) {
    const store = createMemoryStore(image === undefined ? {} : { image });
    const run = createVirtualWorld({ seed: life + 1 });
    const worker = defineActor({
      name: 'bell',
      durable: { version: 1 },
      restore: { idempotent: ['burn', 'rest'] },
      machine: setup({ actors: { burn: task(), rest: task() } }).createMachine({
        context: ({ input }) => ({ key: input }),
        initial: 'open',
        states: {
          open: { on: { wait: 'burning', note: 'resting' } },
          burning: { invoke: { src: 'burn', onError: 'failed' } },
          resting: { invoke: { src: 'rest', onDone: 'open', onError: 'failed' } },
          failed: { on: { wait: 'burning' } },
        },
      }),
      effects: ({ clock }) => ({
        burn: async () => {
          await delay(clock, 2_000);
          [image, deaths] = [store.crash('keep'), deaths + 1];
          await new Promise(() => {});
        },
        rest: () => delay(clock, 60_000),
      }),
    }) as unknown as typeof bell;
    const { system, soon } = await open({ ...run, store, world: { ...run.world, store } }, worker);
    const stateOf = async (key: string) => (await soon(system.actor(worker, key).snapshot())).value;
    if (life === 0) {
      await soon(system.actor(worker, 'b').send({ type: 'note' }));
      await soon(system.actor(worker, 'a').send({ type: 'wait' }));
    }
    await run.clock.advance(30_000);
    if (life < 3) continue;
    const { letters } = await soon(system.deadLettersOf(worker).list());
    expect(letters).toMatchObject([{ key: 'a', event: { type: 'invoke.burn' }, reason: 'deadly' }]);
    expect([await stateOf('a'), await stateOf('b'), deaths]).toEqual(['failed', 'resting', 3]);
  }
});

test('a final state that cannot be stored crashes the actor, and the previous state stays', async () => {
  const { ref, soon, system, rings } = await open(createVirtualWorld());
  await soon(ref.send({ type: 'ring' }));
  expect(await soon(wasHandled(ref.send({ type: 'close' })))).toBe(false);
  expect(await rings()).toBe(1);
  expect(system.deadLetters().letters).toMatchObject([{ event: { type: 'close' }, reason: 'crashed' }]);
});

test('a schedule may be removed from the definition while its actors are passivated', async () => {
  const run = createVirtualWorld({ startMs: 0 });
  const first = await open(run, { ...bell, every: { ring: '0 * * * *', remind: '30 * * * *' } } as typeof bell);
  await first.soon(first.ref.send({ type: 'note' }));
  await first.stop();
  const second = await open(run, { ...bell, every: { ring: '0 * * * *' } } as typeof bell);
  expect(await second.soon(second.ref.send({ type: 'note' }))).toBe(true);
  await run.clock.advance(2 * hourMs);
  expect(await second.rings()).toBe(2);
});

test.each([-24, 24])('a timer keeps its duration when the clock is stepped by %i hours', async (hours) => {
  const run = createVirtualWorld({ startMs: 100 * hourMs });
  const { ref, soon, rings, system } = await open(run);
  await soon(ref.send({ type: 'wait' }));
  await run.clock.advance(5_000);
  expect(system.tree().children[0]?.state).toBe('0 awake');
  (run.world.clock as NodeClock).step(hours * hourMs);
  expect(await soon(ref.send({ type: 'note' }))).toBe(true);
  await run.clock.advance(50_000);
  expect(await rings()).toBe(0);
  await run.clock.advance(5_000);
  expect(await rings()).toBe(1);
});

test('an actor that a scheduled event has finished is not activated again', async () => {
  const run = createVirtualWorld({ startMs: 0 });
  const { ref, soon, system } = await open(run, { ...bell, every: { end: '0 * * * *' } } as typeof bell);
  await soon(ref.send({ type: 'note' }));
  await run.clock.advance(3 * hourMs);
  expect(system.tree().children[0]?.state).toBe('0 awake');
  expect(run.pending()).toBe(0);
});

test('reading an actor stores nothing', async () => {
  const run = createVirtualWorld();
  const { soon, ref, rings } = await open(run);
  expect(await rings()).toBe(0);
  expect(await soon(ref.send({ type: 'nothing' } as never))).toBe(false);
  await run.clock.advance(5_000);
  expect(run.store.keys('keyed')).toEqual([]);
});

test('an event after forget starts the actor from scratch', async () => {
  const run = createVirtualWorld();
  const { ref, soon, system, rings } = await open(run);
  await soon(ref.send({ type: 'ring' }));
  const both = [system.forget(bell, 'a'), ref.send({ type: 'ring' })];
  expect(await soon(Promise.all(both))).toEqual([true, true]);
  expect(await rings()).toBe(1);
  const again = [ref.send({ type: 'ring' }), system.forget(bell, 'a'), ref.send({ type: 'ring' })];
  expect(await soon(Promise.all(again))).toEqual([true, true, true]);
  await run.clock.advance(5_000);
  expect(await rings()).toBeLessThan(3);
});

test('a stopped system leaves no timer behind', async () => {
  const run = createVirtualWorld();
  const { ref, soon, stop } = await open(run);
  await soon(ref.send({ type: 'wait' }));
  await run.clock.advance(5_000);
  await stop();
  expect(run.pending()).toBe(0);
});
