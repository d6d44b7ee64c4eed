/**
 * Acknowledged events survive failures of the server and the processes. test/long has a longer version of this test.
 */
// @module-tag slow
import { expect, test } from 'vitest';
import { forMs } from '../../../support/faults/lift.ts';
import { openOffices } from '../../../support/faults/offices.ts';
import { fillStore } from '../../../support/faults/server.ts';

test('nothing is lost or duplicated while the server stalls, drops replies and fills up, and processes pause and die', async () => {
  const { freeze, haveWorked, judge, relay, restart, server, workDuring } = await openOffices(2);
  await workDuring(async () => {
    await haveWorked(20);
    await forMs(700, relay.loseAnswers());
    await forMs(2_500, relay.hold());
    await forMs(1_500, fillStore(server.url));
    await restart(0);
    const wake = freeze(1);
    // The other process has taken over all of its work by the time it resumes.
    await haveWorked(40);
    wake();
  }, 100);
  expect((await judge()).faults).toEqual([]);
});
