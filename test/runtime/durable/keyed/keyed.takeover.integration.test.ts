/** The end-to-end check of a takeover between two processes on a real JetStream server. */
// @module-tag nats
import { expect, test } from 'vitest';
import { page } from '../../../support/durable/officeActors.mjs';
import { openOffices } from '../../../support/faults/offices.ts';

const keys = Array.from({ length: 24 }, (_, index) => `page ${index}`);

test('every event is applied once while the actors of a frozen process, and then of a killed one, are taken over', async () => {
  const { freeze, restart, system } = await openOffices(2);
  const actors = keys.map((key) => system.actor(page, key));
  const enterEverywhere = async (number: number): Promise<void> => {
    const requests = actors.map((actor) => actor.request({ type: 'enter', number }, { withinMs: 120_000 }));
    expect(await Promise.all(requests)).toMatchObject(keys.map(() => ({ outcome: 'handled' })));
  };
  await enterEverywhere(1);
  const resume = freeze(0);
  await enterEverywhere(2);
  // The frozen process wakes up with outdated states, and with copies of the second event in its socket.
  resume();
  await restart(1);
  await enterEverywhere(3);
  const snapshots = await Promise.all(actors.map((actor) => actor.snapshot()));
  expect(snapshots.map(({ context }) => context.numbers)).toEqual(keys.map(() => [1, 2, 3]));
});
