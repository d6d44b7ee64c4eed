/** Something that the application has been told or has read, and that must therefore be on disk. */
export interface Fact {
  readonly type: 'count' | 'history' | 'job' | 'letter' | 'forgotten';
  /** How the application has learnt it. */
  readonly path: string;
  readonly name?: string;
  readonly key: string;
  readonly count?: number;
  readonly number?: number;
}

export function findLostFacts(store: string, facts: readonly Fact[]): Promise<readonly Fact[]>;
