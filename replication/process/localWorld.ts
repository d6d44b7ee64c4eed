/** The environment in which commands run a replica's steps without its actors. */
import type { ActorWorld } from '../../runtime/core/definition/define.ts';
import { silentLog } from '../../runtime/observability/log/log.ts';
import { createMetrics } from '../../runtime/observability/metrics/metrics.ts';
import type { Clock } from '../../timing/clock.ts';

export const createLocalWorld = (clock: Clock): ActorWorld => {
  const noopActor = { id: 'nobody', send: () => false };
  // A partial actor environment is enough, because the sync steps use only these dependencies.
  return { clock, log: silentLog, metrics: createMetrics(), actor: () => noopActor } as unknown as ActorWorld;
};
