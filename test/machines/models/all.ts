/**
 * Models of the statecharts that have too many states and rare events for a simulated cluster to cover. The other
 * statecharts are covered by the tests of their actors.
 */

import { beacon } from './beacon.ts';
import { conflictResolver } from './conflictResolver.ts';
import { deliveries } from './deliveries.ts';
import { delivery } from './delivery.ts';
import { election } from './election.ts';
import { epoch } from './epoch.ts';
import { fastSync } from './fastSync.ts';
import { folder } from './folder.ts';
import { incrementalSync } from './incrementalSync.ts';
import { keyRotation } from './keyRotation.ts';
import { ledger } from './ledger.ts';
import { mat } from './mat.ts';
import type { AnyModel } from './model.ts';
import { parallelSync } from './parallelSync.ts';
import { replication } from './replication.ts';
import { resync } from './resync.ts';
import { sampler } from './sampler.ts';
import { sync } from './sync.ts';

export const models: Readonly<Record<string, AnyModel>> = {
  beacon,
  conflictResolver,
  deliveries,
  delivery,
  folder,
  replication,
  election,
  epoch,
  keyRotation,
  mat,
  resync,
  sampler,
  ledger,
  sync,
  fastSync,
  incrementalSync,
  parallelSync,
};
