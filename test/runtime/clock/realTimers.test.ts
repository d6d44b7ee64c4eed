/** A system under a test runner's fake timers. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { createMachine } from 'xstate';
import { createSystem, defineActor, defineJob, jobs, keyed } from '../../../index.ts';

const order = defineActor({
  name: 'order',
  durable: { version: 1 },
  machine: createMachine({
    initial: 'placed',
    states: { placed: { on: { pay: 'paying' } }, paying: { after: { 60000: 'expired' } }, expired: {} },
  }),
});
const double = defineJob({ name: 'double', run: (number: number) => 2 * number });
const start = () =>
  createSystem({ children: [keyed(order), jobs(double, { isolation: 'inline', keepMs: 1_000 })], store: ':memory:' });

afterEach(() => void vi.useRealTimers());

describe.each([
  ['the default fakes', {}],
  ['only a fake setTimeout', { toFake: ['setTimeout', 'clearTimeout'] }],
] as const)('with %s', (_name, options) => {
  test('events and jobs can be awaited, and the system stops', async () => {
    vi.useFakeTimers(options as never);
    const system = await start();
    const ref = system.actor(order, 'A');
    expect(await ref.send({ type: 'pay' })).toBe(true);
    expect(await system.pool(double).run(21, { id: 'first' })).toBe(42);
    await vi.advanceTimersByTimeAsync(20_000);
    expect((await ref.snapshot()).value).toBe('paying');
    expect(await system.stop()).toEqual({ type: 'shutdown' });
  });
});

test('a delay of a keyed actor fires when the fake timers reach it', async () => {
  vi.useFakeTimers();
  const system = await start();
  const ref = system.actor(order, 'A');
  await ref.send({ type: 'pay' });
  await vi.advanceTimersByTimeAsync(59_999);
  expect((await ref.snapshot()).value).toBe('paying');
  await vi.advanceTimersByTimeAsync(1);
  expect((await ref.snapshot()).value).toBe('expired');
  await system.stop();
});

test('a wait that only the fake timers could end fails and names them', { tags: 'slow' }, async () => {
  vi.useFakeTimers();
  const system = await start();
  const waiting = system.actor(order, 'A').waitFor(({ value }) => value === 'expired');
  await expect(waiting).rejects.toThrow('The fake timers are not moving');
  await system.stop();
});
