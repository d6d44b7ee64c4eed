/** The facts and the tree node of a singleton in a thread or process wait for its commit. */
import { expect, onTestFinished, test } from 'vitest';
import { createMachine } from 'xstate';
import { actor, createSystem, defineActor, hears, singleton } from '../../../../index.ts';
import { silentLog } from '../../../../runtime/observability/log/log.ts';
import { openWorld } from '../../../../runtime/system/libraryWorld.ts';
import { StoreError } from '../../../../storage/errors.ts';

const { fruit, ripeness } = await import(new URL('../../../support/runtime/ripening.mjs', import.meta.url).href);

const checkHidden = async (isolation: 'thread' | 'process'): Promise<void> => {
  const { world, close } = await openWorld({ log: silentLog });
  onTestFinished(close);
  const heard: unknown[] = [];
  const display = defineActor({
    name: 'display',
    machine: createMachine({ on: { show: { actions: ({ event }) => void heard.push(event.value) } } }),
    hears: () => [hears(ripeness, (value) => ({ type: 'show', value }))],
  });
  const children = [actor(display), singleton(fruit, { isolation, hungAfterMs: Number.POSITIVE_INFINITY })];
  const system = await createSystem({ children, world });
  onTestFinished(async () => void (await system.stop()));
  const shownState = () => system.tree().children?.at(-1)?.state;
  const putAll = world.store.putAll.bind(world.store);
  const shownAtRefusals: unknown[] = [];
  world.store.putAll = (entries) => {
    if (!JSON.stringify(entries).includes('"value":"ripe"') || shownAtRefusals.length === 6) return putAll(entries);
    shownAtRefusals.push(heard.at(-1), shownState());
    throw new StoreError('STORE_FAILED', 'app.db', 'the flush failed');
  };
  await system.actor(fruit).send({ type: 'plant' });
  await expect.poll(() => [heard, shownState()]).toEqual([['seed', 'green', 'ripe'], 'ripe']);
  expect(shownAtRefusals).toHaveLength(6);
  expect(shownAtRefusals).not.toContain('ripe');
};

test('a state from a timer stays hidden while it cannot be stored: thread', () => checkHidden('thread'));
test('a state from a timer stays hidden while it cannot be stored: process', { tags: 'slow' }, () =>
  checkHidden('process'),
);
