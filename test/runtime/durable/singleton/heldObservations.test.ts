/** Nothing shows the state of a durable actor before its commit. */
import { expect, onTestFinished, test } from 'vitest';
import { assign, createMachine, fromCallback } from 'xstate';
import { actor, createSystem, defineActor, fact, hears, singleton } from '../../../../index.ts';
import { silentLog } from '../../../../runtime/observability/log/log.ts';
import { openWorld } from '../../../../runtime/system/libraryWorld.ts';
import { StoreError } from '../../../../storage/errors.ts';
import type { Store } from '../../../../storage/store.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';
import { failDisk } from '../../../support/faults/disks.ts';
import { connectOperator } from '../../../support/runtime/operator.ts';
import { openQueuedStore } from '../../../support/storage/queuedStore.ts';

const count = fact<number>('till.count', { orphaned: () => -1 });
const increment = assign({ count: ({ context }) => context.count + 1 });

/** Changes the running till from within, as a timer or a task would. */
let addFromActivity = (): void => {};
const activity = fromCallback(({ sendBack }) => {
  addFromActivity = () => sendBack({ type: 'add' });
});

const till = defineActor({
  name: 'till',
  durable: { version: 1 },
  restore: { idempotent: true },
  machine: createMachine(
    {
      context: { count: 0 },
      invoke: { src: 'activity' },
      initial: 'empty',
      states: { empty: {}, filled: {} },
      on: {
        add: { target: '.filled', actions: increment as never },
        spoil: { target: '.filled', actions: [increment as never, assign({ client: () => new WeakMap() }) as never] },
      },
    },
    { actors: { activity } },
  ),
  states: (state) => [state(count, ({ context }) => context.count)],
});

const createDisplay = (heard: number[]) =>
  defineActor({
    name: 'display',
    machine: createMachine({ on: { show: { actions: ({ event }) => void heard.push(event.value) } } }),
    hears: () => [hears(count, (value) => ({ type: 'show', value }))],
  });

const storedCountOf = (store: Store, process: string): number =>
  (store.get(`actor.${process}/till`) as { state: { context: { count: number } } }).state.context.count;

test.each(storageKinds)(
  "a singleton's facts, tree node and recorded steps wait for a failing commit on %s",
  async (kind) => {
    const { start, settle, clock, server } = createDeployment(kind);
    const heard: number[] = [];
    const { system, store, hub, stop } = await start([actor(createDisplay(heard)), singleton(till)]);
    const operator = await connectOperator(hub, clock);
    const observe = async () => {
      await clock.advance(500);
      const recorded = JSON.stringify(await settle(operator.ask('one', 'actor.history', { id: 'one/till' })));
      return { heard, state: system.tree().children?.at(-1)?.state, isRecorded: recorded.includes('filled') };
    };
    expect(await observe()).toEqual({ heard: [0], state: 'empty', isRecorded: false });
    const repair = failDisk(store, 'putAll', new StoreError('STORE_FAILED', 'app.db', 'the flush failed'));
    server.stalledUntilMs = server.elapsed() + 800;
    addFromActivity();
    expect(await observe()).toEqual({ heard: [0], state: 'empty', isRecorded: false });
    repair();
    await clock.advance(2_000);
    expect(await observe()).toEqual({ heard: [0, 1], state: 'filled', isRecorded: true });
    await settle(system.terminateChild('till'));
    await clock.advance(0);
    expect(heard).toEqual([0, 1, -1]);
    await stop();
  },
);

test.each([actor, singleton])(
  'listeners follow the write, and never see a state that was rolled back (%#)',
  async (kind) => {
    const { start, settle, clock } = createDeployment('a local store');
    const heard: number[] = [];
    const { system, store } = await start([actor(createDisplay(heard)), kind(till)]);
    const seen: number[][] = [];
    system.actor(till).subscribe(({ context }) => seen.push([context.count, storedCountOf(store, 'one')]));
    await settle(system.actor(till).send({ type: 'add' }));
    await settle(wasHandled(system.actor(till).send({ type: 'spoil' })));
    await clock.advance(5_000);
    expect(seen).toEqual([[1, 1]]);
    expect(heard).toEqual([0, 1, -1, 1]);
  },
);

test('a commit does not release what has happened while it was running', async () => {
  const { store, setDiskSlow } = openQueuedStore();
  const { world, close } = await openWorld({ log: silentLog });
  onTestFinished(close);
  const system = await createSystem({ children: [singleton(till)], world: { ...world, store } });
  onTestFinished(async () => void (await system.stop()));
  const ref = system.actor(till);
  await ref.snapshot();
  setDiskSlow(true);
  const seen: number[][] = [];
  ref.subscribe(({ context }) => seen.push([context.count, storedCountOf(store, 'local')]));
  void ref.send({ type: 'add' });
  addFromActivity();
  await ref.waitFor(({ context }) => context.count === 2);
  expect(seen).toEqual([
    [1, 1],
    [2, 2],
  ]);
});
