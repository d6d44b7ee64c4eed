/** What a comparison of a stored state with the current machine has found. */
export interface Finding {
  /**
   * - `unreadable`: the state is damaged, cannot be migrated, or names a state that the machine does not have.
   * - `ambiguous`: a timer, a child or a context field cannot be carried over without a migration.
   * - `stalled`: the actor resumes, but has missed a step, and may wait forever or fail on later events.
   * - `warning`: the actor resumes, but part of its state could not be verified.
   */
  readonly severity: 'unreadable' | 'ambiguous' | 'stalled' | 'warning';
  /** An explanation of the mismatch, for humans. */
  readonly why: string;
}

export type ReportFinding = (severity: Finding['severity'], why: string) => void;

/** Returns the finding that keeps the actor from resuming, if there is one. */
export const findBlockingFinding = (findings: readonly Finding[]): Finding | undefined =>
  findings.find(({ severity }) => severity === 'unreadable') ??
  findings.find(({ severity }) => severity === 'ambiguous');
