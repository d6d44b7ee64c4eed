/** All node and folder sync statecharts by name, for `isochron export`, docs/machines.md and the model-based tests. */
import { nodeActors } from '../actors/nodeChildren.ts';
import { conflictResolverMachine } from '../machines/conflictResolver.ts';
import { deliveryMachine } from '../machines/delivery.ts';
import { fastSyncMachine } from '../machines/fastSync.ts';
import { incrementalSyncMachine } from '../machines/incrementalSync.ts';
import { ledgerMachine } from '../machines/ledger.ts';
import { parallelSyncMachine } from '../machines/parallelSync.ts';
import { revocationMachine } from '../machines/revocation.ts';
import { samplerMachine } from '../machines/sampler.ts';
import { syncMachine } from '../machines/sync.ts';
import { loadReplicationMachines } from '../replication/index.ts';
import type { AnyDefinition } from '../runtime/core/definition/define.ts';
import { supervisorMachine } from '../runtime/supervisor/views.ts';

const { folderMachine, replicationMachine } = await loadReplicationMachines();

type Machines = Readonly<Record<string, AnyDefinition['machine']>>;

/** The statecharts of the actors that a node loads on demand, and those that have no actor of their own. */
const otherMachines: Machines = {
  conflictResolver: conflictResolverMachine,
  delivery: deliveryMachine,
  fastSync: fastSyncMachine,
  folder: folderMachine,
  incrementalSync: incrementalSyncMachine,
  ledger: ledgerMachine,
  parallelSync: parallelSyncMachine,
  replication: replicationMachine,
  revocation: revocationMachine,
  sampler: samplerMachine,
  sync: syncMachine,
};

const namedMachines = [
  ...[...nodeActors].map(([name, { machine }]) => [name, machine] as const),
  ...Object.entries(otherMachines),
];

export const allMachines: Machines = {
  ...Object.fromEntries(namedMachines.sort(([left], [right]) => (left < right ? -1 : 1))),
  supervisor: supervisorMachine,
};
