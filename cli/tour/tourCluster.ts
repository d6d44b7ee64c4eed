/** The temporary cluster of the tour. */
import type { TemporaryCluster } from '../../cluster/files/makeCluster.ts';
import { waitForAgreement } from '../../cluster/host/runningCluster.ts';
import { labParameters } from '../../protocol/parameters.ts';
import { clusterEndedError, openCluster } from '../commands/cluster/upCluster.ts';
import type { Context } from '../context.ts';

export const tourValidators = ['validator-1', 'validator-2', 'validator-3', 'validator-4'] as const;
export const tourDevice = 'device-1';

const tourCluster: TemporaryCluster = {
  preset: 'lab',
  // With fewer than four validators, the ledger cannot commit while one of them falls behind.
  validators: tourValidators.length,
  devices: 1,
  // One nats-server is enough for the tour. More would cost CPU time and require a JetStream election.
  servers: 1,
  parameters: {
    // Short epochs and a short holdover keep the tour brief.
    epochDurationMs: 3_000,
    maxLocalEpochs: 1,
    // Tokens live for 30 seconds, long enough to be verified and revoked.
    epochTolerance: 10,
    // Five nodes on a busy laptop need longer timeouts than the preset has.
    electionTimeoutMs: 3_000,
    answerTimeoutMs: 1_000,
    coordinatorTimeoutMs: 1_500,
    beaconFreshnessMs: 3_000,
    measurementWindowMs: 400,
    // A long hold-down time prevents the former leader from taking over again in the middle of a later step.
    holdDownMs: 3_600_000,
    // Every epoch adds a block to the ledger, and every block has a snapshot that fast sync may install.
    configRotationEpochs: 1,
    ledger: { ...labParameters.ledger, snapshotInterval: 1, strategySwitchThreshold: 0 },
  },
};

/**
 * Resolves when all nodes agree on an epoch. The cluster is stopped and removed when the command ends.
 * @throws NatsServerMissingError, ClusterEndedError
 */
export const startTourCluster = async (context: Context) => {
  // The steps expect the simulated radio, so ignore any `ISOCHRON_HARDWARE` setting.
  const env = { ...context.env, ISOCHRON_HARDWARE: '' };
  const { cluster, health, webUiUrl } = await openCluster({ ...context, env }, tourCluster, { needsServer: true });
  const ready = cluster.started.then(() => waitForAgreement(cluster.bus, cluster.nodes, context.clock, context.signal));
  const failure = await Promise.race([ready.then(() => undefined), cluster.ended, cluster.failed]);
  if (failure !== undefined) throw clusterEndedError(failure);
  health.markAgreed();
  return { dir: cluster.dir, webUiUrl };
};
