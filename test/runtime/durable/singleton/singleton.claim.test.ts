/** A singleton's lease can expire while the acknowledgement of its claim is still in flight. */
import fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { delay, singleton } from '../../../../index.ts';
import { SingletonStore } from '../../../../storage/distributed/singleton/singletonStore.ts';
import { counter } from '../../../support/durable/counter.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const add = { type: 'add', by: 1 } as const;
const { claim } = SingletonStore.prototype;

/** The successor stalls for `stallMs`, and its claim resolves `latenessMs` later, before or after a new term begins. */
const takeOver = async (stallMs: number, latenessMs: number): Promise<void> => {
  const { clock, settle, start } = createDeployment();
  const first = await start([singleton(counter)]);
  await settle(Promise.resolve(first.system.actor(counter).send(add)));
  const second = await start([singleton(counter)], { name: 'two' });
  const spy = vi.spyOn(SingletonStore.prototype, 'claim').mockImplementationOnce(async function (this: SingletonStore) {
    const result = await claim.call(this);
    second.clock.stall(stallMs);
    await delay(clock, stallMs + latenessMs);
    return result;
  });
  onTestFinished(() => spy.mockRestore());
  await first.stop();
  await clock.advance(10_000);
  const actor = second.system.actor(counter);
  await settle(Promise.resolve(actor.send(add)));
  await clock.advance(5_000);
  expect((await settle(actor.snapshot())).context.count).toBe(2);
  await second.stop();
};

test('a process that loses the lease during its claim runs the singleton in its next term', () =>
  fc.assert(fc.asyncProperty(fc.constantFrom(0, 1_000, 3_000), fc.constantFrom(1, 300, 2_000), takeOver), {
    numRuns: 8,
    examples: [[3_000, 1]],
  }));
