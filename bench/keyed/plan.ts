/** The types that the parts of `bench -- keyed` share with their trial processes. */

export type StorageLocation =
  | { readonly store: string }
  | { readonly name: string; readonly nats: { readonly servers: string } };

export interface WorkloadSize {
  readonly rounds: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
  /** The number of timers that are due within one second. */
  readonly timers: number;
  /** The small and large key counts that the scalability benchmark (scale.ts) compares. */
  readonly keyCounts: readonly [few: number, many: number];
  /** The number of events in one measurement of `scale`. Each goes to a different passivated actor. */
  readonly scatteredEvents: number;
  /** The duration of the overload. A full run outlasts the 20-second timeout of an event. */
  readonly overloadMs: number;
  /** The duration of a sustained load, whose second half is measured. */
  readonly sustainedMs: number;
  readonly listedKeys: number;
  /** How long a measurement waits for deferred work, such as checkpoints. */
  readonly checkpointWaitMs: number;
}

export interface Plan {
  readonly size: WorkloadSize;
  readonly logProgress: (line: string) => void;
}

/** A store that outlives the processes of several trials. */
export interface FilledStore {
  readonly location: StorageLocation;
  readonly count: number;
  readonly cursorFile: string;
}

/** The measurements of one trial, by name. */
export type TrialResults = Readonly<Record<string, readonly [value: number, unit: string]>>;
