/** The boundary values of one option. */
export interface Row {
  readonly works?: readonly unknown[];
  readonly refused?: readonly unknown[];
  /** The kinds of actor that refuse every value. */
  readonly refusedBy?: readonly string[];
  /** Whether the scenario cannot run with these values, which are then only defined. */
  readonly isNotRun?: boolean;
}

/** Rows by the path of their option, such as `backoff.minMs`. */
export type Rows = Readonly<Record<string, Row>>;
/** Indexes into `valuesOf`, by the path of their option. */
export type Choices = Readonly<Record<string, number>>;

export const fieldRows: Rows;
export const jobRows: Rows;
export const valuesOf: (row: Row) => readonly unknown[];
export const withChoices: (base: object, rows: Rows, choices: Choices) => Readonly<Record<string, unknown>>;
export const createSubjectMachine: (placeholder: unknown) => object;
export const describeSubject: (machine: object, name: string, kind: string, choices: Choices) => object;
