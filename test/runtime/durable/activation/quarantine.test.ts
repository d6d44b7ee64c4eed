/** A poison message is the only event that its crashes condemn. */
import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { defineActor, keyed } from '../../../../index.ts';
import { counter } from '../../../support/durable/counter.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

test("a poison message condemns no other definition's event", { tags: 'slow' }, async () => {
  const { clock, start } = createDeployment('a local store');
  let kill = (): void => {};
  const machine = createMachine({ on: { explode: { actions: () => kill() } } });
  const bomb = defineActor({ name: 'bomb', machine, durable: { version: 1 } });
  const outcomes: unknown[] = [];
  for (let starts = 0; starts < 8 && outcomes.length === 0; starts++) {
    const process = await start([keyed(counter), keyed(bomb)]);
    const { system } = process;
    ({ kill } = process);
    void Promise.all([
      system.actor(bomb, 'a').request({ type: 'explode' }, { id: 'poison' }),
      system.actor(counter, 'a').request({ type: 'add', by: 1 }, { id: 'harmless' }),
    ]).then((results) => process.isDead() || outcomes.push(...results));
    await clock.advance(1_000);
  }
  expect(outcomes).toMatchObject([{ reason: 'deadly' }, { outcome: 'handled' }]);
});
