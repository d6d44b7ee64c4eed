/** Reports a replica's state machines to `isochron viz`. */

import { createInspect, type Sanitize } from '../../client/inspect.ts';
import type { ReplicaContext } from '../../replication/replica/context.ts';
import { buildReplicaStatus } from '../../replication/replica/status.ts';
import { isMachine } from '../../runtime/core/definition/machineNames.ts';
import type { World } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';

/**
 * Creates the inspector for a replica if a web UI URL is set. Inspection is opt-in, because the process that serves the
 * web UI can send events to the actors.
 */
export const createReplicaInspector =
  (webUiUrl: string | undefined, clock: Clock) =>
  (replicaContext: ReplicaContext): World['inspect'] => {
    if (webUiUrl === undefined || webUiUrl === '') return undefined;
    const sanitize: Sanitize = (value, kind) =>
      kind === 'context' && isReplicationContext(value)
        ? { ...summarizeReplicas(replicaContext, clock), ...value }
        : value;
    const inspect = createInspect({ name: `region ${replicaContext.replica.region}`, sanitize });
    // Report only state machines, because the short-lived tasks that they invoke would flood the UI.
    return (event) => {
      if (isMachine((event as InspectedEvent).actorRef.logic)) inspect(event);
    };
  };

interface InspectedEvent {
  readonly actorRef: { readonly logic?: Parameters<typeof isMachine>[0] };
}

/** Recognises the context of the `replication` actor. */
const isReplicationContext = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && 'pollIntervalMs' in value;

const summarizeReplicas = (replicaContext: ReplicaContext, clock: Clock): object => {
  const status = buildReplicaStatus(replicaContext, clock.now());
  const entries = [status, ...status.others].map(({ conflicts, lagSeconds, queued, region: replicaName }) => [
    replicaName,
    { queued, lagSeconds, conflicts },
  ]);
  return { regions: Object.fromEntries(entries) };
};
