/**
 * Tracks whether stored actors have been updated after a deployment changed their schedules or their migration. A
 * *signature* identifies those two (`JoinOptions.deployment`), and each partition of actors stores it in a marker.
 *
 * A *rollout* lasts from the first owner with a new signature until all actors follow it. Its start time is stored
 * before any actor is updated, so that an owner that resumes an interrupted rollout gives the remaining actors the same
 * deployment time.
 */

// These are type aliases, because an interface is not assignable to `StoreValue`.
export type Rollout = { readonly signature: string; readonly startedMs: number };

/** At most one field is set. Neither is set if the definition has no signature, or if an earlier release wrote last. */
export type DeploymentMarker = {
  /** The signature that all actors follow. */
  readonly deployment?: string;
  readonly rollout?: Rollout;
};

interface StoredMarker {
  readonly deployment?: string | undefined;
  readonly rollout?: Rollout | undefined;
}

/** The signature of a definition that has neither schedules nor a migration. */
export const noSignature = '';

/** Returns the marker which says that all actors follow this signature. */
export const appliedMarker = (signature: string): DeploymentMarker =>
  signature === noSignature ? {} : { deployment: signature };

export const isApplied = ({ deployment = noSignature, rollout }: StoredMarker, signature: string): boolean =>
  rollout === undefined && deployment === signature;

/** Returns the stored rollout, if an owner with this signature resumes it. */
export const findResumedRollout = ({ rollout }: StoredMarker, signature: string): Rollout | undefined =>
  rollout?.signature === signature ? rollout : undefined;

/** Returns the marker that a new owner of existing records must store. */
export const markerForClaim = (stored: StoredMarker, signature: string, nowMs: number): DeploymentMarker =>
  isApplied(stored, signature)
    ? appliedMarker(signature)
    : { rollout: findResumedRollout(stored, signature) ?? { signature, startedMs: Math.round(nowMs) } };
