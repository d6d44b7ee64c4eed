/** Tests that a keyed actor's execution timeout covers only its own code. */
import { expect, test } from 'vitest';
import { setup } from 'xstate';
import {
  type ActorWorld,
  action,
  actor,
  createSystem,
  defineActor,
  defineJob,
  defineSupervisor,
  jobs,
  keyed,
} from '../../../../index.ts';
import { isInWatchedDispatch } from '../../../../runtime/core/instance/watchedDispatch.ts';

const machine = setup({ actions: { work: action() } }).createMachine({ on: { go: { actions: 'work' } } });
const doing = (name: string, work: (world: ActorWorld) => void) =>
  defineActor({ name, machine, durable: { version: 1 }, effects: (world) => ({ work: () => work(world) }) });

test('inline actors and jobs run outside the execution timeout of the keyed actor that sends to them', async () => {
  const isLimited: Record<string, boolean> = {};
  const note = (name: string): void => {
    isLimited[name] = isInWatchedDispatch();
  };
  const report = doing('report', () => note('report'));
  const render = defineJob({ name: 'render', run: async () => note('render') });
  const order = doing('order', (world) => {
    note('order');
    void world.actor(report).send({ type: 'go' });
    void world.pool(render).run(undefined);
  });
  const children = [actor(report), jobs(render, { isolation: 'inline', workers: 1 }), keyed(order)];
  const system = await createSystem({
    tree: defineSupervisor({ name: 'shop', strategy: 'one_for_one', children }),
    store: ':memory:',
  });
  try {
    expect(await system.actor(order, 'A 7').send({ type: 'go' })).toBe(true);
    await expect.poll(() => isLimited).toEqual({ order: true, report: false, render: false });
  } finally {
    await system.stop();
  }
});
