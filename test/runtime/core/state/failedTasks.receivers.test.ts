/** The resend property for trees of machines: each dead letter returns to the machine whose handler failed. */
import fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import {
  type AnyStateMachine,
  createMachine,
  fromCallback,
  fromPromise,
  raise,
  setup,
  spawnChild,
  stopChild,
} from 'xstate';
import { type AnyDefinition, defineActor, keyed, singleton } from '../../../../index.ts';
import { DeadLetterStore } from '../../../../runtime/durable/activation/deadLetters.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../support/durable/deployment.ts';
import { restartable } from '../../../support/durable/restarts.ts';

const triggers = ['after', 'delayed event', 'task', 'callback'] as const;
type Trigger = (typeof triggers)[number];

interface Story {
  readonly storage: StorageKind;
  readonly isKeyed: boolean;
  /** Whether the root machine has a handler for the same event as its children. */
  readonly hasRootHandler: boolean;
  readonly items: readonly { readonly trigger: Trigger; readonly isNested: boolean; readonly isCancelled: boolean }[];
}

/** A failing timer becomes a dead letter within this time. */
const abandonedAfterMs = 100_000;

const defineOrder = (
  { items, hasRootHandler }: Story,
  release: (name: string) => void,
  callbacks: Map<string, () => void>,
): AnyDefinition => {
  const createItem = (name: string, trigger: Trigger): AnyStateMachine => {
    const due = { target: 'released', actions: () => release(name) };
    const listen = fromCallback(({ sendBack }) => void callbacks.set(name, () => sendBack({ type: 'due' })));
    const reserved = {
      after: { after: { 1000: due } },
      'delayed event': { entry: raise({ type: 'due' }, { delay: 1_000 }), on: { due } },
      task: { invoke: { src: fromPromise(async () => name), onDone: due } },
      callback: { invoke: { src: listen }, on: { due } },
    }[trigger];
    return createMachine({ id: 'item', initial: 'reserved', states: { reserved, released: {} } } as never);
  };
  const actors: Record<string, AnyStateMachine> = {};
  const on: Record<string, object> = hasRootHandler ? { due: { actions: () => release('root') } } : {};
  for (const [index, { trigger, isNested }] of items.entries()) {
    const name = `item ${index}`;
    const item = createItem(name, trigger);
    actors[name] = isNested ? createMachine({ invoke: { src: item } }) : item;
    on[`add ${index}`] = { actions: spawnChild(name, { id: name }) };
    on[`cancel ${index}`] = { actions: stopChild(name) };
  }
  const machine = setup({ actors }).createMachine({ on } as never);
  return defineActor({
    name: 'order',
    durable: { version: 1 },
    restore: { idempotent: [], delays: { '*': 'deadline' } },
    machine,
  } as never);
};

const checkStory = async (story: Story): Promise<void> => {
  const { start, settle, clock, server } = createDeployment(story.storage);
  server.shardCount = 1;
  const released: string[] = [];
  const callbacks = new Map<string, () => void>();
  const deploy = async (release: (name: string) => void) => {
    const order = defineOrder(story, release, callbacks);
    const { system, stop } = await start([story.isKeyed ? keyed(order) : singleton(order)]);
    const ref = story.isKeyed ? system.actor(order, 'a') : system.actor(order);
    const send = (type: string) => settle(Promise.resolve(ref.send({ type })));
    return { stop, send, letters: system.deadLettersOf(order) };
  };
  const faulty = await deploy(() => {
    throw new Error('a bug');
  });
  for (const [index, { isCancelled }] of story.items.entries()) {
    await faulty.send(`add ${index}`);
    await clock.advance(500);
    callbacks.get(`item ${index}`)?.();
    await clock.advance(abandonedAfterMs);
    if (isCancelled) await faulty.send(`cancel ${index}`);
  }
  await faulty.stop();
  const fixed = await deploy((name) => void released.push(name));
  const expected = story.items.flatMap(({ isCancelled }, index) => (isCancelled ? [] : `item ${index}`));
  await settle(fixed.letters.resendAll());
  const { left } = await settle(fixed.letters.resendAll());
  expect({ released, left }).toEqual({ released: expected, left: story.items.length - expected.length });
  await fixed.stop();
};

test.each(triggers)('the dead letters of sibling machines return to their receivers (%s)', (trigger) => {
  const items = [true, false, false].map((isCancelled) => ({ trigger, isNested: false, isCancelled }));
  return checkStory({ storage: 'a local store', isKeyed: true, hasRootHandler: true, items });
});

test('a resent dead letter has one effect, in its own machine', { tags: 'slow' }, () => {
  const item = fc.record({ trigger: fc.constantFrom(...triggers), isNested: fc.boolean(), isCancelled: fc.boolean() });
  const story = fc.record({
    storage: fc.constantFrom(...storageKinds),
    isKeyed: fc.boolean(),
    hasRootHandler: fc.boolean(),
    items: fc.array(item, { minLength: 1, maxLength: 3 }),
  });
  return fc.assert(fc.asyncProperty(story, checkStory), { numRuns: 60 });
});

test.each([0.8, 0.9])(
  'a letter of release %d finds its receiver after the invoking state was renamed',
  async (release) => {
    const { encode } = DeadLetterStore.prototype;
    const spy = vi.spyOn(DeadLetterStore.prototype, 'encode');
    onTestFinished(() => spy.mockRestore());
    if (release === 0.8)
      spy.mockImplementation(function (this: DeadLetterStore, key, letters) {
        return encode.call(
          this,
          key,
          letters.map(({ receiver: _, ...letter }) => letter),
        );
      });
    let hasBug = true;
    const actions = (): void => {
      if (hasBug) throw new Error('a bug');
    };
    const item = createMachine({ id: 'item', after: { 5: { actions } } });
    const machineOf = (name: string) =>
      setup({ actors: { item } }).createMachine({
        initial: name,
        on: { start: {} },
        states: { [name]: { invoke: { src: 'item' } } },
      });
    const it = await restartable('keyed', machineOf('open'));
    await it.send('start');
    await it.run.clock.advance(abandonedAfterMs);
    hasBug = false;
    await it.restart({
      machine: machineOf('active'),
      changes: { durable: { version: 1, renamed: { open: 'active' } } },
    });
    expect(await it.settled(it.system().deadLettersOf(it.definition()).resendAll())).toEqual({ handled: 1, left: 0 });
  },
);
