/**
 * Conventions for fault injection. A lasting fault is a function that starts it and returns an `EndFault`, which ends
 * it. Add a new fault to the file for its target: disks, clocks, processes, writes, the network (relay.ts) or a
 * nats-server (server.ts). offices.ts and answers.ts provide a workload to run under faults, and check its results.
 * Cluster-wide faults are defined elsewhere: in simulation/scenario.ts for virtual time, and in
 * test/chaos/runner/plan.ts (applied by test/chaos/runner/faults.ts) and test/chaos/runner/outages.ts for real
 * processes. test/docs/faultCoverage.ts maps each guarantee and failure mode to a test. A new failure mode there needs
 * a row in docs/failures.md, which test/docs/faultCoverage.test.ts checks.
 */
import { createClock } from '../../../runtime/clock/clock.ts';
import type { EndFault } from '../../../simulation/network.ts';
import { delay } from '../../../timing/waiting.ts';

export type { EndFault };

const clock = createClock();

/** Lets a fault last for `ms`, as in `await forMs(700, relay.loseAnswers())`. */
export const forMs = async (ms: number, fault: EndFault | Promise<EndFault>): Promise<void> => {
  const lift = await fault;
  await delay(clock, ms);
  await lift();
};
