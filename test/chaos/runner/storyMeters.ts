/** Checks the keyed counters (meters) to which a story's application keeps adding, using only the machines' logs. */
import type { LogLine, Machine } from './machine.ts';
import type { Operator } from './operator.ts';

/** A failed addition is logged as 0. */
const countsOf = ({ counts }: LogLine): readonly number[] => String(counts).split(' ').map(Number);

const writeEveryMeter = async (machine: Machine): Promise<void> => {
  const writtenMeters = new Set<number>();
  // The first round may have begun before the step.
  await machine.next('meters_counted');
  await machine.next('meters_counted', (line) => {
    const counts = countsOf(line);
    for (const [meter, count] of counts.entries()) if (count > 0) writtenMeters.add(meter);
    return writtenMeters.size === counts.length;
  });
};

export class Meters {
  readonly #operator: Operator;
  /** The count of each meter that the last restore must have preserved. */
  #restoredCounts: readonly number[] = [];

  constructor(operator: Operator) {
    this.#operator = operator;
  }

  #additions() {
    return this.#operator.site.machines
      .flatMap((machine) => machine.logged('meters_counted'))
      .flatMap((line) => countsOf(line).flatMap((count, meter) => (count > 0 ? { count, meter } : [])));
  }

  hasWrites(): boolean {
    return this.#additions().length > 0;
  }

  highestCounts(): readonly number[] {
    const counts: number[] = [];
    for (const { count, meter } of this.#additions()) counts[meter] = Math.max(counts[meter] ?? 0, count);
    return counts;
  }

  /** Allows the loss of the additions after a backup, by discarding the log lines in memory. */
  rewindTo(counts: readonly number[]): void {
    this.#restoredCounts = counts;
    for (const { lines } of this.#operator.site.machines) lines.length = 0;
  }

  /** Waits for new writes through every running validator. A meter that returns a count twice has lost an addition. */
  async check(): Promise<void> {
    await Promise.all(this.#operator.validators.filter(({ pid }) => pid !== undefined).map(writeEveryMeter));
    const acknowledged = new Set<string>();
    for (const { count, meter } of this.#additions()) {
      const addition = `addition ${count} of meter ${meter}`;
      if (acknowledged.has(addition) || count <= (this.#restoredCounts[meter] ?? 0))
        throw new Error(`the acknowledged ${addition} was lost`);
      acknowledged.add(addition);
    }
  }
}
