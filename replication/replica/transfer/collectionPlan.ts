/**
 * Stores the pending garbage collection plan in the replica's database. Computers that are never on together
 * acknowledge a plan only while its collector is off.
 */
import type { ReplicaState } from '../../messages/regionState.ts';
import type { GarbageCollectionPlan, ReplicaContext } from '../context.ts';

const planKey = 'collectionPlan';

export const setPlan = async (
  { garbageCollection, replica: { records, tables } }: ReplicaContext,
  plan: GarbageCollectionPlan | undefined,
): Promise<void> => {
  if (plan === garbageCollection.plan) return;
  garbageCollection.plan = plan;
  await tables.write(() => (plan === undefined ? records.removeMetadata(planKey) : records.setMetadata(planKey, plan)));
};

/**
 * Resumes the stored plan if the replica's state on the server announces it. Otherwise the server may have been
 * restored from an earlier backup, and be reusing the sequence numbers in the plan.
 */
export const resumePlan = (
  { garbageCollection, replica }: ReplicaContext,
  published: ReplicaState | undefined,
): void => {
  const plan = replica.records.metadata(planKey) as GarbageCollectionPlan | undefined;
  garbageCollection.plan = plan?.id === published?.mark ? plan : undefined;
};
