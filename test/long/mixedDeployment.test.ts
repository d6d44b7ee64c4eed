/**
 * Replaces the processes of an application with those of the previous release and of this version, in both directions
 * and under load. Each process is running a task and a durable job when it gets its signal. `.ci/run` runs this file.
 */
import { expect, test } from 'vitest';
import { MixedDeployment } from '../support/durable/mixedDeployment.ts';
import { recordRuns } from '../support/durable/shipmentRuns.ts';
import { previousRelease } from '../support/release.ts';
import { until } from '../support/until.ts';

/** Jobs are held first, because a held task never submits its job. */
const kinds = ['job', 'task'] as const;

test(`a deployment with ${previousRelease.version} loses and repeats no request, timer, outbox event, task or job`, {
  tags: 'git-history',
}, async () => {
  const runs = recordRuns();
  const deployment = await MixedDeployment.start(previousRelease.commit, runs.directory);
  /** Each shipment, with the process that was killed before the shipment was known to be complete. */
  const shipments: { id: string; killed: string | undefined }[] = [];

  await deployment.replaceProcesses(async (name, signal) => {
    // Earlier shipments finish first, so that this signal cannot excuse their repetition.
    await deployment.expectCompleteJournals();
    const releases: (() => void)[] = [];
    for (const kind of kinds) {
      releases.push(runs.hold(name, kind));
      await until(`a running ${kind} in ${name}`, async () => {
        const shipment = { id: `shipment-${shipments.length}`, killed: signal === 'SIGKILL' ? name : undefined };
        shipments.push(shipment);
        await deployment.ship(shipment.id);
        return runs.read().find((run) => run.service === name && run.kind === kind && run.wasHeld);
      });
    }
    return () => {
      for (const release of releases) release();
    };
  });
  await deployment.expectCompleteJournals();

  const allRuns = runs.read();
  for (const { id, killed } of shipments)
    for (const kind of kinds) {
      const own = allRuns.filter((run) => run.id === id && run.kind === kind);
      const label = `the ${kind} of ${id}: ${JSON.stringify(own)}`;
      // Work that was held in a killed process must run again, and other work in that process may have to.
      const [first] = own;
      const allowedCounts = first?.service !== killed || first === undefined ? [1] : first.wasHeld ? [2] : [1, 2];
      expect.soft(allowedCounts, label).toContain(own.length);
      expect.soft(new Set(own.map(({ key }) => key)).size, `the idempotency keys of ${label}`).toBe(1);
    }
});
