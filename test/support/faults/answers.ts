/** Records what the processes in offices.ts acknowledged, and checks the final state against it. */
export type OfficeReport =
  | { readonly isUp: true }
  | { readonly letter: number; readonly result: string; readonly atMs: number }
  | { readonly letter: number; readonly error: string }
  | { readonly into: 'book' | 'page'; readonly number: number; readonly isStored: boolean }
  | { readonly book: readonly number[] | null };

export class Acknowledgements {
  readonly letters = new Map<number, { readonly result: string; readonly atMs: number }>();
  /** The most recent result of each letter. */
  readonly lettersNow = new Map<number, string>();
  readonly stored = { book: new Set<number>(), page: new Set<number>() };
  /** The last error of each letter that has no result yet. */
  readonly errors = new Map<number, string>();
  /** The value is `null` if the book refused the read, and `undefined` until it answers. */
  book: readonly number[] | null | undefined;

  get count(): number {
    return Math.min(this.letters.size, this.stored.book.size, this.stored.page.size);
  }

  /** Records a report from a process. Returns the number of a letter that must be retried, if any. */
  hear(report: OfficeReport): number | undefined {
    if ('book' in report) this.book = report.book;
    if ('into' in report && report.isStored) this.stored[report.into].add(report.number);
    if ('result' in report) {
      if (!this.letters.has(report.letter)) this.letters.set(report.letter, report);
      this.lettersNow.set(report.letter, report.result);
    }
    if (!('error' in report)) return undefined;
    this.errors.set(report.letter, report.error);
    return report.letter;
  }

  /** The letters that were abandoned because too many processes died while running them. */
  get givenUp(): readonly number[] {
    return [...this.letters].flatMap(([number, { result }]) => (result === 'PROGRAM_DIED' ? [number] : []));
  }

  faultsOfLetters(jobStarts: readonly (readonly [number: number, atMs: number])[]): readonly string[] {
    return [
      ...[...this.letters].flatMap(([number, { result }]) =>
        this.lettersNow.get(number) === result ? [] : [`the result of letter ${number} is lost`],
      ),
      ...jobStarts.flatMap(([number, atMs]) =>
        atMs > (this.letters.get(number)?.atMs ?? atMs) ? [`letter ${number} began again`] : [],
      ),
    ];
  }

  faultsOf(target: 'book' | 'page', entered: readonly number[]): readonly string[] {
    const storedNumbers = new Set(entered);
    return [
      ...[...this.stored[target]].flatMap((number) =>
        storedNumbers.has(number) ? [] : [`${number} is lost from the ${target}`],
      ),
      ...entered.flatMap((number, index) =>
        entered.indexOf(number) === index ? [] : [`${number} is in the ${target} twice`],
      ),
    ];
  }
}
