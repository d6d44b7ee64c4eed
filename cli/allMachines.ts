/** All node and folder sync statecharts by name, for `isochron export`, docs/machines.md and the model-based tests. */
import { airMachine } from '../machines/air.ts';
import { beaconMachine } from '../machines/beacon.ts';
import { conflictResolverMachine } from '../machines/conflictResolver.ts';
import { deliveriesMachine } from '../machines/deliveries.ts';
import { deliveryMachine } from '../machines/delivery.ts';
import { electionMachine } from '../machines/election.ts';
import { epochMachine } from '../machines/epoch.ts';
import { fastSyncMachine } from '../machines/fastSync.ts';
import { gossipMachine } from '../machines/gossip.ts';
import { incrementalSyncMachine } from '../machines/incrementalSync.ts';
import { keyRotationMachine } from '../machines/keyRotation.ts';
import { ledgerMachine } from '../machines/ledger.ts';
import { matMachine } from '../machines/mat.ts';
import { membershipMachine } from '../machines/membership.ts';
import { parallelSyncMachine } from '../machines/parallelSync.ts';
import { presenceMachine } from '../machines/presence.ts';
import { resyncMachine } from '../machines/resync.ts';
import { revocationMachine } from '../machines/revocation.ts';
import { samplerMachine } from '../machines/sampler.ts';
import { signerMachine } from '../machines/signer.ts';
import { syncMachine } from '../machines/sync.ts';
import { loadReplicationMachines } from '../replication/index.ts';
import type { AnyDefinition } from '../runtime/core/definition/define.ts';
import { supervisorMachine } from '../runtime/supervisor/views.ts';

const { folderMachine, replicationMachine } = await loadReplicationMachines();

export const allMachines: Readonly<Record<string, AnyDefinition['machine']>> = {
  air: airMachine,
  beacon: beaconMachine,
  conflictResolver: conflictResolverMachine,
  deliveries: deliveriesMachine,
  delivery: deliveryMachine,
  election: electionMachine,
  epoch: epochMachine,
  fastSync: fastSyncMachine,
  folder: folderMachine,
  gossip: gossipMachine,
  incrementalSync: incrementalSyncMachine,
  keyRotation: keyRotationMachine,
  ledger: ledgerMachine,
  mat: matMachine,
  membership: membershipMachine,
  parallelSync: parallelSyncMachine,
  presence: presenceMachine,
  replication: replicationMachine,
  resync: resyncMachine,
  revocation: revocationMachine,
  sampler: samplerMachine,
  signer: signerMachine,
  sync: syncMachine,
  supervisor: supervisorMachine,
};
